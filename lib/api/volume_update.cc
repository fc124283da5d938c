// Changes to a volume. A move is refused if its destination lacks the space for the volume's data.
#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/api/repeats.h"
#include "lib/base/size.h"
#include "lib/health/capacity.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/moves.h"
#include "lib/metadata/state/volume_parts.h"

namespace storpool::api {

void Admin::Call(const VolumeUpdateRequest& request, Done<ChangeAnswer> done) {
  const absl::StatusOr<Volume> volume = state().FindVolume(request.name(), request.snapshot());
  const std::optional<Table> place =
      volume.ok() ? metadata::DestinationOf(state().records(), request, *volume) : std::nullopt;
  const std::optional<uint64_t> available =
      place ? health::AvailableForMove(*place, state(), live()) : std::nullopt;
  if (!available || *available >= volume->size_bytes()) return Update(request, std::move(done));
  SpaceListRequest ask;
  ask.add_names("~" + volume->global_id());
  metadata::Caller caller = done.caller();
  auto counted = [this, request, available = *available,
                  done = std::move(done)](const absl::StatusOr<SpaceListAnswer>& space) mutable {
    if (!space.ok()) return done(space.status());
    for (const SpaceListAnswer::One& one : space->all()) {
      const uint64_t needed = std::min(one.size_bytes(), one.space_used_bytes());
      if (needed <= available) continue;
      return done(metadata::InsufficientResources(absl::StrCat(
          "volume ", one.name(), " holds up to ", FormatSize(needed), ", and its destination has ",
          FormatSize(available), " available; free space there, or add disks")));
    }
    Update(request, std::move(done));
  };
  Call(ask, Done<SpaceListAnswer>(std::move(counted), std::move(caller)));
}

void Admin::Update(const VolumeUpdateRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  VolumeUpdateRequest& update = *command.mutable_update_volume()->mutable_update();
  update = request;
  if (const absl::Status s = ResolveDeleteTime(update); !s.ok()) return done(s);
  NameRequest(request.request_id(), request, command);
  auto updated = [this, request, done = std::move(done)](
                     const absl::StatusOr<metadata::CommandResult>& result) mutable {
    if (!result.ok()) return done(result.status());
    metadata::Caller caller = done.caller();
    auto over = [this, request, r = *result, done = std::move(done)](absl::Status waited) mutable {
      if (!waited.ok()) return done(waited);
      ChangeAnswer answer;
      answer.set_generation(r.operation() == 0 ? r.generation() : generation());
      if (!r.changed()) answer.set_info("nothing changed: already in that state");
      const Volume* volume = state().FindVolume(r.id());
      if (r.operation() == 0 || volume == nullptr) return done(std::move(answer));
      if (metadata::DestinationOf(state().records(), request, *volume)) {
        const std::string why = live().failure(r.operation());
        return done(metadata::BusyForNow(
            absl::StrCat(metadata::Called(*volume), " could not be moved: ",
                         why.empty() ? "it was aborted" : why, "; I/O continues; try again")));
      }
      answer.set_info("its data is being copied in the background; 'task list' shows the progress");
      done(std::move(answer));
    };
    AfterOperation(result->operation(), std::move(caller), std::move(over));
  };
  leader_.Propose(std::move(command), std::move(updated));
}

}  // namespace storpool::api
