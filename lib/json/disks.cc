#include "lib/json/disks.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/json/fields.h"
#include "lib/json/health.h"

namespace storpool::json {
namespace {

constexpr uint64_t kGroupBytes = 512u << 20;  // StorPool's clients reckon in such pieces

std::string_view SoftEjectWord(Disk::SoftEject soft_eject) {
  switch (soft_eject) {
    case Disk::SOFT_EJECT_ON:
      return "on";
    case Disk::SOFT_EJECT_PAUSED:
      return "paused";
    default:
      return "off";
  }
}

void AddScrubbing(const DiskScrub& scrub, Json& json) {
  const auto since = [&](int64_t seconds) {
    return seconds == 0 ? 0 : std::max<int64_t>(scrub.now_seconds() - seconds, 0);
  };
  const bool runs = scrub.began_seconds() != 0;
  json["scrubbing"] = runs;
  json["scrubbingStartedBefore"] = since(scrub.began_seconds());
  json["scrubbedBytes"] = scrub.done_bytes();
  json["scrubbingBW"] = runs ? scrub.bytes_per_second() : 0;
  json["scrubbingFinishAfter"] = SecondsLeft(scrub);
  json["scrubbingPausedFor"] = since(scrub.paused_seconds());
  json["lastScrubCompleted"] = scrub.completed_seconds();
  json["scrubbingPaused"] = scrub.paused_seconds() != 0;
  json["totalErrorsDetected"] = scrub.found_ever();
  json["scrubFound"] = scrub.found();
  json["scrubHealed"] = scrub.healed();
  json["damagedIndexPages"] = scrub.damaged_pages();
  Json& lost = json["lostBlocks"] = Json::array();
  for (const LostBlock& block : scrub.lost()) {
    lost.push_back({{block.snapshot() ? "snapshot" : "volume", block.volume()},
                    {"offset", block.offset_bytes()}});
    if (block.uncertain_bytes() > 0) lost.back()["size"] = block.uncertain_bytes();
  }
  json["chunksNotCompared"] = scrub.chunks_not_compared();
  Json& differences = json["mirrorDifferences"] = Json::array();
  for (const MirrorDifference& difference : scrub.differences()) {
    differences.push_back({{"volume", difference.first().volume()},
                           {"offset", difference.first().offset_bytes()},
                           {"otherDisk", difference.other_disk()}});
  }
}

Json JsonOf(const DriveHealth& health) {
  Json json = {{"failing", health.is_failing()}, {"concerns", ArrayOf(health.concerns())}};
  if (health.has_wear_percent()) json["wearPercent"] = health.wear_percent();
  if (health.has_media_errors()) json["mediaErrors"] = health.media_errors();
  if (health.has_temperature_celsius()) json["temperature"] = health.temperature_celsius();
  if (health.has_power_on_hours()) json["powerOnHours"] = health.power_on_hours();
  return json;
}

// {NAMECount, NAMEAllocated, NAMEFree} in pieces of so many bytes.
void AddPieces(const DiskInfo& info, const std::string& name, uint64_t piece_bytes, Json& json) {
  const uint64_t count = info.usable_bytes() / piece_bytes;
  const uint64_t free = std::min(count, info.free_bytes() / piece_bytes);
  json[name + "Count"] = count;
  json[name + "Allocated"] = count - free;
  json[name + "Free"] = free;
}

void AddRoom(const DiskInfo& info, Json& json) {
  AddPieces(info, "ag", kGroupBytes, json);
  json["agFull"] = 0;
  json["agPartial"] = json["agAllocated"];
  json["agFreeing"] = 0;
  const uint64_t entries = std::max(info.entries(), info.usable_bytes() / kBlockBytes);
  json["entriesCount"] = entries;
  json["entriesAllocated"] = info.entries();
  json["entriesFree"] = entries - info.entries();
  AddPieces(info, "objects", kChunkBytes, json);
  json["objectsOnDiskSize"] = info.stored_bytes();
}

// What only this system has.
void AddOwn(const DiskInfo& info, Json& json) {
  const Disk& disk = info.disk();
  json["status"] = absl::AsciiStrToLower(Disk::State_Name(disk.state()));
  json["reason"] = disk.state_reason();
  if (info.down_since_seconds() != 0) json["downSince"] = info.down_since_seconds();
  if (info.has_opened_percent()) json["openedPercent"] = info.opened_percent();
  if (info.device().encrypted()) json["encrypted"] = true;
  if (info.has_keys()) json["recoveryKey"] = info.keys().has_recovery_key();
  if (info.locked()) json["locked"] = true;
  if (info.grown_bytes() != 0) json["grownSize"] = info.grown_bytes();
  if (!info.device().path().empty()) json["path"] = info.device().path();  // also if it is down
  if (info.has_health()) json["health"] = JsonOf(info.health());
  if (info.journal().has_health()) json["journalHealth"] = JsonOf(info.journal().health());
  json["class"] = disk.device_class();
  json["size"] = disk.size_bytes();
  json["usableSize"] = info.usable_bytes();
  json["storedSize"] = info.stored_bytes();
  json["freeSize"] = info.free_bytes();
  json["chains"] = info.chains();
  json["chainsSyncing"] = info.chains_syncing();
  json["syncingDataBytes"] = info.syncing_bytes();
  json["placementGroups"] = ArrayOf(info.placement_groups());
  json["reads"] = info.reads();
  json["readBytes"] = info.read_bytes();
  json["writes"] = info.writes();
  json["writtenBytes"] = info.written_bytes();
}

}  // namespace

uint64_t SecondsLeft(const DiskScrub& scrub) {
  return scrub.bytes_per_second() == 0 ? 0 : scrub.left_bytes() / scrub.bytes_per_second();
}

Json JsonOf(const DiskInfo& info) {
  const Disk& disk = info.disk();
  const bool up = disk.state() == Disk::UP;
  Json json = {{"id", disk.id()},
               {"serverId", disk.node()},
               {"ssd", disk.device_class() == "ssd" || disk.device_class() == "nvme"},
               {"generationLeft", up ? Json(-1) : Json(info.left_generation())},
               {"model", info.device().model()},
               {"serial", info.device().serial()},
               {"description", disk.description()},
               {"softEject", SoftEjectWord(disk.soft_eject())}};
  if (up) {
    json["sectorsCount"] = disk.size_bytes() / kSectorBytes;
    json["empty"] = info.stored_bytes() == 0;
    json["noFua"] = true;  // flushes are used instead
    json["noFlush"] = false;
    json["noTrim"] = false;
    json["isWbc"] = false;
    json["journaled"] = !info.device().journal().empty();
    json["device"] = info.device().path();
    AddRoom(info, json);
    json["wbc"] = nullptr;
    AddScrubbing(info.scrub(), json);
  }
  AddOwn(info, json);
  if (!info.host().empty()) json["host"] = info.host();
  if (up) json["perSecond"] = JsonOf(info.rates());
  if (info.has_rebuild_in_seconds()) json["rebuildInSeconds"] = info.rebuild_in_seconds();
  return json;
}

absl::StatusOr<DiskUpdateRequest> ReadDiskDescription(uint32_t disk, const Json& body) {
  Fields fields(body, "DiskSetDescription");
  DiskUpdateRequest request;
  request.set_disk(disk);
  if (!fields.has("description")) fields.Wrong("description", "is missing; \"\" clears it");
  request.set_description(fields.Text("description").value_or(""));
  return Finished(fields, std::move(request));
}

absl::StatusOr<DiskForgetRequest> ReadDiskForget(uint32_t disk, const Json& body) {
  Fields fields(body, "DiskForget");
  DiskForgetRequest request;
  request.set_disk(disk);
  request.set_force(fields.Flag("force").value_or(false));
  return Finished(fields, std::move(request));
}

Json JsonOf(const DiskListAnswer& answer) {
  Json json = Json::object();
  for (const DiskInfo& info : answer.disks()) {
    json[absl::StrCat(info.disk().id())] = JsonOf(info);
  }
  return json;
}

}  // namespace storpool::json
