// The tags by which the bridge finds its snapshots and volumes. All begin with "backup-".
#pragma once

#include <cstdint>
#include <string>

#include "google/protobuf/repeated_ptr_field.h"
#include "storpool/v1/cluster.pb.h"

namespace storpool::backup {

using Tags = google::protobuf::RepeatedPtrField<Tag>;

inline constexpr char kOwnTagPrefix[] = "backup-";

// On a snapshot that was taken for an upload: the key of the location. The bridge deletes it once
// it is neither to be uploaded nor the base of the next backup.
inline constexpr char kUploadTag[] = "backup-to";
inline constexpr char kChangesTag[] = "backup-changes";     // it was taken for SEND_BACK
inline constexpr char kUploadScheduleTag[] = "backup-for";  // the schedule, if it is of one
// On a local snapshot of a schedule.
inline constexpr char kScheduleTag[] = "backup-schedule";
inline constexpr char kSlotTag[] = "backup-slot";
// On a schedule's snapshot that does not count for the project of its volume: that project.
inline constexpr char kUncountedTag[] = "backup-of-project";

// On a snapshot that is a copy of a backup. Metadata lets any volume revert to such a snapshot.
inline constexpr char kCopyIdTag[] = "backup-id";
inline constexpr char kCopySeriesTag[] = "backup-series";
inline constexpr char kCopyNumberTag[] = "backup-number";
inline constexpr char kCopyTimeTag[] = "backup-time";
// Only on the copies that following a location makes.
inline constexpr char kFollowedTag[] = "backup-from";  // the key of the location
inline constexpr char kCopyVolumeTag[] = "backup-volume";
inline constexpr char kCopyGroupTag[] = "backup-group";
// The project that has got a clone of it in a failover (owners.h).
inline constexpr char kGivenToTag[] = "backup-given-to";
inline constexpr char kCopyGroupSizeTag[] = "backup-group-size";

// On volumes that the bridge writes: the id of a job, or the series that is followed.
inline constexpr char kWorkTag[] = "backup-job";
inline constexpr char kWorkPrefix[] = "restoring-";  // of the names of the former
inline constexpr char kReplicaTag[] = "backup-replica";
// On a volume that has failed over: the global id of the copy that it is a clone of.
inline constexpr char kOriginTag[] = "backup-origin";
// On a volume that has failed back: "ORIGIN-SERIES:ORIGIN-ORDER:ORDER" of the changes.
inline constexpr char kFailedBackTag[] = "backup-failed-back";
// The key of the location at which it has had no backup since it failed back.
inline constexpr char kDueTag[] = "backup-due";

// Empty, and 0, if there is no such tag.
std::string TagValue(const Tags& tags, const std::string& name);
uint64_t TagNumber(const Tags& tags, const std::string& name);
// Appends; metadata lets the last of several tags of one name win.
void SetTag(Tags& tags, const std::string& name, const std::string& value);
// Appends the tags of users, and leaves space for the bridge's own.
void CopyUserTags(const Tags& from, Tags& to);

// StorPool's clients reject slashes in tags.
std::string SeriesAsTag(std::string series);
std::string SeriesOfTag(std::string value);

// Whether a restore or failback writes it, and has not given it its final name.
bool IsWorkVolume(const Volume& volume);

}  // namespace storpool::backup
