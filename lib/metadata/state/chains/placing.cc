#include "lib/metadata/state/chains/placing.h"

#include <set>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/errors.h"

namespace storpool::metadata {
namespace {

placement::Group GroupOf(const PlacementGroup& group) {
  placement::Group result{group.name(), {}};
  for (uint32_t id : group.disks()) result.disks.push_back(DiskId(static_cast<uint16_t>(id)));
  return result;
}

// Also those that are down, but not those of hosts that are being removed.
std::vector<placement::Disk> DisksThatStay(const Records& r) {
  std::set<std::string> leaving;
  for (const auto& [key, host] : r.hosts.all()) {
    if (host.state() != Host::ACTIVE) leaving.insert(host.name());
  }
  const Sites sites(r);
  std::vector<placement::Disk> disks;
  for (const auto& [id, record] : r.disks.all()) {
    const Node* node = r.nodes.Find(record.disk().node());
    if (node == nullptr || leaving.contains(node->host())) continue;
    disks.push_back({DiskId(static_cast<uint16_t>(id)), NodeId(static_cast<uint16_t>(node->id())),
                     node->fault_set()});
    disks.back().site = sites.OfNode(node->id());
  }
  return disks;
}

}  // namespace

std::vector<placement::Disk> PlaceableDisks(const Records& r) {
  const Sites sites(r);
  std::vector<placement::Disk> disks;
  for (const auto& [id, record] : r.disks.all()) {
    if (record.disk().state() != Disk::UP || record.disk().soft_eject() != Disk::SOFT_EJECT_OFF) {
      continue;
    }
    const Node* node = r.nodes.Find(record.disk().node());
    if (node == nullptr) continue;
    disks.push_back({DiskId(static_cast<uint16_t>(id)), NodeId(static_cast<uint16_t>(node->id())),
                     node->fault_set(), record.disk().size_bytes()});
    disks.back().site = sites.OfNode(node->id());
  }
  return disks;
}

std::map<DiskId, placement::Load> PlacedLoad(const Records& r) {
  std::map<DiskId, placement::Load> load;
  for (const auto& [raw, chain] : r.chains.all()) {
    const int n = chain.desired_size();
    for (int i = 0; i < n; ++i) {
      placement::Load& disk = load[DiskId(static_cast<uint16_t>(chain.desired(i)))];
      ++disk.chains;
      if (i + 1 == n) ++disk.tails;
    }
  }
  return load;
}

absl::StatusOr<placement::Policy> PolicyOf(const Records& r, const Table& table) {
  placement::Policy policy;
  policy.replication = table.replication();
  const auto fill = [&](const std::string& name, placement::Group& into) -> absl::Status {
    const PlacementGroup* group = FindGroup(r, name);
    if (group == nullptr) {
      return ObjectDoesNotExist(
          {kinds::kPlacementGroup, name},
          absl::StrCat("placement group '", name, "' does not exist; create it with ",
                       "'placementGroup ", name, " create addDisk ID'"));
    }
    into = GroupOf(*group);
    return absl::OkStatus();
  };
  SP_RETURN_IF_ERROR(fill(table.place_head(), policy.head));
  SP_RETURN_IF_ERROR(fill(table.place_all(), policy.all));
  SP_RETURN_IF_ERROR(fill(table.place_tail(), policy.tail));
  const std::vector<placement::Disk> disks = DisksThatStay(r);
  if (r.cluster.has_automatic()) placement::FitToDomains(disks, policy);
  placement::FitToSites(disks, policy);
  return policy;
}

Table PolicyOfTemplate(const Template& t) {
  Table policy;
  policy.set_replication(t.replication());
  policy.set_place_head(t.place_head());
  policy.set_place_all(t.place_all());
  policy.set_place_tail(t.place_tail());
  policy.set_template_id(t.id());
  return policy;
}

std::map<std::string, uint32_t> CopiesByGroupOf(const Table& table) {
  std::map<std::string, uint32_t> copies = {{table.place_tail(), 1}};
  if (table.replication() > 1) ++copies[table.place_head()];
  if (table.replication() > 2) ++copies[table.place_all()];
  return copies;
}

bool SamePolicy(const Table& a, const Table& b) {
  return a.replication() == b.replication() && a.place_head() == b.place_head() &&
         a.place_all() == b.place_all() && a.place_tail() == b.place_tail();
}

std::string NameOfTable(const Records& r, const Table& table) {
  if (const Template* t = r.templates.Find(table.template_id())) {
    return absl::StrCat("template ", t->name());
  }
  return absl::StrCat("volumes with replication ", table.replication(), ", placeHead ",
                      table.place_head(), ", placeAll ", table.place_all(), ", placeTail ",
                      table.place_tail());
}

}  // namespace storpool::metadata
