// The files of a host that `cluster create` or `cluster join` has set up.
//
// Invariant: the settings file is written atomically, after the disks and the cluster file. A host
// is a member exactly if that file exists.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/posix/descriptor.h"
#include "lib/rpc/admin_client.h"
#include "lib/server/config/cluster_file.h"
#include "lib/server/config/settings_text.h"

namespace storpool::host {

struct ServiceUser {
  uid_t uid = 0;
  gid_t gid = 0;
  gid_t disk_gid = 0;  // the group of block devices
};

struct HostLayout {
  // An empty `directory` stands for the system's: /etc and /var/lib/storpool, for root only.
  static absl::StatusOr<HostLayout> Of(const std::string& directory);

  std::string metadata() const { return state + "/metadata"; }
  std::string staging() const { return state + "/metadata.new"; }  // until a new cluster is whole
  std::string activated() const { return state + "/activated"; }   // exists once setup is complete
  std::string disk_key() const {
    return cluster_file.substr(0, cluster_file.rfind('/')) + "/disk-key";
  }
  // "storpoolctl cluster WORDS", with the directory if there is one.
  std::string Command(const std::string& words) const;
  // Refuses a caller whose daemons would leave files that the host's usual ones cannot open.
  absl::Status CheckIsOwner(uid_t caller) const;
  // Gives a file or a tree to `user`.
  absl::Status Give(const std::string& path) const;

  std::string settings;      // what the programs are told to read
  std::string own_settings;  // the file that setup writes: the same, or one of its drop-ins
  std::string cluster_file;
  std::string state;
  std::optional<ServiceUser> user;  // none: the daemons run as the caller
};

struct HostConfig {
  embed::ClusterFile cluster;
  std::string name;
  uint32_t id = 0;
  std::string address;  // of its metadata daemon, or where that would listen
  std::string node_address;
  std::vector<std::string> disks;  // none: it is a client only, or a witness
  std::vector<std::string> metadata;
  std::string disk_key = "";         // empty: its disks are not encrypted
  std::string metadata_folder = "";  // only as loaded
  bool witness = false;

  bool runs_metadata() const { return witness || !disks.empty(); }
};

// Both: kInvalidArgument if a value cannot be written into a settings file.
absl::StatusOr<std::string> SettingLine(const std::string& key, const std::string& value);
absl::StatusOr<std::string> FormatHostConfig(const HostLayout& layout, const HostConfig& config,
                                             server::Settings more);
absl::StatusOr<HostConfig> LoadHostConfig(const HostLayout& layout);

// Fails if a file that is read after `own_settings` gives one of these another value.
absl::Status CheckNotOverridden(const HostLayout& layout, const server::Settings& settings);
// Fails if the changes would be overridden, or a daemon would not start with them (start_check.h).
// For a command's plan, if it changes something else before the settings.
absl::Status CheckHostSettings(const HostLayout& layout, const server::Settings& changes);
// Checks likewise, then sets these in `own_settings`, atomically, and keeps its other lines.
absl::Status ChangeHostSettings(const HostLayout& layout, const server::Settings& changes);
// The same without asking the daemons, for a caller that has done so.
absl::Status WriteHostSettings(const HostLayout& layout, const server::Settings& changes);

// A restricted host can only send an empty RestrictedJoinRequest.
std::unique_ptr<rpc::AdminClient> ConnectAsHost(const HostLayout& layout, const HostConfig& config);

bool PathExists(const std::string& path);
// Creates it and its parents, readable by all whatever the umask, unless it exists.
absl::Status MakeOpenDirectory(const std::string& path);
// An exclusive lock on an existing file or directory; nullptr if another holder has it.
absl::StatusOr<std::unique_ptr<env::Descriptor>> TryLock(const std::string& path);
// The same for whoever runs the host's daemons without systemd.
absl::StatusOr<std::unique_ptr<env::Descriptor>> TryLockDaemons(const HostLayout& layout);
// Fails if another command is setting this host up. The state directory exists.
absl::StatusOr<std::unique_ptr<env::Descriptor>> LockHost(const HostLayout& layout);
// Fails while such a program runs them.
absl::Status CheckDaemonsAreStopped(const HostLayout& layout);

}  // namespace storpool::host
