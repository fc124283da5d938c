#include "lib/health/security.h"

#include <algorithm>
#include <set>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/control/security_report.h"
#include "lib/metadata/leader/peers/host_orders.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/cluster/hosts.h"

namespace storpool::health {
namespace {

constexpr size_t kNamedHostsMax = 8;
constexpr Duration kSilentAfter = Duration::Seconds(15);

// A report stays true while its member is down. After the last phase nobody is waited for who is
// down or has not reported yet: only the new secret lets it return.
bool IsPending(const SecurityReport& report, bool is_up, const SecretRotation& rotation) {
  if (rotation.phase() == SecretRotation::RETIRE && (!is_up || report.used() == 0)) return false;
  // A rebuild may have drawn another secret under the same number.
  if (rotation.phase() == SecretRotation::RETIRE && report.secret_number() >= rotation.number() &&
      report.also_accepted() == 0) {
    return false;
  }
  return control::CompletedPhase(report, rotation) < rotation.phase();
}

std::set<std::string> PendingMachines(const SecurityStatusAnswer& status) {
  std::set<std::string> machines;
  for (const SecurityStatusAnswer::Pending& one : status.pending()) {
    machines.insert(one.host().empty() ? one.member() : "host " + one.host());
  }
  return machines;
}

bool IsRestricted(const metadata::State& state, const std::string& name) {
  const Host* host = metadata::FindHost(state, name);
  return host != nullptr && host->has_restriction();
}

// A restricted host must never get the new cluster file. Metadata sends it what it needs.
void AdviseOnAddPhase(const metadata::State& state, SecurityStatusAnswer status,
                      FindingDraft& draft) {
  Steps steps;
  std::vector<SecurityStatusAnswer::Pending> members;
  std::set<std::string> restricted_down;
  // Those that are down must not hold up the others.
  const bool has_any_up = std::ranges::any_of(status.pending(), [&state](const auto& one) {
    return one.up() && !IsRestricted(state, one.host());
  });
  for (const SecurityStatusAnswer::Pending& one : status.pending()) {
    // Its host has the file, and it waits for its turn to restart its etcd member.
    const Host* host = metadata::FindHost(state, one.host());
    if (one.is_metadata() && one.up() && host != nullptr && host->has_enrollment() &&
        std::ranges::count(status.pending(), one.host(), &SecurityStatusAnswer::Pending::host) ==
            1) {
      continue;
    }
    if (!IsRestricted(state, one.host())) {
      if (one.up() || !has_any_up) members.push_back(one);
    } else if (!one.up()) {
      restricted_down.insert("host " + one.host());
    }
  }
  status.mutable_pending()->Assign(members.begin(), members.end());
  for (const std::string& machine : PendingMachines(status))
    steps.push_back(remedy::Step("storpoolctl secret apply FILE").At(machine));
  if (!steps.empty()) {
    draft.Remedy("apply the new cluster file on these hosts", steps);
  } else if (restricted_down.empty()) {
    draft.Remedy("wait: restricted hosts and etcd members follow by themselves",
                 {Do::WAIT, "storpoolctl secret rotate status --watch"});
  } else {
    for (const std::string& machine : restricted_down)
      steps.push_back(remedy::Step(Do::RESTART, {remedy::kClient}).At(machine));
    draft.Remedy("start the clients of these restricted hosts, which need no file", steps);
  }
}

void AddRotationFinding(const metadata::State& state, const SecurityStatusAnswer& status,
                        Findings& findings) {
  const SecretRotation::Phase phase = status.rotation().phase();
  const bool is_complete = status.pending().empty();
  if (phase == SecretRotation::NONE || (phase == SecretRotation::RETIRE && is_complete)) return;
  const std::string next = phase == SecretRotation::ADD ? "switch" : "retire";
  FindingDraft draft = findings.Add(
      Finding::WARNING, "secret-rotation", "cluster",
      absl::StrCat("the cluster secret is being rotated: ",
                   is_complete ? "continue with 'storpoolctl secret rotate " + next + "'"
                               : DescribeRotation(status)));
  draft.Because("the old secret still gives full access").Until("all daemons refuse it");
  if (is_complete) {
    draft.Remedy("begin the next phase", {{"storpoolctl secret rotate $0", next}});
  } else if (phase == SecretRotation::ADD) {
    AdviseOnAddPhase(state, status, draft);
  } else {
    draft.Remedy("wait, and start the daemons that are down",
                 {Do::WAIT, "storpoolctl secret rotate status --watch"});
  }
  // No host can join in place of a lost one before the rotation has ended.
  if (is_complete || std::ranges::any_of(status.pending(), &SecurityStatusAnswer::Pending::up))
    return;
  draft.Remedy("or go on without those that are down; each then needs the new file, or a rekey",
               {{"storpoolctl secret rotate $0 force yes", next}});
}

// Restored metadata accepts only its newest secret, also before all hosts have that.
bool HasSkippedAhead(const SecurityStatusAnswer& status) {
  return status.rotation().phase() == SecretRotation::ADD &&
         status.secret_number() == status.rotation().number();
}

void AddLeftBehindHosts(const metadata::State& state, const SecurityStatusAnswer& status,
                        Findings& findings) {
  std::set<std::string> subjects;
  for (const SecurityStatusAnswer::Pending& one : status.left_behind()) {
    if (IsRestricted(state, one.host())) {
      findings
          .Add(Finding::WARNING, "secret-missed", "host " + one.host(),
               absl::StrCat("restricted host ", one.host(), " has missed the rotation to secret ",
                            status.secret_number(), ", and may not trust the new CA"))
          .Because("the rotation was forced without it")
          .Until("it has registered")
          .Remedy("start it; if it does not register, join again with the token that this prints",
                  {{"storpoolctl host $0 rekey", one.host()}});
      continue;
    }
    subjects.insert(one.host().empty() ? one.member() : "host " + one.host());
  }
  for (const std::string& subject : subjects) {
    FindingDraft draft =
        findings
            .Add(
                Finding::WARNING, "secret-missed", subject,
                absl::StrCat(subject, " has missed the rotation to secret ", status.secret_number(),
                             ", and is refused until you run 'secret apply' on it"))
            .Because(HasSkippedAhead(status) ? "metadata was restored during the rotation"
                                             : "the rotation was forced without it")
            .Until("it has the current cluster file, and has registered")
            .Remedy("apply the cluster file of another host; running daemons follow by themselves",
                    {"storpoolctl secret apply FILE"}, subject);
    if (!subject.starts_with("host ")) continue;
    draft.Remedy("if it is permanently lost, do without it",
                 {{"storpoolctl host $0 remove", subject.substr(subject.find(' ') + 1)}});
  }
}

void AddRestrictedHostFindings(const metadata::Leader& leader, bool encrypts, Findings& findings) {
  const metadata::Records& records = leader.state().records();
  bool has_any = false;
  for (const auto& [client, key] : records.restricted_clients) {
    const Host& host = *records.hosts.Find(key);
    if (metadata::IsRevoked(records, host)) continue;
    has_any = true;
    const metadata::PeerFacts facts = leader.live().client(host.restriction().client());
    if (!facts.up || facts.is_restricted) continue;
    findings
        .Add(Finding::WARNING, "host-not-restricted", "host " + host.name(),
             absl::StrCat("the client of restricted host ", host.name(),
                          " still runs with the cluster secret"))
        .Because("it has not been restarted since the host got its own token")
        .Until("it has registered with that token")
        .Remedy("restart it", {{Do::RESTART, {remedy::kClient}}}, "host " + host.name());
  }
  if (!has_any || encrypts) return;
  findings
      .Add(Finding::WARNING, "restricted-unencrypted", "cluster",
           "a restricted host that can intercept the storage network can read and change the "
           "data of others")
      .Because("the data path is not encrypted")
      .Until("it is encrypted")
      .Remedy("encrypt it, which costs throughput", {"storpoolctl access encrypt on"});
}

}  // namespace

DiskProtection ProtectionOf(const metadata::Leader& leader) {
  const metadata::State& state = leader.state();
  const std::optional<DiskProtection> set = metadata::ProtectionAsSet(state, leader.live());
  DiskProtection protection = set.value_or(DiskProtection());
  const PlacementGroup* group = state.FindGroup("default");
  const bool all_are =
      !state.disks().empty() && std::ranges::all_of(state.disks(), [](const auto& one) {
        return one.second.device().encrypted();
      });
  if ((!set && all_are) || (group != nullptr && group->encrypted_only())) {
    protection.set_encrypted(true);
  }
  return protection;
}

SecurityStatusAnswer SecurityStatusOf(const HostsView& view) {
  const metadata::State& state = view.leader.state();
  const metadata::LiveView& live = view.leader.live();
  const metadata::SecurityRecord& security = state.cluster().security();
  SecurityStatusAnswer status;
  *status.mutable_rotation() = security.order().rotation();
  status.set_encrypts(security.encrypts());
  status.set_wire(security.order().wire());
  *status.mutable_disks() = ProtectionOf(view.leader);
  const auto add = [&status](const std::string& member, const std::string& host, bool is_up) {
    SecurityStatusAnswer::Pending* pending = status.add_pending();
    pending->set_member(member);
    pending->set_host(host);
    pending->set_up(is_up);
    return pending;
  };
  // The daemons of a host share its secrets, so a client with the current one shows that the
  // host's node will have it when it starts.
  const auto has_current_secret = [&](const std::string& host) {
    return !host.empty() && std::ranges::any_of(state.clients(), [&](const auto& one) {
      const metadata::PeerFacts facts = live.client(one.second.id());
      return facts.up && facts.host == host && facts.security.used() == status.secret_fingerprint();
    });
  };
  const auto look_at = [&](const std::string& member, const std::string& host,
                           const metadata::PeerFacts& facts) {
    // The connection of a host that has lost power stays open.
    const bool is_up = facts.up && view.now - facts.last_heard < kSilentAfter;
    if (IsPending(facts.security, is_up, status.rotation())) add(member, host, is_up);
    if (facts.up ||
        !(HasSkippedAhead(status) || std::ranges::contains(security.left_behind(), member)))
      return;
    if (has_current_secret(host)) return;
    SecurityStatusAnswer::Pending& left = *status.add_left_behind();
    left.set_member(member);
    left.set_host(host);
  };
  for (const MetadataStatusAnswer::Daemon& daemon : view.metadata.daemons()) {
    if (daemon.leads()) {
      status.set_secret_number(daemon.security().secret_number());
      status.set_secret_fingerprint(daemon.security().used());
    }
    if (!IsPending(daemon.security(), daemon.runs(), status.rotation())) continue;
    add("metadata " + daemon.address(), HostOfDaemon(view, daemon), daemon.runs())
        ->set_is_metadata(true);
  }
  uint32_t unencrypted = 0;
  for (const auto& [id, node] : state.nodes()) {
    const metadata::PeerFacts facts = live.node(node.id());
    if (facts.up) unencrypted += facts.security.unencrypted_connections();
    look_at(Subject("node", id), metadata::HostOfNode(state, live, node.id()), facts);
  }
  status.set_unencrypted_connections(unencrypted);
  if (status.rotation().phase() == SecretRotation::NONE) return status;
  for (const auto& [id, client] : state.clients()) {
    const metadata::PeerFacts facts = live.client(client.id());
    // Neither can return with what it has now.
    const bool is_revoked = !metadata::CheckNotRevoked(state, client.id()).ok();
    if (!facts.up && (client.lease() != 0 || is_revoked)) continue;
    look_at(Subject("client", id), client.host().empty() ? facts.host : client.host(), facts);
  }
  return status;
}

std::string DescribeRotation(const SecurityStatusAnswer& status) {
  const std::set<std::string> places = PendingMachines(status);
  std::vector<std::string> named(places.begin(), places.end());
  if (named.size() > kNamedHostsMax) {
    named.resize(kNamedHostsMax);
    named.push_back(absl::StrCat("and ", places.size() - kNamedHostsMax, " more"));
  }
  const SecretRotation::Phase phase = status.rotation().phase();
  return absl::StrCat(phase == SecretRotation::ADD      ? "the new secret is not yet accepted on "
                      : phase == SecretRotation::SWITCH ? "the new secret is not yet used on "
                                                        : "the old secret is still accepted on ",
                      absl::StrJoin(named, ", "));
}

Findings OfSecurity(const HostsView& view, StatusAnswer& answer) {
  const SecurityStatusAnswer status = SecurityStatusOf(view);
  answer.set_encrypts(status.encrypts());
  answer.set_unencrypted_connections(status.unencrypted_connections());
  Findings findings;
  AddRotationFinding(view.leader.state(), status, findings);
  AddLeftBehindHosts(view.leader.state(), status, findings);
  AddRestrictedHostFindings(view.leader, status.encrypts(), findings);
  if (status.encrypts() && status.wire() != WIRE_ENCRYPTION_REQUIRED) {
    findings
        .Add(Finding::WARNING, "encryption-pending", "cluster",
             "nodes still accept unencrypted connections")
        .Because("encryption was switched on, and not all nodes and clients have followed")
        .Until("all of them that are up encrypt")
        .Remedy("wait a few seconds", {Do::WAIT, "storpoolctl access encrypt"});
  }
  return findings;
}

}  // namespace storpool::health
