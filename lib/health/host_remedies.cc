#include "lib/health/host_remedies.h"

#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/cluster/enrollment.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::health {
namespace {

constexpr char kGetToken[] = "storpoolctl cluster token";
constexpr size_t kDetachStepsMax = 8;

}  // namespace

Steps StepsToJoinWithDisks(const metadata::State& state, const std::string& site) {
  if (!site.empty())
    return {kGetToken, {"storpoolctl cluster join TOKEN site $0 disks PATH", site}};
  if (metadata::Sites(state.records()).are_named()) {
    return {kGetToken, "storpoolctl cluster join TOKEN site SITE disks PATH"};
  }
  return {kGetToken, "storpoolctl cluster join TOKEN disks PATH"};
}

Steps StepsToJoinWitness() { return {kGetToken, "storpoolctl cluster join TOKEN witness"}; }

void RemedyByOtherDomain(const metadata::State& state,
                         const std::map<std::string, metadata::NodeSet>& domains,
                         const std::set<std::string>& groups, const std::string& text,
                         FindingDraft& draft) {
  metadata::NodeSet in_groups = 0, elsewhere = 0;
  bool needs_encryption = false;
  for (const auto& [id, group] : state.groups()) {
    if (!groups.contains(group.name())) continue;
    needs_encryption = needs_encryption || group.encrypted_only();
    for (const uint32_t disk : group.disks()) {
      const metadata::DiskRecord* record = state.FindDisk(disk);
      if (record != nullptr) in_groups |= metadata::OnlyNode(record->disk().node());
    }
  }
  for (const auto& [name, nodes] : domains) elsewhere |= (nodes & in_groups) == 0 ? nodes : 0;
  for (const auto& [id, record] : state.disks()) {
    const Disk& disk = record.disk();
    if ((metadata::OnlyNode(disk.node()) & elsewhere) == 0 || disk.state() != Disk::UP ||
        disk.soft_eject() != Disk::SOFT_EJECT_OFF) {
      continue;
    }
    Steps steps;
    for (const std::string& group : groups)
      steps.push_back({"storpoolctl placementGroup $0 addDisk $1", group, id});
    if (!needs_encryption || record.device().encrypted()) draft.Remedy(text, steps);
    draft.RemedyByDisk(state, disk.node(), {groups.begin(), groups.end()});
    return;
  }
  draft.Remedy(text + "; get a token, and join a host there", StepsToJoinWithDisks(state));
}

Steps StepsToReplaceHost(const metadata::State& state, const std::string& name) {
  const Host* host = metadata::FindHost(state.records(), name);
  if (state.cluster_level() < metadata::kReplacementLevel || host == nullptr ||
      !host->has_enrollment() || host->has_restriction()) {
    return {};
  }
  const metadata::ClientRecord* client = state.FindClient(host->enrollment().id());
  const Node* node = state.FindNode(host->enrollment().id());
  const Runner& runner = node != nullptr     ? node->runner()
                         : client != nullptr ? client->runner()
                                             : Runner::default_instance();
  if (remedy::IsPod(runner) || runner.kind() == Runner::LIBRARY) return {};
  if (host->witness())
    return {kGetToken, {"storpoolctl cluster join TOKEN witness replace $0", name}};
  return {kGetToken, {"storpoolctl cluster join TOKEN replace $0 disks PATH", name}};
}

Steps StepsToDetachAll(const metadata::State& state, uint32_t client) {
  Steps steps;
  for (const uint64_t id : metadata::AttachedVolumes(state.records(), client)) {
    if (steps.size() == kDetachStepsMax) {
      return {{"storpoolctl detach volume NAME client $0 force yes", client}};
    }
    const Volume& volume = *state.FindVolume(id);
    const std::string name = metadata::NameOf(volume);
    steps.push_back(
        volume.snapshot()
            ? remedy::Step("storpoolctl detach snapshot $0 client $1 force yes", name, client)
            : remedy::Step("storpoolctl detach volume $0 client $1 force yes", name, client));
  }
  return steps;
}

Steps StepsToRemoveHost(const metadata::State& state, const HostInfo& host) {
  Steps steps;
  for (const uint32_t client : host.clients()) {
    const Steps detach = StepsToDetachAll(state, client);
    steps.insert(steps.end(), detach.begin(), detach.end());
  }
  steps.push_back({"storpoolctl host $0 remove", host.host().name()});
  return steps;
}

}  // namespace storpool::health
