// The keys of a metadata daemon: they come from the cluster file in its directory, and follow the
// rotation that its state records.
//
// Invariants: the file decides, so a restored backup never brings a retired secret back; of two
// secrets, a restored daemon takes only the newer. The daemon does not start with a secret that its
// state or its host knows to be outdated.
#pragma once

#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "lib/metadata/state/core/records.h"
#include "lib/server/listeners/host_keyring.h"

namespace storpool::embed {

class MetadataKeys {
 public:
  // `state_folder` is that of the host's other daemons; empty: none.
  MetadataKeys(const std::string& folder, std::string state_folder, env::LogSink& log);

  // Once the state is loaded. It is empty if the daemon is yet to take another one's.
  absl::Status Start(const metadata::Records& records);
  // Fails once the state, corrected after a rollback, has retired all secrets of the file.
  absl::Status CheckNotRetired(const metadata::ClusterRecord& cluster) const;
  // Once a second. True: a secret was retired since the last call.
  bool Follow(const metadata::Records& records);

  // Before Start it is nullptr if there is no cluster file.
  const std::shared_ptr<const Keyring>& keyring() const { return keyring_; }
  const std::string& name() const { return file_->name; }
  std::string uuid() const { return {file_->uuid.begin(), file_->uuid.end()}; }
  const std::string& path() const { return path_; }
  // Whether it has the cluster's seal, or is listed: a rebuild may change the seal. Any thread.
  bool IsSealed(std::string_view token) const;

 private:
  absl::Status Outdated() const;

  const std::string path_, state_folder_;
  absl::StatusOr<ClusterFile> file_;
  std::shared_ptr<server::HostKeyring> of_file_;  // nullptr: the key is that of the state
  std::shared_ptr<const Keyring> keyring_;
  uint64_t retirements_ = 0;
  mutable std::mutex mutex_;  // guards what follows
  std::string seal_key_;
  std::set<std::string> token_digests_;
};

}  // namespace storpool::embed
