#include "lib/control/released_texts.h"

#include "absl/strings/match.h"
#include "lib/base/reasons.h"

namespace storpool::control {

ErrorCause CauseInReleasedText(const std::string& text) {
  const auto has = [&text](const char* words) { return absl::StrContains(text, words); };
  ErrorCause cause;
  cause.set_reason(text.starts_with("it is locked: ")                     ? reasons::kDiskLocked
                   : has("the file system or thin pool under it is full") ? reasons::kBackingFull
                   : has("its node is slow: ")                            ? reasons::kNodeSlow
                   : has("it is slow: ")                                  ? reasons::kDiskSlow
                   : text.ends_with("steps down for a resync")            ? reasons::kStepsDown
                                                                          : "");
  if (has("its journal")) cause.add_objects()->set_kind(kinds::kJournal);
  const size_t end = text.find_first_not_of("0123456789", 5);
  if (text.starts_with("disk ") && end != std::string::npos &&
      text.substr(end).starts_with(" failed: ")) {
    ErrorObject& disk = *cause.add_objects();
    disk.set_kind(kinds::kDisk);
    disk.set_name(text.substr(5, end - 5));
  }
  return cause;
}

ErrorCause CauseOf(const Disk& disk) {
  return disk.has_state_cause() ? disk.state_cause() : CauseInReleasedText(disk.state_reason());
}

bool LacksLeases(const Refused& refused) { return refused.reason().starts_with("client id 0 "); }

bool HasChangedNothing(const std::string& info) { return info.starts_with("nothing changed"); }

}  // namespace storpool::control
