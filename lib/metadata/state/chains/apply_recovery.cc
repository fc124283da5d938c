// Continuing chains from a surviving mirror, and copies that are kept aside (design 5.5e, 5.5h).
#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/base/types.h"
#include "lib/metadata/state/attachments/fences.h"
#include "lib/metadata/state/attachments/sessions.h"
#include "lib/metadata/state/chains/chain_names.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/merges.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

uint32_t RecoveryEpoch(const ChainRecord& record) {
  return std::max(record.config().named().epoch(), record.epoch_floor()) + 1;
}

bool StillApplies(const Records& r, const RecoverChains::One& c) {
  const ChainRecord* record = r.chains.Find(c.chain());
  const DiskRecord* source = r.disks.Find(c.source().disk());
  if (record == nullptr || source == nullptr || r.cluster.restoring()) return false;
  return LastOpened(*record).epoch() == c.based_on() && RecoveryEpoch(*record) < kEpochMax &&
         source->disk().state() == Disk::UP &&
         source->disk().incarnation() == c.source().incarnation() &&
         !r.formers.contains({c.source().disk(), c.chain()}) &&
         (!c.lossless() || IsUnwritten(*record));
}

// The opened config that begins the new history. Its T is above every version of the old one.
ChainConfig RecoveredConfig(const Records& r, const ChainRecord& record,
                            const RecoverChains::One& c) {
  ChainConfig config;
  config.set_chain(c.chain());
  config.set_epoch(RecoveryEpoch(record));
  config.set_opened(true);
  config.set_opened_at(Version(Epoch(config.epoch()), 0).raw());
  const ChainConfig& named = record.config().named();
  if (named.has_split()) *config.mutable_split() = named.split();
  ChainRecovery& recovery = *config.mutable_recovery();
  recovery.set_epoch(config.epoch());
  recovery.set_parent_epoch(c.parent_epoch());
  recovery.set_kept_up_to(c.kept_up_to());
  recovery.set_lost_below(c.lost_below());
  ChainMember& source = *config.add_members();
  source.set_disk(c.source().disk());
  source.set_store(r.disks.Find(source.disk())->disk().store());
  source.set_role(CHAIN_ROLE_SERVING);
  for (ChainMember member : LastOpened(record).members()) {
    const bool stays = member.disk() != c.source().disk() && r.disks.contains(member.disk()) &&
                       !r.formers.contains({member.disk(), c.chain()});
    if (!stays || config.members_size() == static_cast<int>(kChainMembersMax)) continue;
    member.set_role(CHAIN_ROLE_AWAY);
    member.set_excluded_at(config.opened_at());
    *config.add_members() = std::move(member);
  }
  return config;
}

void RecoverChain(Records& r, const RecoverChains::One& c, const std::vector<Raise>& raises,
                  Outcome& out) {
  ChainRecord record = *r.chains.Find(c.chain());
  for (const ChainMember& member : LastOpened(record).members()) {
    if (std::ranges::count(c.keep_aside(), member.disk()) > 0) {
      SetKeptStore(r, member.disk(), c.chain(), member.store(), out);
    }
    out.events.disks_with_drops.insert(member.disk());
  }
  *record.mutable_config()->mutable_named() = RecoveredConfig(r, record, c);
  for (const Raise& raise : raises) *record.mutable_config()->add_raises() = raise;
  record.clear_without();
  record.clear_unwritten_since();
  NameAgain(r, std::move(record), out);
}

// Gives every attachment of the volume a new session. After a rollback it also gets a new block
// device, so that no mounted file system continues on data that has changed under it.
void RestartSessions(Records& r, uint64_t id, bool rolled_back, Outcome& out) {
  const auto& all = r.attachments.all();
  std::vector<AttachmentRecord> records;
  for (auto it = all.lower_bound({id, 0}); it != all.end() && it->first.first == id; ++it) {
    records.push_back(it->second);
  }
  for (AttachmentRecord& record : records) {
    Attachment& a = *record.mutable_attachment();
    if (rolled_back) a.set_first_generation(NextGeneration(r, id));
    if (record.waits()) a.set_generation(TakeGeneration(r, id));  // it has no session to fence
    PutAttachment(r, record);
    if (!record.waits()) StartFence(r, id, a.client(), FenceRecord::GRANT, out);
  }
}

// The surviving mirror may lack what the fill has copied so far.
void RestartFill(Records& r, uint64_t lineage, Outcome& out) {
  const FillRecord* known = r.fills.Find(lineage);
  if (known == nullptr) return;
  FillRecord fill = *known;
  fill.clear_client();
  fill.clear_next();
  fill.clear_done();
  r.fills.Put(lineage, fill);
  if (HasLostVolume(r, fill) && ClusterLevel(r) >= model::kMergesLevel) r.fills.Erase(lineage);
  UnmarkFilled(r, lineage, out);
  out.events.fills.insert(lineage);
}

}  // namespace

absl::Status Apply(Records& r, const RecoverChains& c, Outcome& out) {
  std::set<uint32_t> chains, lossy;
  for (const RecoverChains::One& one : c.chains()) {
    if (!StillApplies(r, one)) {
      return Busy("a chain has changed since the recovery was planned; run 'recover' again");
    }
    chains.insert(one.chain());
    if (!one.lossless()) lossy.insert(one.chain());
  }
  // The surviving mirror may have missed fences, so all earlier sessions of all clients end.
  std::map<uint32_t, std::vector<Raise>> raises;  // by chain
  std::map<uint64_t, bool> rolled_back;           // by volume
  for (const auto& [id, volume] : r.volumes.all()) {
    if (volume.next_generation() <= 1) continue;  // never had a session
    for (const ChainShare& share : SharesOn(r, volume, chains)) {
      if (lossy.contains(share.chain)) rolled_back[id] = true;
      if (volume.snapshot() || share.lineage != volume.lineage()) continue;
      rolled_back.try_emplace(id, false);
      Raise& raise = raises[share.chain].emplace_back();
      raise.set_volume(id);
      raise.set_generation(volume.next_generation());
    }
  }
  for (const RecoverChains::One& one : c.chains()) RecoverChain(r, one, raises[one.chain()], out);
  for (const auto& [id, is_rolled_back] : rolled_back) {
    RestartSessions(r, id, is_rolled_back, out);
    RestartFill(r, r.volumes.Find(id)->lineage(), out);
  }
  RestartMerges(r);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const KeepAside& c, Outcome& out) {
  for (const uint32_t chain : c.chains()) {
    const ChainRecord* record = r.chains.Find(chain);
    if (record == nullptr || r.formers.contains({c.disk(), chain})) continue;
    const ChainMember* member = FindMember(record->config().named(), c.disk());
    if (member == nullptr || member->role() == CHAIN_ROLE_SERVING) continue;
    SetKeptStore(r, c.disk(), chain, member->store(), out);
  }
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const RecoverDiscardRequest& c, Outcome& out) {
  std::vector<uint32_t> chains;
  for (const auto& [key, former] : r.formers.all()) {
    if (former.disk() == c.disk() && former.kept_store() != 0) chains.push_back(former.chain());
  }
  if (chains.empty()) {
    return ObjectDoesNotExist(absl::StrCat("nothing is kept aside on disk ", c.disk(),
                                           "; 'explain' names the disks that have such copies"));
  }
  for (const uint32_t chain : chains) {
    SetKeptStore(r, c.disk(), chain, 0, out);
    if (!r.disks.contains(c.disk())) r.formers.Erase({c.disk(), chain});
  }
  // Also the drops of its neighbours, which were held back for it.
  for (const auto& [key, former] : r.formers.all())
    out.events.disks_with_drops.insert(former.disk());
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
