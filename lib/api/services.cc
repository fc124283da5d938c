// Commands about nodes and clients.
#include "lib/api/services.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/base/check.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"

namespace storpool::api {

Service Shown(const Node& node, const metadata::State& state, const metadata::LiveView& live) {
  const metadata::PeerFacts facts = live.node(node.id());
  Service service;
  service.set_kind("server");
  service.set_id(node.id());
  service.set_name(node.name());
  service.set_host(metadata::HostOfNode(state, live, node.id()));
  service.set_fault_set(node.fault_set());
  service.set_up(node.up() && facts.up);
  service.set_address(node.address());
  service.set_version(facts.version);
  service.set_up_since_seconds(facts.up_since_seconds);
  for (const auto& [disk, record] : state.disks()) {
    if (record.disk().node() == node.id()) service.add_disks(record.disk().id());
  }
  return service;
}

Service Shown(const metadata::ClientRecord& client, const metadata::LiveView& live) {
  const metadata::PeerFacts facts = live.client(client.id());
  Service service;
  service.set_kind("client");
  service.set_id(client.id());
  service.set_name(client.name());
  service.set_host(client.host().empty() ? facts.host : client.host());
  service.set_up(facts.up);
  service.set_address(client.nbd_address());
  service.set_version(facts.version);
  service.set_up_since_seconds(facts.up_since_seconds);
  return service;
}

absl::StatusOr<uint32_t> Admin::FindClient(const std::string& name, uint32_t id,
                                           const std::string& project) const {
  if (name.empty()) return id;
  if (id != 0) {
    return metadata::InvalidParam(
        absl::StrCat("either client ", id, " or the name ", name, ", not both"));
  }
  uint32_t found = 0;
  for (const auto& [number, client] : state().clients()) {
    if (client.name() != name || client.lease() != 0) continue;  // a program, not a machine
    if (!metadata::OwnsClient(state(), project, client.id())) continue;
    if (found != 0) {
      return metadata::InvalidParam(absl::StrCat("clients ", found, " and ", client.id(),
                                                 " are both named ", name,
                                                 ": specify the client by id"));
    }
    found = client.id();
  }
  if (found != 0) return found;
  if (const Host* host = metadata::FindHost(state(), name);
      host != nullptr && metadata::Owns(project, host->project())) {
    SP_RETURN_IF_ERROR(metadata::CheckNotRevoked(state(), host->restriction().client()));
  }
  return metadata::ObjectDoesNotExist(
      {kinds::kClient, name},
      project.empty()
          ? absl::StrCat("no client is named ", name, "; see service list")
          : absl::StrCat("no client of project ", project, " is named ", name,
                         "; an admin adds its host with 'project ", project, " add host NAME'"));
}

namespace {

// Its own clients, and whether the servers are up: Proxmox VE's plugin asks for that.
ServiceListAnswer ServicesOfProject(const metadata::State& state, const std::string& project,
                                    const ServiceListAnswer& all) {
  ServiceListAnswer answer;
  for (const Service& service : all.services()) {
    if (service.kind() == "client") {
      if (metadata::OwnsClient(state, project, service.id())) *answer.add_services() = service;
      continue;
    }
    Service& shown = *answer.add_services();
    shown.set_kind(service.kind());
    shown.set_id(service.id());
    shown.set_up(service.up());
    shown.set_active(service.active());
    shown.set_up_since_seconds(service.up_since_seconds());
  }
  return answer;
}

}  // namespace

void Admin::Call(const ServiceListRequest&, Done<ServiceListAnswer> done) {
  ServiceListAnswer answer;
  Service* metadata = answer.add_services();
  metadata->set_kind("metadata");
  metadata->set_up(true);
  metadata->set_active(true);
  metadata->set_address(self_.address);
  metadata->set_host(self_.host);
  metadata->set_version(self_.version);
  metadata->set_up_since_seconds(live().started_seconds());
  const auto add_clock = [this](metadata::PeerKind kind, Service& service) {
    const auto ahead = live().activities().clock_ahead_seconds(kind, service.id());
    if (ahead && service.up()) service.set_clock_ahead_seconds(*ahead);
  };
  for (const auto& [id, node] : state().nodes()) {
    add_clock(metadata::PeerKind::kNode, *answer.add_services() = Shown(node, state(), live()));
  }
  const std::set<uint32_t> controllers = metadata::ControllersOf(metadata::IscsiOf(state()));
  for (const auto& [id, client] : state().clients()) {
    Service& shown = *answer.add_services() = Shown(client, live());
    shown.set_iscsi_controller(controllers.contains(id));
    add_clock(metadata::PeerKind::kClient, shown);
  }
  if (const std::string& project = done.caller().project(); !project.empty()) {
    answer = ServicesOfProject(state(), project, answer);
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const ServiceForgetRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  metadata::ForgetService& forget = *command.mutable_forget_service();
  switch (request.who_case()) {
    case ServiceForgetRequest::kNode:
      forget.set_node(request.node());
      break;
    case ServiceForgetRequest::kClient:
      forget.set_client(request.client());
      break;
    case ServiceForgetRequest::WHO_NOT_SET:
      return done(metadata::InvalidParam("specify a node or a client"));
  }
  const bool was_awaited =
      request.has_node() &&
      std::ranges::count(state().cluster().restore_waits_for(), request.node()) > 0;
  metadata::Caller caller = done.caller();
  auto warn = [was_awaited, done = std::move(done)](absl::StatusOr<ChangeAnswer> answer) mutable {
    if (answer.ok() && was_awaited) {
      answer->set_info(
          "the restore goes on without this node: volumes lose the writes that only it had; if "
          "its host ran metadata, that daemon must not start on its old directory");
    }
    done(std::move(answer));
  };
  Change(std::move(command), {std::move(warn), std::move(caller)});
}

}  // namespace storpool::api
