#include "lib/server/config/cluster_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/base/check.h"
#include "lib/base/hex.h"
#include "lib/base/limits.h"
#include "lib/base/saved_text.h"
#include "lib/env/posix/durable_file.h"
#include "lib/model/names.h"

namespace storpool::embed {
namespace {

constexpr size_t kSecretBytes = 32;
constexpr size_t kAuthorityKeyBytes = 65;  // a point of P-256
constexpr size_t kFileBytesMax = 4096;
constexpr uint32_t kSecretNumberMax = 1'000'000;
// Versions of RFC 9562: 4 is random, 8 is for a meaning of one's own.
constexpr uint8_t kUuidRandom = 0x40, kUuidOfLocked = 0x80;

bool FromHex(std::string hex, size_t bytes, std::string& out) {
  out = ParseHex(hex).value_or("");
  return out.size() == bytes;
}

// "HEX" or "HEX NUMBER". Of two with the same number the later one counts.
bool AddSecret(const std::string& value, ClusterFile& file) {
  const std::pair<std::string, std::string> words = absl::StrSplit(value, absl::MaxSplits(' ', 1));
  uint32_t number = 1;
  if (!words.second.empty() && !absl::SimpleAtoi(words.second, &number)) return false;
  if (number == 0 || number > kSecretNumberMax) return false;
  if (file.secret.empty()) file.secret_number = number;
  if (number == file.secret_number) return FromHex(words.first, kSecretBytes, file.secret);
  return number == file.secret_number + 1 && FromHex(words.first, kSecretBytes, file.next_secret);
}

std::string SecretLine(const std::string& secret, uint32_t number) {
  if (secret.empty()) return "";
  return absl::StrCat("secret ", absl::BytesToHexString(secret),
                      number == 1 ? "" : absl::StrCat(" ", number), "\n");
}

bool AddHostLine(const std::string& key, const std::string& value, HostCredentials& host) {
  if (key == "client") {
    return absl::SimpleAtoi(value, &host.client) && host.client != 0 && host.client <= kClientIdMax;
  }
  if (key == "authority") return FromHex(value, kAuthorityKeyBytes, host.authority_key);
  host.token = value;
  return key == "token" && !value.empty() && std::ranges::all_of(value, absl::ascii_isgraph);
}

absl::StatusOr<ClusterFile> WithSecret(absl::StatusOr<ClusterFile> file, const std::string& path) {
  if (!file.ok() || !file->is_restricted()) return file;
  return absl::InvalidArgumentError(
      absl::StrCat(path, " is the file of a restricted host: it has no cluster secret, and only ",
                   "storpool_client can use it; use a token, or a host that is a full member"));
}

absl::Status Failed(int error, const char* what, const std::string& path) {
  return absl::ErrnoToStatus(error, absl::StrCat("cluster file ", path, ": cannot ", what));
}

}  // namespace

bool WasMadeLocked(const ClusterFile& file) { return (file.uuid[6] & 0xf0) == kUuidOfLocked; }

std::string FormatUuid(const ClusterUuid& uuid) {
  const std::string hex = absl::BytesToHexString(
      absl::string_view(reinterpret_cast<const char*>(uuid.data()), uuid.size()));
  return absl::StrCat(hex.substr(0, 8), "-", hex.substr(8, 4), "-", hex.substr(12, 4), "-",
                      hex.substr(16, 4), "-", hex.substr(20));
}

std::string FormatClusterFile(const ClusterFile& file) {
  const std::string head =
      absl::StrCat("cluster ", FormatUuid(file.uuid), "\nname ", file.name, "\n");
  if (file.is_restricted()) {
    return absl::StrCat(head, "client ", file.host.client, "\ntoken ", file.host.token,
                        "\nauthority ", absl::BytesToHexString(file.host.authority_key), "\n");
  }
  return absl::StrCat(head, SecretLine(file.secret, file.secret_number),
                      SecretLine(file.next_secret, file.secret_number + 1));
}

std::vector<ClusterKey> KeysOf(const ClusterFile& file) {
  std::vector<ClusterKey> keys = {{SecretKey(file.secret), file.secret_number}};
  if (!file.next_secret.empty()) {
    keys.push_back({SecretKey(file.next_secret), file.secret_number + 1});
  }
  return keys;
}

std::optional<ClusterFile> WithOnlySecret(ClusterFile file, uint64_t fingerprint) {
  for (const ClusterKey& key : KeysOf(file)) {
    if (key.fingerprint() != fingerprint) continue;
    if (key.number != file.secret_number) file.secret = file.next_secret;
    file.secret_number = key.number;
    file.next_secret.clear();
    return file;
  }
  return std::nullopt;
}

std::string DrawSecret(env::Entropy& entropy) {
  std::string secret(kSecretBytes, '\0');
  entropy.Fill({reinterpret_cast<uint8_t*>(secret.data()), secret.size()});
  return secret;
}

absl::StatusOr<ClusterFile> ParseClusterFile(std::string_view text, const std::string& path) {
  return WithSecret(ParseClientFile(text, path), path);
}

absl::StatusOr<ClusterFile> ParseClientFile(std::string_view text, const std::string& path) {
  ClusterFile file;
  bool has_uuid = false;
  int number = 0;
  const std::vector<std::string> lines = absl::StrSplit(PlainText(text), '\n');
  for (const std::string& padded : lines) {
    ++number;
    const std::string line(StripBlanks(padded));
    if (line.empty()) continue;
    const std::pair<std::string, std::string> pair = absl::StrSplit(line, absl::MaxSplits(' ', 1));
    const auto& [key, value] = pair;
    bool good = false;
    if (key == "cluster") {
      std::string hex = value;
      std::erase(hex, '-');
      std::string bytes;
      good = has_uuid = FromHex(hex, file.uuid.size(), bytes);
      if (good) std::memcpy(file.uuid.data(), bytes.data(), bytes.size());
    } else if (key == "name") {
      file.name = value;
      good = model::ValidateClusterName(value).ok();
    } else if (key == "secret") {
      good = AddSecret(value, file);
    } else {
      good = AddHostLine(key, value, file.host);
    }
    if (!good) {
      return absl::InvalidArgumentError(
          absl::StrCat("cluster file ", path, ": line ", number,
                       " is not understood; copy the file again from the metadata directory"));
    }
  }
  if (file.host != HostCredentials()) {
    if (has_uuid && !file.name.empty() && file.secret.empty() && file.is_restricted() &&
        file.host.client != 0 && !file.host.authority_key.empty()) {
      return file;
    }
    return absl::InvalidArgumentError(absl::StrCat(
        path, " is not the whole file of a restricted host; delete it, and join with the token of ",
        "'storpoolctl host NAME rekey'"));
  }
  if (has_uuid && !file.name.empty() && !file.secret.empty()) return file;
  return absl::InvalidArgumentError(
      absl::StrCat("cluster file ", path, " has no line \"",
                   !has_uuid           ? "cluster"
                   : file.name.empty() ? "name"
                                       : "secret",
                   "\"; copy the file again from the metadata directory"));
}

absl::StatusOr<ClusterFile> LoadClusterFile(const std::string& path) {
  return WithSecret(LoadClientFile(path), path);
}

absl::StatusOr<ClusterFile> LoadClientFile(const std::string& path) {
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0 && errno == ENOENT) {
    return absl::NotFoundError(absl::StrCat(
        "there is no cluster file ", path,
        "; storpoolctl metadata init creates it; copy it from the metadata directory"));
  }
  if (fd < 0) return Failed(errno, "open", path);
  const absl::Cleanup close_file = [fd] { close(fd); };
  struct stat stat;
  if (fstat(fd, &stat) != 0) return Failed(errno, "stat", path);
  if (!S_ISREG(stat.st_mode)) {
    return absl::InvalidArgumentError(
        absl::StrCat("cluster file ", path, " is not a regular file"));
  }
  if ((stat.st_mode & 077) != 0) {
    return absl::PermissionDeniedError(absl::StrCat(
        "cluster file ", path,
        " holds the cluster's secret and is readable by other users; chmod 600 ", path));
  }
  std::string text(kFileBytesMax, '\0');
  const ssize_t size = read(fd, text.data(), text.size());
  if (size < 0) return Failed(errno, "read", path);
  text.resize(static_cast<size_t>(size));
  absl::StatusOr<ClusterFile> file = ParseClientFile(text, path);
  std::error_code ignored;
  if (file.ok()) file->path = std::filesystem::absolute(path, ignored);
  return file;
}

absl::Status DropRetiredSecret(const std::string& path, uint32_t oldest) {
  const env::Descriptor opened(open(path.c_str(), O_RDWR | O_CLOEXEC));
  std::string text(kFileBytesMax, '\0');
  const ssize_t size = opened.fd() < 0 ? -1 : read(opened.fd(), text.data(), text.size());
  if (size < 0) return Failed(errno, "drop its retired secret", path);
  text.resize(static_cast<size_t>(size));
  const absl::StatusOr<ClusterFile> file = ParseClusterFile(text, path);
  if (!file.ok() || file->secret_number >= oldest || file->next_secret.empty())
    return file.status();
  const std::string kept =
      FormatClusterFile(WithOnlySecret(*file, KeysOf(*file).back().fingerprint()).value_or(*file));
  std::string padded = kept;
  padded.resize(std::max(kept.size(), text.size()), '\n');
  SP_RETURN_IF_ERROR(env::WriteAt(opened.fd(), path, 0, padded));
  if (fsync(opened.fd()) == 0 && ftruncate(opened.fd(), static_cast<off_t>(kept.size())) == 0) {
    return absl::OkStatus();
  }
  return Failed(errno, "write", path);
}

ClusterFile DrawClusterFile(const std::string& name, env::Entropy& entropy, Doors doors) {
  ClusterFile file{.name = name, .secret = ""};
  entropy.Fill(file.uuid);
  const uint8_t version = doors == Doors::kLocked ? kUuidOfLocked : kUuidRandom;
  file.uuid[6] = static_cast<uint8_t>((file.uuid[6] & 0x0f) | version);
  file.uuid[8] = static_cast<uint8_t>((file.uuid[8] & 0x3f) | 0x80);
  file.secret = DrawSecret(entropy);
  return file;
}

absl::StatusOr<ClusterFile> CreateClusterFile(const std::string& path, const std::string& name,
                                              env::Entropy& entropy, Doors doors) {
  if (absl::Status status = model::ValidateClusterName(name); !status.ok()) return status;
  ClusterFile file = DrawClusterFile(name, entropy, doors);
  const absl::Status status =
      env::WriteFileDurably(path, FormatClusterFile(file), {.replaces = false, .error = Failed});
  if (absl::IsAlreadyExists(status)) {
    return absl::AlreadyExistsError(absl::StrCat("there is a cluster file ", path, " already"));
  }
  if (!status.ok()) return status;
  return file;
}

}  // namespace storpool::embed
