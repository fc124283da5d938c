// Findings about the metadata log: stalls, missing votes, divergence, and space.

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/health/findings.h"
#include "lib/health/metadata_health.h"
#include "lib/health/voting.h"

namespace storpool::health {
namespace {

void AddLogStall(const MetadataStatusAnswer& status, Findings& findings) {
  FindingDraft draft = findings.Add(Finding::CRITICAL, "metadata", "metadata", status.outlook());
  draft
      .Because(status.log_error().empty() ? "the metadata log does not commit writes"
                                          : status.log_error())
      .Until("the log commits again; until then no chain can fail over");
  const auto leader = std::ranges::find_if(status.daemons(), &MetadataStatusAnswer::Daemon::leads);
  const std::string machine =
      leader == status.daemons().end() ? "" : "metadata daemon " + leader->address();
  for (const Finding::Remedy& remedy : RemediesForStall(status, machine)) draft.Remedy(remedy);
}

void AddMissingVotes(const MetadataStatusAnswer& status, Findings& findings) {
  int64_t votes = std::ranges::count_if(status.etcd(), Votes);
  const int configured =
      std::max(status.etcd_size(), status.etcd_is_own() ? status.daemons_size() : 0);
  if (status.etcd().empty() || votes >= configured) return;
  if (std::ranges::any_of(status.daemons(), &MetadataStatusAnswer::Daemon::restarts_member)) {
    findings.Add(Finding::NOTE, "metadata-restart", "metadata", status.outlook())
        .Because("the members take up the certificates of a changed cluster secret")
        .Until("each has restarted, within seconds; changes may wait meanwhile")
        .Remedy("wait", {Do::WAIT});
    return;
  }
  // Behind a broken link, a member votes without this daemon hearing of it.
  const auto is_well = [](const auto& daemon) {
    return daemon.runs() && daemon.member_error().empty();
  };
  const bool has_cut = std::ranges::any_of(status.daemons(), [&](const auto& daemon) {
    const auto member =
        std::ranges::find(status.etcd(), daemon.name(), &MetadataStatusAnswer::EtcdMember::name);
    return is_well(daemon) &&
           (!daemon.unreached().empty() || (member != status.etcd().end() && !member->answers()));
  });
  if (has_cut) votes = std::max(votes, std::min<int64_t>(Voting(status).Votes(), configured - 1));
  FindingDraft draft = findings.Add(
      Finding::DEGRADED, "metadata-votes", "metadata",
      absl::StrCat("only ", votes, " of ", configured, " etcd members vote: ", status.outlook()));
  draft.Until("every member votes, or is removed");
  std::vector<std::string> causes;
  for (const MetadataStatusAnswer::Daemon& daemon : status.daemons()) {
    std::string why = WhyNoVote(status, daemon);
    if (why.empty()) continue;
    const std::string machine = "metadata daemon " + daemon.address();
    const bool is_cut_off = std::ranges::any_of(status.findings(), [&](const Finding& finding) {
      return finding.kind() == "metadata-link" && finding.subject() == machine;
    });
    causes.push_back(is_cut_off ? DaemonAt(daemon) + " is cut off from etcd" : std::move(why));
    if (is_cut_off || (has_cut && is_well(daemon))) {
      draft.Remedy("fix the network between the metadata hosts", {Do::REPAIR_NETWORK}, machine);
      if (daemon.leads() || !daemon.unreached().empty()) continue;
    }
    draft.Remedy("fix the cause and restart the daemon; see {}",
                 {{Do::READ_LOG, {remedy::kMetadata}}, {Do::RESTART, {remedy::kMetadata}}},
                 machine);
    if (!daemon.leads()) draft.Remedy(RemedyForLostDaemon(daemon));
  }
  if (causes.empty()) {
    causes.emplace_back("an etcd member is down, cut off, or catching up");
    draft.Remedy("find the member and start it", {"storpoolctl metadata status"});
  }
  draft.Because(absl::StrJoin(causes, "; "));
}

void AddDiverged(const MetadataStatusAnswer& status, Findings& findings) {
  for (const MetadataStatusAnswer::Daemon& daemon : status.daemons()) {
    if (daemon.diverged().empty() || !daemon.runs()) continue;
    const std::string subject = "metadata daemon " + daemon.address();
    FindingDraft draft = findings.Add(
        Finding::CRITICAL, "metadata-diverged", subject,
        absl::StrCat("the metadata daemon at ", daemon.address(),
                     " knows changes that the others lack, and cannot lead: volumes may have "
                     "served old data"));
    draft.Because(absl::StrCat(daemon.diverged(), "; ", kWhyLogsDiverge))
        .Until("it has joined again, or the cluster continues from it");
    for (const auto& remedy : RemediesForDivergence(daemon.address(), "", subject)) {
      draft.Remedy(remedy);
    }
  }
}

void AddLogSpace(const MetadataStatusAnswer& status, Findings& findings) {
  bool is_leader_full = false;
  for (const MetadataStatusAnswer::Daemon& daemon : status.daemons()) {
    const SpaceLevel level = SpaceLevelOf(daemon);
    if (level == SpaceLevel::kEnough) continue;
    const bool is_full = level == SpaceLevel::kFull;
    is_leader_full = is_leader_full || (is_full && daemon.leads());
    const std::string subject = "metadata daemon " + daemon.address();
    findings
        .Add(is_full ? Finding::DEGRADED : Finding::WARNING, "metadata-space", subject,
             DescribeSpace(daemon))
        .Because("other files fill the file system of its directory, or it is too small")
        .Until("there is free space; a full leader refuses to create or update anything")
        .Remedy("delete other files there, or enlarge the file system; no restart is needed", {},
                subject);
  }
  const std::string reserved = WhySpaceIsReserved(status);
  if (is_leader_full || reserved.empty()) return;
  findings.Add(Finding::DEGRADED, "metadata-space", "etcd", reserved)
      .Because("the log is trimmed only as far as two daemons have stored it")
      .Until("the log is trimmed; until then nothing can be created or updated")
      .Remedy("start or remove the daemons that are down or behind",
              {"storpoolctl metadata status"});
}

}  // namespace

Findings OfMetadataLog(const MetadataStatusAnswer& status) {
  Findings findings;
  status.stands_still() ? AddLogStall(status, findings) : AddMissingVotes(status, findings);
  AddDiverged(status, findings);
  AddLogSpace(status, findings);
  return findings;
}

}  // namespace storpool::health
