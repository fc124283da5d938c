#include "lib/metadata/leader/disks/disk_losses.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/base/reasons.h"
#include "lib/control/released_texts.h"
#include "lib/metadata/state/chains/maintenance.h"

namespace storpool::metadata {

void DiskLosses::OnFailed(const PeerState& peer, const DiskFailed& message) {
  const DiskRecord* record = state_.FindDisk(message.disk());
  if (!OwnsDisk(state_, peer, message.disk())) return;
  const bool known = record->failed_incarnation() == record->disk().incarnation();
  const bool in = record->disk().state() == Disk::UP;
  // One that an operator has taken out must not come back in this life.
  if (!in && (known || !record->ejected_by_operator())) return;
  failed_[message.disk()] = {record->disk().incarnation(), message};
  if (!message.removed()) {
    const bool names_disk = HasObject(control::CauseOf(message), kinds::kDisk);
    const std::string failed = names_disk ? "" : absl::StrCat("disk ", message.disk(), " failed: ");
    context_.AddAlarm(NameOf(peer),
                      absl::StrCat(failed, message.reason(),
                                   in ? "; it leaves its chains" : "; it is out already"));
  }
  context_.changed();
}

void DiskLosses::OnNodeHere(const std::set<uint32_t>& disks) {
  for (uint32_t disk : disks) failed_.erase(disk);
}

std::vector<uint32_t> DiskLosses::Tick(Instant now) {
  std::vector<uint32_t> lost;
  for (const auto& [id, record] : state_.disks()) {
    const uint32_t disk = static_cast<uint32_t>(id);
    if (record.disk().state() == Disk::UP) {
      down_since_.erase(disk);
    } else if (down_since_.try_emplace(disk, now).second) {
      lost.push_back(disk);
    }
  }
  std::erase_if(down_since_, [&](const auto& e) { return state_.FindDisk(e.first) == nullptr; });
  return lost;
}

std::map<uint32_t, DiskFailed> DiskLosses::FailedNow(const IdGuard& ids) {
  std::erase_if(failed_, [&](const auto& f) {
    const DiskRecord* record = state_.FindDisk(f.first);
    return record == nullptr || record->disk().incarnation() != f.second.incarnation;
  });
  std::map<uint32_t, DiskFailed> failed;
  for (const auto& [disk, failure] : failed_) {
    const uint32_t node = state_.FindDisk(disk)->disk().node();
    if (!ids.IsJoining({PeerKind::kNode, node})) failed[disk] = failure.report;
  }
  return failed;
}

void DiskLosses::OnOut(const std::map<uint32_t, DiskFailed>& disks) {
  for (const auto& [disk, reason] : disks) failed_.erase(disk);
}

std::set<uint32_t> DiskLosses::GivenUp(Instant now) const {
  std::set<uint32_t> gone;
  for (const auto& [disk, since] : down_since_) {
    if (RebuildIn(disk, now) == Duration()) gone.insert(disk);
  }
  return gone;
}

Duration DiskLosses::rebuild_delay() const {
  const ClusterSettings& settings = state_.cluster().settings();
  if (!settings.has_rebuild_delay_seconds()) return context_.options.rebuild_delay;
  return Duration::Seconds(static_cast<int64_t>(settings.rebuild_delay_seconds()));
}

std::optional<Duration> DiskLosses::RebuildIn(uint32_t disk, Instant now) const {
  const DiskRecord* record = state_.FindDisk(disk);
  if (record == nullptr || record->disk().state() == Disk::UP) return std::nullopt;
  const auto since = down_since_.find(disk);
  const Duration waited = since == down_since_.end() ? Duration() : now - since->second;
  return std::max(rebuild_delay() - waited, MaintenanceLeft(record->disk().node(), now));
}

RebuildProspect DiskLosses::ProspectOf(uint32_t disk) const {
  constexpr Duration kKeptFor = Duration::Seconds(5);  // Free space changes meanwhile.
  const std::tuple made_of(state_.cluster().generation(), state_.SectionVersion("disks"),
                           context_.live.rooms());
  if (!prospects_ || prospects_->made_of != made_of ||
      context_.Now() - prospects_->made_at >= kKeptFor) {
    prospects_ = {made_of, context_.Now(), ForecastRebuilds(state_, context_.live)};
  }
  return prospects_->by_disk[disk];
}

// The time of day counts once, for how much another leader has seen of it, and can only shorten it.
void DiskLosses::NoteMaintenance(const Command& command) {
  if (command.has_set_maintenance())
    maintenance_ends_.erase(command.set_maintenance().maintenance().node());
  std::erase_if(maintenance_ends_,
                [this](const auto& end) { return MaintenanceOf(state_, end.first) == nullptr; });
  for (const Maintenance& one : state_.cluster().maintenance()) {
    const auto duration = static_cast<int64_t>(one.duration_seconds());
    const int64_t passed = context_.reactor.clock().WallSeconds() - one.started_seconds();
    maintenance_ends_.try_emplace(
        one.node(),
        context_.Now() + Duration::Seconds(duration - std::clamp<int64_t>(passed, 0, duration)));
  }
}

Duration DiskLosses::MaintenanceLeft(uint32_t node, Instant now) const {
  const auto end = maintenance_ends_.find(node);
  return end == maintenance_ends_.end() ? Duration() : std::max(end->second - now, Duration());
}

}  // namespace storpool::metadata
