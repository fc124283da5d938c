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
