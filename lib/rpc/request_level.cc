#include "lib/rpc/request_level.h"

#include <utility>
#include <vector>

namespace storpool::rpc {
namespace {

constexpr std::pair<std::string_view, NeededLevel> kNewerFields[] = {
    {"storpool.TemplateCreateRequest.min_copies", {3, "minCopies"}},
    {"storpool.TemplateUpdateRequest.min_copies", {3, "minCopies"}},
    {"storpool.VolumeDeleteRequest.run_if_version_is", {2, "runIfVersionIs"}},
    {"storpool.VolumeUpdateRequest.run_if_version_is", {2, "runIfVersionIs"}},
    {"storpool.ClusterSettings.rebuild_deadline_seconds", {4, "rebuildDeadline"}},
    {"storpool.ClusterSettings.trash_retention_seconds", {4, "trashRetention"}},
    {"storpool.DiskScrubRequest.source_disk", {4, "repair"}},
    {"storpool.PlacementGroupUpdateRequest.encrypted_only", {4, "encryptedOnly"}},
    {"storpool.TemplateCreateRequest.chains", {4, "chains"}},
    {"storpool.TemplateUpdateRequest.chains", {4, "chains"}},
    {"storpool.TokenCreateRequest.lifetime_seconds", {4, "valid"}},
    {"storpool.HostEnrollRequest.moves", {5, "a host's new address"}},
    {"storpool.HostEnrollRequest.site", {5, "a site"}},
    {"storpool.HostEnrollRequest.witness", {5, "a witness"}},
    {"storpool.HostUpdateRequest.site", {5, "a site"}},
    {"storpool.HostUpdateRequest.address", {5, "a host's new address"}},
    {"storpool.JoinTokenCreateRequest.host", {5, "a restricted host"}},
    {"storpool.JoinTokenCreateRequest.project", {5, "a restricted host"}},
    {"storpool.JoinTokenCreateRequest.restricted", {5, "a restricted host"}},
    {"storpool.TokenCreateRequest.project", {5, "a project"}},
    {"storpool.VolumeFilter.project", {5, "a project"}},
    {"storpool.VolumeUpdateRequest.is_public", {5, "public"}},
    {"storpool.VolumeUpdateRequest.cancel_move", {5, "cancelMove"}},
    {"storpool.VolumeUpdateRequest.discard_writes", {5, "discardWrites"}},
    {"storpool.ClusterSettings.defragmentation_budget_percent", {6, "defragmentationBudget"}},
    {"storpool.ClusterSettings.shared_metadata_budget_bytes", {6, "sharedMetadataBudget"}},
    {"storpool.HostEnrollRequest.force", {6, "replace"}},
    {"storpool.HostEnrollRequest.replaces", {6, "replace"}},
    {"storpool.ProjectSettings.metadata_budget_bytes", {6, "metadataBudget"}},
    {"storpool.RollbackConfirmRequest.keep_this_side", {6, "metadata keep"}},
};

}  // namespace

NeededLevel LevelNeededBy(const google::protobuf::Message& request) {
  NeededLevel needed;
  const auto take = [&needed](const NeededLevel& one) {
    if (one.level > needed.level) needed = one;
  };
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  request.GetReflection()->ListFields(request, &fields);
  for (const google::protobuf::FieldDescriptor* field : fields) {
    for (const auto& [name, level] : kNewerFields) {
      if (field->full_name() == name) take(level);
    }
    if (field->message_type() != nullptr && !field->is_repeated()) {
      take(LevelNeededBy(request.GetReflection()->GetMessage(request, field)));
    }
  }
  return needed;
}

}  // namespace storpool::rpc
