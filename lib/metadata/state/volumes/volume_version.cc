#include "lib/metadata/state/volumes/volume_version.h"

#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/base/digest.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {
namespace {

constexpr size_t kVersionBytes = 8;

}  // namespace

// Commands depend on it (CheckVersion), so what it is made of never changes.
std::string VersionOf(const Volume& volume) {
  const Limits& limits = volume.limits();
  std::string text =
      absl::StrCat(volume.id(), "\n", volume.name(), "\n", volume.size_bytes(), "\n",
                   volume.template_id(), "\n", volume.lineage(), "\n", volume.layer(), "\n");
  absl::StrAppend(&text, volume.snapshot(), volume.bound(), volume.deleted(), "\n",
                  volume.delete_at_seconds(), "\n");
  absl::StrAppend(&text, limits.iops(), "\n", limits.bandwidth_bytes(), "\n", limits.per_gib());
  for (const Tag& tag : volume.tags()) {  // A newline in a value must not look like the next tag.
    absl::StrAppend(&text, "\n", tag.name(), "=", absl::CEscape(tag.value()));
  }
  Sha256 digest;
  digest.Add(std::string_view(text));
  const Digest whole = digest.Finish();
  return absl::BytesToHexString({AsText(whole).data(), kVersionBytes});
}

absl::Status CheckVersion(const Volume& volume, const std::string& version) {
  if (version.empty()) return absl::OkStatus();
  const std::string now = VersionOf(volume);
  if (now == version) return absl::OkStatus();
  return VersionMismatch(absl::StrCat(Called(volume), " was changed concurrently: it is at ",
                                      "version ", now, ", not ", version,
                                      "; read it again before you retry"));
}

}  // namespace storpool::metadata
