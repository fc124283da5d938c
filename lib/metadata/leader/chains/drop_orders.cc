#include "lib/metadata/leader/chains/drop_orders.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/restore/jumps.h"

namespace storpool::metadata {
namespace {

constexpr int kDropsPerMessage = 4096;  // far below a message's limit

bool HasDisk(const ChainConfig& config, uint32_t disk) {
  return std::any_of(config.members().begin(), config.members().end(),
                     [&](const ChainMember& m) { return m.disk() == disk; });
}

// A node drops a chain on all its disks that are not members, so one copy that is kept aside holds
// back the order for the whole node.
std::set<std::pair<uint32_t, uint32_t>> KeptByNode(const State& state) {
  std::set<std::pair<uint32_t, uint32_t>> kept;  // node, chain
  for (const auto& [key, former] : state.formers()) {
    if (former.kept_store() == 0 || !IsKeptAside(state, former.disk(), former.chain())) continue;
    const DiskRecord* disk = state.FindDisk(former.disk());
    if (disk != nullptr) kept.emplace(disk->disk().node(), former.chain());
  }
  return kept;
}

// False for a copy that may have writes of a history that metadata does not know: one from before a
// recovery, or from an epoch that a restore may have skipped. Only the last restore's are recorded.
bool IsEarlierState(const ChainCopy& copy, const ChainRecord& chain) {
  const ChainConfig& opened = chain.config().named();
  const auto is_known_before = [&copy](uint32_t epoch) {
    return copy.epoch() < epoch && epoch - copy.epoch() < kEpochJump / 2;
  };
  return copy.recovery().epoch() == opened.recovery().epoch() &&
         (is_known_before(opened.epoch()) || is_known_before(chain.first_skipped_epoch())) &&
         copy.committed() <= opened.opened_at();
}

// The order reaches every disk of the node that is no member, so each of their copies must allow
// it.
bool NodeMayDrop(const Context& context, uint32_t node, const ChainRecord& chain) {
  const ChainConfig& opened = chain.config().named();
  return std::ranges::all_of(context.state.disks(), [&](const auto& entry) {
    const Disk& disk = entry.second.disk();
    if (disk.node() != node || HasDisk(opened, disk.id())) return true;
    if (disk.state() == Disk::UP && !HasReportedCopies(context.live, disk)) return false;
    const ChainCopy* copy = ReportedCopy(context.live, disk, opened.chain());
    return copy == nullptr ||
           (!copy->proves_loss() && (copy->damaged() || IsEarlierState(*copy, chain)));
  });
}

}  // namespace

void SendDrops(const Context& context, const std::set<uint32_t>& disks) {
  if (context.state.cluster().restoring()) return;    // A former member may have joined again.
  std::map<uint32_t, std::vector<DropOrder>> orders;  // by node
  const auto page_for = [&](uint32_t node) -> DropOrder& {
    std::vector<DropOrder>& pages = orders[node];
    const auto is_full = [](const DropOrder& order) {
      return order.lineages_size() + order.former_chains_size() + order.gone_chains_size() >=
             kDropsPerMessage;
    };
    if (pages.empty() || is_full(pages.back())) pages.emplace_back();
    return pages.back();
  };
  const auto kept = KeptByNode(context.state);
  for (uint32_t id : disks) {
    const DiskRecord* disk = context.state.FindDisk(id);
    if (disk == nullptr) continue;
    for (const auto& [lineage, drop] : context.state.drops()) {
      if (std::find(drop.disks().begin(), drop.disks().end(), id) == drop.disks().end()) continue;
      page_for(disk->disk().node()).add_lineages(lineage);
    }
    for (const auto& [key, former] : context.state.formers()) {
      if (former.disk() != id || kept.contains({disk->disk().node(), former.chain()})) continue;
      const ChainRecord* chain = context.state.FindChain(former.chain());
      if (chain == nullptr) {
        page_for(disk->disk().node()).add_gone_chains(former.chain());
        continue;
      }
      // Only on an opened epoch without it (5.7).
      const NamedConfig& config = chain->config();
      if (!config.has_last_opened() || HasDisk(config.last_opened(), id)) continue;
      *page_for(disk->disk().node()).add_former_chains() = config.last_opened();
    }
  }
  for (auto& [node, pages] : orders) {
    PeerState* peer = context.peers.Find(PeerKind::kNode, node);
    if (peer == nullptr) continue;
    for (DropOrder& order : pages) {
      FromMetadata message;
      *message.mutable_drop() = std::move(order);
      peer->link->Send(message);
    }
  }
}

void DropStrayCopies(const Context& context, const PeerState& peer, const DiskRoom& room) {
  const State& state = context.state;
  if (state.cluster().restoring() || state.cluster().has_rollback()) return;
  FromMetadata message;
  for (const ChainCopy& copy : room.copies()) {
    const ChainRecord* chain = state.FindChain(copy.chain());
    if (chain == nullptr || copy.proves_loss()) continue;
    // Only beside all copies, so that no recovery can want this one.
    const ChainConfig& config = chain->config().named();
    const auto serves = [&](uint32_t disk) {
      const ChainMember* member = FindMember(config, disk);
      return member != nullptr && member->role() == CHAIN_ROLE_SERVING;
    };
    if (!config.opened() || HasDisk(config, room.disk())) continue;
    if (!std::ranges::all_of(chain->desired(), serves)) continue;
    if (!copy.damaged() && !IsEarlierState(copy, *chain)) continue;
    if (!NodeMayDrop(context, peer.id, *chain)) continue;
    if (state.formers().contains({room.disk(), copy.chain()})) continue;
    if (KeptByNode(state).contains({peer.id, copy.chain()})) continue;
    *message.mutable_drop()->add_former_chains() = config;
    if (message.drop().former_chains_size() == kDropsPerMessage) break;
  }
  if (message.has_drop()) peer.link->Send(message);
}

void OnDropped(const Context& context, const PeerState& peer, const Dropped& message) {
  if (!OwnsDisk(context.state, peer, message.disk())) return;
  Command command;
  DropsDone& done = *command.mutable_drops_done();
  done.set_disk(message.disk());
  for (uint64_t lineage : message.lineages()) {
    if (context.state.drops().contains(lineage)) done.add_lineages(lineage);
  }
  for (uint32_t chain : message.former_chains()) {
    if (context.state.formers().contains({message.disk(), chain})) done.add_former_chains(chain);
  }
  if (done.lineages().empty() && done.former_chains().empty()) return;
  context.propose(std::move(command), [](absl::StatusOr<CommandResult>) {});
}

}  // namespace storpool::metadata
