// Placement without a cluster: where the chains of a template would lie, how much data would fit,
// and what losing a node would do. It runs metadata's own placement code, so a plan has the same
// chains as the first template of a cluster with these disks.
//
//   std::vector<storpool::Disk> disks;
//   for (uint32_t n = 1; n <= 4; ++n) {
//     disks.push_back({.id = 100 * n + 1, .node = n, .capacity = storpool::DiskCapacity(4_TiB)});
//   }
//   auto plan = storpool::Plan::Create(disks, {.replication = 3}).value();
//   uint64_t safe_to_fill = plan.WithoutNode(2).value().capacity();
#pragma once

#include <storpool/detail.h>
#include <storpool/literals.h>
#include <storpool/placement.h>
#include <storpool/result.h>

#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace storpool::inline v1 {

class Plan {
 public:
  // Unless `groups` defines it, the group "default" has all disks.
  // kNoSpace: the groups span too few failure domains. kNotFound: an unknown group or disk.
  static Result<Plan> Create(std::vector<Disk> disks, Template settings,
                             std::vector<PlacementGroup> groups = {}) {
    return Evaluate({std::move(disks), std::move(settings), std::move(groups), {}});
  }

  // The plan after `node` is lost, together with any nodes lost so far. In its chains, `serving`
  // has the copies that survive and `disks` is the chain after the rebuild.
  Result<Plan> WithoutNode(uint32_t node) const {
    Input input = input_;
    input.lost_nodes.push_back(node);
    return Evaluate(input);
  }

  // Each chain holds an equal share of the data.
  const std::vector<ReplicationChain>& chains() const { return chains_; }
  // The bytes of volume data that fit until the first disk is full; after a loss, once rebuilt.
  uint64_t capacity() const { return capacity_; }
  // Why some chains cannot get all their copies back. Empty if the rebuild can complete.
  const std::string& obstacle() const { return obstacle_; }

 private:
  struct Input {
    std::vector<Disk> disks;
    Template settings;
    std::vector<PlacementGroup> groups;
    std::vector<uint32_t> lost_nodes;
  };

  Plan(Input input, const sp_plan_result& result)
      : input_(std::move(input)), capacity_(result.capacity), obstacle_(result.obstacle) {
    for (const sp_chain& chain : std::span(result.chains, result.chain_count)) {
      chains_.push_back(detail::ToChain(&chain));
    }
  }

  static Result<Plan> Evaluate(const Input& input) {
    std::vector<sp_disk> disks(input.disks.size());
    std::vector<sp_group> groups(input.groups.size());
    const auto to_c = [](const auto& value) { return detail::ToC(value); };
    std::ranges::transform(input.disks, disks.begin(), to_c);
    std::ranges::transform(input.groups, groups.begin(), to_c);
    const sp_template settings = to_c(input.settings);
    const sp_plan_input request = {disks.data(),           disks.size(), groups.data(),
                                   groups.size(),          &settings,    input.lost_nodes.data(),
                                   input.lost_nodes.size()};
    const auto to_plan = [&input](const sp_plan_result* result) { return Plan(input, *result); };
    return detail::Single(detail::Collect<Plan>(to_plan, sp_plan, &request));
  }

  Input input_;
  std::vector<ReplicationChain> chains_;
  uint64_t capacity_;
  std::string obstacle_;
};

}  // namespace storpool::inline v1
