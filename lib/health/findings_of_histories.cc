// This metadata has met another one of its cluster.
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/health/findings.h"
#include "lib/model/cluster_level.h"

namespace storpool::health {
namespace {

using control::Kinship;

remedy::Step KeepStep(const std::string& address) {
  if (address.empty()) return "storpoolctl metadata keep ADDRESS force yes";
  return {"storpoolctl metadata keep $0 force yes", address};
}

std::string SubjectOf(const MetadataSide& side) {
  return side.address().empty() ? "metadata" : "metadata " + side.address();
}

void AddGivenUp(const metadata::State& state, const MetadataSide& successor,
                const std::string& address, Findings& findings) {
  Steps keep_own = {KeepStep(address)};
  if (state.cluster_level() < model::kHistoriesLevel) {
    keep_own.insert(keep_own.begin(), {"storpoolctl --metadata=$0 metadata level raise", address});
  }
  findings
      .Add(Finding::CRITICAL, "metadata-given-up", "metadata",
           absl::StrCat("this metadata was given up for a restored one ",
                        metadata::PlaceOf(successor),
                        ": it has stopped, and so has I/O at its clients"))
      .Because("a host that has followed the restore has reached it; nothing was erased")
      .Since(successor.met_seconds())
      .Until("you retire this metadata, or keep it instead of the restored one")
      .Remedy(
          "stop all daemons of this metadata and move their directories aside; 'explain' at "
          "the restored one shows the rest",
          {{Do::STOP, {remedy::kMetadata}}, "mv -T FOLDER FOLDER.former"},
          "metadata daemon " + address)
      .Remedy("or continue with this one, and give up what was written under the restored one",
              keep_own);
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

Findings OfHistories(const metadata::Leader& leader, const std::string& address) {
  Findings findings;
  if (const std::optional<MetadataSide> successor = leader.history_guard().given_up_for()) {
    AddGivenUp(leader.state(), *successor, address, findings);
    return findings;
  }
  for (const MetadataSide& side : leader.history_guard().others()) {
    if (control::KinshipOf(leader.state().cluster().history(), side.history()) == Kinship::kRival) {
      AddRival(side, address, findings);
    } else if (!side.settled()) {
      AddFormer(side, address, findings);
    }
  }
  return findings;
}

}  // namespace storpool::health
