#include "lib/metadata/state/chains/chain_names.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "lib/base/check.h"
#include "lib/base/types.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/core/versions.h"

namespace storpool::metadata {
namespace {

// The raises that the next name of a chain must carry: those of an unopened one, which may not be
// durable anywhere yet, and those of all fences under way (5.9, S2).
std::vector<Raise> RaisesFor(const ChainRecord& chain,
                             const std::map<uint64_t, FenceRecord>& fences, uint32_t table) {
  std::map<std::pair<uint64_t, uint32_t>, Raise> raises;
  const auto add = [&](const Raise& raise) {
    Raise& slot = raises[{raise.volume(), raise.client()}];
    if (slot.generation() < raise.generation()) slot = raise;
  };
  for (const Raise& raise : chain.config().raises()) add(raise);
  for (const auto& [id, fence] : fences) {
    if (fence.table() == table) add(fence.raise());
  }
  std::vector<Raise> result;
  result.reserve(raises.size());
  for (const auto& [key, raise] : raises) result.push_back(raise);
  return result;
}

// Its raises are sorted, as those of RaisesFor.
bool Carries(const NamedConfig& config, const Raise& raise) {
  const auto key = [](const Raise& one) { return std::pair(one.volume(), one.client()); };
  const auto found = std::ranges::lower_bound(config.raises(), key(raise), {}, key);
  return found != config.raises().end() && key(*found) == key(raise) &&
         found->generation() >= raise.generation();
}

}  // namespace

void NameMembers(Records& r, ChainRecord record, std::vector<ChainMember> members, Outcome& out) {
  const ChainConfig before = record.config().named();
  const uint32_t chain = before.chain();
  const uint32_t epoch = std::max(before.epoch(), record.epoch_floor()) + 1;
  if (epoch > kEpochMax) return;  // the counter's end: an alarm long before (5.1)
  NamedConfig config;
  if (before.opened()) {
    *config.mutable_last_opened() = before;
  } else if (record.config().has_last_opened()) {
    *config.mutable_last_opened() = record.config().last_opened();
  }
  for (const Raise& raise : RaisesFor(record, r.fences.all(), chain >> 16)) {
    *config.add_raises() = raise;
  }
  for (const auto& [id, fence] : r.fences.all()) {
    SP_CHECK(fence.table() != chain >> 16 || Carries(config, fence.raise()));  // S2
  }
  config.mutable_named()->set_chain(chain);
  config.mutable_named()->set_epoch(epoch);
  if (before.has_recovery()) *config.mutable_named()->mutable_recovery() = before.recovery();
  if (before.has_split()) *config.mutable_named()->mutable_split() = before.split();
  record.clear_lives();
  std::vector<uint32_t> joined;
  for (ChainMember& m : members) {
    const ChainMember* was = FindMember(before, m.disk());
    const DiskRecord* disk = r.disks.Find(m.disk());
    const bool away = m.role() == CHAIN_ROLE_AWAY;
    m.set_store(away || disk == nullptr ? (was == nullptr ? 0 : was->store())
                                        : disk->disk().store());
    m.set_excluded_at(away && was != nullptr ? was->excluded_at() : 0);
    if (was == nullptr) joined.push_back(m.disk());
    if (m.role() == CHAIN_ROLE_SERVING && disk != nullptr) {
      MemberLife* life = record.add_lives();
      life->set_disk(m.disk());
      life->set_incarnation(disk->disk().incarnation());
    }
    *config.mutable_named()->add_members() = m;
  }
  *record.mutable_config() = std::move(config);
  record.set_changed(VersionNow(r));
  r.chains.Put(chain, std::move(record));
  TouchTable(r, chain >> 16, out);
  out.events.named.insert(chain);
  if (joined.empty()) return;
  for (const auto& [lineage, drop] : r.drops.all()) {  // it may get what others have yet to drop
    if (drop.table() != chain >> 16) continue;
    DropRecord more = drop;
    std::set<uint32_t> disks(drop.disks().begin(), drop.disks().end());
    disks.insert(joined.begin(), joined.end());
    more.clear_disks();
    for (uint32_t d : disks) more.add_disks(d);
    r.drops.Put(lineage, std::move(more));
    out.events.disks_with_drops.insert(joined.begin(), joined.end());
  }
}

void NameAgain(Records& r, ChainRecord record, Outcome& out) {
  const auto& now = record.config().named().members();
  std::vector<ChainMember> members(now.begin(), now.end());
  NameMembers(r, std::move(record), std::move(members), out);
}

}  // namespace storpool::metadata
