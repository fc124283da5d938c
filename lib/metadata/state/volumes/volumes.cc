#include "lib/metadata/state/volumes/volumes.h"

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/volumes/moves.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/names.h"

namespace storpool::metadata {
namespace {

// The number behind "location.cluster."; 0 if it is none of this cluster.
uint64_t NumberOf(std::string_view global_id, const std::string& cluster) {
  if (!global_id.starts_with(cluster) || global_id.size() <= cluster.size() + 1) return 0;
  if (global_id[cluster.size()] != '.') return 0;
  uint64_t number = 0;
  for (char c : global_id.substr(cluster.size() + 1)) {
    const bool digit = c >= '0' && c <= '9';
    if (!digit && (c < 'a' || c > 'z')) return 0;
    const uint64_t value = static_cast<uint64_t>(digit ? c - '0' : c - 'a' + 10);
    if (number > (UINT64_MAX - value) / 36) return 0;
    number = number * 36 + value;
  }
  return number;
}

}  // namespace

absl::Status NoSuchVolume(std::string_view name, bool snapshot) {
  const char* what = snapshot ? kinds::kSnapshot : kinds::kVolume;
  return ObjectDoesNotExist(
      {what, std::string(name)},
      absl::StrCat(what, " '", std::string(name), "' does not exist; '", what, " list' shows all"));
}

absl::StatusOr<Volume> FindVolume(const Records& r, std::string_view name) {
  const Volume* found = nullptr;
  if (name.starts_with('~')) {
    found = r.volumes.Find(NumberOf(name.substr(1), r.cluster.name()));
    if (found != nullptr && (found->deleted() || found->global_id() != name.substr(1))) {
      found = nullptr;
    }
  } else if (const auto it = r.names.find(name); it != r.names.end()) {
    found = r.volumes.Find(it->second);
  }
  if (found == nullptr) return NoSuchVolume(name, /*snapshot=*/false);
  return *found;
}

absl::StatusOr<Volume> FindVolume(const Records& r, std::string_view name, bool snapshot) {
  absl::StatusOr<Volume> found = FindVolume(r, name);
  const char* what = snapshot ? kinds::kSnapshot : kinds::kVolume;
  if (!found.ok()) return NoSuchVolume(name, snapshot);
  if (found->snapshot() == snapshot) return found;
  return ObjectDoesNotExist(
      {what, std::string(name)},
      absl::StrCat(what, " '", std::string(name), "' does not exist: that is a ",
                   snapshot ? "volume" : "snapshot"));
}

absl::StatusOr<Volume> FindAttachable(const Records& r, std::string_view name, bool snapshot) {
  return snapshot ? FindVolume(r, name, true) : FindVolume(r, name);
}

absl::Status CheckVolumeName(const Records& r, const std::string& name, bool snapshot) {
  if (name.empty()) return absl::OkStatus();  // its global id names it
  const absl::Status valid =
      snapshot ? model::ValidateSnapshotName(name) : model::ValidateVolumeName(name);
  if (!valid.ok()) return InvalidParam(std::string(valid.message()));
  const auto it = r.names.find(name);
  if (it == r.names.end()) return absl::OkStatus();
  const Volume* other = r.volumes.Find(it->second);
  const char* what = other == nullptr || other->snapshot() ? kinds::kSnapshot : kinds::kVolume;
  return ObjectExists({what, name}, absl::StrCat(what, " ", name, " exists"));
}

Volume Shown(const Records& r, const Volume& volume) {
  Volume shown = volume;
  if (const Template* t = r.templates.Find(volume.template_id())) {
    shown.set_template_name(t->name());
  }
  shown.set_name(NameOf(volume));
  return shown;
}

Attachment Shown(const Records& r, const AttachmentRecord& record) {
  Attachment shown = record.attachment();
  const Volume& volume = *r.volumes.Find(shown.volume());
  shown.set_volume_name(NameOf(volume));
  shown.set_global_id(volume.global_id());
  shown.set_snapshot(volume.snapshot());
  return shown;
}

absl::Status CheckDeletable(const Records& r, const Volume& volume) {
  SP_RETURN_IF_ERROR(CheckNoTarget(r, volume));
  SP_RETURN_IF_ERROR(CheckDetached(r, volume));
  if (r.operations_of.contains(volume.lineage()) && !volume.snapshot()) {
    return BusyWithOperation(r, volume);
  }
  for (const auto& [id, t] : r.templates.all()) {
    if (t.parent() != volume.id()) continue;
    return Busy(absl::StrCat("snapshot ", NameOf(volume), " is the parent of template ", t.name()));
  }
  return absl::OkStatus();
}

}  // namespace storpool::metadata
