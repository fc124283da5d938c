#include "lib/metadata/leader/live/relocation.h"

#include <algorithm>
#include <iterator>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/placement/locate.h"
#include "lib/placement/plan.h"

namespace storpool::metadata {
namespace {

// A table without a template is in no list, and ends with its last user.
std::string RemedyByUsers(const State& state, const Table& table) {
  constexpr size_t kNamesShown = 3;
  if (state.records().templates.contains(table.template_id())) return "";
  std::vector<std::string> names;
  size_t count = 0;
  for (const auto& [id, volume] : state.volumes()) {
    const bool reads = std::ranges::count(TablesRead(state.records(), volume), table.id()) > 0;
    if (reads && ++count <= kNamesShown) names.push_back(Called(volume));
  }
  if (count > kNamesShown) names.push_back(absl::StrCat(count - kNamesShown, " more"));
  return count == 0 ? "" : ", or move or delete " + absl::StrJoin(names, ", ");
}

// The newest config that was opened; of a chain that never was, the named one.
const ChainConfig& Standing(const ChainRecord& record) {
  const NamedConfig& config = record.config();
  return config.named().opened() || !config.has_last_opened() ? config.named()
                                                              : config.last_opened();
}

template <class Ids, class One>
bool Has(const Ids& ids, One id) {
  return std::find(ids.begin(), ids.end(), id) != ids.end();
}

std::vector<uint32_t> ServingOf(const ChainConfig& config) {
  std::vector<uint32_t> serving;
  for (const ChainMember& m : config.members()) {
    if (m.role() == CHAIN_ROLE_SERVING) serving.push_back(m.disk());
  }
  return serving;
}

DiskId Id(uint32_t disk) { return DiskId(static_cast<uint16_t>(disk)); }

uint64_t MeanOf(const State& state, const ChainSizes& sizes, uint32_t table) {
  uint64_t bytes = 0;
  uint64_t count = 0;
  for (uint32_t raw : state.ChainsOfTable(table)) {
    bytes += sizes.Of(*state.FindChain(raw));
    ++count;
  }
  return count == 0 ? 0 : bytes / count;
}

// As placement sees them; `chain_bytes`: what one more chain would put there.
std::vector<placement::Disk> DisksFor(const State& state, const LiveView& live,
                                      uint64_t chain_bytes, const std::set<uint32_t>& gone,
                                      const std::set<uint32_t>& present) {
  const Sites sites(state.records());
  std::vector<placement::Disk> disks;
  for (const auto& [id, record] : state.disks()) {
    const uint32_t disk = static_cast<uint32_t>(id);
    const Node* node = state.FindNode(record.disk().node());
    if (node == nullptr) continue;
    placement::Disk& d = disks.emplace_back();
    d.id = Id(disk);
    d.node = NodeId(static_cast<uint16_t>(node->id()));
    d.fault_set = node->fault_set();
    d.site = sites.OfNode(node->id());
    d.size_bytes = record.disk().size_bytes();
    d.reactor = record.disk().reactor();
    const Disk::SoftEject soft_eject = record.disk().soft_eject();
    d.stays = !gone.contains(disk) && soft_eject != Disk::SOFT_EJECT_ON;
    const DiskRoom* room = live.room(disk);
    d.takes = soft_eject == Disk::SOFT_EJECT_OFF && present.contains(disk) && room != nullptr;
    if (room != nullptr && chain_bytes > 0) {
      d.room_chains =
          static_cast<uint32_t>(std::min<uint64_t>(SpaceForMoves(*room) / chain_bytes, UINT32_MAX));
    }
  }
  return disks;
}

placement::Chain ChainFor(const ChainRecord& record) {
  placement::Chain chain;
  for (uint32_t disk : record.desired()) chain.wanted.push_back(Id(disk));
  for (uint32_t disk : ServingOf(Standing(record))) chain.serving.push_back(Id(disk));
  for (const ChainMember& m : record.config().named().members()) {
    if (!Has(chain.serving, Id(m.disk()))) chain.partial.push_back(Id(m.disk()));
  }
  return chain;
}

void TakeOutOfLoad(const placement::Chain& chain, std::map<DiskId, placement::Load>& elsewhere) {
  for (DiskId disk : chain.wanted) --elsewhere[disk].chains;
  if (!chain.wanted.empty()) --elsewhere[chain.wanted.back()].tails;
}

// Placement reckons with chains of the mean size. This keeps each chain from the disks that are too
// full for it, and gives up a move to one of them, which would never end. False: there is none.
bool AvoidFullDisks(const State& state, const LiveView& live, const ChainSizes& sizes,
                    uint32_t table, std::vector<placement::Chain>& chains) {
  std::multimap<uint64_t, std::pair<DiskId, const DiskRoom*>> by_space;
  for (const auto& [id, record] : state.disks()) {
    const DiskRoom* room = live.room(record.disk().id());
    if (room != nullptr)
      by_space.emplace(SpaceForMoves(*room), std::pair(Id(record.disk().id()), room));
  }
  bool has_any = false;
  for (uint32_t i = 0; i < chains.size(); ++i) {
    placement::Chain& chain = chains[i];
    const ChainRecord& record = *state.FindChain(table << 16 | i);
    const auto end = by_space.lower_bound(sizes.Of(record));
    for (auto it = by_space.begin(); it != end; ++it) {
      const auto [disk, room] = it->second;
      const bool arrives = Has(record.arriving(), disk.value());
      const bool goes_on = Has(chain.partial, disk) && room->free_bytes() >= kCreditPieceBytesMax;
      if (Has(chain.serving, disk) || goes_on || (Has(chain.wanted, disk) && !arrives)) continue;
      std::erase(chain.wanted, disk);
      std::erase(chain.partial, disk);
      chain.barred.push_back(disk);
      has_any = true;
    }
  }
  return has_any;
}

std::vector<placement::Chain> ChainsFor(const State& state, const Table& table) {
  std::vector<placement::Chain> chains;
  for (uint32_t raw : state.ChainsOfTable(table.id()))
    chains.push_back(ChainFor(*state.FindChain(raw)));
  for (const auto& [key, former] : state.formers()) {
    if (former.chain() >> 16 != table.id()) continue;
    const uint32_t index = former.chain() & 0xffff;
    if (index < chains.size()) chains[index].barred.push_back(Id(former.disk()));
  }
  return chains;
}

// Whether a mirror that does not serve may have the only good copy of a block. One that serves
// would have repaired it.
bool MayNeedAbsentMirror(const State& state, const LiveView& live, const Table& table,
                         uint32_t index) {
  bool is_absent = false, may_be_damaged = false;
  for (const ChainMember& member :
       state.FindChain(table.id() << 16 | index)->config().named().members()) {
    if (member.role() != CHAIN_ROLE_SERVING) {
      is_absent = is_absent || state.FindDisk(member.disk()) != nullptr;
      continue;
    }
    const auto is_here = [&](const LostBlock& block) {
      const Line* line = state.FindLine(block.lineage());
      const ChunkIndex chunk(static_cast<uint32_t>(block.offset_bytes() / kChunkBytes));
      return line != nullptr && line->table() == table.id() &&
             placement::Locate(LineageId(block.lineage()), chunk, table.chains()) == index;
    };
    const DiskRoom* room = live.room(member.disk());
    may_be_damaged = may_be_damaged || room == nullptr || room->scrub().more_lost() ||
                     std::ranges::any_of(room->scrub().lost(), is_here);
  }
  return is_absent && may_be_damaged;
}

void PlanOne(const State& state, const LiveView& live, const ChainSizes& sizes, const Table& table,
             const std::vector<placement::Disk>& disks, const std::set<uint32_t>& gone,
             std::map<DiskId, placement::Load> elsewhere, RelocationPlan& plan) {
  const absl::StatusOr<placement::Policy> policy = PolicyOf(state, table);
  if (!policy.ok()) return;
  const std::vector<placement::Chain> chains = ChainsFor(state, table);
  for (const placement::Chain& chain : chains) TakeOutOfLoad(chain, elsewhere);
  placement::Plan next = placement::PlanTable(disks, *policy, chains, elsewhere);
  if (std::vector fitted = chains; AvoidFullDisks(state, live, sizes, table.id(), fitted)) {
    placement::Plan other = placement::PlanTable(disks, *policy, fitted, elsewhere);
    const auto is_whole = [&policy](const placement::Row& row) {
      return row.size() == policy->replication;
    };
    if (other.stuck <= next.stuck && std::ranges::all_of(other.rows, is_whole))
      next = std::move(other);
  }
  if (!next.missing.ok()) {
    plan.missing[table.id()] = std::string(next.missing.message()) + RemedyByUsers(state, table);
  }
  for (uint32_t i = 0; i < chains.size(); ++i) {
    if (next.rows[i] == chains[i].wanted) continue;
    const uint32_t raw = table.id() << 16 | i;
    const ChainRecord& record = *state.FindChain(raw);
    const bool lost = std::ranges::any_of(record.desired(), [&](uint32_t disk) {
      return gone.contains(disk) || state.FindDisk(disk) == nullptr;
    });
    if (state.cluster().relocator_off() && !lost) continue;
    // A mirror that is replaced stays until its successor has every block. A surplus one would not.
    if (table.replication() < chains[i].wanted.size() &&
        MayNeedAbsentMirror(state, live, table, i)) {
      plan.missing[table.id()] =
          "a surplus mirror that is out may have the only good copy of a block: bring it back, or "
          "forget its disk";
      continue;
    }
    ChainDesired& wanted = plan.desired.emplace_back();
    wanted.set_chain(raw);
    wanted.set_urgent(lost || record.urgent());
    for (DiskId disk : next.rows[i]) wanted.add_desired(disk.value());
  }
}

// Without what its chains have reserved, which on a small disk is much.
uint64_t ReliefAboveBytes(const DiskRoom& room) {
  return (room.stored_bytes() + room.free_bytes()) / 100 * (kDiskFillingPercent - 5);
}

// Without `chain_bytes`. It adds up the chains, because a disk's total has those that it drops.
placement::Unevenness UnevennessOf(const State& state, const LiveView& live,
                                   const ChainSizes& sizes) {
  std::map<uint32_t, uint64_t> held;  // by disk
  for (const auto& [raw, record] : state.chains()) {
    for (uint32_t disk : ServingOf(Standing(record))) held[disk] += sizes.Of(record);
  }
  placement::Unevenness found;
  for (const auto& [disk, bytes] : held) {
    const DiskRoom* room = live.room(disk);
    if (room == nullptr) continue;
    if (!room->has_stored() && room->stored_bytes() > 0) return {};  // The sizes are guesses.
    const uint64_t limit = ReliefAboveBytes(*room);
    if (bytes > limit) found.filling.push_back(Id(disk));
    if (bytes < limit) found.space[Id(disk)] = std::min(limit - bytes, SpaceForMoves(*room));
  }
  std::ranges::stable_sort(found.filling, {},
                           [&live](DiskId disk) { return live.room(disk.value())->free_bytes(); });
  return found;
}

// One exchange at a time, and only if the plan copies nothing else. A plan cancels an exchange that
// has not begun, so this finds it again.
void AddExchange(const State& state, const LiveView& live, const ChainSizes& sizes,
                 const std::set<uint32_t>& gone, const std::set<uint32_t>& present,
                 RelocationPlan& plan) {
  placement::Unevenness uneven = UnevennessOf(state, live, sizes);
  if (uneven.filling.empty() || uneven.space.empty()) return;
  std::map<uint32_t, const ChainDesired*> changed;
  for (const ChainDesired& one : plan.desired) changed[one.chain()] = &one;
  std::map<uint32_t, placement::Row> rows;
  for (const auto& [raw, record] : state.chains()) {
    const auto chain = static_cast<uint32_t>(raw);
    const auto& row = changed.contains(chain) ? changed[chain]->desired() : record.desired();
    if (!std::ranges::is_permutation(row, ServingOf(Standing(record)))) return;
    std::ranges::transform(row, std::back_inserter(rows[chain]), Id);
  }
  const std::vector<placement::Disk> disks = DisksFor(state, live, 0, gone, present);
  for (const auto& [id, table] : state.tables()) {
    const absl::StatusOr<placement::Policy> policy = PolicyOf(state, table);
    if (!policy.ok()) continue;
    std::vector<placement::Chain> chains = ChainsFor(state, table);
    uneven.chain_bytes.clear();
    for (uint32_t i = 0; i < chains.size(); ++i) {
      chains[i].wanted = rows[table.id() << 16 | i];
      uneven.chain_bytes.push_back(sizes.Of(*state.FindChain(table.id() << 16 | i)));
    }
    const auto exchange = placement::PlanExchange(disks, *policy, chains, uneven);
    for (const auto& [i, row] : exchange) {
      ChainDesired wanted;
      wanted.set_chain(table.id() << 16 | static_cast<uint32_t>(i));
      for (DiskId disk : row) wanted.add_desired(disk.value());
      std::erase_if(plan.desired, [&](const auto& one) { return one.chain() == wanted.chain(); });
      if (!std::ranges::equal(wanted.desired(), state.FindChain(wanted.chain())->desired()))
        plan.desired.push_back(wanted);
    }
    if (!exchange.empty()) return;
  }
}

}  // namespace

bool NeedsRelief(const DiskRoom& room) { return room.stored_bytes() > ReliefAboveBytes(room); }

uint64_t SpaceForMoves(const DiskRoom& room) {
  const uint64_t reserve = room.usable_bytes() / kRelocationReserveParts;
  return room.free_bytes() > reserve ? room.free_bytes() - reserve : 0;
}

uint64_t BytesOfChain(const StoredByChain& stored, uint32_t chain) {
  const auto& chains = stored.chains();
  const auto found = std::lower_bound(chains.begin(), chains.end(), chain);
  const auto index = static_cast<int>(found - chains.begin());
  if (found == chains.end() || *found != chain || index >= stored.blocks_size()) return 0;
  return stored.blocks(index) * kBlockBytes;
}

ChainSizes::ChainSizes(const State& state, const LiveView& live) : live_(live) {
  for (const auto& [raw, record] : state.chains()) {
    for (uint32_t disk : ServingOf(Standing(record))) ++served_[disk];
  }
}

uint64_t ChainSizes::Of(const ChainRecord& record) const {
  uint64_t most = 0;
  for (uint32_t disk : ServingOf(Standing(record))) {
    const DiskRoom* room = live_.room(disk);
    if (room == nullptr) continue;
    most =
        std::max(most, room->has_stored() ? BytesOfChain(room->stored(), Standing(record).chain())
                                          : room->stored_bytes() / served_.at(disk));
  }
  return most;
}

RelocationPlan PlanRelocation(const State& state, const LiveView& live,
                              const std::set<uint32_t>& gone, const std::set<uint32_t>& present) {
  RelocationPlan plan;
  const std::map<DiskId, placement::Load> load = PlacedLoad(state);
  const ChainSizes sizes(state, live);
  for (const auto& [id, table] : state.tables()) {
    const uint64_t chain_bytes = MeanOf(state, sizes, table.id());
    PlanOne(state, live, sizes, table, DisksFor(state, live, chain_bytes, gone, present), gone,
            load, plan);
  }
  if (!state.cluster().relocator_off()) AddExchange(state, live, sizes, gone, present, plan);
  return plan;
}

// Only the chains of those disks are planned, which is cheap also in a large cluster.
std::map<uint32_t, RebuildProspect> ForecastRebuilds(const State& state, const LiveView& live) {
  std::set<uint32_t> out, up;
  for (const auto& [id, record] : state.disks()) {
    (record.disk().state() == Disk::UP ? up : out).insert(record.disk().id());
  }
  const auto is_out = [&out](DiskId disk) { return out.contains(disk.value()); };
  const std::map<DiskId, placement::Load> load = PlacedLoad(state);
  const ChainSizes sizes(state, live);
  std::map<uint32_t, RebuildProspect> prospects;
  for (const auto& [id, table] : state.tables()) {
    std::vector<placement::Chain> chains;
    std::map<DiskId, placement::Load> elsewhere = load;
    for (uint32_t raw : state.ChainsOfTable(table.id())) {
      placement::Chain chain = ChainFor(*state.FindChain(raw));
      if (std::ranges::none_of(chain.wanted, is_out)) continue;
      TakeOutOfLoad(chains.emplace_back(std::move(chain)), elsewhere);
    }
    if (chains.empty()) continue;
    const absl::StatusOr<placement::Policy> policy = PolicyOf(state, table);
    if (!policy.ok()) continue;
    const placement::Plan plan =
        placement::PlanTable(DisksFor(state, live, MeanOf(state, sizes, table.id()), out, up),
                             *policy, chains, elsewhere);
    for (size_t i = 0; i < chains.size(); ++i) {
      const bool has_source = !std::ranges::all_of(chains[i].serving, is_out);
      for (const DiskId disk : chains[i].wanted) {
        if (!is_out(disk)) continue;
        RebuildProspect& prospect = prospects[disk.value()];
        ++(has_source && !Has(plan.rows[i], disk) ? prospect.rebuilt : prospect.left);
      }
    }
  }
  return prospects;
}

bool IsToMove(const ChainRecord& record) {
  if (!record.arriving().empty()) return true;
  const std::vector<uint32_t> serving = ServingOf(Standing(record));
  if (std::ranges::any_of(serving, [&](uint32_t d) { return !Has(record.desired(), d); })) {
    return true;
  }
  // All of them serve: in that order?
  return serving.size() == static_cast<size_t>(record.desired_size()) &&
         !std::equal(serving.begin(), serving.end(), record.desired().begin());
}

bool IsMoving(const ChainRecord& record) {
  return std::ranges::any_of(record.config().named().members(), [&](const ChainMember& m) {
    return Has(record.arriving(), m.disk());
  });
}

namespace {

struct Waiting {
  uint32_t chain;
  size_t serving;
  uint32_t source;
  std::vector<uint32_t> targets;
};

// The disks that a move of this chain reads from and writes to.
std::vector<uint32_t> DisksOf(const Waiting& move) {
  std::vector<uint32_t> disks = move.targets;
  disks.push_back(move.source);
  return disks;
}

}  // namespace

RelocationTurn TakeTurns(const State& state, const LiveView& live,
                         const std::set<uint32_t>& present, const std::set<uint32_t>& to_move,
                         size_t unopened) {
  RelocationTurn turn;
  const bool off = state.cluster().relocator_off();
  std::map<uint32_t, uint32_t> moving;        // by disk
  std::multimap<uint32_t, uint32_t> arrives;  // by disk: the chains that are on their way there
  std::vector<Waiting> waiting;
  std::vector<uint32_t> steps;
  for (uint32_t raw : to_move) {
    const ChainRecord& record = *state.FindChain(raw);
    const ChainConfig& named = record.config().named();
    const std::vector<uint32_t> serving = ServingOf(Standing(record));
    Waiting move{raw, serving.size(), serving.back(), {}};
    Waiting begun = move;
    for (uint32_t disk : record.arriving()) {
      const bool member = std::ranges::any_of(
          named.members(), [&](const ChainMember& m) { return m.disk() == disk; });
      (member ? begun : move).targets.push_back(disk);
    }
    if (!begun.targets.empty()) {
      const bool is_stuck = std::ranges::all_of(
          begun.targets, [&](uint32_t disk) { return live.transfers().IsStuck(raw, disk); });
      for (uint32_t disk : DisksOf(begun)) moving[disk] += is_stuck ? 0 : 1;
      for (uint32_t disk : begun.targets) arrives.emplace(disk, raw);
    }
    if (off && !record.urgent()) continue;
    if (record.arriving().empty()) steps.push_back(raw);
    if (!move.targets.empty() && named.opened()) waiting.push_back(std::move(move));
  }
  for (uint32_t raw : steps) {
    if (unopened++ < kChainStepsAtOnce) turn.chains.insert(raw);
  }
  if (waiting.empty()) return turn;
  const ChainSizes sizes(state, live);
  std::ranges::sort(waiting, {}, [](const Waiting& w) { return std::tuple(w.serving, w.chain); });
  for (const Waiting& move : waiting) {
    const uint64_t bytes = sizes.Of(*state.FindChain(move.chain));
    bool may = true;
    for (uint32_t disk : DisksOf(move)) may = may && moving[disk] < kChainMovesPerDisk;
    for (uint32_t disk : move.targets) {
      const DiskRoom* room = live.room(disk);
      const bool fits = room != nullptr && SpaceForMoves(*room) >= bytes;
      if (!present.contains(disk)) {
        turn.blocked = absl::StrCat("disk ", disk, " should receive chains but is not up");
      } else if (!fits) {
        turn.blocked = absl::StrCat("disk ", disk, " has no free space");
      }
      uint64_t all_bytes = bytes;
      for (auto [it, end] = arrives.equal_range(disk); it != end; ++it)
        all_bytes += sizes.Of(*state.FindChain(it->second));
      may = may && fits && present.contains(disk) && SpaceForMoves(*room) >= all_bytes;
    }
    if (!may) continue;
    for (uint32_t disk : DisksOf(move)) ++moving[disk];
    for (uint32_t disk : move.targets) arrives.emplace(disk, move.chain);
    turn.chains.insert(move.chain);
  }
  return turn;
}

}  // namespace storpool::metadata
