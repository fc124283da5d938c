#include "lib/api/schedule_quota.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/backup/state/schedules.h"
#include "lib/backup/state/state.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/quotas.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/metadata/state/volumes/volumes.h"

namespace storpool::api {
namespace {

// Only as much of it as schedules and quotas look at.
Volume VolumeOf(const metadata::State& state, const VolumeCreateRequest& create) {
  Volume volume = state.FindVolume(create.parent() + create.base_on()).value_or(Volume());
  const Template* t = metadata::FindTemplate(state, create.template_name());
  Volume made;
  made.set_template_name(t != nullptr ? t->name() : state.Shown(volume).template_name());
  made.set_size_bytes(std::max(create.size_bytes(), volume.size_bytes()));
  if (made.size_bytes() == 0 && t != nullptr) made.set_size_bytes(t->size_bytes());
  return made;
}

}  // namespace

absl::Status CheckRoomForSchedules(const metadata::State& state, const std::string& project,
                                   const google::protobuf::Message& request) {
  const auto* create = google::protobuf::DynamicCastToGenerated<VolumeCreateRequest>(&request);
  const auto* update = google::protobuf::DynamicCastToGenerated<VolumeUpdateRequest>(&request);
  const auto* bucket = state.FindBucket(backup::kStateBucket);
  const Project* own = metadata::FindProject(state, project);
  const metadata::Tags none;
  const metadata::Tags& tags = create ? create->tags() : update ? update->tags() : none;
  if (tags.empty() || bucket == nullptr || own == nullptr || !metadata::HasProjectRules(state)) {
    return absl::OkStatus();
  }
  // A name that is taken gets its own error.
  if (create != nullptr && state.FindVolume(create->name()).ok()) return absl::OkStatus();
  const Volume before = create != nullptr
                            ? VolumeOf(state, *create)
                            : state.Shown(state.FindVolume(update->name()).value_or(Volume()));
  Volume after = before;
  metadata::MergeTags(tags, after);
  ProjectAmounts use = state.records().UseOf(project).all;
  use.set_objects(use.objects() + (create != nullptr ? 2 : 1));
  use.set_snapshot_bytes(use.snapshot_bytes() + after.size_bytes());
  const absl::Status fits = metadata::CheckNewUse(state, *own, use, /*is_own_action=*/true);
  if (fits.ok()) return fits;
  for (const auto& [name, schedule] :
       backup::DecodeState(bucket->values(), bucket->version()).schedules) {
    if (backup::Selects(schedule, before) || !backup::Selects(schedule, after)) continue;
    return Because(reasons::kQuotaExceeded,
                   metadata::InsufficientResources(
                       absl::StrCat("these tags enroll the volume in schedule ", name,
                                    ", whose snapshots count for the project; ", fits.message())));
  }
  return absl::OkStatus();
}

}  // namespace storpool::api
