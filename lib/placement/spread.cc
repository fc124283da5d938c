#include "lib/placement/spread.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/placement/locate.h"

namespace storpool::placement {
namespace {

// a / weight of its disk against b / weight of its disk: below 0, 0, above 0.
int Compare(uint64_t a, const Disk& of_a, uint64_t b, const Disk& of_b) {
  const uint64_t left = a * Weight(of_b), right = b * Weight(of_a);
  return left < right ? -1 : left > right ? 1 : 0;
}

bool Better(uint64_t from, const Disk& of_from, uint64_t to, const Disk& of_to, Margin margin) {
  const uint64_t now = from * Weight(of_to), then = (to + 1) * Weight(of_from);
  if (margin == Margin::kNone) return now > then;
  return margin == Margin::kWide ? now * 8 > then * 9 : now * 16 > then * 17;
}

}  // namespace

uint64_t Weight(const Disk& disk) { return std::max<uint64_t>(disk.size_bytes >> 20, 1); }

uint64_t Shuffled(uint64_t round, DiskId id) {
  return HashLineage(LineageId(round << 16 | id.value()));
}

void FitToDomains(const std::vector<Disk>& disks, Policy& policy) {
  std::set<DiskId> used;
  for (const Part part : {Part::kHead, Part::kAll, Part::kTail}) {
    const uint32_t needs = part == Part::kTail ? 1 : part == Part::kHead ? 2 : 3;
    const std::vector<DiskId>& group = GroupOf(policy, part).disks;
    if (policy.replication >= needs) used.insert(group.begin(), group.end());
  }
  for (const Level level : {Level::kFaultSet, Level::kNode, Level::kDisk}) {
    std::set<std::string> domains;
    for (const Disk& disk : disks) {
      if (used.contains(disk.id)) domains.insert(DomainOf(disk, level));
    }
    policy.apart = level;
    if (domains.size() >= policy.replication) return;
    if (domains.size() > 1 && !policy.spans) policy.spans = level;
  }
}

Spread::Spread(const std::vector<Disk>& disks, const Policy& policy,
               const std::map<DiskId, Load>& elsewhere, Ties ties)
    : policy_(policy), elsewhere_(elsewhere), ties_(ties) {
  for (const Disk& d : disks) {
    const auto next = static_cast<uint32_t>(domains_.size());
    Slot& slot = SlotOf(d.id);
    slot.disk = &d;
    slot.domain = domains_.emplace(DomainOf(d, policy_.apart), next).first->second;
    slot.room = d.room_chains;
  }
  for (Part part : {Part::kHead, Part::kAll, Part::kTail}) {
    for (DiskId id : GroupOf(policy, part).disks) {
      if (!groups_[Index(part)].insert(id).second) continue;
      if (const Disk* d = Find(id)) by_part_[Index(part)].push_back(d);
    }
  }
}

Spread::Slot& Spread::SlotOf(DiskId id) {
  if (id.value() >= slots_.size()) slots_.resize(size_t{id.value()} + 1);
  return slots_[id.value()];
}

bool Spread::MayStay(DiskId id, Part part) const {
  const Disk* d = Find(id);
  return d != nullptr && d->stays && InGroup(id, part);
}

bool Spread::FitsSites(const std::vector<const Disk*>& row) const {
  if (policy_.sites < 2) return true;
  std::set<std::string_view> sites;
  for (const Disk* disk : row) {
    if (disk != nullptr && !disk->site.empty()) sites.insert(disk->site);
  }
  const bool ends_clash = policy_.ends_in_two_sites && row.front() != nullptr &&
                          row.back() != nullptr && row.front()->site == row.back()->site;
  return !ends_clash && std::ssize(sites) + std::ranges::count(row, nullptr) >= policy_.sites;
}

bool Spread::MayTrade(Row row, size_t one, size_t other) const {
  std::swap(row[one], row[other]);
  return !policy_.ends_in_two_sites || Spans(row);
}

bool Spread::Spans(const Row& row, DiskId from, DiskId to) const {
  if (policy_.sites > 1) {
    const Disk unknown;
    std::vector<const Disk*> disks;
    for (const DiskId id : row) {
      const Disk* disk = Find(id == from ? to : id);
      disks.push_back(disk == nullptr ? &unknown : disk);
    }
    if (!FitsSites(disks)) return false;
  }
  if (!policy_.spans) return true;
  std::set<std::string> domains;
  for (const DiskId id : row) {
    if (const Disk* d = Find(id == from ? to : id)) domains.insert(DomainOf(*d, *policy_.spans));
  }
  return domains.size() > 1;
}

bool Spread::MayTake(const Disk& disk) const {
  return disk.stays && disk.takes && slots_[disk.id.value()].room > 0;
}

void Spread::Change(const Row& row, int by) {
  if (row.empty()) return;
  for (DiskId id : row) {
    Slot& slot = SlotOf(id);
    slot.load.chains += static_cast<uint32_t>(by);
    if (slot.disk) slot.fullness = (uint64_t{slot.load.chains} << 32) / Weight(*slot.disk);
  }
  SlotOf(row.front()).heads += static_cast<uint32_t>(by);
  SlotOf(row.back()).load.tails += static_cast<uint32_t>(by);
}

Load Spread::LoadOf(DiskId id) const {
  return id.value() < slots_.size() ? slots_[id.value()].load : Load();
}

bool Spread::Relieves(DiskId from, DiskId to, Margin margin) const {
  return Better(LoadOf(from).chains, *Find(from), LoadOf(to).chains, *Find(to), margin);
}

bool Spread::RelievesEnd(Part end, DiskId from, DiskId to, Margin margin) const {
  const auto count = [&](DiskId id) {
    return end == Part::kTail ? LoadOf(id).tails : slots_[id.value()].heads;
  };
  return Better(count(from), *Find(from), count(to), *Find(to), margin);
}

bool Spread::Less(Part part, bool empty, const Disk& a, const Disk& b) const {
  const Load la = LoadOf(a.id), lb = LoadOf(b.id);
  const int tails = Compare(la.tails + 1, a, lb.tails + 1, b);
  if (part == Part::kTail && empty && tails != 0) return tails < 0;
  const int chains = Compare(la.chains + 1, a, lb.chains + 1, b);
  if (chains != 0) return chains < 0;
  const auto others = [&](DiskId id) {
    const auto it = elsewhere_.find(id);
    return it == elsewhere_.end() ? Load() : it->second;
  };
  const Load oa = others(a.id), ob = others(b.id);
  if (ties_ == Ties::kShuffled) {
    return Shuffled(la.chains + oa.chains, a.id) < Shuffled(lb.chains + ob.chains, b.id);
  }
  // Equal otherwise: one that is less of a tail, so that work is spread over parts too.
  if (part != Part::kTail && tails != 0) return tails > 0;
  const int there =
      part == Part::kTail ? Compare(oa.tails, a, ob.tails, b) : Compare(oa.chains, a, ob.chains, b);
  return there != 0 ? there < 0 : a.id < b.id;
}

// The least loaded disk of each domain, least loaded first: within a domain only that one matters,
// so that the search stays small however many disks there are.
std::vector<const Disk*> Spread::Candidates(Part part, bool empty,
                                            const std::vector<DiskId>& barred) const {
  std::vector<const Disk*> best(domains_.size());
  for (const Disk* d : Of(part)) {
    if (!MayTake(*d) || std::ranges::find(barred, d->id) != barred.end()) continue;
    const Disk*& slot = best[Domain(d->id)];
    if (slot == nullptr || Less(part, empty, *d, *slot)) slot = d;
  }
  std::erase(best, nullptr);
  std::ranges::sort(best, [&](const Disk* a, const Disk* b) { return Less(part, empty, *a, *b); });
  return best;
}

bool Spread::Choose(std::vector<const Disk*>& row, const std::vector<size_t>& order, size_t next,
                    std::set<std::string>& used, const std::vector<DiskId>& barred) const {
  if (!FitsSites(row)) return false;
  if (next == order.size()) {
    if (!policy_.spans) return true;
    Row ids;
    for (const Disk* d : row) ids.push_back(d->id);
    return Spans(ids);
  }
  const size_t position = order[next];
  const bool empty = order.size() == row.size();
  for (const Disk* d : Candidates(PartAt(position, row.size()), empty, barred)) {
    if (!used.insert(DomainOf(*d, policy_.apart)).second) continue;
    row[position] = d;
    if (Choose(row, order, next + 1, used, barred)) return true;
    row[position] = nullptr;
    used.erase(DomainOf(*d, policy_.apart));
  }
  return false;
}

bool Spread::Complete(std::vector<const Disk*>& row, const std::vector<DiskId>& barred) const {
  std::set<std::string> used;
  for (const Disk* d : row) {
    if (d != nullptr) used.insert(DomainOf(*d, policy_.apart));
  }
  // Tail first: it is the scarcest where reads are to be spread, then head, then the middle.
  std::vector<size_t> order;
  if (row.back() == nullptr) order.push_back(row.size() - 1);
  for (size_t i = 0; i + 1 < row.size(); ++i) {
    if (row[i] == nullptr) order.push_back(i);
  }
  return Choose(row, order, 0, used, barred);
}

absl::Status Spread::Missing() const {
  const uint32_t replication = policy_.replication;
  std::vector<std::string> groups, full;
  std::set<std::string> seen;
  std::set<DiskId> named;
  for (size_t i = 0; i < replication; ++i) {
    const Part part = PartAt(i, replication);
    const std::string& name = GroupOf(policy_, part).name;
    if (!seen.insert(name).second) continue;
    std::set<std::string> domains;
    for (const Disk* d : Of(part)) {
      if (!d->stays || !d->takes) continue;
      domains.insert(DomainOf(*d, policy_.apart));
      if (slots_[d->id.value()].room <= 0 && named.insert(d->id).second) {
        full.push_back(absl::StrCat(d->id.value()));
      }
    }
    groups.push_back(absl::StrCat("placement group ", name, " has ",
                                  domains.empty() ? "no disk that is up and not in softEject"
                                                  : "disks on " + absl::StrJoin(domains, ", ")));
  }
  return absl::ResourceExhaustedError(
      absl::StrCat("replication ", replication, " needs disks on ", replication,
                   " different nodes or fault sets",
                   policy_.sites < 2 ? "" : absl::StrCat(" in ", policy_.sites, " sites"), "; ",
                   absl::StrJoin(groups, "; "),
                   full.empty() ? "" : "; out of space: disks " + absl::StrJoin(full, ", "),
                   "; add disks of other nodes with 'placementGroup NAME addDisk ID'"));
}

}  // namespace storpool::placement
