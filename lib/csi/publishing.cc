#include "lib/csi/publishing.h"

#include <map>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/csi/volumes.h"
#include "lib/csi/words.h"
#include "lib/model/cluster_level.h"

namespace storpool::csi {
namespace {

// A node that has unstaged needs a fraction of it. One that has not is given up by Kubernetes.
constexpr uint32_t kPlainDetachSeconds = 2;

// A node's id is the number of its client.
absl::StatusOr<uint32_t> ClientOf(const std::string& node_id) {
  uint32_t client = 0;
  if (absl::SimpleAtoi(node_id, &client) && client != 0) return client;
  return absl::NotFoundError("no such node id; node ids are client ids");
}

absl::Status Detach(Cluster& cluster, const std::string& volume_id, uint32_t client) {
  DetachRequest detach;
  detach.set_volume("~" + volume_id);
  detach.set_client(client);
  detach.set_all(client == 0);
  ClientStatusRequest how;
  how.set_client(client);
  const absl::StatusOr<ClientStatusAnswer> clients = cluster.Call(how);
  // A project does not see a host that has left it.
  if (!clients.ok() && !absl::IsNotFound(clients.status())) return clients.status();
  if (!clients.ok() || clients->clients_size() != 1 || clients->clients(0).status() != "down") {
    detach.set_timeout_seconds(kPlainDetachSeconds);
    const absl::Status plain = cluster.Call(detach).status();
    if (!absl::IsFailedPrecondition(plain) && !absl::IsAborted(plain)) return plain;
  }
  detach.clear_timeout_seconds();
  detach.set_force(true);
  return cluster.Call(detach).status();
}

absl::Status SetReplayer(Cluster& cluster, const storpool::Volume& volume,
                         const std::string& client) {
  if (TagOf(volume, kReplayerTag) == client) return absl::OkStatus();
  VolumeUpdateRequest update;
  update.set_name("~" + volume.global_id());
  AddTag(*update.mutable_tags(), kReplayerTag, client);
  return cluster.Call(update).status();
}

// A file system that was not unmounted, as in a clone of a live volume, has synced data in its
// journal, and replaying that takes a writable device. So one reader at a time, the replayer, is
// attached read-write; it still mounts read-only. A tag tells it from a writer, and is set first so
// that a repeated call decides the same.
absl::Status AllowJournalReplay(Cluster& cluster, const storpool::Volume& volume,
                                bool reads_file_system, AttachRequest& attach) {
  const std::string replayer = TagOf(volume, kReplayerTag), self = absl::StrCat(attach.client());
  if (!reads_file_system && replayer.empty()) return absl::OkStatus();
  AttachListRequest list;
  list.set_volume(attach.volume());
  const absl::StatusOr<AttachListAnswer> listed = cluster.Call(list);
  if (!listed.ok()) return listed.status();
  std::set<std::string> writers;
  bool is_attached = false;
  for (const Attachment& one : listed->attachments()) {
    if (one.rights() == READ_WRITE) writers.insert(absl::StrCat(one.client()));
    is_attached = is_attached || one.client() == attach.client();
  }
  if (!writers.contains(replayer)) {
    const bool replays = reads_file_system && writers.empty() && !is_attached;
    if (replays) attach.set_rights(READ_WRITE);
    return SetReplayer(cluster, volume, replays ? self : "");
  }
  if (replayer != self) {
    if (attach.rights() == READ_ONLY && writers.size() == 1) attach.set_exclusive(false);
  } else if (reads_file_system) {
    attach.set_rights(READ_WRITE);
  } else {
    return absl::AlreadyExistsError(absl::StrCat(
        "volume ", volume.global_id(), " is published read-only on this node; unpublish it first"));
  }
  return absl::OkStatus();
}

// Of one volume, or of all. One that is being taken away is still had.
absl::Status AddNodes(Cluster& cluster, const std::string& volume,
                      const std::map<std::string, VolumeResponse*>& by_id) {
  AttachListRequest request;
  request.set_volume(volume);
  request.set_page_size(4096);
  do {
    const absl::StatusOr<AttachListAnswer> some = cluster.Call(request);
    if (!some.ok()) return some.status();
    for (const Attachment& attachment : some->attachments()) {
      const auto found = by_id.find(attachment.global_id());
      if (found != by_id.end())
        found->second->mutable_status()->add_published_node_ids(absl::StrCat(attachment.client()));
    }
    request.set_page(some->next_page());
  } while (!request.page().empty());
  return absl::OkStatus();
}

VolumeHealth HealthOf(const VolumeStatus& status) {
  VolumeHealth health;
  health.set_volume_id(status.global_id());
  if (status.chains_down() == 0 && status.chains_degraded() == 0 && status.chains_syncing() == 0)
    return health;
  VolumeHealth::Entry& entry = *health.add_health_statuses();
  entry.set_status(status.chains_down() > 0 ? VolumeHealth::INACCESSIBLE : VolumeHealth::DEGRADED);
  entry.set_reason(status.chains_down() > 0 ? "ChainsDown" : "MirrorMissing");
  entry.set_message(status.reason());
  return health;
}

}  // namespace

absl::StatusOr<ControllerPublishVolumeResponse> Publish(
    const Inventory& inventory, const ControllerPublishVolumeRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"volume_id", !request.volume_id().empty()},
                              {"node_id", !request.node_id().empty()},
                              {"volume_capability", request.has_volume_capability()}}));
  const VolumeCapability& capability = request.volume_capability();
  SP_RETURN_IF_ERROR(CheckCapability(capability));
  SP_RETURN_IF_ERROR(inventory.cluster().Name().status());
  const auto volume = inventory.Find(request.volume_id(), Inventory::Kind::kVolume);
  if (!volume.ok()) return volume.status();
  const absl::StatusOr<uint32_t> client = ClientOf(request.node_id());
  if (!client.ok()) return client.status();
  const VolumeCapability::Mode mode = capability.access_mode().mode();
  const bool reads = request.readonly() || IsOnlyRead(capability);
  AttachRequest attach;
  attach.set_volume("~" + request.volume_id());
  attach.set_client(*client);
  attach.set_rights(reads ? READ_ONLY : READ_WRITE);
  attach.set_exclusive(mode != VolumeCapability::MULTI_NODE_MULTI_WRITER &&
                       !(mode == VolumeCapability::MULTI_NODE_SINGLE_WRITER && reads));
  // The node service waits for the device: it may have to unmount a dead one first.
  attach.set_no_wait(true);
  const bool reads_file_system = reads && capability.has_mount();
  SP_RETURN_IF_ERROR(AllowJournalReplay(inventory.cluster(), *volume, reads_file_system, attach));
  if (attach.exclusive() && !reads) {
    const absl::StatusOr<ClusterLevelAnswer> level =
        inventory.cluster().Call(ClusterLevelRequest());
    if (!level.ok()) return level.status();
    attach.set_write_lock(level->level() >= model::kWriteLocksLevel);
  }
  const absl::StatusOr<AttachAnswer> attached = inventory.cluster().Call(attach);
  if (!attached.ok()) return attached.status();
  ControllerPublishVolumeResponse response;
  (*response.mutable_publish_context())[kFirstGenerationKey] =
      absl::StrCat(attached->first_generation());
  if (reads_file_system) (*response.mutable_publish_context())[kReadOnlyKey] = "true";
  return response;
}

absl::StatusOr<Nothing> Unpublish(const Inventory& inventory,
                                  const ControllerUnpublishVolumeRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"volume_id", !request.volume_id().empty()}}));
  const absl::StatusOr<uint32_t> client =
      request.node_id().empty() ? 0 : ClientOf(request.node_id());
  absl::Status status = client.status();
  if (status.ok()) status = inventory.Find(request.volume_id(), Inventory::Kind::kVolume).status();
  if (status.ok()) status = Detach(inventory.cluster(), request.volume_id(), *client);
  if (status.ok() || absl::IsNotFound(status)) return Nothing();
  return status;
}

absl::StatusOr<VolumeResponse> GetVolume(const Inventory& inventory, const VolumeRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"volume_id", !request.volume_id().empty()}}));
  const auto volume = inventory.Find(request.volume_id(), Inventory::Kind::kVolume);
  if (!volume.ok()) return volume.status();
  VolumeResponse response;
  *response.mutable_volume() = VolumeOf(*volume);
  response.mutable_status();
  SP_RETURN_IF_ERROR(
      AddNodes(inventory.cluster(), "~" + request.volume_id(), {{request.volume_id(), &response}}));
  return response;
}

absl::StatusOr<ListVolumesResponse> ListVolumes(const Inventory& inventory,
                                                const ListRequest& request) {
  const auto page =
      inventory.List(Inventory::Kind::kVolume, {}, request.max_entries(), request.starting_token());
  if (!page.ok()) return page.status();
  ListVolumesResponse response;
  response.set_next_token(page->next_token);
  std::map<std::string, VolumeResponse*> by_id;
  for (const storpool::Volume& volume : page->entries) {
    VolumeResponse* entry = by_id[volume.global_id()] = response.add_entries();
    *entry->mutable_volume() = VolumeOf(volume);
    entry->mutable_status();
  }
  SP_RETURN_IF_ERROR(AddNodes(inventory.cluster(), "", by_id));
  return response;
}

absl::StatusOr<VolumeHealthResponse> GetVolumeHealth(const Inventory& inventory,
                                                     const VolumeRequest& request) {
  SP_RETURN_IF_ERROR(Require({{"volume_id", !request.volume_id().empty()}}));
  SP_RETURN_IF_ERROR(inventory.Find(request.volume_id(), Inventory::Kind::kVolume).status());
  VolumeStatusRequest ask;
  ask.set_name("~" + request.volume_id());
  const absl::StatusOr<VolumeStatusAnswer> answer = inventory.cluster().Call(ask);
  if (!answer.ok()) return answer.status();
  VolumeHealthResponse response;
  for (const VolumeStatus& status : answer->volumes())
    *response.mutable_volume_health() = HealthOf(status);
  return response;
}

absl::StatusOr<ControllerListVolumeHealthResponse> ListVolumeHealth(const Inventory& inventory,
                                                                    const ListRequest& request) {
  const auto page =
      inventory.List(Inventory::Kind::kVolume, {}, request.max_entries(), request.starting_token());
  if (!page.ok()) return page.status();
  const absl::StatusOr<VolumeStatusAnswer> all = inventory.cluster().Call(VolumeStatusRequest());
  if (!all.ok()) return all.status();
  std::set<std::string> ids;
  for (const storpool::Volume& volume : page->entries) ids.insert(volume.global_id());
  ControllerListVolumeHealthResponse response;
  response.set_next_token(page->next_token);
  for (const VolumeStatus& status : all->volumes()) {
    VolumeHealth health = HealthOf(status);
    if (ids.contains(status.global_id()) && !health.health_statuses().empty())
      *response.add_entries() = std::move(health);
  }
  return response;
}

absl::StatusOr<std::vector<std::string>> ListUnclaimed(const Inventory& inventory,
                                                       const std::set<std::string>& known) {
  std::vector<std::string> lines;
  for (const Inventory::Kind kind : {Inventory::Kind::kVolume, Inventory::Kind::kSnapshot}) {
    const auto all = inventory.List(kind, {}, 0, "");
    if (!all.ok()) return all.status();
    for (const storpool::Volume& one : all->entries) {
      if (known.contains(one.global_id())) continue;
      const std::string claim = TagOf(one, kClaimTag);
      lines.push_back(absl::StrCat(one.snapshot() ? "snapshot " : "volume ", one.name(), " ",
                                   one.global_id(), claim.empty() ? "" : " ", claim));
    }
  }
  return lines;
}

}  // namespace storpool::csi
