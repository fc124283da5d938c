// Confines a request of a project's token to that project: each of its fields has a class, which
// says what it may name. The same check runs on the request, and on its command as that is applied,
// so that no rename or change of owner can come between.
//
// Invariants: an object of others gives the same error as one that does not exist. A field without
// a class is refused.
#pragma once

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

enum class FieldClass {
  kPlain,      // names no object; or its handler looks only among the project's
  kNested,     // a message whose own fields have classes
  kRefused,    // for callers without a project only
  kOwnVolume,  // or snapshot; not one of backups
  kOwnToRead,  // also one of backups
  kReadable,   // likewise, or a public snapshot
  kSource,     // likewise, and the project gets its data
  kNewName,
  kTemplate,
  kLimits,
  kTags,
  kClient,
  kInitiator,
};

std::optional<FieldClass> ClassOfField(const google::protobuf::FieldDescriptor& field);

// `message` is an admin request, or a Command. `project` is not empty.
absl::Status CheckScope(const Records& r, const std::string& project,
                        const google::protobuf::Message& message);

}  // namespace storpool::metadata
