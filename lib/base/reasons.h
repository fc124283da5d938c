// What programs read of an error: its reason and its objects, in one payload of the status. The
// message is for people. docs/reference/errors.md lists every constant of this file.
//
// Invariant: an error has only objects that its message names, so they reveal nothing more.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"

namespace storpool {

namespace reasons {
inline constexpr char kNoSuchClient[] = "noSuchClient";
inline constexpr char kTooManyAttachments[] = "tooManyAttachments";
inline constexpr char kSmallerThanParent[] = "smallerThanParent";
inline constexpr char kAwaitsMerge[] = "awaitsMerge";
inline constexpr char kEffectsChanged[] = "effectsChanged";
inline constexpr char kWrittenElsewhere[] = "writtenElsewhere";
inline constexpr char kWriteLocked[] = "writeLocked";
inline constexpr char kLeaseEnded[] = "leaseEnded";
inline constexpr char kQuotaExceeded[] = "quotaExceeded";
inline constexpr char kMetadataBudgetExceeded[] = "metadataBudgetExceeded";
inline constexpr char kHostNameTaken[] = "hostNameTaken";
inline constexpr char kDiskOfOtherCluster[] = "diskOfOtherCluster";
inline constexpr char kDiskLocked[] = "diskLocked";
inline constexpr char kBackingFull[] = "backingFull";
inline constexpr char kDiskSlow[] = "diskSlow";
inline constexpr char kNodeSlow[] = "nodeSlow";
inline constexpr char kStepsDown[] = "stepsDown";
}  // namespace reasons

namespace kinds {
inline constexpr char kVolume[] = "volume";
inline constexpr char kSnapshot[] = "snapshot";
inline constexpr char kTemplate[] = "template";
inline constexpr char kPlacementGroup[] = "placementGroup";
inline constexpr char kHost[] = "host";
inline constexpr char kProject[] = "project";
inline constexpr char kToken[] = "token";
inline constexpr char kTarget[] = "target";
inline constexpr char kDisk[] = "disk";
inline constexpr char kChain[] = "chain";
inline constexpr char kNode[] = "node";
inline constexpr char kClient[] = "client";
inline constexpr char kDrive[] = "drive";
inline constexpr char kJournal[] = "journal";
}  // namespace kinds

struct NamedObject {
  NamedObject(absl::string_view its_kind, const absl::AlphaNum& its_name)
      : kind(its_kind), name(its_name.Piece()) {}
  bool operator==(const NamedObject&) const = default;

  std::string kind, name;
};

// These leave an OK status as it is. A new reason replaces the old one; objects accumulate.
absl::Status Because(std::string_view reason, absl::Status status);
absl::Status About(const NamedObject& object, absl::Status status);
// "CONTEXT: MESSAGE", with the code and all payloads of `cause`.
absl::Status WithContext(absl::string_view context, const absl::Status& cause);
// For an error that restates `cause` with another code or message.
absl::Status WithPayloadsOf(const absl::Status& cause, absl::Status status);

std::string ErrorReason(const absl::Status& status);  // empty: none was given
std::vector<NamedObject> ErrorObjects(const absl::Status& status);

// To and from the fields `reason` and `objects` of an ApiError or ErrorCause.
template <class Message>
void PutObjects(const std::vector<NamedObject>& objects, Message& message) {
  for (const NamedObject& object : objects) {
    auto& added = *message.add_objects();
    added.set_kind(object.kind);
    added.set_name(object.name);
  }
}
template <class Message>
void PutCause(const absl::Status& status, Message& message) {
  message.set_reason(ErrorReason(status));
  PutObjects(ErrorObjects(status), message);
}
template <class Message>
absl::Status WithCause(const Message& message, absl::Status status) {
  if (!message.reason().empty()) status = Because(message.reason(), status);
  for (const auto& object : message.objects())
    status = About({object.kind(), object.name()}, status);
  return status;
}
template <class Message>
bool HasObject(const Message& message, std::string_view kind) {
  for (const auto& object : message.objects()) {
    if (object.kind() == kind) return true;
  }
  return false;
}

}  // namespace storpool
