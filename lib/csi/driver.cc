#include "lib/csi/driver.h"

#include <type_traits>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/csi/publishing.h"
#include "lib/csi/snapshots.h"
#include "lib/csi/volumes.h"

namespace storpool::csi {
namespace {

// The numbers of the specification.
enum PluginCan {
  kController = 1,
  kTopology = 2,
  kGroupController = 3,
  kSnapshotMetadata = 4,
  kGrowOnline = 1
};
enum ControllerCan {
  kCreateVolume = 1,
  kPublish = 2,
  kListVolumes = 3,
  kGetCapacity = 4,
  kCreateSnapshot = 5,
  kListSnapshots = 6,
  kClone = 7,
  kPublishReadOnly = 8,
  kExpand = 9,
  kListNodes = 10,
  kGetVolume = 12,
  kSeveralPods = 13,
  kModify = 14,
  kGetSnapshot = 15,
  kGetHealth = 16,
  kListHealth = 17,
  kCreateGroup = 1,
};
enum NodeCan {
  kStage = 1,
  kGetStats = 2,
  kGrow = 3,
  kServeSeveralPods = 5,
  kGetVolumeHealth = 7,
  kGetStorageHealth = 8
};

CapabilitiesResponse Can(std::initializer_list<int> types) {
  CapabilitiesResponse response;
  for (const int type : types) response.add_capabilities()->mutable_rpc()->set_type(type);
  return response;
}

template <class Response>
auto Always(const Response& response) {
  return [response](const Nothing&) { return absl::StatusOr<Response>(response); };
}

absl::Status Garbled() {
  return absl::InvalidArgumentError("the request cannot be parsed for this method");
}

// Controller and node service may run in one process, and are not in each other's way.
std::string AtNode(const std::string& volume_id) { return volume_id + " on this node"; }

}  // namespace

template <class Request, class Answer, class Subject>
void Driver::Add(const std::string& path, const Answer& answer, Subject subject) {
  methods_["/csi.v1." + path] = [=, this](const std::string& bytes, const Send& send) {
    Request request;
    if (!request.ParseFromString(bytes)) return Garbled();
    std::string claimed;
    if constexpr (!std::is_null_pointer_v<Subject>) claimed = std::invoke(subject, request);
    if (!claimed.empty() && !claims_.Take(claimed)) {
      return absl::AbortedError(absl::StrCat("another operation is in progress on ", claimed));
    }
    const auto response = answer(request);
    if (!claimed.empty()) claims_.Release(claimed);
    if (response.ok()) send(response->SerializeAsString());
    return response.status();
  };
}

Driver::Driver(std::string version, const Inventory* inventory, const NodeService* node,
               Claims& claims, env::LogSink& log)
    : node_(node), claims_(claims), log_(log) {
  AddIdentity(std::move(version));
  if (inventory != nullptr) {
    AddController(*inventory);
    AddSnapshots(*inventory);
  }
  if (node != nullptr) AddNode(*node);
}

// The same wherever it runs, as the specification wants it.
void Driver::AddIdentity(std::string version) {
  GetPluginInfoResponse info;
  info.set_name(kDriverName);
  info.set_vendor_version(std::move(version));
  Add<Nothing>("Identity/GetPluginInfo", Always(info));
  CapabilitiesResponse can = Can({kController, kTopology, kGroupController, kSnapshotMetadata});
  can.add_capabilities()->mutable_volume_expansion()->set_type(kGrowOnline);
  Add<Nothing>("Identity/GetPluginCapabilities", Always(can));
  // Also without metadata or client: a restart of this process would bring neither back.
  ProbeResponse ready;
  ready.mutable_ready()->set_value(true);
  Add<Nothing>("Identity/Probe", Always(ready));
}

void Driver::AddController(const Inventory& inventory) {
  const auto with = [&inventory](auto call) { return std::bind_front(call, std::cref(inventory)); };
  const auto volume = [](const auto& request) { return request.volume_id(); };
  Add<Nothing>(
      "Controller/ControllerGetCapabilities",
      Always(Can({kCreateVolume, kPublish, kListVolumes, kGetCapacity, kCreateSnapshot,
                  kListSnapshots, kClone, kPublishReadOnly, kExpand, kListNodes, kGetVolume,
                  kSeveralPods, kModify, kGetSnapshot, kGetHealth, kListHealth})));
  Add<CreateVolumeRequest>("Controller/CreateVolume", with(CreateVolume),
                           &CreateVolumeRequest::name);
  Add<VolumeRequest>("Controller/DeleteVolume", with(DeleteVolume), volume);
  Add<ControllerPublishVolumeRequest>("Controller/ControllerPublishVolume", with(Publish), volume);
  Add<ControllerUnpublishVolumeRequest>("Controller/ControllerUnpublishVolume", with(Unpublish),
                                        volume);
  Add<ControllerExpandVolumeRequest>("Controller/ControllerExpandVolume", with(ExpandVolume),
                                     volume);
  Add<ControllerModifyVolumeRequest>("Controller/ControllerModifyVolume", with(ModifyVolume),
                                     volume);
  Add<ValidateVolumeCapabilitiesRequest>("Controller/ValidateVolumeCapabilities",
                                         with(ValidateCapabilities));
  Add<GetCapacityRequest>("Controller/GetCapacity", with(GetCapacity));
  Add<VolumeRequest>("Controller/ControllerGetVolume", with(GetVolume));
  Add<ListRequest>("Controller/ListVolumes", with(ListVolumes));
  Add<VolumeRequest>("Controller/ControllerGetVolumeHealth", with(GetVolumeHealth));
  Add<ListRequest>("Controller/ControllerListVolumeHealth", with(ListVolumeHealth));
}

void Driver::AddSnapshots(const Inventory& inventory) {
  const auto with = [&inventory](auto call) { return std::bind_front(call, std::cref(inventory)); };
  Add<CreateSnapshotRequest>("Controller/CreateSnapshot", with(CreateSnapshot),
                             &CreateSnapshotRequest::name);
  Add<SnapshotRequest>("Controller/DeleteSnapshot", with(DeleteSnapshot),
                       &SnapshotRequest::snapshot_id);
  Add<SnapshotRequest>("Controller/GetSnapshot", with(GetSnapshot));
  Add<ListSnapshotsRequest>("Controller/ListSnapshots", with(ListSnapshots));
  Add<Nothing>("GroupController/GroupControllerGetCapabilities", Always(Can({kCreateGroup})));
  Add<CreateVolumeGroupSnapshotRequest>("GroupController/CreateVolumeGroupSnapshot",
                                        with(CreateGroup), &CreateVolumeGroupSnapshotRequest::name);
  Add<GroupSnapshotRequest>("GroupController/DeleteVolumeGroupSnapshot", with(DeleteGroup),
                            &GroupSnapshotRequest::group_snapshot_id);
  Add<GroupSnapshotRequest>("GroupController/GetVolumeGroupSnapshot", with(GetGroup));
  const auto stream = [&inventory](const auto& example, auto call) -> Method {
    return [&inventory, example, call](const std::string& bytes, const Send& send) {
      auto request = example;
      if (!request.ParseFromString(bytes)) return Garbled();
      return call(inventory, request, [&](const GetMetadataResponse& blocks) {
        return send(blocks.SerializeAsString());
      });
    };
  };
  methods_["/csi.v1.SnapshotMetadata/GetMetadataAllocated"] =
      stream(GetMetadataAllocatedRequest(), SendAllocated);
  methods_["/csi.v1.SnapshotMetadata/GetMetadataDelta"] =
      stream(GetMetadataDeltaRequest(), SendDelta);
}

void Driver::AddNode(const NodeService& node) {
  const auto with = [&node](auto call) { return std::bind_front(call, &node); };
  const auto volume = [](const auto& request) { return AtNode(request.volume_id()); };
  Add<Nothing>("Node/NodeGetCapabilities", Always(Can({kStage, kGetStats, kGrow, kServeSeveralPods,
                                                       kGetVolumeHealth, kGetStorageHealth})));
  const auto stage = [this, &node](const NodeStageVolumeRequest& request) {
    Sweep();  // A dead device's number may go to this volume.
    return node.Stage(request);
  };
  Add<NodeStageVolumeRequest>("Node/NodeStageVolume", stage, volume);
  Add<VolumePathRequest>("Node/NodeUnstageVolume", with(&NodeService::Unstage), volume);
  Add<NodePublishVolumeRequest>("Node/NodePublishVolume", with(&NodeService::Publish), volume);
  Add<VolumePathRequest>("Node/NodeUnpublishVolume", with(&NodeService::Unpublish), volume);
  Add<NodeExpandVolumeRequest>("Node/NodeExpandVolume", with(&NodeService::Expand), volume);
  // It may hang with its device, and kubelet goes on asking: no thread is spent on that.
  Add<VolumePathRequest>("Node/NodeGetVolumeStats", with(&NodeService::GetStats),
                         &VolumePathRequest::path);
  Add<VolumeRequest>("Node/NodeGetVolumeHealth", with(&NodeService::GetVolumeHealth));
  Add<Nothing>("Node/NodeGetStorageHealth", with(&NodeService::GetStorageHealth));
  Add<Nothing>("Node/NodeGetInfo", with(&NodeService::GetInfo));
}

absl::Status Driver::Serve(const std::string& method, const std::string& request,
                           const Send& send) const {
  const auto found = methods_.find(method);
  if (found == methods_.end()) {
    return absl::UnimplementedError(
        absl::StrCat("this process does not serve ", method, "; see --services"));
  }
  absl::Status status = found->second(request, send);
  log_.Log(status.ok() ? env::LogLevel::kDebug : env::LogLevel::kWarning, "csi",
           absl::StrCat(method.substr(method.rfind('/') + 1), ": ", status.ToString()));
  return status;
}

void Driver::Sweep() const {
  if (node_ == nullptr) return;
  const absl::StatusOr<std::set<std::string>> dead = node_->FindDead();
  absl::Status status = dead.status();
  for (const std::string& id : dead.value_or(std::set<std::string>())) {
    if (!claims_.Take(AtNode(id))) continue;
    status.Update(node_->Sweep(id));
    claims_.Release(AtNode(id));
  }
  if (!status.ok())
    log_.Log(env::LogLevel::kWarning, "csi",
             absl::StrCat("stale mounts may remain: ", status.message()));
}

}  // namespace storpool::csi
