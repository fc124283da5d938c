#include "lib/host/start_check.h"

#include <grp.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/run_program.h"
#include "lib/host/daemon_search.h"
#include "lib/host/daemons.h"
#include "lib/remedy/refusal.h"
#include "lib/server/config/flag_settings.h"
#include "lib/server/metadata_store/metadata_folder.h"
#include "lib/server/process/settings_check.h"

namespace storpool::host {
namespace {

// The daemon reads a proposed cluster file from memory, as its standard input.
constexpr char kProposedFile[] = "/proc/self/fd/0";
constexpr Duration kCheckTimeMax = Duration::Seconds(60);

std::vector<gid_t> GroupsOf(const ServiceUser& user) {
  int count = 256;
  std::vector<gid_t> groups(count);
  groups.resize(getgrouplist("storpool", user.gid, groups.data(), &count) < 0 ? 0 : count);
  groups.push_back(user.disk_gid);
  return groups;
}

// `file`: what it is to load in place of its cluster file, if anything.
absl::StatusOr<env::ProgramResult> RunCheck(const std::string& path, FoundDaemon daemon,
                                            const embed::ClusterFile* file,
                                            const std::optional<ServiceUser>& user) {
  const env::Descriptor input(memfd_create("cluster", MFD_CLOEXEC));
  if (input.fd() < 0 || fchmod(input.fd(), 0600) != 0 ||
      (user && fchown(input.fd(), user->uid, user->gid) != 0)) {
    return absl::ErrnoToStatus(errno, "cannot check the settings of " + daemon.program);
  }
  if (file != nullptr) {
    SP_RETURN_IF_ERROR(env::WriteAt(input.fd(), "memory", 0, embed::FormatClusterFile(*file)));
    daemon.settings[server::SettingOf(daemon.program, daemon.file_flag())] = kProposedFile;
  }
  // The environment has the result, and wins. The files are read for misspelled names.
  const bool has_files = !server::SettingsFiles(daemon.config).empty();
  daemon.settings[server::kSettingsVariable] = has_files ? daemon.config : "/dev/null";
  std::vector<std::string> environment = DaemonEnvironment();
  for (const auto& [key, value] : daemon.settings)
    environment.push_back(absl::StrCat(key, "=", value));
  // The client's capabilities let it read what root can.
  const bool changes_user = user && daemon.program != remedy::kClient;
  const std::vector<gid_t> groups = changes_user ? GroupsOf(*user) : std::vector<gid_t>();
  const auto prepare = [&] {
    return dup2(input.fd(), STDIN_FILENO) >= 0 &&
           (daemon.directory.empty() || chdir(daemon.directory.c_str()) == 0) &&
           (!changes_user || (syscall(SYS_setgroups, groups.size(), groups.data()) == 0 &&
                              setgid(user->gid) == 0 && setuid(user->uid) == 0));
  };
  return env::RunProgram({path, "--check"}, {.environment = environment,
                                             .is_confined = true,
                                             .time_limit = kCheckTimeMax,
                                             .prepare = prepare});
}

absl::Status CheckIsOwnFile(const FoundDaemon& daemon, const embed::ClusterFile& file) {
  uint32_t id = 0;
  if (!file.is_restricted() || !PathExists(file.path) || daemon.program != remedy::kClient ||
      !absl::SimpleAtoi(daemon.Flag("id"), &id) || id == file.host.client) {
    return absl::OkStatus();
  }
  const std::string host = daemon.Flag("host");
  return remedy::Advise(
      absl::AlreadyExistsError(absl::StrCat(
          file.path, " belongs to another host: client ", id, host.empty() ? "" : " of ", host,
          " uses it, and the token is for client ", file.host.client)),
      remedy::Make("{} on the host that the token is for", {remedy::Do::REPEAT}));
}

absl::Status CheckDaemon(const FoundDaemon& daemon, const HostChange& change,
                         const std::optional<ServiceUser>& user) {
  const embed::ClusterFile* file =
      change.file && daemon.Names(change.file->path) ? &*change.file : nullptr;
  // Without an id, only the file of a restricted host makes a client.
  if (daemon.program == remedy::kClient && daemon.Flag("id").empty() &&
      (file == nullptr || !file->is_restricted())) {
    return absl::OkStatus();
  }
  const absl::StatusOr<std::string> path = FindOwnProgram(daemon.program);
  if (!path.ok()) return absl::OkStatus();
  SP_ASSIGN_OR_RETURN(const env::ProgramResult result, RunCheck(*path, daemon, file, user));
  const std::vector<std::string> lines = absl::StrSplit(result.output, '\n', absl::SkipEmpty());
  const std::string prefix = daemon.program + ": ";
  // Any other last line means that the check itself could not run.
  if (lines.empty() || !lines.back().starts_with(prefix) || result.exit_code == 0 ||
      (result.exit_code == server::kAddressIsMissing && !change.starts_daemons)) {
    return absl::OkStatus();
  }
  const std::string cause = absl::StrReplaceAll(
      lines.back().substr(prefix.size()),
      {{kProposedFile, file == nullptr ? kProposedFile : "the new " + file->path}});
  const bool is_optional = daemon.program == remedy::kBridge;
  return remedy::Advise(
      absl::InvalidArgumentError(
          absl::StrCat(daemon.program, daemon.evidence.empty() ? "" : " (" + daemon.evidence + ")",
                       " would not start: ", cause)),
      remedy::Make(absl::StrCat("correct its settings",
                                is_optional ? " or take it off this host" : "", ", and {}"),
                   {remedy::Do::REPEAT}));
}

// A process that takes its settings only from the files adds nothing to them.
void AddRunningDaemons(const std::string& cluster_file, std::vector<FoundDaemon>& daemons) {
  for (const FoundDaemon& running : RunningDaemons(cluster_file)) {
    const auto is_same = [&running](const FoundDaemon& known) {
      return known.program == running.program && known.settings == running.settings;
    };
    if (std::ranges::none_of(daemons, is_same)) daemons.push_back(running);
  }
}

}  // namespace

absl::Status CheckHostWouldStart(const HostLayout& layout, const HostChange& change) {
  SP_ASSIGN_OR_RETURN(server::FileSettings files,
                      server::LoadSettings(layout.settings, server::HostName()));
  for (const auto& [key, value] : change.settings) files.values[key] = value;
  for (const FoundDaemon& daemon : ConfiguredDaemons(layout.settings, files)) {
    SP_RETURN_IF_ERROR(CheckDaemon(daemon, change, layout.user));
  }
  return absl::OkStatus();
}

absl::Status CheckUsersOfFileWouldStart(const embed::ClusterFile& file, bool starts_daemons) {
  std::error_code ignored;
  const std::filesystem::path path = std::filesystem::absolute(file.path, ignored);
  const std::string folder = path.parent_path();
  if (file.is_restricted() && path == embed::ClusterFilePath(folder) &&
      !embed::CheckNoStore(folder).ok()) {
    return remedy::Advise(
        absl::AlreadyExistsError(file.path +
                                 " belongs to a metadata daemon, which needs the secret"),
        remedy::Make("{} on the host that the token is for, with the file of its client",
                     {remedy::Do::REPEAT}));
  }
  std::vector<FoundDaemon> daemons;
  for (const std::string& config : std::set{server::SettingsPath(), folder + "/storpool.conf"}) {
    if (server::SettingsFiles(config).empty()) continue;
    SP_ASSIGN_OR_RETURN(const server::FileSettings files,
                        server::LoadSettings(config, server::HostName()));
    for (const FoundDaemon& daemon : ConfiguredDaemons(config, files)) {
      if (daemon.Names(file.path)) daemons.push_back(daemon);
    }
  }
  AddRunningDaemons(file.path, daemons);
  // Another host's file is the first thing to know.
  for (const FoundDaemon& daemon : daemons) SP_RETURN_IF_ERROR(CheckIsOwnFile(daemon, file));
  for (const FoundDaemon& daemon : daemons) {
    SP_RETURN_IF_ERROR(
        CheckDaemon(daemon, {.file = file, .starts_daemons = starts_daemons}, std::nullopt));
  }
  return absl::OkStatus();
}

}  // namespace storpool::host
