// Finds the host of a remedy, and what runs the daemons there.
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
  const std::string host = HostOf(remedy.machine());
  remedy.set_host(host);
  remedy::Render(RunnerOf(remedy.machine(), host), host, remedy);
}

// The first that is known: the daemon's own, another daemon's of its host, or the leader's.
Runner Machines::RunnerOf(const std::string& machine, const std::string& host) const {
  const metadata::LiveView& live = view_.leader.live();
  const HostInfo& info = hosts_.contains(host) ? hosts_.at(host) : HostInfo::default_instance();
  Runner runner;
  const auto consider = [&runner](const metadata::PeerFacts& facts) {
    if (runner.kind() == Runner::KIND_UNSPECIFIED) runner = facts.runner;
  };
  uint32_t id = 0;
  absl::string_view number = machine;
  if (absl::ConsumePrefix(&number, "node ") && absl::SimpleAtoi(number, &id))
    consider(live.node(id));
  if (absl::ConsumePrefix(&number, "client ") && absl::SimpleAtoi(number, &id))
    consider(live.client(id));
  for (const uint32_t node : info.nodes()) consider(live.node(node));
  // Any other client may be a program that merely runs on that host.
  if (info.host().has_enrollment()) consider(live.client(info.host().enrollment().id()));
  if (info.host().has_restriction()) consider(live.client(info.host().restriction().client()));
  if (runner.kind() != Runner::KIND_UNSPECIFIED) return runner;
  runner = view_.metadata.runner();
  if (!runner.directory().empty()) runner.set_directory("DIRECTORY");
  runner.set_kubernetes_node(host);
  if (remedy::IsPod(runner) && info.host().has_restriction()) {
    runner.set_kind(Runner::CLIENT_POD);
    runner.set_kubernetes_node(std::string(absl::StripSuffix(host, model::kClientHostSuffix)));
  }
  return runner;
}

}  // namespace storpool::health
