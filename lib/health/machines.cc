// Finds the host of a remedy, and what runs the daemons there.
#include <algorithm>

#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"
#include "lib/health/hosts.h"
#include "lib/model/host_name.h"

namespace storpool::health {

Machines::Machines(const HostsView& view, const Hosts& hosts) : view_(view), hosts_(hosts) {
  for (const auto& [name, info] : hosts) {
    names_["host " + name] = name;
    for (const uint32_t id : info.nodes()) names_[Subject("node", id)] = name;
    for (const uint32_t id : info.clients()) names_[Subject("client", id)] = name;
    for (const uint32_t id : info.disks()) names_[Subject("disk", id)] = name;
  }
  for (const MetadataStatusAnswer::Daemon& daemon : view.metadata.daemons()) {
    names_[daemon.address()] = names_["metadata daemon " + daemon.address()] =
        HostOfDaemon(view, daemon);
  }
}

std::string Machines::HostOf(const std::string& subject) const {
  const auto found = names_.find(subject);
  return found == names_.end() ? "" : found->second;
}

void Machines::Render(Finding::Remedy& remedy) const {
  remedy::Render([this](const std::string& machine) { return PlaceOf(machine); }, remedy);
}

// The first runner that is known: the daemon's own, or another daemon's of its host.
remedy::Place Machines::PlaceOf(const std::string& machine) const {
  const std::string host = HostOf(machine);
  const metadata::State& state = view_.leader.state();
  const metadata::LiveView& live = view_.leader.live();
  const HostInfo& info = hosts_.contains(host) ? hosts_.at(host) : HostInfo::default_instance();
  Runner runner;
  // The record is what an earlier leader has heard.
  const auto consider = [&runner](const metadata::PeerFacts& facts, const auto* record) {
    if (runner.kind() == Runner::KIND_UNSPECIFIED) runner = facts.runner;
    if (runner.kind() == Runner::KIND_UNSPECIFIED && record != nullptr) runner = record->runner();
  };
  const auto node = [&](uint32_t id) { consider(live.node(id), state.FindNode(id)); };
  const auto client = [&](uint32_t id) { consider(live.client(id), state.FindClient(id)); };
  uint32_t id = 0;
  absl::string_view number = machine;
  if (absl::ConsumePrefix(&number, "node ") && absl::SimpleAtoi(number, &id)) node(id);
  if (absl::ConsumePrefix(&number, "client ") && absl::SimpleAtoi(number, &id)) client(id);
  for (const uint32_t one : info.nodes()) node(one);
  // Any other client may be a program that merely runs on that host.
  if (info.host().has_enrollment()) client(info.host().enrollment().id());
  if (info.host().has_restriction()) client(info.host().restriction().client());
  if (runner.kind() != Runner::KIND_UNSPECIFIED) return {runner, host};
  runner = view_.metadata.runner();
  const auto leads_there = [&](const MetadataStatusAnswer::Daemon& daemon) {
    return daemon.leads() && HostOfDaemon(view_, daemon) == host;
  };
  const bool is_elsewhere =
      host.empty() ? id != 0 : std::ranges::none_of(view_.metadata.daemons(), leads_there);
  // Older releases name no runner. Pods and appliances mostly form a cluster with their like; the
  // other hosts get the commands that those releases print.
  const bool is_assumed =
      is_elsewhere && runner.kind() != Runner::SYSTEMD && runner.kind() != Runner::KIND_UNSPECIFIED;
  if (is_assumed && runner.kind() == Runner::CLUSTER_RUN) runner.Clear();
  if (!runner.directory().empty()) runner.set_directory("DIRECTORY");
  runner.set_kubernetes_node(host);
  if (remedy::IsPod(runner) && info.host().has_restriction()) {
    runner.set_kind(Runner::CLIENT_POD);
    runner.set_kubernetes_node(std::string(absl::StripSuffix(host, model::kClientHostSuffix)));
  }
  return {runner, host, is_assumed};
}

}  // namespace storpool::health
