#include "lib/metadata/leader/chains/chain_view.h"

#include <algorithm>
#include <utility>

#include "lib/base/limits.h"
#include "lib/metadata/leader/live/mirror_state.h"

namespace storpool::metadata {

bool HasMember(const std::vector<ChainMember>& members, uint32_t disk) {
  return std::ranges::any_of(members, [&](const ChainMember& m) { return m.disk() == disk; });
}

std::vector<ChainMember> ServingMembers(const ChainConfig& config) {
  std::vector<ChainMember> serving;
  for (const ChainMember& m : config.members()) {
    if (m.role() == CHAIN_ROLE_SERVING) serving.push_back(m);
  }
  return serving;
}

const DiskRecord* ChainView::Up(uint32_t disk) const {
  const DiskRecord* d = state.FindDisk(disk);
  return d != nullptr && d->disk().state() == Disk::UP && !live.lost.contains(disk) ? d : nullptr;
}

bool ChainView::Usable(const ChainMember& m) const {
  const DiskRecord* d = Up(m.disk());
  return d != nullptr && d->disk().store() == m.store();
}

bool ChainView::SameLife(uint32_t disk) const {
  const DiskRecord* d = state.FindDisk(disk);
  return d != nullptr && IsSameLife(record, d->disk());
}

bool ChainView::MayServe(const ChainMember& m) const {
  return Usable(m) && StateOfMirror(state, live.reports, record, m) == MirrorState::kIntact;
}

bool ChainView::Desired(uint32_t disk) const {
  return std::ranges::find(record.desired(), disk) != record.desired().end();
}

bool ChainView::Arriving(uint32_t disk) const {
  return std::ranges::find(record.arriving(), disk) != record.arriving().end();
}

bool ChainView::AllDesired(const std::vector<ChainMember>& serving) const {
  return std::ranges::all_of(record.desired(), [&](uint32_t d) { return HasMember(serving, d); });
}

// Of a disk that was forgotten: none that there is.
uint32_t ChainView::NodeOf(uint32_t disk) const {
  const DiskRecord* d = state.FindDisk(disk);
  return d == nullptr ? UINT32_MAX : d->disk().node();
}

NodeSet ChainView::NodesOf(const std::vector<ChainMember>& members) const {
  NodeSet nodes = 0;
  for (const ChainMember& m : members) nodes |= OnlyNode(NodeOf(m.disk()));
  return nodes;
}

std::set<uint32_t> ChainView::Leaving(const std::vector<ChainMember>& serving) const {
  std::set<uint32_t> disks;
  if (live.company.all_well()) return disks;
  const NodeSet leaving = ~live.company.Staying(table(), NodesOf(serving));
  for (const ChainMember& m : serving) {
    if ((leaving & OnlyNode(NodeOf(m.disk()))) != 0) disks.insert(m.disk());
  }
  return disks;
}

bool ChainView::Hears(uint32_t disk, const std::vector<ChainMember>& serving) const {
  if (live.company.all_well()) return true;
  NodeSet planned = 0;
  for (const uint32_t wanted : record.desired()) {
    if (Present(wanted)) planned |= OnlyNode(NodeOf(wanted));
  }
  return live.company.MayJoin(table(), NodeOf(disk), NodesOf(serving), planned);
}

size_t ChainView::PlaceNow(uint32_t disk) const {
  size_t place = 0;
  for (const ChainMember& m : last_opened().members()) {
    if (m.disk() == disk) break;
    ++place;
  }
  return place;
}

std::vector<ChainMember> ChainView::InOrder(const std::vector<ChainMember>& serving) const {
  std::vector<ChainMember> row, leaving;
  for (const ChainMember& m : serving) {
    if (!Desired(m.disk())) leaving.push_back(m);
  }
  std::ranges::stable_sort(leaving, {}, [&](const ChainMember& m) { return PlaceNow(m.disk()); });
  auto next = leaving.begin();
  for (uint32_t disk : record.desired()) {
    const auto there = std::ranges::find(serving, disk, &ChainMember::disk);
    if (there != serving.end()) {
      row.push_back(*there);
    } else if (next != leaving.end()) {
      row.push_back(*next++);
    }
  }
  row.insert(row.empty() ? row.end() : row.end() - 1, next, leaving.end());
  if (live.company.all_well() || row.size() < 3) return row;
  const auto is_heard = [&](const ChainMember& m) { return !IsUnheard(m); };
  for (ChainMember* end : {&row.front(), &row.back()}) {
    if (is_heard(*end)) continue;
    const auto other = std::find_if(row.begin() + 1, row.end() - 1, is_heard);
    if (other != row.end() - 1) std::swap(*end, *other);
  }
  return row;
}

bool ChainView::InOrderNow(const std::vector<ChainMember>& serving) const {
  const std::vector<ChainMember> row = InOrder(serving);
  size_t place = 0;
  for (const ChainMember& m : row) {
    if (PlaceNow(m.disk()) != place++) return false;
  }
  return true;
}

bool ChainView::WaitsForOrder(const std::vector<ChainMember>& serving) const {
  if (live.company.all_well() || serving.empty()) return false;
  const std::vector<ChainMember> now = ServingMembers(named()), row = InOrder(serving);
  return (IsUnheard(now.front()) && !IsUnheard(row.front())) ||
         (IsUnheard(now.back()) && !IsUnheard(row.back()));
}

NameChain ChainView::Make(const std::vector<ChainMember>& serving,
                          const std::vector<ChainMember>& others) const {
  NameChain name;
  name.set_chain(named().chain());
  name.set_based_on(named().epoch());
  for (ChainMember& m : InOrder(serving)) {
    m.set_role(CHAIN_ROLE_SERVING);
    *name.add_members() = m;
  }
  for (const ChainMember& m : others) {
    if (name.members_size() < static_cast<int>(kChainMembersMax)) *name.add_members() = m;
  }
  return name;
}

}  // namespace storpool::metadata
