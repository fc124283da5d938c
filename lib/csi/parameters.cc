#include "lib/csi/parameters.h"

#include <algorithm>
#include <map>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/size.h"
#include "lib/model/names.h"

namespace storpool::csi {
namespace {

constexpr char kOfSidecars[] = "csi.storage.k8s.io/";

// In the order of their keys, so that the same request always gets the same error.
std::map<std::string, std::string> Sorted(const Parameters& parameters) {
  std::map<std::string, std::string> sorted;
  for (const auto& [key, value] : parameters) sorted[key] = value;
  return sorted;
}

absl::Status ReadLimit(const std::string& key, const std::string& value, const char* others,
                       LimitsUpdate& limits) {
  const std::string amount = value == "-" ? "0" : value;
  const auto wrong = [&](const char* what) {
    return absl::InvalidArgumentError(
        absl::StrCat("the parameter ", key, " is \"", value, "\", and not ", what));
  };
  if (key == "iops") {
    uint64_t iops = 0;
    if (!absl::SimpleAtoi(amount, &iops)) return wrong("a number");
    limits.set_iops(iops);
  } else if (key == "bw") {
    const absl::StatusOr<uint64_t> bytes = ParseSize(amount);
    if (!bytes.ok()) return wrong("bytes per second, such as 100M");
    limits.set_bandwidth_bytes(*bytes);
  } else if (key == "limitType") {
    if (value != "total" && value != "perGiB") return wrong("total or perGiB");
    limits.set_per_gib(value == "perGiB");
  } else if (!key.starts_with(kOfSidecars)) {
    return absl::InvalidArgumentError(absl::StrCat("there is no parameter ", key,
                                                   "; valid parameters are ", others,
                                                   "iops, bw and limitType"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<StorageClass> ReadStorageClass(const Parameters& parameters) {
  StorageClass read;
  std::map<std::string, std::string> sorted = Sorted(parameters);
  for (const auto& [key, value] : sorted) {
    if (key == "template") {
      read.template_name = value;
    } else if (key == kMkfsOptionsKey) {
      read.mkfs_options = value;
    } else {
      SP_RETURN_IF_ERROR(ReadLimit(key, value, "template, mkfsOptions, ", read.limits));
    }
  }
  const std::string claim = absl::StrCat(sorted[absl::StrCat(kOfSidecars, "pvc/namespace")], "/",
                                         sorted[absl::StrCat(kOfSidecars, "pvc/name")]);
  if (claim != "/" && model::ValidateTag("claim", claim, true).ok()) read.claim = claim;
  return read;
}

absl::Status ReadAttributes(const Parameters& attributes, LimitsUpdate& limits) {
  for (const auto& [key, value] : Sorted(attributes))
    SP_RETURN_IF_ERROR(ReadLimit(key, value, "", limits));
  return absl::OkStatus();
}

absl::Status CheckSnapshotClass(const Parameters& parameters) {
  for (const auto& [key, value] : Sorted(parameters)) {
    if (key.starts_with(kOfSidecars)) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("there is no parameter ", key, "; snapshots have none"));
  }
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> SizeWithin(const CapacityRange& range, uint64_t usual_bytes) {
  if (range.required_bytes() < 0 || range.limit_bytes() < 0)
    return absl::InvalidArgumentError("a capacity is negative");
  const uint64_t required = range.required_bytes();
  const uint64_t most = range.limit_bytes() == 0
                            ? kVolumeBytesMax
                            : std::min<uint64_t>(range.limit_bytes(), kVolumeBytesMax);
  const uint64_t size = required == 0 ? std::min(usual_bytes, most / kBlockBytes * kBlockBytes)
                                      : (required + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
  if (size > 0 && size <= most) return size;
  return absl::OutOfRangeError(absl::StrCat("no multiple of ", kBlockBytes, " bytes lies between ",
                                            required, " and ", most));
}

}  // namespace storpool::csi
