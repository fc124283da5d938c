// A simulated cluster with an operator, for fixed scenarios of recovery. Data is
// written in rounds: round N fills blocks 0 and N of every chunk with the byte N.
#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/block/testing/test_io.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

inline constexpr uint32_t kAllChains = 64;  // of a scene's template

class RecoveryScene {
 public:
  static constexpr uint64_t kChunks = 6;
  static constexpr uint32_t kClient = 11;
  static constexpr int kIoError = -1, kGarbage = -2;

  struct Options {
    uint64_t seed = 1;
    int nodes = 3;
    uint32_t copies = 3;
    uint32_t level = model::kRecoveryLevel;
    Seams seams = {};
    uint64_t disk_bytes = uint64_t{1} << 30;
    uint64_t journal_bytes = 0;
  };
  // With the volume "a" attached to kClient, and round 1 written.
  explicit RecoveryScene(const Options& options);
  ~RecoveryScene();  // prints the log if the test has failed

  Cluster& cluster() { return cluster_; }
  SimNode& node(int id) { return *cluster_.nodes()[static_cast<size_t>(id - 1)]; }
  const metadata::State& state() { return cluster_.metadata().leader().state(); }
  bool Await(const std::function<bool()>& done);
  void Run(int64_t seconds);

  // Each waits until the cluster has reacted.
  void Stop(const std::vector<int>& nodes);
  void Start(const std::vector<int>& nodes);
  // Of a stopped node. Returns the old drive.
  env::MemoryDisk ReplaceDrive(int id);

  template <class Request>
  absl::StatusOr<api::AnswerOf<Request>> Call(const Request& request) {
    const auto answer = std::make_shared<std::optional<absl::StatusOr<api::AnswerOf<Request>>>>();
    cluster_.metadata().admin().Call(request, [answer](auto result) { *answer = result; });
    Await([&] { return answer->has_value(); });
    return answer->value_or(absl::DeadlineExceededError("no answer"));
  }
  void Create(const std::string& volume, const std::string& template_name = "t",
              uint64_t size_bytes = kChunks * kChunkBytes);
  void Attach(const std::string& volume);
  void Detach(const std::string& volume);  // by force
  void Forget(uint32_t disk);
  RecoverAnswer Preview() { return Call(RecoverStatusRequest()).value(); }
  // The entry of the preview for this volume.
  RecoverAnswer::AffectedVolume Preview(const std::string& volume);
  absl::Status Recover();
  std::optional<Finding> FindingOf(const std::string& kind);

  absl::Status Do(block::BlockOp op, uint64_t offset_bytes, uint64_t size_bytes, int fill = 0,
                  const std::string& volume = "a");
  void WriteRound(int round, const std::string& volume = "a");
  // The byte that fills the block, kIoError or kGarbage.
  int Read(uint64_t chunk, int block, const std::string& volume = "a");
  // The volume holds exactly these rounds, of 1 to 9.
  testing::AssertionResult Holds(const std::vector<int>& rounds, const std::string& volume = "a");
  // Every mirror serves, and after a power cut all are equal and serve again.
  testing::AssertionResult Heals();

 private:
  struct Guest final : ClientUser {
    void OnVolume(client::Volume& given, env::Reactor&) override { volume = &given; }
    void OnDetach() override {}
    void OnVolumeGone() override {
      volume = nullptr;
      for (const auto& io : ios) io->payload = Buffer();  // it is from the client's pool
    }
    client::Volume* volume = nullptr;
    std::vector<std::unique_ptr<block::TestIo>> ios;
  };
  ClusterOptions ClusterOptionsOf(const Options& options);

  std::map<std::string, Guest> guests_;  // of kClient, by volume
  Cluster cluster_;
};

}  // namespace storpool::sim
