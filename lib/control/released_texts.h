// Releases up to 0.2.0 send and store some facts only as text. This is the only code that reads
// those words; it uses them only where a message has no cause.
#pragma once

#include <string>

#include "storpool/v1/control.pb.h"

namespace storpool::control {

// A journal that was found in a text has no name.
ErrorCause CauseInReleasedText(const std::string& text);

// Of a DiskFailed, UnopenedDisk or LevelFailed.
template <class Message>
ErrorCause CauseOf(const Message& message) {
  return message.has_cause() ? message.cause() : CauseInReleasedText(message.reason());
}
ErrorCause CauseOf(const Disk& disk);

// Metadata that has no leases has refused a client that asks for one.
bool LacksLeases(const Refused& refused);
// `info` is of a ChangeAnswer: that is all that metadata says if it ignores an unknown field.
bool HasChangedNothing(const std::string& info);

}  // namespace storpool::control
