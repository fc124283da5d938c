#include "lib/metadata/state/cluster/sites.h"

#include <algorithm>
#include <cctype>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"
#include "lib/model/names.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

std::string HostOrNode(const Node& node) {
  return node.host().empty() ? absl::StrCat("node ", node.id()) : node.host();
}

// Those that have the only current copy of some chain, of a table that spans sites.
std::set<std::string> SitesWithOnlyCopies(const Records& r, const Sites& sites) {
  std::set<std::string> found;
  for (const auto& [id, table] : r.tables.all()) {
    const absl::StatusOr<placement::Policy> policy = PolicyOf(r, table);
    if (!policy.ok() || policy->sites < 2) continue;
    for (const uint32_t chain : ChainsOfTable(r, table.id())) {
      std::set<std::string> current;
      for (const ChainMember& member : LastOpened(*r.chains.Find(chain)).members()) {
        const DiskRecord* disk = r.disks.Find(member.disk());
        if (disk == nullptr || member.role() != CHAIN_ROLE_SERVING) continue;
        current.insert(sites.OfNode(disk->disk().node()));
      }
      if (current.size() == 1) found.merge(current);
    }
  }
  return found;
}

}  // namespace

Sites::Sites(const Records& r) {
  for (const auto& [key, host] : r.hosts.all()) {
    if (!host.site().empty()) of_host_[host.name()] = "site " + host.site();
  }
  const bool has_witness = FindWitness(r) != nullptr;
  if (of_host_.empty() && !has_witness) return;
  const std::set<std::string> hosts = StorageHosts(r);
  for (const std::string& host : hosts) all_.insert(OfHost(host));
  are_named_ = all_.size() > 1 && !all_.contains("");
  if (!are_named_) {
    all_.clear();
    of_host_.clear();
    if (!has_witness || hosts.size() != 2) return;
    for (const std::string& host : hosts) all_.insert(of_host_[host] = "host " + host);
  }
  for (const auto& [id, node] : r.nodes.all()) of_node_[node.id()] = OfHost(HostOrNode(node));
}

std::string Sites::OfHost(std::string_view host) const {
  const auto found = of_host_.find(host);
  return found == of_host_.end() ? "" : found->second;
}

std::string Sites::OfNode(uint32_t node) const {
  const auto found = of_node_.find(node);
  return found == of_node_.end() ? "" : found->second;
}

std::set<std::string> StorageHosts(const Records& r) {
  std::set<std::string> hosts;
  for (const auto& [id, group] : r.groups.all()) {
    for (const uint32_t disk : group.disks()) {
      const DiskRecord* record = r.disks.Find(disk);
      const Node* node = record == nullptr ? nullptr : r.nodes.Find(record->disk().node());
      if (node != nullptr) hosts.insert(HostOrNode(*node));
    }
  }
  return hosts;
}

const Host* FindWitness(const Records& r) {
  for (const auto& [key, host] : r.hosts.all()) {
    if (host.witness() && host.state() == Host::ACTIVE) return &host;
  }
  return nullptr;
}

bool IsWitness(const Records& r, std::string_view host) {
  const Host* known = FindHost(r, host);
  return known != nullptr && known->witness();
}

absl::Status CheckNoOtherWitness(const Records& r, const std::string& host) {
  const Host* witness = FindWitness(r);
  if (witness == nullptr || witness->name() == host) return absl::OkStatus();
  return remedy::Advise(
      ObjectExists(
          {kinds::kHost, witness->name()},
          "host " + witness->name() + " is the cluster's witness, and a second one adds no safety"),
      "to replace it, first run '{command}'",
      {{"storpoolctl host $0 remove force", witness->name()}});
}

absl::Status CheckSiteName(const std::string& name) {
  constexpr size_t kSiteBytesMax = 63;  // It becomes the value of a Kubernetes label.
  if (name.empty() || (model::ValidateGroupName(name).ok() && name.size() <= kSiteBytesMax &&
                       std::isalnum(name.front()) != 0 && std::isalnum(name.back()) != 0)) {
    return absl::OkStatus();
  }
  return InvalidParam(
      "invalid site name: use 1 to 63 letters, digits, '-' or '_', with a letter or digit at each "
      "end, but not 'list'");
}

absl::Status CheckHasSite(const Records& r, const std::string& host,
                          const Finding::Remedy& advice) {
  const Sites sites(r);
  if (!sites.are_named() || !sites.OfHost(host).empty()) return absl::OkStatus();
  return remedy::Advise(
      InvalidParam(absl::StrCat("host ", host, " needs a site, because copies are spread ", "over ",
                                absl::StrJoin(sites.all(), " and "))),
      advice);
}

env::LeadClaim ClaimToLead(const Records& r, std::string_view host, std::string_view leader_host) {
  if (IsWitness(r, host)) return env::LeadClaim::kNever;
  if (IsWitness(r, leader_host)) return env::LeadClaim::kAtOnce;
  if (ClusterLevel(r) >= model::kHandoverLevel) return env::LeadClaim::kIfVacant;
  const Sites sites(r);
  const std::string own = sites.OfHost(host), leaders = sites.OfHost(leader_host);
  if (own.empty() || leader_host.empty() || own == leaders) return env::LeadClaim::kIfVacant;
  const std::set<std::string> alone = SitesWithOnlyCopies(r, sites);
  return alone.contains(own) && !alone.contains(leaders) ? env::LeadClaim::kAtOnce
                                                         : env::LeadClaim::kIfVacant;
}

}  // namespace storpool::metadata
