// Commands about the cluster as a whole: its status, its alarms and its level.

#include <algorithm>
#include <functional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/health/findings.h"
#include "lib/health/findings_of_backups.h"
#include "lib/health/hosts.h"
#include "lib/health/security.h"
#include "lib/health/sites.h"
#include "lib/health/what_if.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/remedy.h"

namespace storpool::api {
namespace {

void CountVolumes(const metadata::State& state, StatusAnswer& answer) {
  for (const auto& [id, volume] : state.volumes()) {
    if (volume.deleted()) continue;
    if (volume.snapshot()) {
      answer.set_snapshots(answer.snapshots() + 1);
    } else {
      answer.set_volumes(answer.volumes() + 1);
    }
  }
}

health::Findings OfListeners(const metadata::State& state,
                             const std::vector<std::string>& of_certificate) {
  health::Findings findings;
  if (!state.cluster().locked()) {
    health::FindingDraft draft =
        findings.Add(Finding::WARNING, "not-locked", "cluster",
                     "the cluster is not locked: anyone who can reach metadata "
                     "has full access without authentication; 'access lock'");
    remedy::Steps steps = {"storpoolctl access lock"};
    if (state.cluster_level() < model::kClusterLevelMax)
      steps.insert(steps.begin(), "storpoolctl metadata level raise");
    draft.Because("it was created by an older release, or unlocked on purpose")
        .Until("it is locked")
        .Remedy("lock it once all programs are upgraded and control planes have tokens", steps);
  }
  for (const std::string& warning : of_certificate) {
    findings.Add(Finding::WARNING, "certificate", "metadata", warning)
        .Because("metadata cannot renew a certificate supplied with --certificate")
        .Until("the file holds a valid certificate")
        .Remedy("put a new certificate into that file; it is reloaded without a restart");
  }
  return findings;
}

// The cause, and then what it means for volumes. It always quotes the first reason, because
// storpoolctl prints only the others.
std::string TroubleOf(const StatusAnswer& answer, const std::string& effect) {
  const std::string& reason = answer.reasons(0);
  const auto first = std::ranges::find(answer.findings(), reason, &Finding::text);
  const auto link = std::ranges::find(answer.findings(), "link-bad", &Finding::kind);
  const bool is_effect =
      first->subject().starts_with("template ") || first->subject().starts_with("volumes ");
  if (is_effect) return link == answer.findings().end() ? reason : link->text() + "; " + reason;
  return effect.empty() ? reason : reason + "; " + effect;
}

}  // namespace

health::Findings Admin::FindAll(StatusAnswer& answer) const {
  const Instant now = clock_.Now();
  const health::HostsView view = ViewOfHosts();
  const health::Hosts hosts = health::AllHosts(view);
  const health::WhatIf what_if(view, hosts, now);
  if (answer.has_survival()) *answer.mutable_survival() = health::SurvivalOf(what_if);
  const health::Findings nodes = health::OfNodes(view, now, answer),
                         disks = health::OfDisks(leader_, now, answer),
                         links = health::OfLinks(view);
  health::Findings causes = nodes;
  causes.Append(disks);
  causes.Append(links);
  const health::Findings kept = health::OfKeptCopies(leader_);
  causes.Append(kept);
  const health::ChainFindings chains = health::OfChains(what_if, causes, now, answer);
  answer.set_summary(chains.effect);
  health::Findings all =
      health::OfHistories(leader_, self_.address, view.metadata.folder());  // It explains others.
  all.Append(health::OfRollback(leader_));
  health::Findings of_metadata =
      health::WithStepsToGrow(view, hosts, health::OfMetadata(view.metadata));
  // During a stall, the remedies of the other findings are refused.
  if (view.metadata.stands_still()) all.Append(std::exchange(of_metadata, {}));
  health::AddSites(view, hosts, *answer.mutable_capacity());
  for (const health::Findings& more :
       {health::OfSites(what_if, hosts, answer.capacity()), nodes, disks, chains.dangers,
        health::OfStalledResyncs(leader_, now), of_metadata, kept, health::OfLostRanges(leader_),
        chains.others, health::OfClients(view, hosts, answer), links, OfIscsi(),
        health::OfStarvation(leader_), health::OfCapacity(leader_, answer),
        health::OfMaintenance(leader_, now), health::OfMoves(leader_),
        health::OfFills(leader_, now)}) {
    all.Append(more);
  }
  all.Append(OfStandbys(view.metadata));
  all.Append(health::OfDuplicates(leader_));
  all.Append(health::OfHostRemovals(hosts));
  if (self_.listener_warnings) all.Append(OfListeners(state(), self_.listener_warnings()));
  all.Append(health::OfGuestCertificates(leader_));
  all.Append(health::OfProjects(leader_));
  all.Append(health::OfSecurity(view, answer));
  all.Append(health::OfDiskKeys(leader_));
  all.Append(health::OfBackups(leader_, clock_.WallSeconds()));
  all.Append(health::OfRestoration(leader_));
  all.Append(health::OfMetadataCopies(leader_));
  all.Append(health::OfFaultSets(what_if));
  all.Append(health::OfRisks(what_if, all));
  all.Append(health::OfTables(leader_));
  all.Append(health::OfRequests(leader_, causes, now));  // A symptom comes after its causes.
  const health::Machines machines(view, hosts);
  return health::WithDownHosts(machines, hosts, health::WithHostNames(machines, hosts, all));
}

void Admin::Render(Finding::Remedy& remedy) const {
  const health::HostsView view = ViewOfHosts();
  const health::Hosts hosts = health::AllHosts(view);
  health::Machines(view, hosts).Render(remedy);
}

void Admin::AddFindings(StatusAnswer& answer) {
  const health::Findings findings = FindAll(answer);
  decltype(onsets_) onsets;
  for (const Finding& finding : findings.all()) {
    if (finding.severity() >= Finding::DEGRADED) answer.add_reasons(finding.text());
    if (finding.severity() == Finding::WARNING) answer.add_warnings(finding.text());
    const std::pair key(finding.kind(), finding.subject());
    const int64_t onset = onsets[key] =
        onsets_.try_emplace(key, clock_.WallSeconds()).first->second;
    Finding& shown = *answer.add_findings() = finding;
    if (shown.since_seconds() == 0) shown.set_since_seconds(onset);
  }
  onsets_ = std::move(onsets);
  std::stable_sort(
      answer.mutable_findings()->pointer_begin(), answer.mutable_findings()->pointer_end(),
      [](const Finding* one, const Finding* other) { return one->severity() > other->severity(); });
}

void Admin::NoteOnsets() {
  StatusAnswer unread;
  AddFindings(unread);
}

void Admin::Call(const StatusRequest&, Done<StatusAnswer> done) {
  if (!done.caller().project().empty()) return done(StatusOfProject(done.caller().project()));
  StatusAnswer answer;
  answer.set_cluster_name(state().cluster().name());
  answer.set_cluster(state().cluster().uuid());
  answer.set_generation(generation());
  CountVolumes(state(), answer);
  for (const RaisedAlarm& alarm : live().alarms()) *answer.add_alarms() = alarm;
  answer.mutable_survival();
  AddFindings(answer);
  answer.set_healthy(answer.reasons().empty());
  answer.set_summary(absl::StrCat(
      "cluster ", answer.cluster_name(), answer.healthy() ? " healthy: " : " not healthy: ",
      answer.nodes_up(), "/", answer.nodes(), " nodes, ", answer.disks_up(), "/", answer.disks(),
      " disks, ", answer.clients_up(), "/", answer.clients(), " clients up, ", answer.volumes(),
      answer.volumes() == 1 ? " volume" : " volumes",
      answer.healthy() ? "" : "; " + TroubleOf(answer, answer.summary())));
  done(std::move(answer));
}

void Admin::Call(const AlarmAcknowledgeRequest& request, Done<ChangeAnswer> done) {
  if (!leader_.AcknowledgeAlarm(request.number())) {
    return done(metadata::ObjectDoesNotExist(
        absl::StrCat("there is no alarm ", request.number(), "; alarm list shows all")));
  }
  ChangeAnswer answer;
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const AlarmClearRequest&, Done<ChangeAnswer> done) {
  leader_.ClearAlarms();
  ChangeAnswer answer;
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const ClusterLevelRequest&, Done<ClusterLevelAnswer> done) {
  ClusterLevelAnswer answer;
  answer.set_level(state().cluster_level());
  answer.set_level_max(model::kClusterLevelMax);
  for (std::string& name : state().WhoLacksLevel(model::kClusterLevelMax)) {
    answer.add_held_back_by(std::move(name));
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const ClusterLevelRaiseRequest&, Done<ChangeAnswer> done) {
  metadata::Command command;
  command.mutable_raise_cluster_level()->set_to(model::kClusterLevelMax);
  Change(std::move(command), std::move(done));
}

}  // namespace storpool::api
