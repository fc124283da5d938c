// Findings about hosts that are down or being removed, and the host names in all other findings.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/health/host_remedies.h"
#include "lib/health/hosts.h"
#include "lib/metadata/state/chains/maintenance.h"
#include "lib/metadata/state/cluster/hosts.h"

namespace storpool::health {
namespace {

// The host at which a finding is remedied; empty if at none.
std::string HostToRemedy(const Finding& finding) {
  // These have ways out that do without the host.
  if (finding.kind() == "host-removal" || finding.kind() == "secret-rotation") return "";
  if (finding.severity() == Finding::CRITICAL) return "";
  if (!finding.host().empty() || finding.remedies().empty()) return finding.host();
  return finding.remedies(0).host();
}

bool IsOfCut(const Finding& node) {
  return node.kind() == "node-down" && node.remedies(0).steps(0).action() == Do::REPAIR_NETWORK;
}

void AddRemediesForLostHost(const metadata::State& state, const HostInfo& host,
                            FindingDraft& draft) {
  const std::string& name = host.host().name();
  const bool is_witness = host.host().witness();
  const Steps replace = StepsToReplaceHost(state, name);
  if (state.cluster().restoring()) {  // No host can be replaced or removed yet.
    if (replace.empty() || host.disks().empty()) return;
    draft
        .Remedy("if it was reinstalled, get a token, and join with its drives",
                {"storpoolctl cluster token", "storpoolctl cluster join TOKEN disks PATH"})
        .Remedy("if it is permanently lost, run this where metadata leads",
                {{"storpoolctl cluster continue without $0", name}});
    return;
  }
  if (!replace.empty()) {
    draft.Remedy("if it is permanently lost, get a token, and join in its place on a new machine",
                 replace);
  }
  if (!is_witness) {
    draft.Remedy(replace.empty() ? "if it is permanently lost" : "or do without it",
                 StepsToRemoveHost(state, host));
  } else if (replace.empty()) {
    draft.Remedy("if it is permanently lost, remove it, and join another",
                 {{"storpoolctl host $0 remove force", name}});
  }
}

void AddStepsToGrow(const metadata::State& state, const Hosts& hosts, FindingDraft draft) {
  size_t storage_hosts = 0;
  bool has_witness = false;
  for (const auto& [name, info] : hosts) {
    const Host& host = info.host();
    if (host.state() != Host::ACTIVE || !host.has_enrollment()) continue;
    storage_hosts += !host.enrollment().disks().empty();
    has_witness = has_witness || host.witness();
    if (!host.witness() || info.status() != HostInfo::DOWN) continue;
    draft.Remedy("start the witness " + name,
                 {Do::REPAIR_HOST, {Do::RESTART, {remedy::kMetadata, remedy::kClient}}},
                 "host " + name);
    AddRemediesForLostHost(state, info, draft);
  }
  if (storage_hosts == 2 && !has_witness)
    draft.Remedy("get a token, and join a witness", StepsToJoinWitness());
  if (storage_hosts == 1 || (storage_hosts == 2 && !has_witness))
    draft.Remedy("get a token, and join a host with disks", StepsToJoinWithDisks(state));
}

// `node` is its "node-down", or else its first finding; `secret` its "secret-missed", or nullptr.
Finding HostDown(const Machines& machines, const HostInfo& host, const Finding& node,
                 const Finding* secret) {
  const std::string &name = host.host().name(), subject = "host " + name;
  if (IsOfCut(node) && secret == nullptr) {
    Finding finding = node;
    finding.set_kind("host-down");
    finding.set_subject(subject);
    finding.set_text(name + " is cut off from the metadata leader: check the network between them");
    return finding;
  }
  const metadata::State& state = machines.leader().state();
  const uint32_t id = host.nodes().empty() ? 0 : host.nodes(0);
  const bool is_planned = metadata::MaintenanceOf(state, id) != nullptr;
  const bool is_witness = host.host().witness();
  Findings made;
  FindingDraft draft =
      made.Add(Finding::DEGRADED, "host-down", subject,
               absl::StrCat(is_witness ? "the witness " : "", name,
                            secret != nullptr ? " is down, or refused for its outdated secret"
                            : is_planned      ? " is down for maintenance"
                                              : " is down"));
  draft.Because("none of its daemons answers: it is off or unreachable, or they were stopped")
      .Until(node.kind() == "node-down" ? node.ends() : "it is back, replaced or removed")
      .Since(node.since_seconds());
  if (secret != nullptr) draft.Remedy(secret->remedies(0));
  if (is_witness) {
    draft.Remedy("switch it on, or fix its network, and start its daemons",
                 {Do::REPAIR_HOST, {Do::RESTART, {remedy::kMetadata, remedy::kClient}}}, subject);
  } else {
    draft.Remedy(
        absl::StrCat("switch it on, or fix its network, and start its daemons",
                     OldMetadataCaution(machines.leader(), id)),
        {Do::REPAIR_HOST, {Do::RESTART, {remedy::kMetadata, remedy::kNode, remedy::kClient}}},
        subject);
  }
  draft.Remedy("if its address has changed", {"storpoolctl cluster renumber"}, subject);
  AddRemediesForLostHost(state, host, draft);
  Finding finding = made.all().front();
  finding.set_host(name);
  for (Finding::Remedy& remedy : *finding.mutable_remedies()) machines.Render(remedy);
  return finding;
}

}  // namespace

Findings OfHostRemovals(const Hosts& hosts) {
  Findings findings;
  for (const auto& [name, info] : hosts) {
    if (!info.has_removal()) continue;
    const std::string subject = "host " + name;
    const std::string obstacles = absl::StrJoin(info.removal().obstacles(), "; ");
    const std::string& waits_for = info.removal().waits_for();
    const bool is_blocked = !obstacles.empty();
    findings
        .Add(is_blocked ? Finding::WARNING : Finding::NOTE, "host-removal", subject,
             is_blocked ? absl::StrCat("the removal of ", subject, " is blocked: ", obstacles)
                        : absl::StrCat(subject, " is being removed",
                                       waits_for.empty() ? "" : ", and waits for ", waits_for))
        .Because("an operator started its removal")
        .Until("other hosts have its data and its metadata role")
        .Remedy(is_blocked ? "clear the obstacle; this command then shows the progress"
                           : "wait; this command shows the progress",
                {{"storpoolctl host $0 remove", name}})
        .Remedy("keep the host", {{"storpoolctl host $0 cancelRemove", name}});
  }
  return findings;
}

Findings WithStepsToGrow(const HostsView& view, const Hosts& hosts, const Findings& of_metadata) {
  const auto gets_token = [](const Finding& finding) {
    return !finding.remedies().empty() && finding.remedies(0).steps_size() == 1 &&
           std::ranges::contains(finding.remedies(0).steps(0).words(), "token");
  };
  Findings findings;
  for (Finding finding : of_metadata.all()) {
    if (view.metadata.daemons_size() == 1 && gets_token(finding)) {
      Finding steps;
      AddStepsToGrow(view.leader.state(), hosts, FindingDraft(steps));
      if (!steps.remedies().empty()) *finding.mutable_remedies() = steps.remedies();
    }
    findings.Append(std::move(finding));
  }
  return findings;
}

Findings WithHostNames(const Machines& machines, const Hosts& hosts, const Findings& findings) {
  Findings named;
  for (Finding finding : findings.all()) {
    finding.set_host(machines.HostOf(finding.subject()));
    for (Finding::Remedy& remedy : *finding.mutable_remedies()) machines.Render(remedy);
    // At the end, so that scripts which match the text keep working.
    if (hosts.size() > 1 && !finding.host().empty() && !finding.subject().starts_with("host "))
      absl::StrAppend(finding.mutable_text(), " (host ", finding.host(), ")");
    named.Append(std::move(finding));
  }
  return named;
}

Findings WithDownHosts(const Machines& machines, const Hosts& hosts, const Findings& findings) {
  std::map<std::string, const Finding*> down, without_secret;  // by host
  for (const Finding& finding : findings.all()) {
    const auto host = hosts.find(HostToRemedy(finding));
    if (host == hosts.end()) continue;
    const HostInfo& info = host->second;
    if (!IsWholeHostDown(info) && !IsOfCut(finding)) continue;
    // A new leader has yet to hear from hosts that are up. Without disks, no node is missed.
    const bool is_missed = info.disks().empty() && info.host().has_enrollment() &&
                           finding.severity() == Finding::DEGRADED;
    if (finding.kind() == "node-down" || is_missed) down.emplace(host->first, &finding);
    if (finding.kind() == "secret-missed") without_secret[host->first] = &finding;
  }
  std::set<std::string> added;
  Findings grouped;
  for (Finding finding : findings.all()) {
    if (const std::string name = HostToRemedy(finding); down.contains(name)) {
      if (added.insert(name).second)
        grouped.Append(HostDown(machines, hosts.at(name), *down[name], without_secret[name]));
      finding.set_detail_of("host " + name);
      if (finding.kind() == "client-down" && IsOfCut(*down[name]) &&
          without_secret[name] == nullptr) {
        finding.set_text(absl::StrCat(finding.subject(), " is cut off (host ", name, ")"));
        finding.mutable_remedies(0)->CopyFrom(down[name]->remedies(0));
      }
    }
    grouped.Append(std::move(finding));
  }
  return grouped;
}

}  // namespace storpool::health
