// The cluster as the bridge uses it.
//
// Invariant: every change of the state is a compare-and-set that requires this bridge to lead, so a
// bridge that was paused and replaced changes nothing there. It gets kCancelled instead. A restore
// of metadata ends its lead too, so that it drops all that it was doing.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "lib/api/admin_methods.h"
#include "lib/backup/bridge/host.h"
#include "lib/backup/state/state.h"

namespace storpool::backup {

std::string ByGlobalId(const std::string& global_id);

class Cluster {
 public:
  explicit Cluster(Host& host) : host_(host) {}

  Host& host() const { return host_; }
  const std::string& uuid() const { return host_.identity().cluster; }
  int64_t now_seconds() const { return host_.clock().WallSeconds(); }
  void Log(env::LogLevel level, const std::string& text) { host_.log().Log(level, "bridge", text); }

  template <class Request>
  absl::StatusOr<api::AnswerOf<Request>> Call(const Request& request) {
    api::AnswerOf<Request> answer;
    if (absl::Status status = host_.Ask(request, answer); !status.ok()) return status;
    return answer;
  }

  // As last read or written. Reload and Update invalidate references into it.
  const State& state() const { return state_; }
  absl::Status Reload();
  // The same, but kUnavailable until a node is up: only then has metadata noticed a rollback.
  absl::Status ReloadIfCurrent();
  uint64_t restores() const { return state_.restores.value_or(0); }
  bool leads() const { return is_named() && led_after_restores_ == restores(); }
  // Takes over unless another leading bridge is connected to metadata.
  absl::Status TryToLead();
  // `change` may run several times. It always writes, so success proves that this bridge leads.
  absl::Status Update(const std::function<absl::Status(State&)>& change);
  // kCancelled if the job was cancelled.
  absl::Status Save(const BackupJob& job);

  // A volume or a snapshot.
  absl::StatusOr<VolumeInfoAnswer> Find(const std::string& name);
  // Without those in deletion.
  absl::StatusOr<std::vector<Volume>> Volumes();
  absl::StatusOr<std::vector<Volume>> Snapshots();
  // Whether snapshots and work volumes can be given to projects, which feature level 6 allows.
  absl::StatusOr<bool> TakesOwners();
  absl::StatusOr<ProjectListAnswer> Projects();
  ListChanges ChangesOf(const std::string& global_id);
  // kAborted if it is attached.
  absl::Status CheckDetached(const Volume& volume);
  // These address it by name, so that they fail once another bridge has renamed it.
  absl::Status DetachByForce(const std::string& name);
  absl::Status Delete(const Volume& volume);
  // From this bridge's client.
  absl::Status Detach(const std::string& global_id);

 private:
  bool is_named() const { return state_.bridge.name() == host_.identity().name; }
  absl::Status Write(State changed);

  Host& host_;
  State stored_, state_;  // before and after AfterRestores
  uint64_t led_after_restores_ = 0;
};

// kCancelled if the job was cancelled.
absl::Status PutJob(const BackupJob& job, State& state);

// A volume or snapshot that is attached to the bridge as long as this exists.
class AttachedImage {
 public:
  static absl::StatusOr<std::unique_ptr<AttachedImage>> Open(Cluster& cluster,
                                                             const Volume& volume);
  AttachedImage(const AttachedImage&) = delete;
  AttachedImage& operator=(const AttachedImage&) = delete;
  ~AttachedImage() { cluster_.Detach(global_id_).IgnoreError(); }  // Else the cleanup does it.

  Image image();

 private:
  AttachedImage(Cluster& cluster, std::string global_id)
      : cluster_(cluster), global_id_(std::move(global_id)) {}

  Cluster& cluster_;
  const std::string global_id_;
};

}  // namespace storpool::backup
