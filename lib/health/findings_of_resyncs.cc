// The finding for resyncs, rebuilds and moves that make no progress. It follows from the symptom; a
// cause is named where one is known.

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"
#include "lib/base/size.h"
#include "lib/health/disk_health.h"
#include "lib/health/findings.h"

namespace storpool::health {
namespace {

// The newest alarm about one of these transfers, or nullptr.
const RaisedAlarm* AlarmAbout(const std::vector<metadata::Transfer>& transfers,
                              const metadata::LiveView& live) {
  for (auto alarm = live.alarms().rbegin(); alarm != live.alarms().rend(); ++alarm) {
    const auto names = [&alarm](const NamedObject& object) {
      return std::ranges::any_of(alarm->objects(), [&object](const ErrorObject& one) {
        return NamedObject(one.kind(), one.name()) == object;
      });
    };
    for (const metadata::Transfer& transfer : transfers) {
      if (names({kinds::kChain, ToString(ChainId::FromRaw(transfer.chain))}) &&
          names({kinds::kDisk, transfer.target})) {
        return &*alarm;
      }
    }
  }
  return nullptr;
}

void ExplainStall(const metadata::Leader& leader, const Disk& target,
                  const std::vector<metadata::Transfer>& transfers, Instant now,
                  FindingDraft draft) {
  const DiskRoom* room = leader.live().room(target.id());
  if (room != nullptr && room->usable_bytes() > 0 && room->free_bytes() < kCreditPieceBytesMax) {
    draft.Because("the disk has no free space for the new blocks that it must receive")
        .RemedyByDisk(leader.state(), target.node(), GroupsOf(target.id(), leader.state()))
        .Remedy("delete unneeded volumes or snapshots; these commands show what uses the space",
                {"storpoolctl volume usedSpace", "storpoolctl snapshot space"});
    return;
  }
  std::set<uint32_t> sources;
  for (const metadata::Transfer& transfer : transfers) sources.insert(transfer.source);
  const metadata::BadLinks& links = leader.live().bad_links();
  for (const uint32_t id : sources) {
    const metadata::DiskRecord* source = leader.state().FindDisk(id);
    if (source == nullptr || !links.AreApart(source->disk().node(), target.node())) continue;
    draft.Because(links.ComplaintOf(std::minmax({source->disk().node(), target.node()})))
        .Remedy("fix the network between them; this command tests it",
                {Do::REPAIR_NETWORK, "storpoolctl doctor"}, Subject("node", source->disk().node()));
    return;
  }
  // No restart helps then, and none is safe: the target may have the only good copy of a block.
  for (const uint32_t id : sources) {
    const DiskRoom* source = leader.live().room(id);
    if (source == nullptr || source->scrub().lost().empty()) continue;
    draft
        .Because(absl::StrCat("disk ", id,
                              ", its source, has damaged blocks that no mirror has repaired"))
        .Remedy(
            "overwrite them, or restore them from a backup of the volume; this command lists them",
            {{"storpoolctl disk $0 scrub", id}});
    return;
  }
  if (const std::string why = WhyNotReadmitted(leader, target.id(), now); !why.empty()) {
    draft.Because(why).Remedy(
        "wait, since another restart prolongs this; the alarms say why it went out",
        {Do::WAIT, "storpoolctl alarm list"});
    return;
  }
  std::string cause =
      absl::StrCat("the copy from disks ", absl::StrJoin(sources, ", "),
                   " is stuck or keeps restarting, because of a drive, a link or a damaged block");
  if (const RaisedAlarm* alarm = AlarmAbout(transfers, leader.live())) {
    absl::StrAppend(&cause, "; the last alarm about it: ", alarm->text());
  }
  draft.Because(cause)
      .Remedy("fix what the alarms and other findings report about these disks and their nodes",
              {"storpoolctl alarm list"})
      .Remedy("restart the disk's node once that is safe, which restarts its resyncs",
              {{"storpoolctl --watch maintenance check node $0", target.node()},
               {Do::RESTART, {remedy::kNode}}},
              Subject("node", target.node()));
}

}  // namespace

std::string WhyNotReadmitted(const metadata::Leader& leader, uint32_t disk, Instant now) {
  const Duration left = leader.naming().ReadmissionIn(disk, now);
  if (left == Duration()) return "";
  return absl::StrCat("disk ", disk, " has gone out repeatedly, so it serves again in ",
                      FormatSeconds(static_cast<uint64_t>(left.millis() + 999) / 1000),
                      " at the earliest");
}

Findings OfStalledResyncs(const metadata::Leader& leader, Instant now) {
  std::map<uint32_t, std::vector<metadata::Transfer>> by_target;
  for (const metadata::Transfer& transfer : leader.live().transfers().Stalled(now)) {
    // If its source is out, that is the cause, and has its own finding.
    const metadata::DiskRecord* source = leader.state().FindDisk(transfer.source);
    if (source == nullptr || source->disk().state() != Disk::UP) continue;
    by_target[transfer.target].push_back(transfer);
  }
  Findings findings;
  for (const auto& [id, transfers] : by_target) {
    const metadata::DiskRecord* target = leader.state().FindDisk(id);
    if (target == nullptr) continue;
    FindingDraft draft = findings.Add(
        Finding::DEGRADED, "resync-stalled", Subject("disk", id),
        absl::StrCat("the resync of ", transfers.size(), " chains to disk ", id,
                     " has made no progress for at least ",
                     FormatSeconds(metadata::TransferWatch::kStalledAfter.millis() / 1000)));
    ExplainStall(leader, target->disk(), transfers, now, draft.Until("the resync continues"));
  }
  return findings;
}

}  // namespace storpool::health
