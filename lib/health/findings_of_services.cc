// Findings about daemons, and the network between them.

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/size.h"
#include "lib/health/disk_health.h"
#include "lib/health/host_remedies.h"
#include "lib/health/what_if.h"
#include "lib/metadata/state/chains/maintenance.h"
#include "lib/metadata/state/restore/jumps.h"

namespace storpool::health {
namespace {

using metadata::PeerKind;

std::string WhyNodeIsDown(const metadata::LiveView& live, uint32_t node) {
  if (live.node(node).stopped) return "it was stopped";
  if (const uint32_t percent = live.activities().starved_percent(PeerKind::kNode, node)) {
    return absl::StrCat("it was starved before it stopped responding: it waited for a CPU ",
                        percent, " % of the time");
  }
  return "it does not answer metadata: the process has exited or hangs, or its host is off or "
         "unreachable";
}

std::string NameOfLeader(const HostsView& view) {
  const auto& daemons = view.metadata.daemons();
  const auto leader = std::ranges::find_if(daemons, &MetadataStatusAnswer::Daemon::leads);
  return leader == daemons.end() ? "metadata" : NameOfDaemon(*leader);
}

// A restart would cost its guests the volumes that they still have.
void AddClientCutOff(const HostsView& view, const std::string& subject, bool is_connected,
                     Findings& findings) {
  const std::string there = NameOfLeader(view);
  findings
      .Add(
          Finding::DEGRADED, is_connected ? "client-silent" : "client-down", subject,
          absl::StrCat(subject,
                       " is cut off from the metadata leader: it runs, but does not reach ", there))
      .Because(absl::StrCat("nodes still hear it, but the link to ", there,
                            " is broken; its guests wait as soon as their chains change"))
      .Until("it reaches the leader again")
      .Remedy("leave it running, and fix the network between them; this command tests it",
              {Do::REPAIR_NETWORK, "storpoolctl doctor"}, subject);
}

void AddNodeCutOff(const HostsView& view, uint32_t node, int64_t since, const std::string& ends,
                   Findings& findings) {
  const std::string subject = Subject("node", node);
  const std::string there = NameOfLeader(view);
  findings
      .Add(Finding::DEGRADED, "node-down", subject,
           absl::StrCat(subject, " is cut off: it does not reach ", there))
      .Because(absl::StrCat("it or its site still reaches other hosts, but the link to ", there,
                            ", where metadata leads, is broken"))
      .Until(ends)
      .Since(since)
      .Remedy("fix the network between them (firewall, routes, MTU, cables); this command tests it",
              {Do::REPAIR_NETWORK, "storpoolctl doctor"}, subject)
      .Remedy("if the network works, see {}", {{Do::READ_LOG, {remedy::kNode}}}, subject);
}

// Whether its whole host has fallen silent so lately that the metadata daemon there could neither
// report a broken link yet, nor be missed.
bool MayYetBeCutOff(const HostsView& view, uint32_t node, const std::string& host, Instant now) {
  constexpr Duration kDaemonReportsWithin = Duration::Seconds(16);
  const metadata::State& state = view.leader.state();
  const metadata::LiveView& live = view.leader.live();
  const auto follows_there = [&host](const MetadataStatusAnswer::Daemon& daemon) {
    return daemon.host() == host && daemon.runs() && !daemon.leads();
  };
  const auto is_silent_there = [&](const auto& entry) {
    const metadata::PeerFacts facts = live.client(entry.second.id());
    return entry.second.host() == host && facts.up && now - facts.last_heard > Duration::Seconds(2);
  };
  return !host.empty() && !live.node(node).stopped &&
         now - live.node(node).last_heard < kDaemonReportsWithin &&
         std::ranges::any_of(view.metadata.daemons(), follows_there) &&
         std::ranges::any_of(state.clients(), is_silent_there);
}

void AddNodeDown(const HostsView& view, uint32_t node, const std::vector<uint32_t>& disks,
                 Instant now, Findings& findings) {
  const metadata::Leader& leader = view.leader;
  const std::string subject = Subject("node", node);
  const Maintenance* maintenance = metadata::MaintenanceOf(leader.state(), node);
  Steps forget;
  int64_t since = 0;
  for (const uint32_t disk : disks) {
    forget.push_back({"storpoolctl disk $0 forget", disk});
    since = std::max(since, leader.state().FindDisk(disk)->down_since_seconds());
  }
  forget.push_back({"storpoolctl service node $0 forget", node});
  const std::string ends = "the node is back; " + WhenRebuilt(leader, disks.front(), now);
  if (maintenance == nullptr && IsCutOff(view, node, now)) {
    return AddNodeCutOff(view, node, since, ends, findings);
  }
  const std::string host = metadata::HostOfNode(leader.state(), leader.live(), node);
  if (maintenance == nullptr && MayYetBeCutOff(view, node, host, now)) {
    findings
        .Add(Finding::DEGRADED, "node-down", subject,
             absl::StrCat(subject, " does not answer: ", host, " is down or cut off"))
        .Because("its host has just fallen silent")
        .Until(ends)
        .Since(since)
        .Remedy("wait some seconds, until metadata can tell which",
                {Do::WAIT, "storpoolctl explain"});
    return;
  }
  FindingDraft draft =
      findings
          .Add(Finding::DEGRADED, "node-down", subject,
               subject + (maintenance != nullptr ? " is down for maintenance"
                                                 : " is down: start it, or check its log"))
          .Because(WhyNodeIsDown(leader.live(), node))
          .Until(ends)
          .Since(since)
          .Remedy(
              absl::StrCat("restart it; if that fails, see {}", OldMetadataCaution(leader, node)),
              {{Do::RESTART, {remedy::kNode}}, {Do::READ_LOG, {remedy::kNode}}}, subject);
  if (TakesBlankDrives(node, leader.state())) {
    draft.Remedy("if its log says that no drive works, replace the drive",
                 {Do::SUPPLY_DRIVE, {"storpoolctl disk $0 replace PATH", disks.front()}}, subject);
  }
  draft.Remedy("if it is permanently lost, forget it", forget);
}

// New keys end connections.
bool IsReconnectingAsPlanned(const HostsView& view, const metadata::PeerFacts& facts) {
  if (facts.up || facts.stopped) return false;
  return view.leader.state().cluster().security().order().rotation().phase() !=
             SecretRotation::NONE &&
         view.now - facts.last_heard < Duration::Millis(kEjectionMs);
}

// Metadata is slow to declare a node down after its own start, without a witness, or when many
// nodes are silent at once. It cannot vouch for the node's copies meanwhile.
void AddNodeSilent(const metadata::PeerFacts& facts, uint32_t node, Instant now,
                   Findings& findings) {
  if (facts.up && now - facts.last_heard < Duration::Millis(kEjectionMs)) return;
  const std::string subject = Subject("node", node);
  findings
      .Add(Finding::DEGRADED, "node-silent", subject,
           subject + " is silent: the state of its copies is unknown")
      .Because(facts.up ? "its heartbeats have stopped"
                        : "it is not connected to the metadata leader")
      .Until("it answers or is declared down, within seconds")
      .Remedy("wait", {Do::WAIT});
}

void AddStarved(const std::string& subject, const std::string& unit, uint32_t percent,
                Findings& findings) {
  if (percent == 0) return;
  findings
      .Add(Finding::WARNING, "starved", subject,
           absl::StrCat(subject, " is starved: it waits for a CPU ", percent, " % of the time"))
      .Because("other programs use its cores, or its cgroup is throttled")
      .Until("it gets enough CPU time")
      .Remedy("reserve cores for the daemons", {Do::RESERVE_CORES, {Do::RESTART, {unit}}}, subject);
}

void AddDuplicate(const std::string& subject, const std::string& origin, const std::string& unit,
                  Findings& findings) {
  findings
      .Add(Finding::WARNING, "duplicate-id", subject,
           absl::StrCat("a second process at ", origin, " claims to be ", subject,
                        " and is refused"))
      .Because("a machine was cloned, or two machines have the same configuration")
      .Until("the second process has been stopped for a minute")
      .Remedy("stop the second process; it needs an identity of its own before it can join",
              {{Do::DISABLE, {unit}}}, origin);
}

void AddBadLink(const std::string& ends, const std::string& complaint, const std::string& machine,
                Findings& findings) {
  findings
      .Add(Finding::WARNING, "link-bad", ends,
           ends + " cannot reach each other: check the network between them")
      .Because("both can reach metadata, but connections between the two fail; " + complaint)
      .Until("no failure has been reported for 6 s (up to a minute if the link is flapping)")
      .Remedy("fix the network between them (firewall, routes, MTU, cables); this command tests it",
              {Do::REPAIR_NETWORK, "storpoolctl doctor"}, machine)
      .Remedy("if a host's address has changed, run there", {"storpoolctl cluster renumber"});
}

// A daemon that is dead counts as running for a while, but its etcd member does not answer.
void AddUnreachedDaemon(const HostsView& view, const MetadataStatusAnswer::Daemon& daemon,
                        Findings& findings) {
  const metadata::NodeSet missing = NodesMissing(view, daemon);
  const auto& members = view.metadata.etcd();
  const auto member =
      std::ranges::find(members, daemon.name(), &MetadataStatusAnswer::EtcdMember::name);
  if (daemon.witness() || (member != members.end() && !member->answers())) return;
  std::vector<uint32_t> nodes;
  for (metadata::NodeSet rest = missing; rest != 0; rest &= rest - 1)
    nodes.push_back(metadata::FirstNode(rest));
  // A client mostly shares the fault of its host's node.
  const char* kind = nodes.empty() ? "client" : "node";
  const std::vector<uint32_t> peers = nodes.empty() ? ClientsMissing(view, daemon) : nodes;
  if (peers.empty()) return;
  const std::string who =
      absl::StrCat(kind, peers.size() == 1 ? " " : "s ", absl::StrJoin(peers, ", "));
  findings
      .Add(Finding::WARNING, "metadata-link", "metadata daemon " + daemon.address(),
           absl::StrCat(who, " cannot reach the metadata daemon at ", daemon.address(),
                        ", and would be cut off if it took the lead"))
      .Because("connections to that port fail: they are blocked, or the daemon has just stopped")
      .Until("they succeed")
      .Remedy("open the port in the firewall, or fix the route; this command tests it",
              {Do::REPAIR_NETWORK, "storpoolctl doctor"}, Subject(kind, peers.front()));
}

}  // namespace

const char* OldMetadataCaution(const metadata::Leader& leader, uint32_t node) {
  if (metadata::JumpsBefore(leader.state().cluster().version_base()) == 0 ||
      leader.live().node(node).registered_at != Instant()) {
    return "";
  }
  return "; but if it ran metadata before the restore, first move that daemon's directory aside";
}

// A node without disks, or a client without attachments, that is down is missed by nobody.
Findings OfNodes(const HostsView& view, Instant now, StatusAnswer& answer) {
  const metadata::Leader& leader = view.leader;
  std::map<uint32_t, std::vector<uint32_t>> disks;
  for (const auto& [id, record] : leader.state().disks())
    disks[record.disk().node()].push_back(record.disk().id());
  const auto kept_out = leader.history_guard().kept_out();  // OfHistories explains those.
  Findings findings;
  for (const auto& [id, node] : leader.state().nodes()) {
    if (!node.up() && !disks.contains(node.id())) continue;
    answer.set_nodes(answer.nodes() + 1);
    answer.set_nodes_up(answer.nodes_up() + node.up());
    if (kept_out.contains(node.id())) continue;
    if (!node.up()) AddNodeDown(view, node.id(), disks[node.id()], now, findings);
    const metadata::PeerFacts facts = leader.live().node(node.id());
    if (node.up() && disks.contains(node.id()) && !IsReconnectingAsPlanned(view, facts))
      AddNodeSilent(facts, node.id(), now, findings);
  }
  return findings;
}

Findings OfClients(const HostsView& view, const Hosts& hosts, StatusAnswer& answer) {
  const metadata::Leader& leader = view.leader;
  std::set<uint64_t> used;
  for (const auto& [key, attachment] : leader.state().attachments()) used.insert(key.second);
  Findings findings;
  for (const auto& [id, client] : leader.state().clients()) {
    const metadata::PeerFacts facts = leader.live().client(client.id());
    const auto host = hosts.find(facts.host);
    const bool is_host_down = host != hosts.end() && IsWholeHostDown(host->second);
    const bool up = (facts.up && !is_host_down) || IsReconnectingAsPlanned(view, facts);
    if (!up && (!used.contains(id) || client.lease() != 0)) continue;  // A lease ends by itself.
    answer.set_clients(answer.clients() + 1);
    answer.set_clients_up(answer.clients_up() + up);
    const std::string subject = Subject("client", id);
    if (used.contains(id) && client.lease() == 0 && IsClientCutOff(leader, client.id(), view.now)) {
      AddClientCutOff(view, subject, up, findings);
      continue;
    }
    if (up) continue;
    const bool may_run = !is_host_down && MayBeCutOff(leader, client.id());
    FindingDraft draft = findings.Add(
        Finding::DEGRADED, "client-down", subject,
        subject + (may_run ? " is down or cut off: start it, or check its network and log"
                           : " is down: start it, or check its log"));
    draft.Because("it has volumes attached but is not connected to metadata")
        .Until("the client is back, or has no volumes attached")
        .Remedy("restart it; if that fails, see {}",
                {{Do::RESTART, {remedy::kClient}}, {Do::READ_LOG, {remedy::kClient}}}, subject);
    // It has not met this leader, which may have an address that it never learned.
    const auto& daemons = view.metadata.daemons();
    const auto own = std::ranges::find_if(daemons, &MetadataStatusAnswer::Daemon::leads);
    if (may_run && facts.change == 0 && leader.state().cluster().history().id() != 0 &&
        own != daemons.end()) {
      draft.Remedy("if it still looks for the metadata from before the restore",
                   {{"storpoolctl cluster renumber metadata $0", own->address()}}, subject);
      draft.Remedy("if the cluster was rebuilt with a new secret, join its host again",
                   {"storpoolctl cluster leave force", "storpoolctl cluster join TOKEN"}, subject);
    }
    if (may_run) {
      draft.Remedy("if it runs, fix its network instead; this command tests it",
                   {Do::REPAIR_NETWORK, "storpoolctl doctor"}, subject);
    }
    draft.Remedy("detach its volumes by force; 'attach list' shows them",
                 StepsToDetachAll(leader.state(), client.id()));
  }
  return findings;
}

Findings OfLinks(const HostsView& view) {
  const metadata::Leader& leader = view.leader;
  Findings findings;
  for (const auto& daemon : view.metadata.daemons()) AddUnreachedDaemon(view, daemon, findings);
  const metadata::BadLinks& links = leader.live().bad_links();
  for (const auto& [one, other] : links.nodes()) {
    AddBadLink(absl::StrCat("nodes ", one, " and ", other), links.ComplaintOf({one, other}),
               Subject("node", one), findings);
  }
  for (const metadata::BadLinks* of_clients : {&links, &leader.live().doubted_links()}) {
    for (const auto& [client, nodes] : of_clients->clients()) {
      AddBadLink(absl::StrCat("client ", client, " and node ", absl::StrJoin(nodes, ", ")),
                 of_clients->ComplaintOf(client, *nodes.begin()), Subject("client", client),
                 findings);
    }
  }
  return findings;
}

Findings OfDuplicates(const metadata::Leader& leader) {
  Findings findings;
  for (const metadata::Duplicate& one : leader.id_guard().Duplicates()) {
    AddDuplicate(one.has_node() ? Subject("node", one.node()) : Subject("client", one.client()),
                 one.origin(), one.has_node() ? "storpool_node" : "storpool_client", findings);
  }
  return findings;
}

Findings OfStarvation(const metadata::Leader& leader) {
  Findings findings;
  const metadata::LiveView& live = leader.live();
  AddStarved("metadata", "storpool_metadata", leader.starvation().percent(), findings);
  for (const auto& [id, node] : leader.state().nodes()) {
    if (!node.up()) continue;
    AddStarved(Subject("node", id), "storpool_node",
               live.activities().starved_percent(PeerKind::kNode, node.id()), findings);
  }
  for (const auto& [id, client] : leader.state().clients()) {
    if (!live.client(client.id()).up) continue;
    AddStarved(Subject("client", id), "storpool_client",
               live.activities().starved_percent(PeerKind::kClient, client.id()), findings);
  }
  return findings;
}

Findings OfMaintenance(const metadata::Leader& leader, Instant now) {
  Findings findings;
  for (const Maintenance& one : leader.state().cluster().maintenance()) {
    const std::string subject = Subject("node", one.node());
    const int64_t left_ms = leader.disk_losses().MaintenanceLeft(one.node(), now).millis();
    FindingDraft draft =
        left_ms == 0
            ? findings.Add(Finding::WARNING, "maintenance-overrun", subject,
                           absl::StrCat("the maintenance of ", subject,
                                        " is overdue: 'maintenance complete ", subject, "'"))
            : findings.Add(
                  Finding::NOTE, "maintenance", subject,
                  absl::StrCat(subject, " is in maintenance for another ",
                               FormatSeconds(static_cast<uint64_t>(left_ms + 999) / 1000)));
    draft
        .Because("an operator started it" +
                 (one.description().empty() ? "" : ": " + one.description()))
        .Until("it is completed; until then, checks of other nodes treat this node as stopped")
        .Since(one.started_seconds())
        .Remedy("end the maintenance", {{"storpoolctl maintenance complete node $0", one.node()}});
  }
  return findings;
}

// Without some of its own daemons metadata goes on, and so does the cluster.
Findings OfMetadata(const MetadataStatusAnswer& metadata) {
  Findings findings = OfMetadataLog(metadata);
  for (const MetadataStatusAnswer::Daemon& daemon : metadata.daemons()) {
    if (daemon.duplicate().empty()) continue;
    AddDuplicate("metadata daemon " + daemon.address(), daemon.duplicate(), "storpool_metadata",
                 findings);
  }
  for (const Finding& finding : metadata.findings()) findings.Append(finding);
  return findings;
}

Findings OfRestoration(const metadata::Leader& leader) {
  Findings findings;
  const metadata::ClusterRecord& cluster = leader.state().cluster();
  if (!cluster.restoring() || cluster.restore_waits_for().empty()) return findings;
  const auto& nodes = cluster.restore_waits_for();
  // One that was up may only need a moment to find the restored metadata.
  std::vector<uint32_t> absent;
  for (const uint32_t id : nodes) {
    const Node* node = leader.state().FindNode(id);
    if (!leader.live().node(id).up && (node == nullptr || !node->up())) absent.push_back(id);
  }
  FindingDraft draft = findings.Add(
      Finding::CRITICAL, "restoring", "metadata",
      absl::StrCat(cluster.restored_version() == 0 ? "restored from a backup" : "in restore mode",
                   absent.empty()
                       ? ": waits for the nodes to report their disks"
                       : absl::StrCat(": waits for node ", absl::StrJoin(absent, ", "),
                                      " to register; use 'service node ID forget' if a node is "
                                      "permanently lost")));
  draft
      .Because(
          "nodes may have newer state than the backup, so changes are blocked until all have "
          "registered; meanwhile tokens that were deleted after the backup may still read")
      .Until("every known node has registered, or is forgotten");
  if (absent.empty()) {
    draft.Remedy(
        "wait until their disks are open; a disk that lacks its key or its journal has its own "
        "finding",
        {Do::WAIT});
    return findings;
  }
  const std::string node = Subject("node", absent.front());
  const remedy::Step apply("storpoolctl secret apply FILE");
  draft.Remedy("start it", {{Do::RESTART, {remedy::kNode}}}, node)
      .Remedy(
          "if it runs and logs a wrong secret, give both it and metadata the newest cluster file; "
          "with an older one, metadata accepts a retired secret",
          {apply.At(node), apply.At("metadata")})
      .Remedy("only if it is permanently lost, forget it: volumes lose the writes that only it had",
              {{"storpoolctl service node $0 forget", absent.front()}});
  return findings;
}

}  // namespace storpool::health
