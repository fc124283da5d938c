// This metadata has met another one of its cluster.
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/health/findings.h"
#include "lib/health/metadata_health.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/cluster_level.h"

namespace storpool::health {
namespace {

using control::Kinship;

constexpr size_t kFreedNamesMax = 10;

remedy::Step KeepStep(const std::string& address) {
  if (address.empty()) return "storpoolctl metadata keep ADDRESS force yes";
  return {"storpoolctl metadata keep $0 force yes", address};
}

std::string SubjectOf(const MetadataSide& side) {
  return side.address().empty() ? "metadata" : "metadata " + side.address();
}

void AddGivenUp(const metadata::State& state, const MetadataSide& successor,
                const std::string& address, const std::string& folder, Findings& findings) {
  const std::string path = folder.empty() ? "FOLDER" : folder;
  const std::string machine = "metadata daemon " + address;
  Steps keep_own = {KeepStep(address)};
  if (state.cluster_level() < model::kHistoriesLevel) {
    keep_own.insert(keep_own.begin(), {"storpoolctl --metadata=$0 metadata level raise", address});
  }
  const bool is_elsewhere = !successor.address().empty() && successor.address() != address;
  FindingDraft draft =
      findings.Add(Finding::CRITICAL, "metadata-given-up", "metadata",
                   absl::StrCat("this metadata was given up for a restored one ",
                                is_elsewhere ? metadata::PlaceOf(successor) : "that it cannot find",
                                ": it has stopped, and so has I/O at its clients"));
  draft.Because("a host that has followed the restore has reached it; nothing was erased")
      .Since(successor.met_seconds())
      .Until("you retire this metadata, or continue with it");
  if (!is_elsewhere) {
    draft.Remedy(
        "if the restored one is gone, as when this machine was reverted to an image, continue from "
        "the newest state on the disks",
        WhileStopped(RestoreSteps(path)), machine);
  }
  draft
      .Remedy(
          "if the restored one runs, stop all daemons of this metadata and move their directories "
          "aside; 'explain' at the restored one shows the rest",
          {{Do::STOP, {remedy::kMetadata}}, {"mv -T --backup=numbered $0 $0.former", path}},
          machine)
      .Remedy(
          "or continue with this one, and give up the configuration of the restored one, and the "
          "writes that only its nodes have",
          keep_own);
}

void AddFreedElsewhere(const metadata::State& state, const metadata::HistoryGuard::KeptOut& one,
                       Findings& findings) {
  std::vector<std::string> names;
  for (const uint64_t id : one.freed) {
    const Volume* volume = state.FindVolume(id);
    names.push_back(volume == nullptr ? Subject("volume", id) : metadata::Called(*volume));
    if (names.size() < kFreedNamesMax) continue;
    names.back() = absl::StrCat(one.freed.size() - kFreedNamesMax + 1, " more");
    break;
  }
  Steps anew = {{Do::STOP, {remedy::kNode}}};
  for (const DiskHere& disk : one.node.disks()) {
    const DiskDevice& device = disk.device();
    anew.push_back(
        device.journal().empty()
            ? remedy::Step("storpoolctl disk init $0 id $1 force yes", device.path(), disk.id())
            : remedy::Step("storpoolctl disk init $0 id $1 journal $2 force yes", device.path(),
                           disk.id(), device.journal()));
  }
  anew.push_back({Do::START, {remedy::kNode}});
  const std::string subject = Subject("node", one.node.id());
  findings
      .Add(Finding::DEGRADED, "node-kept-out", subject,
           subject + " is refused, and its disks stay unchanged")
      .Because("under metadata that was given up, they have freed " + absl::StrJoin(names, ", "))
      .Until("its disks are new, or have nothing missing")
      .Remedy("if no chain is down without it, erase its disks, which then get new copies", anew,
              subject)
      .Remedy("or delete those here too, without the trash", {Do::BY_HAND});
}

void AddFormer(const MetadataSide& former, const std::string& address, Findings& findings) {
  findings
      .Add(Finding::DEGRADED, "former-metadata", SubjectOf(former),
           absl::StrCat("metadata from before a restore has come back ", metadata::PlaceOf(former),
                        ", and was stopped"))
      .Because(
          "it was started again; nodes that may have taken writes under it stay out, with "
          "their disks unchanged")
      .Since(former.met_seconds())
      .Until("you keep one side")
      .Remedy("keep this side; 'explain' at the former metadata shows how to retire it",
              {KeepStep(address)})
      .Remedy("or keep the former side, and give up what was written here since the restore",
              {KeepStep(former.address())});
}

void AddRival(const MetadataSide& rival, const std::string& address, Findings& findings) {
  findings
      .Add(Finding::CRITICAL, "rival-metadata", SubjectOf(rival),
           absl::StrCat("some hosts follow another restored metadata of this cluster, ",
                        metadata::PlaceOf(rival), ": both may take writes to the same volumes"))
      .Because("metadata was restored twice, and neither restore has replaced the other")
      .Since(rival.met_seconds())
      .Until("you keep one side, which stops the other")
      .Remedy("keep this side, and give up what was written under the other", {KeepStep(address)})
      .Remedy("or keep the other side, and give up what was written here",
              {KeepStep(rival.address())});
}

}  // namespace

Findings OfHistories(const metadata::Leader& leader, const std::string& address,
                     const std::string& folder) {
  Findings findings;
  if (const std::optional<MetadataSide> successor = leader.history_guard().given_up_for()) {
    AddGivenUp(leader.state(), *successor, address, folder, findings);
    return findings;
  }
  for (const MetadataSide& side : leader.history_guard().others()) {
    if (control::KinshipOf(leader.state().cluster().history(), side.history()) == Kinship::kRival) {
      AddRival(side, address, findings);
    } else if (!side.settled()) {
      AddFormer(side, address, findings);
    }
  }
  for (const auto& [node, one] : leader.history_guard().kept_out()) {
    if (!one.freed.empty()) AddFreedElsewhere(leader.state(), one, findings);
  }
  return findings;
}

}  // namespace storpool::health
