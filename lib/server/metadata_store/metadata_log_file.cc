#include "lib/server/metadata_store/metadata_log_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/check.h"
#include "lib/env/posix/durable_file.h"

namespace storpool::server {
namespace {

constexpr size_t kFileBytesMax = 16384;

std::string PathOf(const std::string& folder) { return folder + "/log"; }

bool IsAddress(const std::string& text) {
  const size_t colon = text.rfind(':');
  int port = 0;
  return colon != std::string::npos && colon > 0 &&
         absl::SimpleAtoi(text.substr(colon + 1), &port) && port > 0 && port < 65536;
}

bool TakeOwnMember(const std::string& value, EtcdPlace& place) {
  const std::vector<std::string> addresses = absl::StrSplit(value, ' ');
  if (addresses.size() != 2 || !IsAddress(addresses[0]) || !IsAddress(addresses[1])) return false;
  place.own = OwnMember{addresses[0], addresses[1]};
  return true;
}

bool TakeText(const std::string& word, const std::string& value, MetadataLogFile& file) {
  std::string* const text = word == "daemon"        ? &file.daemon
                            : word == "ca"          ? &file.etcd.ca
                            : word == "certificate" ? &file.etcd.certificate
                            : word == "key"         ? &file.etcd.key
                                                    : nullptr;
  if (text != nullptr) *text = value;
  return text != nullptr && !value.empty();
}

bool TakeMark(const std::string& word, MetadataLogFile& file) {
  bool* const mark = word == "enters"   ? &file.enters
                     : word == "begins" ? &file.begins
                     : word == "joins"  ? &file.joins
                     : word == "ends"   ? &file.ends
                                        : nullptr;
  if (mark != nullptr) *mark = true;
  return mark != nullptr;
}

bool Take(const std::string& word, const std::string& value, MetadataLogFile& file) {
  if (word == "member") return TakeOwnMember(value, file.etcd);
  if (word != "etcd") return value.empty() ? TakeMark(word, file) : TakeText(word, value, file);
  absl::StatusOr<std::vector<std::string>> members = ParseEtcdMembers(value);
  if (!members.ok()) return false;
  file.etcd.members = *std::move(members);
  return true;
}

}  // namespace

absl::StatusOr<std::vector<std::string>> ParseEtcdMembers(const std::string& text) {
  std::vector<std::string> members = absl::StrSplit(text, ',');
  for (const std::string& member : members) {
    if (IsAddress(member)) continue;
    return absl::InvalidArgumentError(absl::StrCat(
        "\"", member, "\" is not a valid address: write HOST:PORT (etcd's port is 2379)"));
  }
  return members;
}

std::string DrawDaemonName(env::Entropy& entropy) {
  return absl::StrCat(absl::Hex(entropy.Next(), absl::kZeroPad16));
}

std::string FormatMetadataLogFile(const MetadataLogFile& file) {
  const EtcdPlace& etcd = file.etcd;
  std::string text = absl::StrCat("daemon ", file.daemon, "\n");
  if (!etcd.members.empty()) {
    absl::StrAppend(&text, "etcd ", absl::StrJoin(etcd.members, ","), "\n");
  }
  if (!etcd.ca.empty()) absl::StrAppend(&text, "ca ", etcd.ca, "\n");
  if (!etcd.certificate.empty()) {
    absl::StrAppend(&text, "certificate ", etcd.certificate, "\nkey ", etcd.key, "\n");
  }
  if (etcd.own) {
    absl::StrAppend(&text, "member ", etcd.own->client_address, " ", etcd.own->peer_address, "\n");
  }
  if (file.enters) text += "enters\n";
  if (file.begins) text += "begins\n";
  if (file.joins) text += "joins\n";
  if (file.ends) text += "ends\n";
  return text;
}

absl::StatusOr<MetadataLogFile> ParseMetadataLogFile(std::string_view text,
                                                     const std::string& path) {
  MetadataLogFile file;
  int number = 0;
  for (absl::string_view line : absl::StrSplit(absl::string_view(text.data(), text.size()), '\n')) {
    ++number;
    if (line.empty()) continue;
    const std::pair<std::string, std::string> pair = absl::StrSplit(line, absl::MaxSplits(' ', 1));
    if (!Take(pair.first, pair.second, file)) {
      return absl::InvalidArgumentError(
          absl::StrCat(path, ": line ", number, " is not understood: ", std::string(line)));
    }
  }
  if (file.daemon.empty() || (file.etcd.members.empty() && !file.etcd.own)) {
    return absl::InvalidArgumentError(
        absl::StrCat(path, " has no line \"", file.daemon.empty() ? "daemon" : "etcd", "\""));
  }
  if (file.etcd.certificate.empty() != file.etcd.key.empty()) {
    return absl::InvalidArgumentError(
        absl::StrCat(path, ": a certificate and its key must be given together"));
  }
  return file;
}

absl::StatusOr<std::optional<MetadataLogFile>> LoadMetadataLogFile(const std::string& folder) {
  const std::string path = PathOf(folder);
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0 && errno == ENOENT) return std::nullopt;
  std::string text(kFileBytesMax, '\0');
  const ssize_t size = fd < 0 ? -1 : read(fd, text.data(), text.size());
  const int error = errno;
  if (fd >= 0) close(fd);
  // Never taken for "there is none": this daemon would lead alone.
  if (size < 0) return absl::ErrnoToStatus(error, absl::StrCat("cannot read ", path));
  text.resize(static_cast<size_t>(size));
  absl::StatusOr<MetadataLogFile> file = ParseMetadataLogFile(text, path);
  if (!file.ok()) return file.status();
  return *std::move(file);
}

absl::Status SaveMetadataLogFile(const std::string& folder, const MetadataLogFile& file) {
  return env::WriteFileDurably(PathOf(folder), FormatMetadataLogFile(file));
}

absl::Status RemoveMetadataLogFile(const std::string& folder) {
  const std::string path = PathOf(folder);
  if (unlink(path.c_str()) != 0 && errno != ENOENT) {
    return absl::ErrnoToStatus(errno, absl::StrCat("cannot remove ", path));
  }
  return env::SyncDirectoryOf(path);
}

}  // namespace storpool::server
