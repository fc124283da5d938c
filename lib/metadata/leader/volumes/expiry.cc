#include "lib/metadata/leader/volumes/expiry.h"

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/metadata/state/command_level.h"
#include "lib/metadata/state/volumes/volume_version.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

constexpr int kExpiredPerCommand = 256;  // others get their turn
constexpr size_t kDatedAtOnce = 256;
constexpr int64_t kClockJumpSeconds = 60;
constexpr Duration kDatesEvery = Duration::Seconds(60);
constexpr Duration kLifetimeCheckpointEvery = Duration::Seconds(60);

}  // namespace

absl::Status Expiry::Start(Instant now) {
  expire_from_ = now + kPause;
  clock_base_seconds_ = state_.cluster().lifetime_clock_seconds();
  clock_base_at_ = checkpointed_at_ = now;
  return lifetimes_.Load(now);
}

bool Expiry::LogsLifetimes() const { return state_.cluster_level() >= model::kLifetimesLevel; }

int64_t Expiry::LifetimeClock(Instant now) const {
  return clock_base_seconds_ + (now - clock_base_at_).millis() / 1000;
}

std::optional<int64_t> Expiry::LeftSeconds(const Volume& snapshot, Instant now) const {
  const int64_t end = snapshot.lifetime_end_seconds();
  if (end != 0) return end - LifetimeClock(now);
  return lifetimes_.LeftSeconds(snapshot.id(), snapshot.delete_at_seconds(), now);
}

void Expiry::AddLifetime(Command& command) const {
  if (!LogsLifetimes()) return;
  const auto end = [this](uint64_t seconds) {
    return LifetimeClock(context_.Now()) + static_cast<int64_t>(seconds);
  };
  if (const uint64_t seconds = command.create_snapshots().create().delete_after_seconds()) {
    command.mutable_create_snapshots()->set_lifetime_end_seconds(end(seconds));
  }
  if (const uint64_t seconds = command.update_volume().update().delete_after_seconds()) {
    command.mutable_update_volume()->set_lifetime_end_seconds(end(seconds));
  }
  if (const uint64_t seconds = command.freeze_volume().freeze().delete_after_seconds()) {
    command.mutable_freeze_volume()->set_lifetime_end_seconds(end(seconds));
  }
  const VolumeDeleteRequest& remove = command.delete_volume().remove();
  const uint64_t retention = state_.cluster().settings().trash_retention_seconds();
  if (command.has_delete_volume() && retention != 0 && !remove.snapshot() && !remove.skip_trash()) {
    TrashEntry& entry = *command.mutable_delete_volume()->mutable_trash();
    entry.set_deleted_seconds(context_.reactor.clock().WallSeconds());
    entry.set_lifetime_end_seconds(end(retention));
  }
}

void Expiry::OnApplied(const Command& command, const CommandResult& result) {
  // A daemon with its own log replays the end of it while it already leads.
  clock_base_seconds_ += std::max<int64_t>(
      command.delete_expired().lifetime_clock_seconds() - LifetimeClock(context_.Now()), 0);
  const auto begin = [&](const auto& request, uint64_t snapshot) {
    const auto seconds = static_cast<int64_t>(request.delete_after_seconds());
    if (seconds <= 0) return;
    if (LevelOf(command) >= model::kLifetimesLevel) return lifetimes_.Forget(snapshot);
    lifetimes_.Begin(snapshot, request.delete_at_seconds(), seconds, context_.Now());
  };
  if (command.has_update_volume()) begin(command.update_volume().update(), result.id());
  if (command.has_freeze_volume()) begin(command.freeze_volume().freeze(), result.id());
  for (const uint64_t id : result.snapshots()) begin(command.create_snapshots().create(), id);
}

// Without lifetimes the clock stops, so that an idle cluster appends nothing to its log.
void Expiry::Checkpoint(Instant now) {
  if (now < checkpointed_at_ + kLifetimeCheckpointEvery) return;
  checkpointed_at_ = now;
  const auto has_lifetime = [this](const auto& entry) {
    return state_.FindVolume(entry.second)->lifetime_end_seconds() != 0;
  };
  if (state_.records().trash.empty() && std::ranges::none_of(state_.expiring(), has_lifetime)) {
    clock_base_seconds_ = state_.cluster().lifetime_clock_seconds();
    clock_base_at_ = now;
    return;
  }
  Command command;
  command.mutable_delete_expired()->set_lifetime_clock_seconds(LifetimeClock(now));
  context_.propose(std::move(command), [](const absl::StatusOr<CommandResult>&) {});
}

void Expiry::SaveLocalLifetimes(Instant now) {
  lifetimes_.Save(now);
  std::vector<uint64_t> over;
  for (const auto& [id, life] : lifetimes_.all()) {
    const Volume* snapshot = state_.FindVolume(id);
    if (snapshot == nullptr && !state_.operations().empty()) continue;  // it may be in the making
    const bool counts = snapshot != nullptr && !snapshot->deleted() &&
                        snapshot->delete_at_seconds() == life.date_seconds;
    if (!counts) over.push_back(id);
  }
  for (const uint64_t id : over) lifetimes_.Forget(id);
}

// The date of a snapshot with a lifetime is what the wall clock will show at its end. That changes
// when somebody sets the clock, and when metadata was down. The same update moves a local lifetime
// into the log once the feature level allows it.
void Expiry::DateByLife(Instant now, int64_t wall_seconds) {
  if (now < dated_at_ + kDatesEvery || dating_ > 0) return;
  dated_at_ = now;
  SaveLocalLifetimes(now);
  for (const auto& entry : state_.expiring()) {
    if (dating_ == kDatedAtOnce) break;
    const Volume& snapshot = *state_.FindVolume(entry.second);
    const std::optional<int64_t> left = LeftSeconds(snapshot, now);
    if (!left.has_value()) continue;
    const int64_t date = wall_seconds + *left;
    const bool moves_to_log = LogsLifetimes() && snapshot.lifetime_end_seconds() == 0;
    if (!moves_to_log && std::abs(date - entry.first) <= kClockJumpSeconds) continue;
    Command command;
    VolumeUpdateRequest& update = *command.mutable_update_volume()->mutable_update();
    update.set_name(absl::StrCat("~", snapshot.global_id()));
    update.set_snapshot(true);
    update.set_delete_at_seconds(date);
    update.set_delete_after_seconds(static_cast<uint64_t>(std::max<int64_t>(*left, 1)));
    // An operator's change that is ahead of this one in the log must stand.
    if (LogsLifetimes()) update.set_run_if_version_is(VersionOf(snapshot));
    ++dating_;
    context_.propose(std::move(command),
                     [this](const absl::StatusOr<CommandResult>&) { --dating_; });
  }
}

// Dates are of the wall clock, and so never right after a start, or after that has jumped: a clock
// that is wrong for a while would delete snapshots too early.
void Expiry::Tick(Instant now) {
  const int64_t wall = context_.reactor.clock().WallSeconds();
  if (wall_seconds_ != 0) {
    const int64_t passed = (now - ticked_at_).millis() / 1000;
    const int64_t jump = wall - wall_seconds_ - passed;
    if (jump > kClockJumpSeconds || jump < -kClockJumpSeconds) {
      expire_from_ = now + kPause;
      context_.AddAlarm("metadata", absl::StrCat("the wall clock jumped by ", jump,
                                                 " s: snapshots expire again in ten minutes"));
    }
  }
  wall_seconds_ = wall;
  ticked_at_ = now;
  Checkpoint(now);
  if (expiring_ || IsPaused(now) || !state_.initialized()) return;
  // After a rollback or restore a snapshot may lack the extension that it was given.
  const ClusterRecord& cluster = state_.cluster();
  if (cluster.restoring() || cluster.has_rollback() || cluster.expiry_held()) return;
  DateByLife(now, wall);
  Command command;
  DeleteExpired& expired = *command.mutable_delete_expired();
  expired.set_now_seconds(wall);
  for (const auto& [at, id] : state_.expiring()) {
    if (at > wall || expired.snapshots_size() == kExpiredPerCommand) break;
    if (LeftSeconds(*state_.FindVolume(id), now).value_or(0) > 0) continue;
    if (state_.CheckDeletable(*state_.FindVolume(id)).ok()) expired.add_snapshots(id);
  }
  if (expired.snapshots().empty()) return;
  expiring_ = true;
  context_.propose(std::move(command),
                   [this](absl::StatusOr<CommandResult>) { expiring_ = false; });
}

}  // namespace storpool::metadata
