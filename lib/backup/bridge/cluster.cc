#include "lib/backup/bridge/cluster.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/restores.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

constexpr uint32_t kListPageSize = 1000;
constexpr uint32_t kAttachSeconds = 20;

template <class Request>
absl::StatusOr<std::vector<Volume>> ListAll(Cluster& cluster) {
  std::vector<Volume> all;
  Request request;
  request.set_page_size(kListPageSize);
  do {
    SP_ASSIGN_OR_RETURN(const VolumeListAnswer page, cluster.Call(request));
    for (const VolumeInfoAnswer& info : page.volumes()) {
      if (!info.volume().deleted()) all.push_back(info.volume());
    }
    request.set_page(page.next_page());
  } while (!request.page().empty());
  return all;
}

}  // namespace

std::string ByGlobalId(const std::string& global_id) { return "~" + global_id; }

absl::Status Cluster::Reload() {
  KeyValueReadRequest request;
  request.set_bucket(kStateBucket);
  const absl::StatusOr<KeyValueReadAnswer> bucket = Call(request);
  if (!bucket.ok() && !absl::IsNotFound(bucket.status())) return bucket.status();
  SP_ASSIGN_OR_RETURN(const ChangesAnswer changes, Call(ChangesRequest()));
  const uint64_t version = changes.position().version();
  if (bucket.ok() && stored_.version == bucket->version() &&
      restores() == RestoresBefore(version)) {
    return absl::OkStatus();
  }
  stored_ = bucket.ok() ? DecodeState(bucket->values(), bucket->version()) : State();
  state_ = AfterRestores(stored_, version);
  return absl::OkStatus();
}

absl::Status Cluster::ReloadIfCurrent() {
  SP_ASSIGN_OR_RETURN(const ServiceListAnswer all, Call(ServiceListRequest()));
  SP_RETURN_IF_ERROR(Reload());
  if (!leads()) return absl::CancelledError("another bridge has taken over");
  const auto is_node = [](const Service& one) { return one.kind() == "server" && one.up(); };
  if (std::ranges::any_of(all.services(), is_node)) return absl::OkStatus();
  return absl::UnavailableError("no node is up; 'status' shows why");
}

absl::Status Cluster::Write(State changed) {
  SP_ASSIGN_OR_RETURN(const KeyValueChangeAnswer answer, Call(ChangeBetween(stored_, changed)));
  changed.version = answer.version();
  stored_ = changed;
  state_ = std::move(changed);
  return absl::OkStatus();
}

absl::Status Cluster::TryToLead() {
  SP_ASSIGN_OR_RETURN(const ServiceListAnswer services, Call(ServiceListRequest()));
  if (!is_named() && BridgeRuns(state_, services)) return absl::OkStatus();
  State changed = state_;
  changed.bridge.set_name(host_.identity().name);
  changed.bridge.set_client(host_.identity().client);
  changed.bridge.set_cluster(uuid());
  changed.bridge.set_level(kBridgeLevel);
  const absl::Status status = Write(std::move(changed));
  if (status.ok()) led_after_restores_ = restores();
  return IsConflict(status) ? absl::OkStatus() : status;
}

absl::Status Cluster::Update(const std::function<absl::Status(State&)>& change) {
  constexpr int kAttempts = 100;
  absl::Status status;
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    if (!leads()) return absl::CancelledError("another bridge has taken over");
    State changed = state_;
    SP_RETURN_IF_ERROR(change(changed));
    status = Write(std::move(changed));
    if (!IsConflict(status)) return status;
    SP_RETURN_IF_ERROR(Reload());
  }
  return absl::UnavailableError(status.message());
}

absl::Status PutJob(const BackupJob& job, State& state) {
  const auto it = state.jobs.find(job.id());
  if (it == state.jobs.end()) return absl::CancelledError("the job was cancelled");
  it->second = job;
  return absl::OkStatus();
}

absl::Status Cluster::Save(const BackupJob& job) {
  return Update([&](State& state) { return PutJob(job, state); });
}

absl::StatusOr<VolumeInfoAnswer> Cluster::Find(const std::string& name) {
  VolumeInfoRequest request;
  request.set_name(name);
  return Call(request);
}

absl::StatusOr<std::vector<Volume>> Cluster::Volumes() { return ListAll<VolumeListRequest>(*this); }

absl::StatusOr<std::vector<Volume>> Cluster::Snapshots() {
  return ListAll<SnapshotListRequest>(*this);
}

absl::StatusOr<bool> Cluster::TakesOwners() {
  constexpr uint32_t kOwnersLevel = 6;
  SP_ASSIGN_OR_RETURN(const ClusterLevelAnswer answer, Call(ClusterLevelRequest()));
  return answer.level() >= kOwnersLevel;
}

absl::StatusOr<ProjectListAnswer> Cluster::Projects() {
  absl::StatusOr<ProjectListAnswer> all = Call(ProjectListRequest());
  if (absl::IsUnimplemented(all.status())) return ProjectListAnswer();  // Older metadata has none.
  return all;
}

ListChanges Cluster::ChangesOf(const std::string& global_id) {
  return [this, global_id](const std::string& since, uint64_t offset_bytes) {
    SnapshotChangesRequest request;
    request.set_snapshot(ByGlobalId(global_id));
    request.set_since(since);
    request.set_offset_bytes(offset_bytes);
    return Call(request);
  };
}

absl::Status Cluster::CheckDetached(const Volume& volume) {
  AttachListRequest request;
  request.set_volume(ByGlobalId(volume.global_id()));
  SP_ASSIGN_OR_RETURN(const AttachListAnswer answer, Call(request));
  if (answer.attachments().empty()) return absl::OkStatus();
  return absl::AbortedError(absl::StrCat("volume ", volume.name(), " is attached to client ",
                                         answer.attachments(0).client(), "; detach it first"));
}

absl::Status Cluster::DetachByForce(const std::string& name) {
  DetachRequest request;
  request.set_volume(name);
  request.set_all(true);
  request.set_force(true);
  return Call(request).status();
}

absl::Status Cluster::Delete(const Volume& volume) {
  VolumeDeleteRequest request;
  request.set_name(volume.name());
  request.set_snapshot(volume.snapshot());
  request.set_skip_trash(true);
  // A user's next snapshot may have the same name; the bridge's own volumes have random ones.
  if (volume.snapshot() && TagValue(volume.tags(), kWorkTag).empty()) {
    request.set_name(ByGlobalId(volume.global_id()));
  }
  return Call(request).status();
}

absl::Status Cluster::Detach(const std::string& global_id) {
  DetachRequest request;
  request.set_volume(ByGlobalId(global_id));
  request.set_client(host_.identity().client);
  request.set_lease(host_.identity().lease);
  request.set_force(true);  // Requests that were given up must not land later.
  return Call(request).status();
}

absl::StatusOr<std::unique_ptr<AttachedImage>> AttachedImage::Open(Cluster& cluster,
                                                                   const Volume& volume) {
  AttachRequest request;
  request.set_volume(volume.snapshot() ? ByGlobalId(volume.global_id()) : volume.name());
  request.set_client(cluster.host().identity().client);
  request.set_lease(cluster.host().identity().lease);
  request.set_rights(volume.snapshot() ? READ_ONLY : READ_WRITE);
  request.set_write_lock(!volume.snapshot());
  request.set_timeout_seconds(kAttachSeconds);
  std::unique_ptr<AttachedImage> image(new AttachedImage(cluster, volume.global_id()));
  SP_RETURN_IF_ERROR(cluster.Call(request).status());
  return image;
}

Image AttachedImage::image() {
  return [this](const std::vector<Transfer>& transfers) {
    return transfers.empty() ? absl::OkStatus() : cluster_.host().Perform(global_id_, transfers);
  };
}

}  // namespace storpool::backup
