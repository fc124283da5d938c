// Commands about what the cluster is busy with: for clients, and in the background.

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "lib/api/admin.h"
#include "lib/health/volume_health.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/leader/live/transfers.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::api {
namespace {

constexpr uint32_t kBusiestDefault = 100, kBusiestMax = 1000;

struct WorkSum {
  const char* kind;
  std::set<uint32_t> disks = {};
  uint64_t done_bytes = 0;
  uint64_t left_bytes = 0;
  uint64_t bytes_per_second = 0;
  std::optional<uint64_t> left_seconds = std::nullopt;

  // Of work that each disk does by itself: the slowest says when all is done.
  void AddOfDisk(uint32_t disk, uint64_t done, uint64_t left, uint64_t rate) {
    disks.insert(disk);
    done_bytes += done;
    left_bytes += left;
    bytes_per_second += rate;
    if (rate > 0) left_seconds = std::max(left_seconds.value_or(0), (left + rate - 1) / rate);
  }
  void AddTo(GovernorStatusAnswer& answer) const {
    if (disks.empty()) return;
    GovernorStatusAnswer::Work& work = *answer.add_work();
    work.set_kind(kind);
    work.set_disks(static_cast<uint32_t>(disks.size()));
    work.set_done_bytes(done_bytes);
    work.set_left_bytes(left_bytes);
    work.set_bytes_per_second(bytes_per_second);
    if (left_seconds) work.set_left_seconds(*left_seconds);
  }
};

// In the order in which they are served.
std::array<WorkSum, 3> CopiesOf(const metadata::State& state, const metadata::LiveView& live) {
  std::array<WorkSum, 3> kinds = {{{"resync"}, {"rebuild"}, {"relocation"}}};
  for (const metadata::Transfer& transfer : metadata::TransfersOf(state, live)) {
    WorkSum& sum = kinds[transfer.kind];
    sum.disks.insert(transfer.target);
    sum.done_bytes += transfer.done_bytes;
    sum.left_bytes += transfer.left_bytes;
  }
  const uint64_t rate = live.activities().copied_bytes_per_second();
  uint64_t before_bytes = 0;
  for (WorkSum& sum : kinds) {
    sum.bytes_per_second = before_bytes == 0 ? rate : 0;
    // Chains that have arrived are in no plan any more.
    if (before_bytes == 0)
      sum.done_bytes = std::max(sum.done_bytes, live.activities().copied_bytes());
    before_bytes += sum.left_bytes;
    if (rate > 0) sum.left_seconds = (before_bytes + rate - 1) / rate;
  }
  return kinds;
}

// Copies that clients make. They count whole chunks, also where these have little data.
void AddFills(const metadata::State& state, GovernorStatusAnswer& answer) {
  for (const auto& [kind, fills] :
       {std::pair("fill", &state.fills()), std::pair("merge", &state.merges())}) {
    WorkSum sum{kind};
    for (const auto& [lineage, fill] : *fills) {
      if (fill.done() || fill.client() == 0) continue;
      for (const uint32_t disk : state.DisksOfTable(state.FindLine(lineage)->table()))
        sum.disks.insert(disk);
      sum.done_bytes += uint64_t{fill.next()} * kChunkBytes;
      sum.left_bytes += uint64_t{fill.end() - std::min(fill.end(), fill.next())} * kChunkBytes;
    }
    sum.AddTo(answer);
  }
}

void AddDefragmentation(const metadata::State& state, const metadata::LiveView& live,
                        GovernorStatusAnswer& answer) {
  const std::optional<uint32_t> percent = metadata::DefragmentationBudgetOf(state);
  if (!percent) return;
  answer.set_defragmentation_budget_percent(*percent);
  WorkSum sum{"defragmentation"};
  for (const auto& [id, record] : state.disks()) {
    const DiskRoom* room = live.room(record.disk().id());
    if (room == nullptr || record.disk().state() != Disk::UP || !room->has_defragmentation())
      continue;
    DiskDefragmentation& disk = *answer.add_defragmentation() = room->defragmentation();
    disk.set_disk(room->disk());
    if (metadata::IsDefragmenting(disk))
      sum.AddOfDisk(disk.disk(), disk.done_bytes(), disk.left_bytes(), disk.bytes_per_second());
  }
  sum.AddTo(answer);
}

}  // namespace

void Admin::Call(const GovernorStatusRequest&, Done<GovernorStatusAnswer> done) {
  GovernorStatusAnswer answer;
  for (const WorkSum& sum : CopiesOf(state(), live())) sum.AddTo(answer);
  AddFills(state(), answer);
  WorkSum scrubs{"scrub"}, cleaning{"cleaning"};
  for (const auto& [id, record] : state().disks()) {
    const DiskRoom* room = live().room(record.disk().id());
    if (room == nullptr || record.disk().state() != Disk::UP ||
        !metadata::IsScrubbing(room->scrub()))
      continue;
    const DiskScrub& scrub = room->scrub();
    scrubs.AddOfDisk(room->disk(), scrub.done_bytes(), scrub.left_bytes(),
                     scrub.bytes_per_second());
  }
  for (const auto& [id, disk] : live().activities().disks()) {
    if (disk.to_clean_bytes() > 0)
      cleaning.AddOfDisk(id, 0, disk.to_clean_bytes(), disk.cleaned_bytes_per_second());
  }
  scrubs.AddTo(answer);
  cleaning.AddTo(answer);
  AddDefragmentation(state(), live(), answer);
  const Duration deadline = metadata::RebuildDeadlineOf(state());
  const auto schedule = live().transfers().ScheduleFor(deadline, clock_.Now());
  if (schedule && deadline != Duration()) {
    GovernorStatusAnswer::Deadline& shown = *answer.mutable_rebuild_deadline();
    shown.set_left_seconds(static_cast<uint64_t>(schedule->time_left.millis() + 999) / 1000);
    shown.set_min_bytes_per_second(schedule->pace.bytes_per_second());
    shown.set_light_load(live().is_load_light());
  }
  const metadata::Governor& governor = live().governor();
  answer.set_beside_clients(governor.clients_are_active(clock_.Now()));
  answer.set_pace_bytes_per_second(governor.pace());
  answer.set_latency_percent(governor.latency_percent());
  answer.set_limit_bytes_per_second(
      state().cluster().settings().background_limit_bytes_per_second());
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const TrafficListRequest& request, Done<TrafficListAnswer> done) {
  const std::string project = done.caller().project();
  const absl::StatusOr<Volume> only =
      request.volume().empty() ? Volume() : Find(request.volume(), std::nullopt);
  if (!only.ok()) return done(only.status());
  TrafficListAnswer answer;
  if (project.empty() && request.volume().empty()) {
    for (const auto& sample : live().activities().samples()) *answer.add_samples() = sample;
  }
  std::map<uint64_t, Rates> rates = live().activities().Volumes(clock_.Now());
  std::map<uint64_t, std::vector<uint32_t>> clients;
  for (const auto& [key, record] : state().attachments())
    clients[key.first].push_back(record.attachment().client());
  std::vector<std::tuple<uint64_t, bool, uint64_t>> order;  // how idle, detached, id
  for (const auto& [id, volume] : state().volumes()) {
    if (volume.deleted() || (volume.snapshot() && !clients.contains(id))) continue;
    if (!metadata::Owns(project, volume.project())) continue;
    if (!request.volume().empty() && id != only->id()) continue;
    const auto used = rates.find(id);
    const uint64_t requests =
        used == rates.end() ? 0
                            : used->second.reads_per_second() + used->second.writes_per_second();
    order.emplace_back(UINT64_MAX - requests, !clients.contains(id), id);
  }
  const size_t wanted =
      request.volumes_max() == 0 ? kBusiestDefault : std::min(request.volumes_max(), kBusiestMax);
  const auto end = order.begin() + static_cast<ptrdiff_t>(std::min(order.size(), wanted));
  std::ranges::partial_sort(order, end);
  order.erase(end, order.end());
  health::VolumeHealths healths(state(), live(), clock_.Now());
  for (const auto& [idle, detached, id] : order) {
    const Volume& volume = *state().FindVolume(id);
    TrafficListAnswer::OfVolume& one = *answer.add_volumes();
    one.set_name(metadata::NameOf(volume));
    one.set_global_id(volume.global_id());
    one.set_size_bytes(volume.size_bytes());
    one.set_template_name(state().Shown(volume).template_name());
    one.set_status(std::string(healths.Of(volume).all.Word()));
    one.mutable_clients()->Add(clients[id].begin(), clients[id].end());
    *one.mutable_rates() = rates[id];
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

}  // namespace storpool::api
