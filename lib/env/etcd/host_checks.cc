#include "lib/env/etcd/host_checks.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "lib/base/size.h"
#include "lib/env/etcd/member_steps.h"
#include "lib/env/posix/host.h"
#include "lib/env/posix/run_program.h"
#include "lib/env/posix/socket_address.h"

namespace storpool::env {
namespace {

constexpr uint64_t kWalBytes = 128'000'000;  // etcd preallocates two segments

std::string InstalledVersion() {
  const std::string output =
      RunProgram({"etcd", "--version"}, {.keeps_stderr = true}).value_or(ProgramResult()).output;
  const std::string line = output.substr(0, output.find('\n'));
  return std::string(absl::StripAsciiWhitespace(absl::StripPrefix(line, "etcd Version:")));
}

}  // namespace

EtcdVersion ParseEtcdVersion(const std::string& text) {
  const std::vector<std::string> parts = absl::StrSplit(text, absl::ByAnyChar(".-+"));
  EtcdVersion version = {};
  for (size_t i = 0; i < version.size(); ++i) {
    if (i == parts.size() || !absl::SimpleAtoi(parts[i], &version[i])) return {};
  }
  return version;
}

absl::Status CheckEtcdCanJoin(const std::string& cluster_version) {
  const std::string installed = InstalledVersion();
  const EtcdVersion here = ParseEtcdVersion(installed), there = ParseEtcdVersion(cluster_version);
  if (here == EtcdVersion() || here >= EtcdVersion{there[0], there[1], 0}) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("etcd ", installed, " on this machine cannot join members that run ",
                   cluster_version, ": install etcd ", there[0], ".", there[1]));
}

absl::Status CheckCanListen(const std::string& address) {
  const absl::StatusOr<SocketAddress> parsed = SocketAddress::Parse(ListenAddressOf(address));
  if (!parsed.ok()) return parsed.status();
  const int fd = socket(parsed->storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return absl::ErrnoToStatus(errno, "cannot create a socket");
  const int on = 1;
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  const int error = bind(fd, parsed->raw(), parsed->size_bytes) == 0 ? 0 : errno;
  close(fd);
  const std::string what = absl::StrCat("etcd cannot listen at ", address);
  if (error == EADDRINUSE) return absl::AlreadyExistsError(what + ": the port is in use");
  if (error == EADDRNOTAVAIL) {
    return absl::NotFoundError(
        absl::StrCat(what, ": this machine does not have the address ", HostOf(address)));
  }
  return absl::ErrnoToStatus(error, what);
}

absl::Status CheckSpaceForEtcd(const std::string& data_folder) {
  std::error_code error;
  const auto space =
      std::filesystem::space(std::filesystem::path(data_folder).parent_path(), error);
  if (error || space.available >= kWalBytes) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      absl::StrCat("the file system of ", data_folder, " has only ", FormatSize(space.available),
                   " free, and etcd needs ", FormatSize(kWalBytes)));
}

}  // namespace storpool::env
