#include "lib/csi/snapshots.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/csi/parameters.h"

namespace storpool::csi {
namespace {

constexpr Inventory::Kind kSnapshots = Inventory::Kind::kSnapshot;

Snapshot SnapshotOf(const storpool::Volume& snapshot) {
  Snapshot shown;
  shown.set_snapshot_id(snapshot.global_id());
  shown.set_source_volume_id(TagOf(snapshot, kFromVolumeTag));
  shown.set_size_bytes(static_cast<int64_t>(ClaimedBytes(snapshot)));
  shown.mutable_creation_time()->set_seconds(snapshot.created_seconds());
  shown.set_ready_to_use(true);
  return shown;
}

absl::Status AddToGroup(const Inventory& inventory, const std::string& volume_id,
                        const std::string& name, SnapshotCreateRequest& create) {
  const auto volume = inventory.Find(volume_id, Inventory::Kind::kVolume);
  if (!volume.ok()) return volume.status();
  SnapshotCreateRequest::One& one = *create.add_volumes();
  one.set_volume("~" + volume_id);
  one.set_name(name);
  AddTag(*one.mutable_tags(), kInstanceTag, inventory.instance());
  AddTag(*one.mutable_tags(), kFromVolumeTag, volume_id);
  AddTag(*one.mutable_tags(), kPaddingTag, TagOf(*volume, kPaddingTag));
  return absl::OkStatus();
}

// A name that is taken is looked at by the caller.
absl::Status Take(const Inventory& inventory, const SnapshotCreateRequest& create) {
  const absl::Status made = inventory.cluster().Call(create).status();
  return absl::IsAlreadyExists(made) ? absl::OkStatus() : made;
}

absl::Status StillBeingMade(const std::string& name) {
  return absl::AbortedError(absl::StrCat("snapshot ", name, " is still being created"));
}

Tag TagLike(const std::string& name, const std::string& value) {
  Tag tag;
  tag.set_name(name);
  tag.set_value(value);
  return tag;
}

// kNotFound if it has no member.
absl::StatusOr<GroupSnapshotResponse> FindGroup(const Inventory& inventory, const std::string& id) {
  const auto members = inventory.List(kSnapshots, TagLike(kGroupTag, id), 0, "");
  if (!members.ok()) return members.status();
  if (members->entries.empty()) return absl::NotFoundError("there is no such group of snapshots");
  GroupSnapshotResponse response;
  GroupSnapshotResponse::Group& group = *response.mutable_group_snapshot();
  group.set_group_snapshot_id(id);
  group.set_ready_to_use(true);
  for (const storpool::Volume& member : members->entries)
    *group.add_snapshots() = SnapshotOf(member);
  *group.mutable_creation_time() = group.snapshots(0).creation_time();
  return response;
}

absl::Status SendChanges(const Inventory& inventory, const std::string& since_id,
                         const std::string& id, int64_t offset_bytes, int32_t results_max,
                         const SendBlocks& send) {
  if (results_max < 0) return absl::InvalidArgumentError("max_results is negative");
  const auto snapshot = inventory.Find(id, kSnapshots);
  if (!snapshot.ok()) return snapshot.status();
  if (offset_bytes < 0 || static_cast<uint64_t>(offset_bytes) > snapshot->size_bytes()) {
    return absl::OutOfRangeError(
        absl::StrCat("starting_offset is not within ", snapshot->size_bytes(), " bytes"));
  }
  SnapshotChangesRequest request;
  if (!since_id.empty()) {
    SP_RETURN_IF_ERROR(inventory.Find(since_id, kSnapshots).status());
    request.set_since("~" + since_id);
  }
  request.set_snapshot("~" + id);
  request.set_offset_bytes(offset_bytes);
  GetMetadataResponse blocks;
  blocks.set_block_metadata_type(GetMetadataResponse::VARIABLE_LENGTH);
  blocks.set_volume_capacity_bytes(static_cast<int64_t>(snapshot->size_bytes()));
  constexpr int kBlocksAtOnce = 4096;
  const int most = results_max == 0 ? kBlocksAtOnce : std::min(results_max, kBlocksAtOnce);
  const absl::Status gone = absl::CancelledError("the caller has gone");
  while (request.offset_bytes() < snapshot->size_bytes()) {
    const absl::StatusOr<SnapshotChangesAnswer> page = inventory.cluster().Call(request);
    if (!page.ok()) return page.status();
    for (const SnapshotChangesAnswer::Range& range : page->ranges()) {
      if (blocks.block_metadata_size() == most) {
        if (!send(blocks)) return gone;
        blocks.clear_block_metadata();
      }
      GetMetadataResponse::Block& block = *blocks.add_block_metadata();
      block.set_byte_offset(static_cast<int64_t>(range.offset_bytes()));
      block.set_size_bytes(static_cast<int64_t>(range.size_bytes()));
    }
    request.set_offset_bytes(page->next_offset_bytes());
  }
  return send(blocks) ? absl::OkStatus() : gone;
}

}  // namespace

absl::StatusOr<SnapshotResponse> CreateSnapshot(const Inventory& inventory,
                                                const CreateSnapshotRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"name", !request.name().empty()},
                              {"source_volume_id", !request.source_volume_id().empty()}}));
  SP_RETURN_IF_ERROR(CheckSnapshotClass(request.parameters()));
  SP_ASSIGN_OR_RETURN(const std::string name, inventory.NameFor(request.name()));
  absl::StatusOr<storpool::Volume> snapshot = inventory.FindNamed(name, kSnapshots);
  if (absl::IsNotFound(snapshot.status())) {
    SnapshotCreateRequest create;
    SP_RETURN_IF_ERROR(AddToGroup(inventory, request.source_volume_id(), name, create));
    SP_RETURN_IF_ERROR(Take(inventory, create));
    snapshot = inventory.FindNamed(name, kSnapshots);
  }
  if (!snapshot.ok())
    return absl::IsNotFound(snapshot.status()) ? StillBeingMade(name) : snapshot.status();
  if (TagOf(*snapshot, kFromVolumeTag) != request.source_volume_id()) {
    return absl::AlreadyExistsError(
        absl::StrCat("snapshot ", name, " already exists for another volume"));
  }
  SnapshotResponse response;
  *response.mutable_snapshot() = SnapshotOf(*snapshot);
  return response;
}

absl::StatusOr<Nothing> DeleteSnapshot(const Inventory& inventory, const SnapshotRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"snapshot_id", !request.snapshot_id().empty()}}));
  SP_RETURN_IF_ERROR(inventory.Delete(request.snapshot_id(), kSnapshots));
  return Nothing();
}

absl::StatusOr<SnapshotResponse> GetSnapshot(const Inventory& inventory,
                                             const SnapshotRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"snapshot_id", !request.snapshot_id().empty()}}));
  const auto snapshot = inventory.Find(request.snapshot_id(), kSnapshots);
  if (!snapshot.ok()) return snapshot.status();
  SnapshotResponse response;
  *response.mutable_snapshot() = SnapshotOf(*snapshot);
  return response;
}

absl::StatusOr<ListSnapshotsResponse> ListSnapshots(const Inventory& inventory,
                                                    const ListSnapshotsRequest& request) {
  ListSnapshotsResponse response;
  const std::string& source = request.source_volume_id();
  if (!request.snapshot_id().empty()) {
    const auto one = inventory.Find(request.snapshot_id(), kSnapshots);
    if (!one.ok() && !absl::IsNotFound(one.status())) return one.status();
    if (one.ok() && (source.empty() || TagOf(*one, kFromVolumeTag) == source)) {
      *response.add_entries()->mutable_snapshot() = SnapshotOf(*one);
    }
    return response;
  }
  const auto page =
      inventory.List(kSnapshots, source.empty() ? Tag() : TagLike(kFromVolumeTag, source),
                     request.max_entries(), request.starting_token());
  if (!page.ok()) return page.status();
  for (const storpool::Volume& one : page->entries)
    *response.add_entries()->mutable_snapshot() = SnapshotOf(one);
  response.set_next_token(page->next_token);
  return response;
}

absl::StatusOr<GroupSnapshotResponse> CreateGroup(const Inventory& inventory,
                                                  const CreateVolumeGroupSnapshotRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"name", !request.name().empty()},
                              {"source_volume_ids", !request.source_volume_ids().empty()}}));
  SP_RETURN_IF_ERROR(CheckSnapshotClass(request.parameters()));
  SP_ASSIGN_OR_RETURN(const std::string name, inventory.NameFor(request.name()));
  const std::set<std::string> volumes(request.source_volume_ids().begin(),
                                      request.source_volume_ids().end());
  absl::StatusOr<GroupSnapshotResponse> group = FindGroup(inventory, name);
  if (absl::IsNotFound(group.status())) {
    SnapshotCreateRequest create;
    create.set_group(true);
    AddTag(*create.mutable_tags(), kGroupTag, name);
    for (const std::string& id : volumes) {
      SP_RETURN_IF_ERROR(
          AddToGroup(inventory, id, absl::StrCat(name, "-", create.volumes_size() + 1), create));
    }
    SP_RETURN_IF_ERROR(Take(inventory, create));
    group = FindGroup(inventory, name);
  }
  if (!group.ok()) return absl::IsNotFound(group.status()) ? StillBeingMade(name) : group.status();
  std::set<std::string> found;
  for (const Snapshot& member : group->group_snapshot().snapshots())
    found.insert(member.source_volume_id());
  if (found == volumes) return group;
  return absl::AlreadyExistsError(
      absl::StrCat("the group ", name, " already exists for other volumes"));
}

absl::StatusOr<GroupSnapshotResponse> GetGroup(const Inventory& inventory,
                                               const GroupSnapshotRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"group_snapshot_id", !request.group_snapshot_id().empty()}}));
  absl::StatusOr<GroupSnapshotResponse> group = FindGroup(inventory, request.group_snapshot_id());
  if (!group.ok() || request.snapshot_ids().empty()) return group;
  for (const Snapshot& member : group->group_snapshot().snapshots()) {
    if (std::ranges::count(request.snapshot_ids(), member.snapshot_id()) > 0) continue;
    return absl::InvalidArgumentError(absl::StrCat("the group has snapshot ", member.snapshot_id(),
                                                   ", which snapshot_ids lacks"));
  }
  return group;
}

absl::StatusOr<Nothing> DeleteGroup(const Inventory& inventory,
                                    const GroupSnapshotRequest& request) {
  const absl::StatusOr<GroupSnapshotResponse> group = GetGroup(inventory, request);
  if (absl::IsNotFound(group.status())) return Nothing();
  if (!group.ok()) return group.status();
  for (const Snapshot& member : group->group_snapshot().snapshots()) {
    SP_RETURN_IF_ERROR(inventory.Delete(member.snapshot_id(), kSnapshots));
  }
  return Nothing();
}

absl::Status SendAllocated(const Inventory& inventory, const GetMetadataAllocatedRequest& request,
                           const SendBlocks& send) {
  SP_RETURN_IF_ERROR(Require({{"snapshot_id", !request.snapshot_id().empty()}}));
  return SendChanges(inventory, "", request.snapshot_id(), request.starting_offset(),
                     request.max_results(), send);
}

absl::Status SendDelta(const Inventory& inventory, const GetMetadataDeltaRequest& request,
                       const SendBlocks& send) {
  SP_RETURN_IF_ERROR(Require({{"base_snapshot_id", !request.base_snapshot_id().empty()},
                              {"target_snapshot_id", !request.target_snapshot_id().empty()}}));
  return SendChanges(inventory, request.base_snapshot_id(), request.target_snapshot_id(),
                     request.starting_offset(), request.max_results(), send);
}

}  // namespace storpool::csi
