// The keys of a process: those of its cluster file, used as far as metadata has ordered.
//
// Invariants: a change of the file takes effect within seconds. An order takes effect only after it
// was noted in the state directory, so a restart never goes back a phase, even without metadata. A
// retired secret stays refused if the file brings it back, and the secret in use is not exchanged
// for another of its number. Any thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "lib/base/cluster_keys.h"
#include "lib/control/key_choice.h"
#include "lib/env/log_sink.h"
#include "lib/server/config/cluster_file.h"
#include "storpool/v1/security.pb.h"

namespace storpool::server {

// Of a node or client.
class OrderedKeyring : public Keyring {
 public:
  virtual void Follow(const SecurityOrder& order) = 0;
  virtual SecurityReport Report() const = 0;
};

class HostKeyring final : public OrderedKeyring {
 public:
  struct Options {
    std::string state_folder = "";       // empty: orders are kept in memory only
    WireMode wire_min = WireMode::kOff;  // this machine's own setting
    // Whether a caller may wait for the system disk. Otherwise files are used in the background.
    bool may_block = true;
    env::LogSink* log = nullptr;  // used only during calls; nullptr: none
    bool drops_retired = false;   // from the cluster file, which is a daemon's own
  };

  HostKeyring(const embed::ClusterFile& file, Options options);

  ClusterKeys keys() const override;
  void CountUnencrypted(int change) const override;
  void Follow(const SecurityOrder& order) override;
  SecurityReport Report() const override;

 private:
  struct State;
  const std::shared_ptr<State> state_;  // shared with work in the background
};

// What the daemons of this host have been ordered. A missing or damaged note says nothing.
control::SecurityNote ReadSecurityNote(const std::string& state_folder,
                                       const embed::ClusterUuid& cluster);

// Loads the cluster file of `path`, with only the secret in use, for a host or daemon that joins.
// Refused during a rotation: a holder of the old secret must not get the new one.
absl::StatusOr<embed::ClusterFile> LoadClusterFileToShare(const std::string& path,
                                                          const Keyring& keyring);

}  // namespace storpool::server
