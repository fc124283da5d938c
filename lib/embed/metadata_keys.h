// The keys of a metadata daemon: they come from the cluster file in its directory, and follow the
// rotation that its state records.
//
// Invariants: the file decides, so a restored backup never brings a retired secret back. The daemon
// does not start with a secret that its state knows to be outdated.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "lib/server/listeners/host_keyring.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::embed {

class MetadataKeys {
 public:
  MetadataKeys(const std::string& folder, env::LogSink& log);

  // Once the state is loaded. `cluster` is empty if the daemon is yet to take another one's state.
  absl::Status Start(const metadata::ClusterRecord& cluster);
  // Once a second. True: a secret was retired since the last call.
  bool Follow(const metadata::ClusterRecord& cluster);

  // Before Start it is nullptr if there is no cluster file.
  const std::shared_ptr<const Keyring>& keyring() const { return keyring_; }
  const std::string& name() const { return file_->name; }
  std::string uuid() const { return {file_->uuid.begin(), file_->uuid.end()}; }
  const std::string& path() const { return path_; }
  // Any thread.
  bool IsSealed(std::string_view token) const;

 private:
  void RemoveRetiredSecret(const ClusterKeys& keys);

  env::LogSink& log_;
  const std::string path_;
  absl::StatusOr<ClusterFile> file_;
  std::shared_ptr<HostKeyring> of_file_;  // nullptr: the key is that of the state
  std::shared_ptr<const Keyring> keyring_;
  uint64_t retirements_ = 0;
  mutable std::mutex mutex_;
  std::string seal_key_;  // guarded by `mutex_`
};

}  // namespace storpool::embed
