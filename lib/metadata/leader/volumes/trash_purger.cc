#include "lib/metadata/leader/volumes/trash_purger.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace storpool::metadata {
namespace {

constexpr Duration kTrashCheckEvery = Duration::Seconds(1);
constexpr size_t kPurgedAtOnce = 64;
// A purge takes seconds to free space, so it starts while a disk still has this much: the growth of
// some checks, within bounds.
constexpr uint64_t kHeadroomChecks = 5;
constexpr uint64_t kHeadroomPercentMin = 5, kHeadroomPercentMax = 25;

// The layers that purging the volume frees: from its newest down to one that others need.
std::vector<State::Pair> FreeableLayers(const State& state, const Volume& volume) {
  std::vector<State::Pair> layers;
  uint64_t lineage = volume.lineage();
  uint32_t layer = state.NewestLayer(lineage);
  while (const LayerRecord* record = state.FindLayer(lineage, layer)) {
    const bool has_newer = state.NextNewer(lineage, layer) != 0;
    if (state.Clones(lineage, layer) + (has_newer ? 1 : 0) > 1) break;  // It has another child.
    const Volume* snapshot = state.FindVolume(record->snapshot());
    if (snapshot != nullptr && !snapshot->deleted() && !snapshot->bound() &&
        !snapshot->transient()) {
      break;
    }
    layers.emplace_back(lineage, layer);
    layer = state.NextOlder(lineage, layer);
    if (const Line& line = *state.FindLine(lineage); layer == 0 && line.has_foreign_parent()) {
      lineage = line.parent_lineage();
      layer = line.parent_layer();
    }
  }
  return layers;
}

// By table: the fraction of its data that lies on the disk.
std::map<uint32_t, double> SharesOnDisk(const State& state, uint32_t disk) {
  std::map<uint32_t, double> shares;
  for (const auto& [id, table] : state.tables()) {
    for (const uint32_t chain : state.ChainsOfTable(table.id())) {
      const auto& members = state.FindChain(chain)->config().named().members();
      if (std::ranges::count(members, disk, &ChainMember::disk) == 0) continue;
      shares[table.id()] += 1.0 / table.chains();
    }
  }
  return shares;
}

}  // namespace

uint64_t TrashPurger::LeftSeconds(const Volume& volume) const {
  return static_cast<uint64_t>(std::max<int64_t>(
      volume.trash().lifetime_end_seconds() - expiry_.LifetimeClock(context_.Now()), 0));
}

void TrashPurger::Tick(Instant now) {
  if (now < next_check_) return;
  next_check_ = now + kTrashCheckEvery;
  if (!busy_) {
    std::erase_if(freeing_, [this](uint64_t lineage) {
      return !state_.drops().contains(lineage) && !state_.HasWork(lineage);
    });
  }
  if (state_.records().trash.empty() || state_.cluster().restoring()) return stored_before_.clear();
  const std::vector<Shortage> shortages = FindShortages();
  // The pause gives all nodes time to reveal a rollback.
  if (!busy_ && !expiry_.IsPaused(now)) PurgeExpired();
  for (const Shortage& shortage : shortages) {
    if (IsFreeing(shortage.disk))
      reported_at_ = now + kTrashCheckEvery + context_.options.heartbeat;
  }
  for (const Shortage& shortage : shortages) {
    if (!busy_ && now >= reported_at_) MeasureCandidates(shortage);
  }
}

std::vector<TrashPurger::Shortage> TrashPurger::FindShortages() {
  std::vector<Shortage> shortages;
  for (const auto& [id, record] : state_.disks()) {
    const DiskRoom* space = context_.live.room(record.disk().id());
    if (space == nullptr || record.disk().state() != Disk::UP) continue;
    const uint64_t stored = space->stored_bytes();
    uint64_t& before = stored_before_.try_emplace(space->disk(), stored).first->second;
    const uint64_t growth = stored - std::min(std::exchange(before, stored), stored);
    const uint64_t percent = space->usable_bytes() / 100;
    const uint64_t headroom = std::clamp(growth * kHeadroomChecks, percent * kHeadroomPercentMin,
                                         percent * kHeadroomPercentMax);
    if (space->free_bytes() >= headroom) continue;
    // Writes go on until the next early purge is possible.
    shortages.push_back({space->disk(), headroom - space->free_bytes() + 2 * growth});
  }
  return shortages;
}

bool TrashPurger::IsFreeing(uint32_t disk) const {
  return std::ranges::any_of(freeing_, [&](uint64_t lineage) {
    const DropRecord* drop = state_.records().drops.Find(lineage);
    if (drop != nullptr) return std::ranges::count(drop->disks(), disk) > 0;
    return state_.HasWork(lineage) &&
           (lines_.WorkOn(lineage).left > 0 ||
            lines_.Lacking(state_, lineage, state_.FindLine(lineage)->version()).contains(disk));
  });
}

void TrashPurger::PurgeExpired() {
  std::vector<uint64_t> expired;
  for (const auto& [version, id] : state_.records().trash) {
    const Volume& volume = *state_.FindVolume(id);
    if (!volume.trash().held() && LeftSeconds(volume) == 0) expired.push_back(id);
    if (expired.size() == kPurgedAtOnce) break;
  }
  Purge(expired, std::nullopt);
}

void TrashPurger::MeasureCandidates(const Shortage& shortage) {
  const std::map<uint32_t, double> shares = SharesOnDisk(state_, shortage.disk);
  std::vector<uint64_t> candidates;
  std::set<uint64_t> lineages;
  for (const auto& [version, id] : state_.records().trash) {
    const Volume& volume = *state_.FindVolume(id);
    if (volume.trash().held()) continue;
    for (const auto& [lineage, layer] : FreeableLayers(state_, volume)) {
      if (!shares.contains(state_.FindLine(lineage)->table())) continue;
      lineages.insert(lineage);
      if (candidates.empty() || candidates.back() != id) candidates.push_back(id);
    }
    if (candidates.size() == kPurgedAtOnce) break;
  }
  if (candidates.empty()) return;
  busy_ = true;
  auto purge = [this, shortage, candidates](const absl::StatusOr<SpaceQuestions::Space>& space) {
    busy_ = false;
    if (space.ok()) PurgeEarly(shortage, candidates, *space);
  };
  space_.Ask(lineages, std::move(purge), {});
}

void TrashPurger::PurgeEarly(const Shortage& shortage, const std::vector<uint64_t>& candidates,
                             const SpaceQuestions::Space& space) {
  std::map<uint32_t, double> shares = SharesOnDisk(state_, shortage.disk);
  std::vector<uint64_t> chosen;
  double freed_bytes = 0;
  for (const uint64_t id : candidates) {
    const Volume* volume = state_.FindVolume(id);
    if (volume == nullptr || !volume->has_trash()) continue;
    chosen.push_back(id);
    for (const State::Pair& layer : FreeableLayers(state_, *volume)) {
      const auto counted = space.layers.find(layer);
      if (counted == space.layers.end()) continue;
      freed_bytes += static_cast<double>(counted->second.stored_bytes()) *
                     shares[state_.FindLine(layer.first)->table()];
    }
    // With an incomplete count, one volume may already be enough.
    if (freed_bytes >= static_cast<double>(shortage.bytes) || !space.missing.empty()) break;
  }
  Purge(chosen, shortage.disk);
}

void TrashPurger::Purge(const std::vector<uint64_t>& volumes, std::optional<uint32_t> full_disk) {
  if (volumes.empty()) return;
  Command command;
  command.mutable_expire_trash()->set_decided_version(state_.version());
  std::map<uint64_t, std::string> names;
  for (const uint64_t id : volumes) {
    const Volume& volume = *state_.FindVolume(id);
    command.mutable_expire_trash()->add_volumes(id);
    names[id] = volume.name().empty() ? "~" + volume.global_id() : volume.name();
    for (const auto& [lineage, layer] : FreeableLayers(state_, volume)) freeing_.insert(lineage);
  }
  busy_ = true;
  context_.propose(std::move(command), [this, names, full_disk](const auto& result) {
    busy_ = false;
    if (!result.ok() || !full_disk) return;
    reported_at_ = context_.Now() + kTrashCheckEvery + context_.options.heartbeat;
    std::vector<std::string> purged;
    for (const auto& [id, name] : names) {
      if (state_.FindVolume(id) == nullptr) purged.push_back(name);
    }
    if (purged.empty()) return;
    context_.AddAlarm("metadata", absl::StrCat("disk ", *full_disk,
                                               " is nearly full; purged from the trash early: ",
                                               absl::StrJoin(purged, ", ")));
  });
}

}  // namespace storpool::metadata
