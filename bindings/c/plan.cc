// storpool_admin.h: planning without a cluster. Validates the input for lib/placement.
#include <algorithm>
#include <list>
#include <map>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bindings/c/arguments.h"
#include "bindings/c/storpool_admin.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/chunkstore/usable_size.h"
#include "lib/placement/forecast.h"

namespace storpool::capi {
namespace {

// Keeps the sum over all disks within 64 bits.
constexpr uint64_t kPlannedDiskBytesMax = uint64_t{1} << 50;

absl::Status CheckRange(const std::string& what, uint64_t value, uint64_t min, uint64_t max) {
  if (value >= min && value <= max) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(what, " ", value, " is not in ", min, "..", max));
}

class PlanInput {
 public:
  absl::StatusOr<placement::Forecast> Run(const sp_plan_input& input) {
    for (const sp_disk& disk : std::span(input.disks, input.disk_count)) {
      SP_RETURN_IF_ERROR(AddDisk(disk));
    }
    for (const sp_group& group : std::span(input.groups, input.group_count)) {
      SP_RETURN_IF_ERROR(AddGroup(group));
    }
    groups_.emplace("default", disk_ids_);

    const sp_template& settings = *input.settings;
    SP_RETURN_IF_ERROR(CheckRange("replication", settings.replication, 1, kReplicationMax));
    placement::Policy policy;
    policy.replication = settings.replication;
    SP_RETURN_IF_ERROR(FindGroup(Text(settings.place_all, "default"), policy.all));
    SP_RETURN_IF_ERROR(FindGroup(Text(settings.place_head, policy.all.name), policy.head));
    SP_RETURN_IF_ERROR(FindGroup(Text(settings.place_tail, policy.all.name), policy.tail));

    std::set<NodeId> lost;
    for (const uint32_t node : std::span(input.lost_nodes, input.lost_node_count)) {
      if (!fault_sets_.contains(node)) {
        return absl::NotFoundError(absl::StrCat("no disk of the plan is on node ", node));
      }
      lost.emplace(static_cast<uint16_t>(node));
    }
    return placement::ForecastTable(disks_, policy, lost);
  }

 private:
  absl::Status AddDisk(const sp_disk& disk) {
    const std::string name = absl::StrCat("disk ", disk.id);
    SP_RETURN_IF_ERROR(CheckRange("disk id", disk.id, 0, kDiskIdMax));
    SP_RETURN_IF_ERROR(CheckRange(name + ": node", disk.node, 0, kNodeIdMax));
    SP_RETURN_IF_ERROR(CheckRange(name + ": capacity", disk.capacity, 1, kPlannedDiskBytesMax));
    if (!disk_ids_.insert(disk.id).second) {
      return absl::InvalidArgumentError(name + " is listed twice");
    }
    const std::string fault_set = Text(disk.fault_set);
    if (fault_sets_.emplace(disk.node, fault_set).first->second != fault_set) {
      return absl::InvalidArgumentError(
          absl::StrCat("the disks of node ", disk.node, " name different fault sets"));
    }
    disks_.push_back({.id = DiskId(static_cast<uint16_t>(disk.id)),
                      .node = NodeId(static_cast<uint16_t>(disk.node)),
                      .fault_set = fault_set,
                      .size_bytes = disk.capacity});
    return absl::OkStatus();
  }

  absl::Status AddGroup(const sp_group& group) {
    const std::string name = "placement group " + Text(group.name);
    const std::set<uint32_t> members(group.disks, group.disks + group.disk_count);
    for (const uint32_t disk : members) {
      if (disk_ids_.contains(disk)) continue;
      return absl::NotFoundError(absl::StrCat(name, ": the plan has no disk ", disk));
    }
    if (groups_.emplace(Text(group.name), members).second) return absl::OkStatus();
    return absl::InvalidArgumentError(name + " is listed twice");
  }

  absl::Status FindGroup(const std::string& name, placement::Group& group) const {
    const auto found = groups_.find(name);
    if (found == groups_.end())
      return absl::NotFoundError("the plan has no placement group " + name);
    group.name = name;
    for (const uint32_t disk : found->second) group.disks.emplace_back(static_cast<uint16_t>(disk));
    return absl::OkStatus();
  }

  std::vector<placement::Disk> disks_;
  std::set<uint32_t> disk_ids_;
  std::map<uint32_t, std::string> fault_sets_;  // by node
  std::map<std::string, std::set<uint32_t>> groups_;
};

}  // namespace

extern "C" uint64_t sp_disk_capacity(uint64_t device_size) {
  return chunkstore::UsableSize(device_size).value_or(0);
}

extern "C" int sp_plan(const sp_plan_input* input, sp_plan_visitor visit, void* context) {
  if (input == nullptr || input->settings == nullptr) return Missing("input->settings");
  if (input->disks == nullptr || input->disk_count == 0) return Missing("disks");
  if (visit == nullptr) return Missing("visit");
  const absl::StatusOr<placement::Forecast> forecast = PlanInput().Run(*input);
  if (!forecast.ok()) return Report(forecast.status());

  std::list<std::vector<uint32_t>> storage;
  const auto ids = [&storage](const placement::Row& row) {
    std::vector<uint32_t>& values = storage.emplace_back();
    for (const DiskId disk : row) values.push_back(disk.value());
    return values.data();
  };
  std::vector<sp_chain> chains;
  for (size_t i = 0; i < forecast->rebuilt.size(); ++i) {
    const placement::Row& rebuilt = forecast->rebuilt[i];
    const placement::Row& survivors = forecast->survivors[i];
    chains.push_back({ids(rebuilt), rebuilt.size(), ids(survivors), survivors.size()});
  }
  const std::string obstacle(forecast->obstacle.message());
  const sp_plan_result result = {chains.data(), chains.size(), forecast->capacity_bytes,
                                 obstacle.c_str()};
  return visit(context, &result);
}

}  // namespace storpool::capi
