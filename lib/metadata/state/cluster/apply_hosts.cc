// Racks, sites, the removal of hosts, and the last step of a cluster shutdown.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/cluster/disks.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/model/names.h"

namespace storpool::metadata {
namespace {

std::vector<ForgetService> ServicesOfHost(const Records& r, const std::string& name) {
  std::vector<ForgetService> services;
  for (const auto& [id, node] : r.nodes.all()) {
    if (node.host() == name) services.emplace_back().set_node(node.id());
  }
  for (const auto& [id, client] : r.clients.all()) {
    if (client.host() == name) services.emplace_back().set_client(client.id());
  }
  return services;
}

// A registration that came in between is newer, and stays.
void AddServiceToHost(Records& r, const ChangeHost& c, Outcome& out) {
  if (c.has_add_node()) {
    const Node* node = r.nodes.Find(c.add_node());
    if (node != nullptr && node->host().empty()) PutNodeOnHost(r, *node, c.name(), out);
    return;
  }
  const ClientRecord* known = r.clients.Find(c.add_client());
  if (known == nullptr || !known->host().empty()) return;
  ClientRecord client = *known;
  client.set_host(c.name());
  r.clients.Put(client.id(), client);
}

void SoftEjectHost(Records& r, const std::string& name, Disk::SoftEject soft_eject, Outcome& out) {
  for (const uint32_t disk : DisksOfHost(r, name)) {
    UpdateDisk update;
    update.set_disk(disk);
    update.set_soft_eject(soft_eject);
    SP_CHECK(Apply(r, update, out).ok());
  }
}

absl::Status FinishRemoval(Records& r, Host& host, Outcome& out) {
  SP_RETURN_IF_ERROR(CheckNotRestoring(r));
  const std::string name = host.name();
  const std::set<uint32_t> disks = DisksOfHost(r, name);
  if (host.state() != Host::REMOVING || !ChainsOnDisks(r, disks).empty() ||
      !UsesOfClients(r, name).empty()) {
    return Busy(absl::StrCat("host ", name, " is still in use"));
  }
  for (const uint32_t disk : disks) {
    DiskBecomes(r, disk, Disk::DOWN, "its host was removed", /*seconds=*/0, out);
    ForgetDisk forget;
    forget.set_disk(disk);
    SP_CHECK(Apply(r, forget, out).ok());
  }
  for (const ForgetService& service : ServicesOfHost(r, name)) {
    MaintenanceCompleteRequest complete;
    complete.set_node(service.node());
    if (service.has_node()) Apply(r, complete, out).IgnoreError();  // usually there is none
    SP_CHECK(Apply(r, service, out).ok());
  }
  RevokeKey(r, host, out);
  host.Clear();
  host.set_name(name);
  host.set_state(Host::REMOVED);
  return absl::OkStatus();
}

absl::Status TakeRemovalStep(Records& r, ChangeHost::Step step, Host& host, Outcome& out) {
  switch (step) {
    case ChangeHost::BEGIN_FORCED_REMOVAL:
      host.set_removal_forced(true);
      [[fallthrough]];
    case ChangeHost::BEGIN_REMOVAL:
      host.set_state(Host::REMOVING);
      SoftEjectHost(r, host.name(), Disk::SOFT_EJECT_ON, out);
      return absl::OkStatus();
    case ChangeHost::CANCEL_REMOVAL:
      if (host.witness()) SP_RETURN_IF_ERROR(CheckNoOtherWitness(r, host.name()));
      if (host.state() == Host::REMOVING) SoftEjectHost(r, host.name(), Disk::SOFT_EJECT_OFF, out);
      host.set_state(Host::ACTIVE);
      host.clear_removal_forced();
      return absl::OkStatus();
    case ChangeHost::FINISH_REMOVAL:
      return FinishRemoval(r, host, out);
    default:
      return InvalidParam("unknown change of a host");
  }
}

absl::Status ForgetHost(Records& r, const std::string& name, Outcome& out) {
  if (!ServicesOfHost(r, name).empty()) {
    return Busy(absl::StrCat("host ", name, " has daemons: use 'host ", name, " remove'"));
  }
  for (const auto& [key, host] : r.hosts.all()) {
    if (host.name() != name) continue;
    RevokeKey(r, host, out);
    r.hosts.Erase(key);
    BumpGeneration(r, out);
    break;
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status Apply(Records& r, const ChangeHost& c, Outcome& out) {
  SP_RETURN_IF_ERROR(CheckHostName(c.name()));
  if (c.step() == ChangeHost::FORGET) return ForgetHost(r, c.name(), out);
  SP_RETURN_IF_ERROR(CheckHostNotRemoved(r, c.name()));
  if (c.has_add_node() || c.has_add_client()) {
    AddServiceToHost(r, c, out);
    return absl::OkStatus();
  }
  Host host;
  if (const Host* known = FindHost(r, c.name())) host = *known;
  host.set_name(c.name());
  const std::string before = host.SerializeAsString();
  if (c.has_address()) {
    SP_RETURN_IF_ERROR(CheckHostAddress(c.address()));
    if (!host.has_enrollment()) {
      return InvalidParam(absl::StrCat("host ", c.name(), " was set up by hand, so the cluster ",
                                       "learns its address from its daemons"));
    }
    host.mutable_enrollment()->set_address(c.address());
  } else if (c.has_site()) {
    SP_RETURN_IF_ERROR(CheckSiteName(c.site()));
    host.set_site(c.site());
  } else if (!c.has_rack()) {
    SP_RETURN_IF_ERROR(TakeRemovalStep(r, c.step(), host, out));
  } else if (c.rack().empty() || model::ValidateGroupName(c.rack()).ok()) {
    host.set_rack(c.rack());
  } else {
    return InvalidParam(
        "invalid rack name: use 1 to 127 letters, digits, '-' or '_', but not 'list'");
  }
  if (host.SerializeAsString() == before) return absl::OkStatus();
  PutHost(r, host, out);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const StopDaemons& c, Outcome&) {
  ClusterRecord cluster = r.cluster;
  *cluster.mutable_stopped_daemons() = c;
  PutCluster(r, cluster);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
