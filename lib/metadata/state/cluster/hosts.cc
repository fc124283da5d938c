#include "lib/metadata/state/cluster/hosts.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/attachments/sessions.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/host_name.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

void PutWithRack(Records& r, Node node, Outcome& out) {
  const Host* host = FindHost(r, node.host());
  const bool has_rack = host != nullptr && !host->rack().empty();
  node.set_fault_set(has_rack ? host->rack() : node.configured_fault_set());
  r.nodes.Put(node.id(), node);
  Touch(r, "disks", out);
}

}  // namespace

const Host* FindHost(const Records& r, std::string_view name) {
  for (const auto& [key, host] : r.hosts.all()) {
    if (host.name() == name) return &host;
  }
  return nullptr;
}

Host::State StateOfHost(const Records& r, std::string_view name) {
  const Host* host = FindHost(r, name);
  return host == nullptr ? Host::ACTIVE : host->state();
}

absl::Status CheckHostName(std::string_view name) {
  return AsInvalid(model::ValidateHostName(name));
}

absl::Status CheckHostAddress(std::string_view address) {
  constexpr size_t kAddressBytesMax = 64;
  if (!address.empty() && address.size() <= kAddressBytesMax) return absl::OkStatus();
  return InvalidParam("a host needs an address, IP:PORT");
}

absl::Status CheckHostNotRemoved(const Records& r, const std::string& name) {
  if (StateOfHost(r, name) != Host::REMOVED) return absl::OkStatus();
  return remedy::Advise(InvalidParam("host " + name + " was removed from the cluster"),
                        "to admit it again, run '{command}'",
                        {{"storpoolctl host $0 forget", name}});
}

std::set<uint32_t> DisksOfHost(const Records& r, std::string_view name) {
  std::set<uint32_t> disks;
  for (const auto& [id, record] : r.disks.all()) {
    const Node* node = r.nodes.Find(record.disk().node());
    if (node != nullptr && node->host() == name) disks.insert(record.disk().id());
  }
  return disks;
}

std::vector<const ChainRecord*> ChainsOnDisks(const Records& r, const std::set<uint32_t>& disks) {
  const auto is_one = [&disks](uint32_t disk) { return disks.contains(disk); };
  const auto has_one = [&is_one](const ChainConfig& config) {
    return std::ranges::any_of(config.members(), is_one, &ChainMember::disk);
  };
  std::vector<const ChainRecord*> chains;
  for (const auto& [raw, chain] : r.chains.all()) {
    const NamedConfig& config = chain.config();
    if (std::ranges::any_of(chain.desired(), is_one) || has_one(config.named()) ||
        (!config.named().opened() && has_one(config.last_opened()))) {
      chains.push_back(&chain);
    }
  }
  return chains;
}

std::vector<std::string> UsesOfClients(const Records& r, std::string_view name) {
  std::vector<std::string> uses;
  const std::set<uint32_t> controllers = ControllersOf(IscsiOf(r));
  for (const auto& [id, client] : r.clients.all()) {
    if (client.host() != name) continue;
    if (controllers.contains(client.id())) {
      uses.push_back(absl::StrCat("client ", id, " has iSCSI portals: delete them; see ",
                                  "'iscsi portal list'"));
    } else if (!AttachedVolumes(r, client.id()).empty()) {
      uses.push_back(absl::StrCat("client ", id, " has volumes attached: move their guests and ",
                                  "detach them; see 'attach list'"));
    }
  }
  return uses;
}

void PutHost(Records& r, const Host& host, Outcome& out) {
  uint64_t key = r.hosts.all().empty() ? 1 : r.hosts.all().rbegin()->first + 1;
  for (const auto& [number, known] : r.hosts.all()) {
    if (known.name() == host.name()) key = number;
  }
  r.hosts.Put(key, host);
  for (const auto& [id, node] : r.nodes.all()) {
    if (node.host() == host.name()) PutWithRack(r, node, out);
  }
}

void PutNodeOnHost(Records& r, Node node, const std::string& host, Outcome& out) {
  if (host.empty()) return r.nodes.Put(node.id(), node);
  const Node* before = r.nodes.Find(node.id());
  const Host* former = before == nullptr ? nullptr : FindHost(r, before->host());
  const bool is_new_name =
      FindHost(r, host) == nullptr && std::ranges::none_of(r.nodes.all(), [&](const auto& one) {
        return one.second.host() == host;
      });
  // A new hostname must not take the node out of its rack or site, and so move data.
  if (former != nullptr && !(former->rack().empty() && former->site().empty()) && is_new_name) {
    Host renamed;
    renamed.set_name(host);
    renamed.set_rack(former->rack());
    renamed.set_site(former->site());
    PutHost(r, renamed, out);
  }
  node.set_host(host);
  node.set_configured_fault_set(node.fault_set());
  PutWithRack(r, std::move(node), out);
}

}  // namespace storpool::metadata
