// Volume "s", which two clients read directly and write while an operator attaches, migrates,
// locks, moves and detaches it at random (design 5.13). Each block has one writer, and holds a
// counter.
//
// Checked: a read returns at least the newest value that was acknowledged or read before it began.
// A fenced session is held only to the promise of SP_DIRECT_READS in storpool.h.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {

class SharedVolume {
 public:
  static constexpr uint32_t kFirstClient = 11;

  explicit SharedVolume(uint64_t seed);
  ~SharedVolume();

  // For ClusterOptions::more_clients. This object outlives the cluster.
  std::vector<SimClient::UserOf> Users();
  // Creates the volume. Clients use it whenever it is attached to them.
  absl::Status Start(Cluster& cluster);
  // Lets the operator act; every few milliseconds. With `moves` the volume changes its template
  // too.
  void Look(bool moves);
  // The faults have ended: both clients must get the volume and complete requests. Then all stops.
  absl::Status Finish();

  const absl::Status& verdict() const { return verdict_; }

 private:
  class User;
  static constexpr size_t kBlocks = 6;               // even ones are written by the first client
  using SessionKey = std::pair<uint32_t, uint32_t>;  // client, generation
  struct Write {
    SessionKey session;
    bool follows_outdated_read = false;
  };
  struct Block {
    std::vector<Write> writes = {{}};  // by value; 0 is what the volume begins with
    uint64_t newest = 0;               // that was acknowledged or read
  };

  void Operate(bool moves);
  void NoteFences();
  void Fail(const std::string& what);
  void OnTookEffect(size_t block, uint64_t value);

  Random random_;
  Cluster* cluster_ = nullptr;
  bool runs_ = false;
  Instant next_command_;
  std::array<std::unique_ptr<User>, 2> users_;
  std::array<Block, kBlocks> blocks_;
  std::set<SessionKey> fenced_;
  std::set<std::pair<SessionKey, SessionKey>> successors_;  // a fenced session, and a later one
  absl::Status verdict_;
};

}  // namespace storpool::sim
