#include "lib/csi/volumes.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/csi/parameters.h"

namespace storpool::csi {
namespace {

constexpr uint64_t kUsualBytes = uint64_t{1} << 30;

bool Allows(const Topology& topology, const std::string& cluster) {
  const auto segment = topology.segments().find(kTopologyKey);
  return segment == topology.segments().end() || segment->second == cluster;
}

// The one that is named, or the only one there is.
absl::StatusOr<TemplateInfo> TemplateFor(Cluster& cluster, const std::string& name) {
  const absl::StatusOr<TemplateListAnswer> all = cluster.Call(TemplateListRequest());
  if (!all.ok()) return all.status();
  std::vector<std::string> names;
  for (const TemplateInfo& info : all->templates()) {
    if (name.empty() ? all->templates_size() == 1 : info.template_().name() == name) return info;
    names.push_back(info.template_().name());
  }
  return absl::InvalidArgumentError(
      absl::StrCat("the parameter template of the storage class must be one of the cluster's: ",
                   names.empty() ? "it has none" : absl::StrJoin(names, ", ")));
}

absl::Status CheckIsAsAsked(const storpool::Volume& volume, const CreateVolumeRequest& request,
                            const StorageClass& wanted) {
  const auto size = static_cast<int64_t>(volume.size_bytes());
  const CapacityRange& range = request.capacity_range();
  const VolumeContentSource& source = request.volume_content_source();
  std::string other;
  if (size < range.required_bytes() || (range.limit_bytes() != 0 && size > range.limit_bytes())) {
    other = absl::StrCat(size, " bytes");
  } else if (!wanted.template_name.empty() && volume.template_name() != wanted.template_name) {
    other = "template " + volume.template_name();
  } else if (TagOf(volume, kFromSnapshotTag) != source.snapshot().snapshot_id() ||
             TagOf(volume, kFromVolumeTag) != source.volume().volume_id()) {
    other = "another source";
  }
  return other.empty() ? absl::OkStatus()
                       : absl::AlreadyExistsError(
                             absl::StrCat("volume ", volume.name(), " exists with ", other));
}

// Returns the source, which has size 0 if there is none.
absl::StatusOr<storpool::Volume> TakeSource(const Inventory& inventory,
                                            const VolumeContentSource& source,
                                            VolumeCreateRequest& create) {
  if (!source.has_snapshot() && !source.has_volume()) return storpool::Volume();
  const bool is_snapshot = source.has_snapshot();
  const std::string& id =
      is_snapshot ? source.snapshot().snapshot_id() : source.volume().volume_id();
  auto found =
      inventory.Find(id, is_snapshot ? Inventory::Kind::kSnapshot : Inventory::Kind::kVolume);
  if (!found.ok()) return found.status();
  is_snapshot ? create.set_parent("~" + id) : create.set_base_on("~" + id);
  AddTag(*create.mutable_tags(), is_snapshot ? kFromSnapshotTag : kFromVolumeTag, id);
  return found;
}

// mkfs.xfs refuses a smaller device, and mke2fs would omit the journal.
uint64_t SmallestBytesFor(const VolumeCapability& capability) {
  if (!capability.has_mount()) return 0;
  return uint64_t{capability.mount().fs_type() == "xfs" ? 300u : 8u} << 20;
}

absl::StatusOr<uint64_t> SizeFor(const CreateVolumeRequest& request,
                                 const storpool::Volume& source) {
  const CapacityRange& range = request.capacity_range();
  absl::StatusOr<uint64_t> asked =
      SizeWithin(range, source.size_bytes() == 0 ? kUsualBytes : source.size_bytes());
  if (!asked.ok()) return asked;
  // A size below the source's claim stays as it is, and metadata refuses it.
  if (*asked < ClaimedBytes(source)) return asked;
  uint64_t size = std::max(*asked, source.size_bytes());
  for (const VolumeCapability& one : request.volume_capabilities())
    size = std::max(size, SmallestBytesFor(one));
  if (range.limit_bytes() == 0 || size <= static_cast<uint64_t>(range.limit_bytes())) return size;
  return absl::OutOfRangeError(absl::StrCat("the volume's file system or source needs ", size,
                                            " bytes: raise the limit of ", range.limit_bytes()));
}

absl::Status Make(const Inventory& inventory, const std::string& name,
                  const CreateVolumeRequest& request, const StorageClass& wanted) {
  VolumeCreateRequest create;
  create.set_name(name);
  const auto source = TakeSource(inventory, request.volume_content_source(), create);
  if (!source.ok()) return source.status();
  if (source->size_bytes() == 0 || !wanted.template_name.empty()) {
    const absl::StatusOr<TemplateInfo> chosen =
        TemplateFor(inventory.cluster(), wanted.template_name);
    if (!chosen.ok()) return chosen.status();
    create.set_template_name(chosen->template_().name());
  }
  const absl::StatusOr<uint64_t> size = SizeFor(request, *source);
  if (!size.ok()) return size.status();
  create.set_size_bytes(*size);
  AddTag(*create.mutable_tags(), kPaddingTag,
         Padding(*size, request.capacity_range().required_bytes()));
  *create.mutable_limits() = wanted.limits;
  AddTag(*create.mutable_tags(), kInstanceTag, inventory.instance());
  if (!wanted.claim.empty()) AddTag(*create.mutable_tags(), kClaimTag, wanted.claim);
  const absl::Status made = inventory.cluster().Call(create).status();
  return absl::IsAlreadyExists(made) ? absl::OkStatus() : made;
}

}  // namespace

Volume VolumeOf(const storpool::Volume& volume) {
  Volume shown;
  const std::string& id = volume.global_id();
  shown.set_volume_id(id);
  shown.set_capacity_bytes(static_cast<int64_t>(volume.size_bytes()));
  *shown.add_accessible_topology() = TopologyOf(id.substr(0, id.rfind('.')));
  if (const std::string from = TagOf(volume, kFromSnapshotTag); !from.empty()) {
    shown.mutable_content_source()->mutable_snapshot()->set_snapshot_id(from);
  }
  if (const std::string from = TagOf(volume, kFromVolumeTag); !from.empty()) {
    shown.mutable_content_source()->mutable_volume()->set_volume_id(from);
  }
  return shown;
}

absl::StatusOr<VolumeResponse> CreateVolume(const Inventory& inventory,
                                            const CreateVolumeRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"name", !request.name().empty()},
                              {"volume_capabilities", !request.volume_capabilities().empty()}}));
  for (const VolumeCapability& one : request.volume_capabilities())
    SP_RETURN_IF_ERROR(CheckCapability(one));
  absl::StatusOr<StorageClass> wanted = ReadStorageClass(request.parameters());
  if (!wanted.ok()) return wanted.status();
  SP_RETURN_IF_ERROR(ReadAttributes(request.mutable_parameters(), wanted->limits));
  const absl::StatusOr<std::string> cluster = inventory.cluster().Name();
  if (!cluster.ok()) return cluster.status();
  const auto& requisite = request.accessibility_requirements().requisite();
  if (!requisite.empty() &&
      std::ranges::none_of(requisite, [&](const Topology& one) { return Allows(one, *cluster); })) {
    return absl::ResourceExhaustedError(
        absl::StrCat("none of the requested nodes is a client of cluster ", *cluster));
  }
  // First by its name: source or template may be gone since an answer was lost.
  SP_ASSIGN_OR_RETURN(const std::string name, inventory.NameFor(request.name()));
  absl::StatusOr<storpool::Volume> volume = inventory.FindNamed(name, Inventory::Kind::kVolume);
  if (absl::IsNotFound(volume.status())) {
    SP_RETURN_IF_ERROR(Make(inventory, name, request, *wanted));
    volume = inventory.FindNamed(name, Inventory::Kind::kVolume);
  }
  if (absl::IsNotFound(volume.status()))
    return absl::AbortedError(absl::StrCat("volume ", name, " is still being created"));
  if (!volume.ok()) return volume.status();
  SP_RETURN_IF_ERROR(CheckIsAsAsked(*volume, request, *wanted));
  VolumeResponse response;
  *response.mutable_volume() = VolumeOf(*volume);
  if (!wanted->mkfs_options.empty())
    (*response.mutable_volume()->mutable_volume_context())[kMkfsOptionsKey] = wanted->mkfs_options;
  return response;
}

absl::StatusOr<Nothing> DeleteVolume(const Inventory& inventory, const VolumeRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"volume_id", !request.volume_id().empty()}}));
  SP_RETURN_IF_ERROR(inventory.Delete(request.volume_id(), Inventory::Kind::kVolume));
  return Nothing();
}

absl::StatusOr<ControllerExpandVolumeResponse> ExpandVolume(
    const Inventory& inventory, const ControllerExpandVolumeRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"volume_id", !request.volume_id().empty()},
                              {"capacity_range", request.has_capacity_range()}}));
  const auto volume = inventory.Find(request.volume_id(), Inventory::Kind::kVolume);
  if (!volume.ok()) return volume.status();
  const absl::StatusOr<uint64_t> size = SizeWithin(request.capacity_range(), volume->size_bytes());
  if (!size.ok()) return size.status();
  if (*size > volume->size_bytes()) {
    VolumeUpdateRequest update;
    update.set_name("~" + request.volume_id());
    update.set_size_bytes(*size);
    AddTag(*update.mutable_tags(), kPaddingTag,
           Padding(*size, request.capacity_range().required_bytes()));
    SP_RETURN_IF_ERROR(inventory.cluster().Call(update).status());
  }
  ControllerExpandVolumeResponse response;
  response.set_capacity_bytes(static_cast<int64_t>(std::max(*size, volume->size_bytes())));
  response.set_node_expansion_required(!request.volume_capability().has_block());
  return response;
}

absl::StatusOr<Nothing> ModifyVolume(const Inventory& inventory,
                                     const ControllerModifyVolumeRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"volume_id", !request.volume_id().empty()}}));
  SP_RETURN_IF_ERROR(inventory.Find(request.volume_id(), Inventory::Kind::kVolume).status());
  VolumeUpdateRequest update;
  update.set_name("~" + request.volume_id());
  SP_RETURN_IF_ERROR(ReadAttributes(request.mutable_parameters(), *update.mutable_limits()));
  if (update.limits().ByteSizeLong() > 0)
    SP_RETURN_IF_ERROR(inventory.cluster().Call(update).status());
  return Nothing();
}

absl::StatusOr<ValidateVolumeCapabilitiesResponse> ValidateCapabilities(
    const Inventory& inventory, const ValidateVolumeCapabilitiesRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"volume_id", !request.volume_id().empty()},
                              {"volume_capabilities", !request.volume_capabilities().empty()}}));
  SP_RETURN_IF_ERROR(inventory.Find(request.volume_id(), Inventory::Kind::kVolume).status());
  absl::Status fits;
  for (const VolumeCapability& one : request.volume_capabilities())
    fits.Update(CheckCapability(one));
  ValidateVolumeCapabilitiesResponse response;
  response.set_message(std::string(fits.message()));
  if (fits.ok())
    *response.mutable_confirmed()->mutable_volume_capabilities() = request.volume_capabilities();
  return response;
}

absl::StatusOr<GetCapacityResponse> GetCapacity(const Inventory& inventory,
                                                const GetCapacityRequest& request) {
  const absl::StatusOr<StorageClass> wanted = ReadStorageClass(request.parameters());
  if (!wanted.ok()) return wanted.status();
  const absl::StatusOr<std::string> cluster = inventory.cluster().Name();
  if (!cluster.ok()) return cluster.status();
  GetCapacityResponse response;
  if (!Allows(request.accessible_topology(), *cluster)) return response;
  const absl::StatusOr<TemplateInfo> chosen =
      TemplateFor(inventory.cluster(), wanted->template_name);
  if (!chosen.ok()) return chosen.status();
  response.set_available_capacity(static_cast<int64_t>(chosen->free_bytes()));
  response.mutable_maximum_volume_size()->set_value(kVolumeBytesMax);  // They are thin.
  return response;
}

}  // namespace storpool::csi
