// Placement groups.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/check.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/names.h"
#include "lib/remedy/remedy.h"

namespace storpool::metadata {
namespace {

constexpr size_t kUsersShown = 10;  // in an error

// In a template or a table.
template <class Policy>
void RenameGroup(const std::string& from, const std::string& to, Policy& policy) {
  if (policy.place_head() == from) policy.set_place_head(to);
  if (policy.place_all() == from) policy.set_place_all(to);
  if (policy.place_tail() == from) policy.set_place_tail(to);
}

template <class Policy>
bool Uses(const Policy& policy, const std::string& group) {
  return policy.place_head() == group || policy.place_all() == group ||
         policy.place_tail() == group;
}

absl::Status CheckDisks(const Records& r, const UpdateGroup& c) {
  for (uint32_t id : c.add_disks()) {
    if (!r.disks.contains(id)) {
      return ObjectDoesNotExist(
          {kinds::kDisk, id}, absl::StrCat("disk ", id, " does not exist; 'disk list' shows all"));
    }
    if (const Node* node = r.nodes.Find(r.disks.Find(id)->disk().node())) {
      SP_RETURN_IF_ERROR(CheckHasSite(
          r, node->host(),
          remedy::Make("first run '{words}'", {{"storpoolctl host $0 site SITE", node->host()}})));
    }
  }
  const PlacementGroup* group = FindGroup(r, c.name());
  for (uint32_t id : c.remove_disks()) {
    const bool there = group != nullptr && std::find(group->disks().begin(), group->disks().end(),
                                                     id) != group->disks().end();
    if (!there) {
      return ObjectDoesNotExist({kinds::kDisk, id}, absl::StrCat("placement group ", c.name(),
                                                                 " does not have disk ", id));
    }
  }
  const bool demands = group != nullptr && group->encrypted_only();
  if (!(c.has_encrypted_only() ? c.encrypted_only() : demands)) return absl::OkStatus();
  std::set<uint32_t> disks(c.add_disks().begin(), c.add_disks().end());
  if (group != nullptr && !demands) disks.insert(group->disks().begin(), group->disks().end());
  for (uint32_t id : c.remove_disks()) disks.erase(id);
  for (uint32_t id : disks) {
    const DiskRecord* disk = r.disks.Find(id);
    if (disk != nullptr && disk->device().encrypted()) continue;
    return InvalidParam(absl::StrCat("disk ", id, " is not encrypted, so placement group ",
                                     c.name(), " cannot both have it and be encryptedOnly"));
  }
  return absl::OkStatus();
}

// For people: who cannot do without it.
std::vector<std::string> UsersOfGroup(const Records& r, const std::string& group) {
  std::vector<std::string> users;
  for (const auto& [id, t] : r.templates.all()) {
    if (Uses(t, group)) users.push_back("template " + t.name());
  }
  for (const auto& [id, line] : r.lines.all()) {
    const Table* table = r.tables.Find(line.table());
    const Template* t = r.templates.Find(table->template_id());
    if (!Uses(*table, group) || (t != nullptr && Uses(*t, group))) continue;
    if (users.size() == kUsersShown) {
      users.push_back("more");
      break;
    }
    const Volume* volume = r.volumes.Find(line.volume());
    users.push_back(volume == nullptr ? "a volume that is being deleted" : Called(*volume));
    if (volume != nullptr && volume->has_trash()) {
      absl::StrAppend(&users.back(), " (run 'trash purge ~", volume->global_id(), "')");
    }
  }
  return users;
}

}  // namespace

absl::Status Apply(Records& r, const UpdateGroup& c, Outcome& out) {
  SP_RETURN_IF_ERROR(AsInvalid(model::ValidateGroupName(c.name())));
  const PlacementGroup* known = FindGroup(r, c.name());
  if (known != nullptr && c.only_create()) {
    return ObjectExists({kinds::kPlacementGroup, c.name()},
                        absl::StrCat("placement group ", c.name(), " exists"));
  }
  SP_RETURN_IF_ERROR(CheckDisks(r, c));
  if (!c.rename().empty()) {
    if (known == nullptr) {
      return ObjectDoesNotExist({kinds::kPlacementGroup, c.name()},
                                absl::StrCat("placement group '", c.name(),
                                             "' does not exist; 'placementGroup list' shows all"));
    }
    SP_RETURN_IF_ERROR(AsInvalid(model::ValidateGroupName(c.rename())));
    if (c.rename() != c.name() && FindGroup(r, c.rename()) != nullptr) {
      return ObjectExists({kinds::kPlacementGroup, c.rename()},
                          absl::StrCat("placement group ", c.rename(), " exists"));
    }
  }
  PlacementGroup group;
  if (known != nullptr) {
    group = *known;
  } else {
    ClusterRecord cluster = r.cluster;
    group.set_id(cluster.next_group());
    cluster.set_next_group(cluster.next_group() + 1);
    PutCluster(r, cluster);
  }
  std::set<uint32_t> disks(group.disks().begin(), group.disks().end());
  disks.insert(c.add_disks().begin(), c.add_disks().end());
  for (uint32_t id : c.remove_disks()) disks.erase(id);
  group.set_name(c.rename().empty() ? c.name() : c.rename());
  if (c.has_encrypted_only()) group.set_encrypted_only(c.encrypted_only());
  group.clear_disks();
  for (uint32_t id : disks) group.add_disks(id);
  const std::map<uint64_t, Template> templates = r.templates.all();
  for (const auto& [id, t] : templates) {  // they name their groups
    Template renamed = t;
    RenameGroup(c.name(), group.name(), renamed);
    r.templates.Put(id, renamed);
  }
  const std::map<uint64_t, Table> tables = r.tables.all();
  for (const auto& [id, table] : tables) {
    Table renamed = table;
    RenameGroup(c.name(), group.name(), renamed);
    r.tables.Put(id, renamed);
  }
  out.result.set_id(group.id());
  r.groups.Put(group.id(), group);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const DeleteGroup& c, Outcome& out) {
  const PlacementGroup* group = FindGroup(r, c.name());
  if (group == nullptr) {
    return ObjectDoesNotExist({kinds::kPlacementGroup, c.name()},
                              absl::StrCat("placement group '", c.name(),
                                           "' does not exist; 'placementGroup list' shows all"));
  }
  const std::vector<std::string> users = UsersOfGroup(r, c.name());
  if (!users.empty()) {
    return Busy(
        absl::StrCat("placement group ", c.name(), " is used by ", absl::StrJoin(users, ", ")));
  }
  r.groups.Erase(group->id());
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
