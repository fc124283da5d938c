#include "lib/frontends/kernel/choice.h"

#include <string>

#include "absl/strings/str_cat.h"

namespace storpool::kernel {

absl::StatusOr<Wish> WishFor(std::string_view setting) {
  if (setting == "auto") return Wish::kAuto;
  if (setting == "nbd") return Wish::kNbd;
  if (setting == "ublk") return Wish::kUblk;
  if (setting == "none") return Wish::kNone;
  return absl::InvalidArgumentError(
      absl::StrCat("--devices=", std::string(setting), " must be auto, nbd, ublk or none"));
}

absl::StatusOr<Wish> ChooseDriver(Wish wish, const DriverFacts& nbd, const DriverFacts& ublk) {
  if (nbd.has_devices) return Wish::kNbd;
  if (ublk.has_devices) return Wish::kUblk;
  const bool by_ublk =
      wish == Wish::kUblk || (wish == Wish::kAuto && ublk.usable.ok() && ublk.resizes);
  const absl::Status& usable = by_ublk ? ublk.usable : nbd.usable;
  if (!usable.ok()) return usable;
  return by_ublk ? Wish::kUblk : Wish::kNbd;
}

absl::Status CheckNbd(bool has_driver) {
  if (has_driver) return absl::OkStatus();
  return absl::NotFoundError(
      "the kernel has no nbd driver here; load it by 'modprobe nbd', then start this client "
      "again");
}

absl::Status CheckPrivileges(bool administers) {
  if (administers) return absl::OkStatus();
  return absl::PermissionDeniedError(
      "this process lacks the capabilities CAP_SYS_ADMIN and CAP_SYS_RESOURCE, which root and "
      "storpool_client.service have");
}

}  // namespace storpool::kernel
