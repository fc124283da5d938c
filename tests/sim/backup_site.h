// A simulated cluster with the shipped bridge, and an operator who knows what each volume holds.
//
// A step is one call of the bridge to metadata, to a volume or to the object store. Faults happen
// between steps, from outside the bridge.
#pragma once

#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/backup/admin/calls.h"
#include "lib/backup/bridge/bridge.h"
#include "lib/client/volume/volume.h"
#include "lib/sim/cluster.h"
#include "lib/sim/seeded_entropy.h"

namespace storpool::sim {

using Objects = std::map<std::string, std::string>;

// What stands between a site's bridges and the world. All optional.
struct BridgeSeams {
  using Store = std::shared_ptr<backup::ObjectStore>;
  std::function<Store(Store)> wrap_store = nullptr;
  // May change the answer to a command that has succeeded.
  std::function<void(const google::protobuf::Message& request, google::protobuf::Message& answer)>
      on_answer = nullptr;
  std::function<void()> before_step = nullptr;
};

// A process with a leased client, as storpool_bridge is.
class BridgeHost final : public backup::Host, public backup::ObjectStore {
 public:
  BridgeHost(Cluster& cluster, const std::string& uuid, Objects& objects, uint16_t number);
  ~BridgeHost() override { client_.Crash(); }

  void Kill();
  void CutOff(bool cut) { cluster_.site().control.CutOff(client_.host(), cut); }
  bool is_running() const { return client_.running(); }
  std::function<void()> before_step;
  const BridgeSeams* seams = nullptr;

  const Identity& identity() const override { return identity_; }
  const env::Clock& clock() const override { return cluster_.world().clock(); }
  env::Entropy& entropy() override { return entropy_; }
  env::LogSink& log() override { return log_; }
  absl::Status Ask(const google::protobuf::Message& request,
                   google::protobuf::Message& answer) override;
  absl::StatusOr<std::string> CopyOfMetadata() override { return "a copy of metadata"; }
  absl::Status Perform(const std::string& global_id,
                       const std::vector<backup::Transfer>& transfers) override;
  absl::Status Sleep(Duration time) override;
  absl::StatusOr<backup::LocationSettings> ReadSettings(const std::string& key) override;
  absl::StatusOr<std::shared_ptr<ObjectStore>> OpenStore(const backup::LocationSettings&) override;

  absl::Status Put(const std::string& name, const std::string& bytes) override;
  absl::StatusOr<std::string> Get(const std::string& name) override;
  absl::Status List(const std::string& prefix, const OnObject& on_object) override;
  absl::Status Delete(const std::string& name) override;

 private:
  struct User final : ClientUser {
    void OnVolume(client::Volume& given, env::Reactor&) override { volume = &given; }
    void OnDetach() override { volume = nullptr; }
    void OnVolumeGone() override { volume = nullptr; }
    client::Volume* volume = nullptr;
  };
  absl::Status Step();
  bool Await(const std::function<bool()>& done);

  Cluster& cluster_;
  Objects& objects_;
  std::deque<User> users_;
  SimClient client_;
  SeededEntropy entropy_;
  ProcessLog log_;
  Identity identity_;
};

// A volume in which every block is filled with one byte.
struct Content {
  uint64_t size_bytes = 0;
  std::map<uint64_t, int> blocks = {};  // those that are not zero, by offset
  bool operator==(const Content&) const = default;
};

// What a restore of a backup gives.
absl::StatusOr<Content> RestoreContent(backup::Repository& repository, const BackupInfo& info);

enum class BridgeFault {
  kKill,    // another bridge starts
  kPause,   // another one takes over and does all work; then the first goes on where it was
  kDouble,  // another one takes over, and both go on by turns
};

class BackupSite {
 public:
  static constexpr char kLocation[] = "offsite";
  static constexpr char kKey[] = "the key of the repository";

  // With the templates "t" and "u", and the location.
  BackupSite(uint64_t seed, std::string uuid, Objects& objects);
  ~BackupSite();  // prints the log if the test has failed

  Cluster& cluster() { return cluster_; }
  backup::Cluster& admin() { return *admin_; }
  const std::string& uuid() const { return uuid_; }
  BridgeSeams& seams() { return seams_; }  // `wrap_store` counts from the next bridge on
  std::vector<Volume> Snapshots() { return admin_->Snapshots().value(); }
  Random& random() { return cluster_.world().random(); }

  // A call of storpool.Backups.
  template <class Request>
  api::AnswerOf<Request> Call(const Request& request) {
    std::optional<absl::StatusOr<api::AnswerOf<Request>>> answer;
    backup::Call(cluster_.metadata().admin(), request, [&answer](auto given) { answer = given; });
    cluster_.Await(Duration::Seconds(60), [&] { return answer.has_value(); });
    return answer.value_or(absl::DeadlineExceededError("no answer")).value();
  }
  BackupJob Submit(BackupJobCreateRequest::Kind kind, const std::vector<std::string>& volumes,
                   const std::string& backup = "", const std::string& target = "");
  BackupJob JobNow(const BackupJob& job);
  // Submits it and works until it has ended.
  BackupJob Run(BackupJobCreateRequest request);
  void ResumeLocation();
  // On the template "t".
  Volume Create(const std::string& name, uint64_t size_bytes,
                const std::map<std::string, std::string>& tags = {});

  // One piece of the bridge's work.
  void Step() { bridge_->bridge->Step().IgnoreError(); }
  void RestartBridge();
  // For a site that has had the same seed and history as another: it becomes a copy of that one.
  void BecomeCopy(Objects& objects);
  // Metadata returns to `cluster().metadata().TakeImage()`, and forgotten volumes are adopted.
  void RollBack();

  // Runs the bridge until it has nothing left to do.
  void Work() { WorkAs(*bridge_); }
  // The same with a fault before its step number `step`; false if it took fewer steps. While the
  // bridge is paused, its successor also does what `meanwhile` submits.
  bool WorkWithFault(BridgeFault fault, int step, const std::function<void()>& meanwhile = nullptr);

  // Writes or trims a few ranges near the start and the end of the first span.
  void Change(const std::string& volume, backup::Transfer::Op op, Content& content);
  // What a volume or snapshot holds where Change may have written.
  Content Read(const std::string& name);
  // What a restore of each finished backup gives, by id; only of this cluster's volumes.
  std::map<std::string, Content> RestoreAll();
  std::vector<std::string> FindingKinds();

 private:
  struct Process {
    std::unique_ptr<BridgeHost> host;
    std::unique_ptr<backup::Bridge> bridge;
  };
  std::unique_ptr<BridgeHost> NewHost();
  std::unique_ptr<Process> StartBridge();
  bool Leads(const Process& process);
  void WorkAs(Process& process, const std::function<bool()>& is_replaced = nullptr);

  const std::string uuid_;
  Objects* objects_;
  BridgeSeams seams_;
  Cluster cluster_;
  uint16_t hosts_ = 0;
  std::unique_ptr<BridgeHost> operator_;
  std::unique_ptr<backup::Cluster> admin_;
  std::unique_ptr<Process> bridge_;
};

}  // namespace storpool::sim
