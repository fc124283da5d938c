#include "lib/sim/merge_check.h"

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/metadata/state/volumes/merges.h"

namespace storpool::sim {
namespace {

using Amounts = metadata::MergeGauge::Amounts;

// Empty if the state shows nothing to do.
std::string WorkInState(const metadata::State& state) {
  if (!state.merges().empty()) return state.merges().begin()->second.ShortDebugString();
  if (!state.cluster().former_parents().empty()) return "a former parent stays";
  for (const auto& [parent, layer, lineage] : state.records().clones) {
    if (state.Ancestors(lineage).size() > metadata::kForeignParentsAtRestMax) {
      return absl::StrCat("lineage ", lineage, " has too many parents");
    }
  }
  return "";
}

std::string MergeThatIsDue(Cluster& cluster) {
  std::vector<metadata::BeginMerge> merges;
  const metadata::Records& records = cluster.metadata().leader().state().records();
  merges.reserve(records.clones.size());
  for (const auto& [parent, layer, lineage] : records.clones) {
    merges.push_back(metadata::MergeOfPrivateParents(records, lineage));
  }
  for (const metadata::BeginMerge& merge : merges) {
    if (merge.lineage() == 0) continue;
    if (!cluster.metadata().ready()) return "there is no leader";
    const auto measured = std::make_shared<std::optional<absl::StatusOr<std::vector<Amounts>>>>();
    cluster.metadata().leader().merge_gauge().Measure(
        merge, [measured](const auto& amounts) { *measured = amounts; });
    cluster.Await(Duration::Seconds(20), [&] { return measured->has_value(); });
    const auto amounts = measured->value_or(absl::DeadlineExceededError("no measurement"));
    if (!amounts.ok()) return amounts.status().ToString();
    Amounts sum;
    for (const Amounts& one : *amounts) {
      sum = {sum.copied_bytes + one.copied_bytes, sum.freed_bytes + one.freed_bytes};
      if (sum.is_worth_it()) return "due: " + merge.ShortDebugString();
    }
  }
  return "";
}

}  // namespace

absl::Status AwaitMerges(Cluster& cluster, Duration limit) {
  std::string left = "there is no leader";
  for (const Instant until = cluster.world().now() + limit; cluster.world().now() < until;) {
    if (cluster.metadata().ready()) {
      left = WorkInState(cluster.metadata().leader().state());
      if (left.empty()) left = MergeThatIsDue(cluster);
      if (left.empty()) return absl::OkStatus();
    }
    cluster.Await(Duration::Millis(500), [] { return false; });
  }
  return absl::DeadlineExceededError("9.15: merges do not end: " + left);
}

}  // namespace storpool::sim
