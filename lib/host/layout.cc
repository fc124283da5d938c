#include "lib/host/layout.h"

#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/posix/durable_file.h"
#include "lib/host/start_check.h"
#include "lib/server/config/settings.h"
#include "lib/server/membership/standby.h"
#include "lib/server/process/program.h"

namespace storpool::host {

absl::StatusOr<std::string> SettingLine(const std::string& key, const std::string& value) {
  const char* quote = value.find_first_of(" #") == std::string::npos ? "" : "\"";
  std::string line = absl::StrCat(key, "=", quote, value, quote, "\n");
  server::FileSettings read;
  if (server::AddSettings(line, "", "", read).ok() && read.values[key] == value) return line;
  return absl::InvalidArgumentError(absl::StrCat(
      value, " cannot be written into a settings file; use a name without special characters"));
}

absl::StatusOr<HostLayout> HostLayout::Of(const std::string& directory) {
  if (!directory.empty()) {
    std::error_code error;
    const std::string path =
        (std::filesystem::absolute(directory, error) / "").lexically_normal().parent_path();
    if (error) return absl::ErrnoToStatus(error.value(), "cannot use " + directory);
    const std::string file = path + "/storpool.conf";
    return HostLayout{file, file, path + "/cluster", path, std::nullopt};
  }
  constexpr char kOtherwise[] = ", or add 'directory DIR' to keep everything in one directory";
  if (geteuid() != 0) {
    return absl::PermissionDeniedError(absl::StrCat("run this command as root", kOtherwise));
  }
  const passwd* account = getpwnam("storpool");
  if (account == nullptr) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the user storpool does not exist; install the package or run systemd-sysusers",
        kOtherwise));
  }
  const group* disk = getgrnam("disk");
  const std::string file(server::kSettingsPath);
  return HostLayout{
      file, file + server::kHostSettingsSuffix, "/etc/storpool/cluster", "/var/lib/storpool",
      ServiceUser{account->pw_uid, account->pw_gid, disk ? disk->gr_gid : account->pw_gid}};
}

std::string HostLayout::Command(const std::string& words) const {
  const std::string quote = state.find(' ') == std::string::npos ? "" : "\"";
  return "storpoolctl cluster " + words + (user ? "" : " directory " + quote + state + quote);
}

absl::Status HostLayout::CheckIsOwner(uid_t caller) const {
  struct stat file = {};
  if (user || stat(own_settings.c_str(), &file) != 0 || file.st_uid == caller) {
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      absl::StrCat("the daemons of ", state, " run as the user with id ", file.st_uid,
                   "; repeat the command as that user, such as with sudo -u '#", file.st_uid, "'"));
}

absl::Status HostLayout::Give(const std::string& path) const {
  if (!user) return absl::OkStatus();
  std::vector<std::string> paths;
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator it(path, error), end; !error && it != end;
       it.increment(error)) {
    paths.push_back(it->path());
  }
  paths.push_back(path);
  for (const std::string& one : paths) {
    const env::Descriptor file(open(one.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
    if (file.fd() < 0 || fchown(file.fd(), user->uid, user->gid) != 0 || fsync(file.fd()) != 0) {
      return absl::ErrnoToStatus(errno, absl::StrCat("cannot give ", one, " to the user storpool"));
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> FormatHostConfig(const HostLayout& layout, const HostConfig& config,
                                             server::Settings more) {
  more.insert({{"SP_OURID", absl::StrCat(config.id)},
               {"STORPOOL_HOST", config.name},
               {"STORPOOL_METADATA", absl::StrJoin(config.metadata, ",")},
               {"STORPOOL_STATE_FOLDER", layout.state},
               {"STORPOOL_CLIENT_CLUSTER", layout.cluster_file}});
  if (config.runs_metadata()) {
    more.insert({{"STORPOOL_METADATA_FOLDER", layout.metadata()},
                 {"STORPOOL_METADATA_LISTEN", config.address},
                 {"STORPOOL_METADATA_STANDBY", layout.cluster_file}});
  }
  if (!config.disks.empty()) {
    more.insert({{"STORPOOL_NODE_CLUSTER", layout.cluster_file},
                 {"STORPOOL_NODE_DISKS", absl::StrJoin(config.disks, ",")},
                 {"STORPOOL_NODE_LISTEN", config.node_address}});
  }
  if (!config.disk_key.empty()) more["STORPOOL_NODE_DISK_KEY"] = config.disk_key;
  std::string text = absl::StrCat("# This host's place in cluster ", config.cluster.name,
                                  ", written by \"storpoolctl cluster\".\n");
  for (const auto& [key, value] : more) {
    SP_ASSIGN_OR_RETURN(const std::string line, SettingLine(key, value));
    text += line;
  }
  SP_RETURN_IF_ERROR(CheckNotOverridden(layout, more));
  return text;
}

absl::StatusOr<HostConfig> LoadHostConfig(const HostLayout& layout) {
  if (!PathExists(layout.own_settings)) {
    return absl::FailedPreconditionError(
        absl::StrCat("this host is in no cluster: there is no ", layout.own_settings,
                     "; run 'storpoolctl cluster create' or 'storpoolctl cluster join' first"));
  }
  absl::StatusOr<server::FileSettings> files =
      server::LoadSettings(layout.settings, server::HostName());
  if (!files.ok()) return files.status();
  absl::StatusOr<embed::ClusterFile> cluster = embed::LoadClientFile(layout.cluster_file);
  if (!cluster.ok()) return cluster.status();
  server::Settings& values = files->values;
  HostConfig config{.cluster = *std::move(cluster),
                    .name = values["STORPOOL_HOST"],
                    .address = values["STORPOOL_METADATA_LISTEN"],
                    .node_address = values["STORPOOL_NODE_LISTEN"],
                    .disks = server::SplitPaths(values["STORPOOL_NODE_DISKS"]),
                    .metadata = server::SplitAddresses(values["STORPOOL_METADATA"]),
                    .disk_key = values["STORPOOL_NODE_DISK_KEY"],
                    .metadata_folder = values["STORPOOL_METADATA_FOLDER"]};
  config.witness = config.disks.empty() && !values["STORPOOL_METADATA_STANDBY"].empty();
  if (!absl::SimpleAtoi(values["SP_OURID"], &config.id) || config.name.empty() ||
      config.metadata.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        layout.own_settings, " must set SP_OURID, STORPOOL_HOST and STORPOOL_METADATA"));
  }
  return config;
}

absl::Status CheckNotOverridden(const HostLayout& layout, const server::Settings& settings) {
  SP_ASSIGN_OR_RETURN(const server::FileSettings files,
                      server::LoadSettings(layout.settings, server::HostName()));
  for (const auto& [key, place] : files.places) {
    const std::string file = place.substr(0, place.rfind(": line"));
    const auto wanted = settings.find(key);
    if (file <= layout.own_settings || wanted == settings.end()) continue;
    if (wanted->second == files.values.at(key)) continue;
    return absl::FailedPreconditionError(absl::StrCat(place, " sets ", key,
                                                      ", so the daemons would not use ",
                                                      wanted->second, "; remove that line"));
  }
  return absl::OkStatus();
}

absl::Status CheckHostSettings(const HostLayout& layout, const server::Settings& changes) {
  for (const auto& [key, value] : changes) SP_RETURN_IF_ERROR(SettingLine(key, value).status());
  SP_RETURN_IF_ERROR(CheckNotOverridden(layout, changes));
  return CheckHostWouldStart(layout, {changes});
}

absl::Status ChangeHostSettings(const HostLayout& layout, const server::Settings& changes) {
  SP_RETURN_IF_ERROR(CheckHostSettings(layout, changes));
  return WriteHostSettings(layout, changes);
}

absl::Status WriteHostSettings(const HostLayout& layout, const server::Settings& changes) {
  SP_RETURN_IF_ERROR(CheckNotOverridden(layout, changes));
  std::ifstream file(layout.own_settings);
  if (!file) return absl::ErrnoToStatus(errno, "cannot read " + layout.own_settings);
  std::string text, added;
  for (const auto& [key, value] : changes) {
    SP_ASSIGN_OR_RETURN(const std::string line, SettingLine(key, value));
    added += line;
  }
  for (std::string line; std::getline(file, line);) {
    server::FileSettings read;
    server::AddSettings(line, "", "", read).IgnoreError();
    // What follows a section counts only for that host.
    if (line.starts_with('[')) text += std::exchange(added, "");
    if (read.values.empty() || !changes.contains(read.values.begin()->first)) text += line + "\n";
  }
  return env::WriteFileDurably(layout.own_settings, text + added,
                               {.access = env::FileOptions::Access::kEveryone});
}

std::unique_ptr<rpc::AdminClient> ConnectAsHost(const HostLayout& layout,
                                                const HostConfig& config) {
  return server::ConnectAsMember(config.cluster, config.metadata, layout.state);
}

bool PathExists(const std::string& path) { return access(path.c_str(), F_OK) == 0; }

absl::Status MakeOpenDirectory(const std::string& path) {
  if (path.empty() || PathExists(path)) return absl::OkStatus();
  SP_RETURN_IF_ERROR(MakeOpenDirectory(std::filesystem::path(path).parent_path()));
  if (mkdir(path.c_str(), 0755) == 0 && chmod(path.c_str(), 0755) == 0)
    return env::SyncDirectoryOf(path);
  return absl::ErrnoToStatus(errno, "cannot create the directory " + path);
}

absl::StatusOr<std::unique_ptr<env::Descriptor>> TryLock(const std::string& path) {
  auto file = std::make_unique<env::Descriptor>(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (file->fd() >= 0 && flock(file->fd(), LOCK_EX | LOCK_NB) == 0) return file;
  if (errno == EWOULDBLOCK) return nullptr;
  return absl::ErrnoToStatus(errno, "cannot lock " + path);
}

// Earlier releases lock the cluster file, which a rotation replaces.
absl::StatusOr<std::unique_ptr<env::Descriptor>> TryLockDaemons(const HostLayout& layout) {
  if (const auto former = TryLock(layout.cluster_file); former.ok() && *former == nullptr)
    return nullptr;
  const std::string path = layout.state + "/daemons.lock";
  const env::Descriptor made(open(path.c_str(), O_RDONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0644));
  return TryLock(path);
}

absl::StatusOr<std::unique_ptr<env::Descriptor>> LockHost(const HostLayout& layout) {
  auto lock = TryLock(layout.state);
  if (!lock.ok() || *lock != nullptr) return lock;
  return absl::FailedPreconditionError(
      absl::StrCat("another command is using ", layout.state, "; wait until it has finished"));
}

absl::Status CheckDaemonsAreStopped(const HostLayout& layout) {
  const auto lock = TryLockDaemons(layout);
  if (!lock.ok() || *lock != nullptr) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "this host's daemons are running; stop the command or program that runs them first");
}

}  // namespace storpool::host
