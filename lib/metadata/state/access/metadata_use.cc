#include "lib/metadata/state/access/metadata_use.h"

#include <algorithm>
#include <map>

namespace storpool::metadata {
namespace {

using UsedBytes = Records::MetadataUse::Bytes;

constexpr int64_t kRecordKeyBytes = 32;
constexpr char kOfErasedVolumes[] = "*";  // in place of a project's name

void AddUsed(const UsedBytes& bytes, int sign, UsedBytes& sum) {
  sum.all += sign * bytes.all;
  sum.of_sessions += sign * bytes.of_sessions;
  sum.of_schedules += sign * bytes.of_schedules;
}

template <class Key>
void AddUsed(const UsedBytes& bytes, int sign, const Key& key, std::map<Key, UsedBytes>& sums) {
  UsedBytes& sum = sums[key];
  AddUsed(bytes, sign, sum);
  if (sum.all == 0) sums.erase(key);
}

void ChargeProject(Records& r, const std::string& project, const UsedBytes& bytes, int sign) {
  if (project.empty()) return;
  AddUsed(bytes, sign, project, r.metadata_use.by_project);
  AddUsed(bytes, sign, r.metadata_use.total);
}

void ChargeVolume(Records& r, uint64_t id, const UsedBytes& bytes, int sign) {
  AddUsed(bytes, sign, id, r.metadata_use.by_volume);
  if (const Volume* volume = r.volumes.Find(id)) {
    ChargeProject(r, volume->project(), bytes, sign);
  } else {
    AddUsed(bytes, sign, r.metadata_use.by_project[kOfErasedVolumes]);
  }
}

// A project's volumes cause the snapshots of schedules, also those that it does not own.
void ChargeObject(Records& r, const Volume& volume, int sign) {
  const bool is_owned = !volume.project().empty();
  const bool is_scheduled = volume.on_volume() != 0 && IsOfSchedule(volume.tags());
  if (!is_owned && !is_scheduled) return;
  const int64_t bytes = kObjectOverheadBytes + BytesOf(volume);
  const UsedBytes used = {.all = bytes, .of_schedules = is_scheduled ? bytes : 0};
  is_owned ? ChargeProject(r, volume.project(), used, sign)
           : ChargeVolume(r, volume.on_volume(), used, sign);
}

}  // namespace

// The names are those of lib/backup/state/tags.h.
bool IsOfSchedule(const Tags& tags) {
  return std::ranges::any_of(tags, [](const Tag& tag) {
    return tag.name() == "backup-schedule" || tag.name() == "backup-for";
  });
}

void CountBytes(Records& r, uint64_t key, const Volume& volume, int sign) {
  ChargeObject(r, volume, sign);
  const auto others = r.metadata_use.by_volume.find(key);
  if (others == r.metadata_use.by_volume.end()) return;
  ChargeProject(r, volume.project(), others->second, sign);
  AddUsed(others->second, -sign, r.metadata_use.by_project[kOfErasedVolumes]);
}

void CountBytes(Records& r, uint64_t /*key*/, const OperationRecord& operation, int sign) {
  for (const auto& one : operation.snapshots()) ChargeObject(r, one.snapshot(), sign);
  if (operation.has_clone()) {
    ChargeProject(r, operation.snapshots(0).snapshot().project(),
                  {.all = kObjectOverheadBytes + BytesOf(operation.clone())}, sign);
  }
  if (operation.has_move()) {
    ChargeVolume(r, operation.move().volume(), {.all = kRecordKeyBytes + BytesOf(operation)}, sign);
  }
}

// Its floors do not count: they depend on the disks that are down.
void CountBytes(Records& r, Records::Pair key, const AttachmentRecord& record, int sign) {
  const int64_t bytes = kAttachmentOverheadBytes + std::ssize(record.attachment().device()) +
                        std::ssize(record.detach_error());
  ChargeVolume(r, key.first, {.all = bytes, .of_sessions = bytes}, sign);
}

void CountBytes(Records& r, uint64_t key, const ScsiReservations& reservations, int sign) {
  const int64_t bytes = kRecordKeyBytes + BytesOf(reservations);
  ChargeVolume(r, key, {.all = bytes, .of_sessions = bytes}, sign);
}

void CountBytes(Records& r, uint64_t /*key*/, const IscsiSettings& settings, int sign) {
  for (const IscsiTarget& target : settings.targets()) {
    ChargeVolume(r, target.volume(), {.all = BytesOf(target)}, sign);
  }
  for (const IscsiInitiator& initiator : settings.initiators()) {
    ChargeProject(r, initiator.project(), {.all = BytesOf(initiator)}, sign);
  }
}

void CountBytes(Records& r, uint64_t /*key*/, const Host& host, int sign) {
  ChargeProject(r, host.project(), {.all = kHostOverheadBytes}, sign);
}

// These are outside the budget, because a project cannot delete them.
void CountBytes(Records& r, uint64_t key, const RequestRecord& record, int sign) {
  const std::string& project = record.request().project();
  if (project.empty()) return;
  const int64_t bytes = sign * (kRecordKeyBytes + BytesOf(record));
  Records::MetadataUse::Requests& requests = r.metadata_use.requests[project];
  r.metadata_use.request_bytes += bytes;
  requests.bytes += bytes;
  if (sign > 0) {
    requests.versions.insert(key);
  } else {
    requests.versions.erase(key);
  }
  if (requests.versions.empty()) r.metadata_use.requests.erase(project);
}

Records::MetadataUse::Bytes MetadataUseOf(const Records& r, const std::string& project) {
  const auto use = r.metadata_use.by_project.find(project);
  return use == r.metadata_use.by_project.end() ? UsedBytes() : use->second;
}

// Each volume and snapshot has exactly one layer, which may be a removed one.
int64_t LeftoverBytes(const Records& r) {
  const int64_t leftovers = std::ssize(r.layers.all()) + std::ssize(r.removed.all()) +
                            std::ssize(r.drops.all()) - std::ssize(r.volumes.all()) -
                            std::ssize(r.forgotten.all());
  return std::max<int64_t>(leftovers, 0) * kObjectOverheadBytes;
}

int64_t OrphanedSnapshotBytes(const Records& r) {
  return MetadataUseOf(r, kOfErasedVolumes).of_schedules;
}

}  // namespace storpool::metadata
