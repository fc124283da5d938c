#include "lib/node/meter.h"

#include <algorithm>
#include <utility>

#include "lib/chunkstore/copy_layout.h"
#include "lib/control/delays.h"
#include "lib/control/figures.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"
#include "lib/node/drives.h"

namespace storpool::node {

Meter::Meter(Services& services, const ChainTable& chains)
    : services_(services),
      chains_(chains),
      starvation_(services.reactor.clock(), services.log),
      reported_at_(services.reactor.Now()) {}

void Meter::AddActivity(Heartbeat& beat) {
  const Duration span = services_.reactor.Now() - reported_at_;
  if (span < control::kActivitySpanMin) return;
  reported_at_ = services_.reactor.Now();
  starvation_.Look();
  Activity& activity = *beat.mutable_activity();
  activity.set_span_us(static_cast<uint64_t>(span.nanos() / 1000));
  activity.set_now_seconds(services_.reactor.clock().WallSeconds());
  activity.set_starved_percent(starvation_.percent());
  for (DiskHost* disk : chains_.disks()) {
    if (!disk->failed()) AddDisk(*disk, span, activity);
  }
  AddLag(beat);
}

// An idle node is left to sleep. A starved one has its own finding: it lags only under load, so its
// disks would leave and return in turn.
void Meter::AddLag(Heartbeat& beat) {
  if (beat.activity().disks_size() > 0 && starvation_.percent() == 0) lag_.Sample();
  const auto lag_us = static_cast<uint32_t>((lag_.Take().nanos() + 999) / 1000);
  for (DiskRoom& room : *beat.mutable_disks()) room.set_lag_us(lag_us);
}

void Meter::AddDelays(const Drives& drives, Duration late, Delays& delays) {
  services_.link_figures.TakeInto(delays);
  const Duration stall = std::max(late, lag_.TakeLongest());
  if (stall >= control::kDelayMin) delays.add_stalls_ms(control::MillisOf(stall));
  for (DiskHost* disk : chains_.disks()) {
    if (disk->failed()) continue;
    for (WatchedDevice* drive : {&disk->drive(), drives.journal(disk->id())}) {
      const WatchedDevice::Stall longest = drive ? drive->TakeStall() : WatchedDevice::Stall();
      if (longest.length < control::kDelayMin) continue;
      Delays::OfDisk& one = *delays.add_disks();
      one.set_disk(disk->id().value());
      one.set_longest_ms(control::MillisOf(longest.length));
      one.set_of_journal(drive != &disk->drive());
      one.set_write(longest.of_write);
    }
  }
}

void Meter::AddDisk(DiskHost& disk, Duration span, Activity& activity) {
  const chunkstore::StoreUsage usage = disk.store().usage();
  const Counts now{disk.own().incarnation, disk.counters().AtStore(), disk.counters().copied_bytes,
                   usage.cleaned_bytes};
  Counts before = std::exchange(reported_[disk.id()], now);
  if (before.life != now.life) before = {};
  const Traffic since = now.traffic.Since(before.traffic);
  const uint64_t copied_bytes = now.copied_bytes - before.copied_bytes;
  if (since.count() == 0 && copied_bytes == 0 && usage.to_clean_bytes == 0) return;
  Activity::OfDisk& one = *activity.add_disks();
  one.set_disk(disk.id().value());
  *one.mutable_rates() = control::RatesOf(since, span);
  one.set_copied_bytes_per_second(control::PerSecond(copied_bytes, span));
  one.set_cleaned_bytes_per_second(
      control::PerSecond(now.cleaned_bytes - before.cleaned_bytes, span));
  one.set_to_clean_bytes(usage.to_clean_bytes);
}

NodeFigures Meter::Figures() {
  starvation_.Look();  // without metadata there is no heartbeat
  NodeFigures figures;
  figures.set_node(services_.self.value());
  figures.set_starved_percent(starvation_.percent());
  for (DiskHost* disk : chains_.disks()) {
    const chunkstore::StoreUsage usage = disk->store().usage();
    NodeFigures::OfDisk& one = *figures.add_disks();
    one.set_disk(disk->id().value());
    *one.mutable_drive() = control::ToMessage(disk->drive().traffic());
    *one.mutable_store() = control::ToMessage(disk->counters().AtStore());
    *one.mutable_commits() = control::ToMessage(disk->counters().commits);
    one.set_usable_bytes(usage.usable_bytes);
    one.set_stored_bytes(chunkstore::StoredVolumeBytes(disk->store()));
    one.set_free_bytes(usage.free_bytes);
    one.set_memory_bytes(usage.memory_bytes);
    one.set_copied_bytes(disk->counters().copied_bytes);
    one.set_cleaned_bytes(usage.cleaned_bytes);
    one.set_damage_found(disk->scrubber().found_ever());
    one.set_failed(disk->failed());
  }
  return figures;
}

}  // namespace storpool::node
