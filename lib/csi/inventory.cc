#include "lib/csi/inventory.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/digest.h"
#include "lib/base/limits.h"
#include "lib/csi/words.h"
#include "lib/model/names.h"

namespace storpool::csi {

std::string TagOf(const storpool::Volume& volume, const std::string& name) {
  for (const Tag& tag : volume.tags()) {
    if (tag.name() == name) return tag.value();
  }
  return "";
}

void AddTag(google::protobuf::RepeatedPtrField<Tag>& tags, const std::string& name,
            const std::string& value) {
  Tag& tag = *tags.Add();
  tag.set_name(name);
  tag.set_value(value);
}

uint64_t ClaimedBytes(const storpool::Volume& volume) {
  const uint64_t size = volume.size_bytes();
  uint64_t padding = 0;
  if (absl::SimpleAtoi(TagOf(volume, kPaddingTag), &padding) && padding < size)
    return size - padding;
  // Older releases rounded up without a tag. Decimal sizes such as 1G can still be recognized.
  padding = size % 1'000'000;
  return padding < kBlockBytes && size % (1 << 20) != 0 ? size - padding : size;
}

std::string Padding(uint64_t size_bytes, uint64_t claimed_bytes) {
  if (claimed_bytes == 0 || claimed_bytes >= size_bytes) return "";
  return absl::StrCat(size_bytes - claimed_bytes);
}

absl::StatusOr<std::string> Inventory::NameFor(const std::string& given) const {
  const absl::StatusOr<AccessStatusAnswer> access = cluster_.Call(AccessStatusRequest());
  if (!access.ok()) return access.status();
  const std::string& prefix = access->prefix();
  constexpr size_t kGivenBytesMax = 128;  // as CSI says; it leaves room for a number behind it
  if (given.size() <= kGivenBytesMax && model::ValidateVolumeName(given).ok() &&
      model::ValidateTag(given, given, false).ok()) {
    return given.starts_with(prefix) ? given : prefix + given;
  }
  Sha256 digest;
  digest.Add(given);
  const Digest whole = digest.Finish();
  return prefix + "csi-" + absl::BytesToHexString(std::string(AsText(whole)));
}

absl::StatusOr<storpool::Volume> Inventory::Find(const std::string& id, Kind kind) const {
  SP_RETURN_IF_ERROR(CheckId(id));
  VolumeInfoRequest request;
  request.set_name("~" + id);
  request.set_snapshot(kind == Kind::kSnapshot);
  const absl::StatusOr<VolumeInfoAnswer> info = cluster_.Call(request);
  if (!info.ok()) return info.status();
  if (TagOf(info->volume(), kInstanceTag) == instance_) return info->volume();
  const char* what = kind == Kind::kSnapshot ? "snapshot " : "volume ";
  return absl::FailedPreconditionError(
      absl::StrCat(what, info->volume().name(),
                   " does not belong to this Kubernetes cluster; to import it: storpoolctl ", what,
                   "~", id, " update tag ", kInstanceTag, "=", instance_));
}

absl::StatusOr<storpool::Volume> Inventory::FindNamed(const std::string& name, Kind kind) const {
  VolumeInfoRequest request;
  request.set_name(name);
  const absl::StatusOr<VolumeInfoAnswer> info = cluster_.Call(request);
  if (!info.ok()) return info.status();
  const storpool::Volume& found = info->volume();
  if (TagOf(found, kInstanceTag) == instance_ && found.snapshot() == (kind == Kind::kSnapshot))
    return found;
  return absl::AlreadyExistsError(
      absl::StrCat("the cluster already has another object named ", name));
}

absl::StatusOr<Inventory::Page> Inventory::List(Kind kind, const Tag& tag, int32_t entries_max,
                                                const std::string& token) const {
  if (entries_max < 0) return absl::InvalidArgumentError("max_entries is negative");
  constexpr size_t kAskedAtOnce = 1000;
  const size_t room = entries_max == 0 ? SIZE_MAX : entries_max;
  Page page = {{}, token};
  const auto ask = [&](auto request) {
    AddTag(*request.mutable_filter()->mutable_tags(), kInstanceTag, instance_);
    if (!tag.name().empty()) *request.mutable_filter()->add_tags() = tag;
    request.set_page(page.next_token);
    request.set_page_size(std::min(kAskedAtOnce, room - page.entries.size()));
    return cluster_.Call(request);
  };
  do {
    const absl::StatusOr<VolumeListAnswer> some =
        kind == Kind::kSnapshot ? ask(SnapshotListRequest()) : ask(VolumeListRequest());
    if (absl::IsInvalidArgument(some.status())) {
      return absl::AbortedError("starting_token is invalid: list from the beginning");
    }
    if (!some.ok()) return some.status();
    for (const VolumeInfoAnswer& info : some->volumes()) {
      if (!info.volume().deleted()) page.entries.push_back(info.volume());
    }
    page.next_token = some->next_page();
  } while (!page.next_token.empty() && page.entries.size() < room);
  return page;
}

absl::Status Inventory::Delete(const std::string& id, Kind kind) const {
  absl::Status status = Find(id, kind).status();
  if (status.ok()) {
    VolumeDeleteRequest request;
    request.set_name("~" + id);
    request.set_snapshot(kind == Kind::kSnapshot);
    status = cluster_.Call(request).status();
  }
  return absl::IsNotFound(status) ? absl::OkStatus() : status;
}

}  // namespace storpool::csi
