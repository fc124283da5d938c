#include "lib/json/projects.h"

namespace storpool::json {
namespace {

Json JsonOfAmounts(const ProjectAmounts& amounts) {
  return {{"volumeBytes", amounts.volume_bytes()},
          {"snapshotBytes", amounts.snapshot_bytes()},
          {"objects", amounts.objects()}};
}

Json JsonOfBudget(const MetadataBudget& budget) {
  return {{"usedBytes", budget.used_bytes()}, {"budgetBytes", budget.budget_bytes()}};
}

}  // namespace

Json JsonOf(const ProjectInfo& info) {
  const Project& project = info.project();
  return {{"name", project.name()},
          {"prefix", project.prefix()},
          {"quota", JsonOfAmounts(project.quota())},
          {"used", JsonOfAmounts(info.used())},
          {"deleted", JsonOfAmounts(info.deleted())},
          {"ofBackups", JsonOfAmounts(info.of_backups())},
          {"metadata", JsonOfBudget(info.metadata())},
          {"scheduledMetadataBytes", info.metadata().scheduled_bytes()},
          {"sharedMetadata",
           info.has_shared_metadata() ? JsonOfBudget(info.shared_metadata()) : Json(nullptr)},
          {"maxIops", project.max_iops()},
          {"maxBw", project.max_bandwidth_bytes()},
          {"templates", ArrayOf(info.templates())},
          {"hosts", ArrayOf(info.hosts())},
          {"initiators", ArrayOf(info.initiators())},
          {"tokens", ArrayOf(info.tokens())}};
}

Json JsonOf(const ProjectListAnswer& answer) {
  Json all = Json::array();
  for (const ProjectInfo& info : answer.projects()) all.push_back(JsonOf(info));
  return all;
}

}  // namespace storpool::json
