#include "lib/metadata/state/cluster_level.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

constexpr size_t kNamesShown = 10;  // in an error

}  // namespace

uint32_t ClusterLevel(const Records& r) {
  return std::max(r.cluster.level(), model::kClusterLevelMin);
}

std::vector<std::string> WhoLacksLevel(const Records& r, uint32_t level) {
  const auto lacks = [level](uint32_t known) {
    return std::max(known, model::kClusterLevelMin) < level;
  };
  std::vector<std::string> names;
  for (const auto& [id, node] : r.nodes.all()) {
    if (lacks(node.cluster_level_max())) names.push_back(absl::StrCat("node ", id));
  }
  for (const auto& [id, client] : r.clients.all()) {
    if (lacks(client.cluster_level_max())) names.push_back(absl::StrCat("client ", id));
  }
  return names;
}

absl::Status CheckRaise(const Records& r, const RaiseClusterLevel& c) {
  std::vector<std::string> names = WhoLacksLevel(r, c.to());
  if (names.empty() || (c.was_raised() && r.cluster.restoring())) return absl::OkStatus();
  const std::string id = names.front().substr(names.front().find(' ') + 1);
  const remedy::Step forget = names.front().starts_with("node ")
                                  ? remedy::Step("storpoolctl service node $0 forget", id)
                                  : remedy::Step("storpoolctl service client $0 forget", id);
  if (names.size() > kNamesShown) {
    const size_t more = names.size() - kNamesShown;
    names.resize(kNamesShown);
    names.push_back(absl::StrCat(more, " more"));
  }
  return remedy::Advise(
      Busy(absl::StrCat("feature level ", c.to(), " is not supported by the programs of ",
                        absl::StrJoin(names, ", "))),
      "upgrade and start them, or forget those that do not come back: '{words}'",
      {remedy::Do::BY_HAND, forget});
}

absl::Status CheckHasLevel(const Records& r, uint32_t level) {
  if (level <= ClusterLevel(r)) return absl::OkStatus();
  return remedy::Advise(Busy(absl::StrCat("this needs feature level ", level,
                                          " of the cluster, which is at level ", ClusterLevel(r))),
                        "'{words}' shows how to raise it", {"storpoolctl metadata level"});
}

absl::Status CheckKnowsLevel(const Records& r, uint32_t known) {
  if (std::max(known, model::kClusterLevelMin) >= ClusterLevel(r)) return absl::OkStatus();
  return InvalidParam(
      absl::StrCat("its program is too old for this cluster, which was raised to feature level ",
                   ClusterLevel(r), "; install the release that the others run"));
}

}  // namespace storpool::metadata
