#include "lib/embed/disks/disk_key.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/hex.h"
#include "lib/base/saved_text.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/run_program.h"
#include "lib/env/tls/sealing.h"

namespace storpool::embed {
namespace {

// Keys are not stretched, so a passphrase is not good enough.
constexpr size_t kKeyTextBytesMin = 32, kKeyTextBytesMax = 4096;
constexpr Duration kKeyCommandPatience = Duration::Seconds(20);
constexpr std::string_view kPublicPrefix = "public:";

absl::StatusOr<std::string> ReadKeyFile(const std::string& path) {
  const env::Descriptor file(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  struct stat facts = {};
  if (file.fd() < 0 || fstat(file.fd(), &facts) != 0) {
    return absl::ErrnoToStatus(errno, "cannot read the key file " + path);
  }
  if (!S_ISREG(facts.st_mode)) return absl::InvalidArgumentError(path + " is not a regular file");
  if ((facts.st_mode & S_IRWXO) != 0) {
    return absl::PermissionDeniedError(
        absl::StrCat("the key file ", path, " is open to other users; chmod o= ", path));
  }
  std::string text(kKeyTextBytesMax + 1, '\0');
  const ssize_t size = read(file.fd(), text.data(), text.size());
  if (size < 0) return absl::ErrnoToStatus(errno, "cannot read the key file " + path);
  text.resize(static_cast<size_t>(size));
  return text;
}

// Outside the node's unit, tools look where systemd would.
absl::StatusOr<std::string> ReadCredential(const std::string& name) {
  const char* given = std::getenv("CREDENTIALS_DIRECTORY");
  if (given != nullptr) return ReadKeyFile(absl::StrCat(given, "/", name));
  for (const char* folder : {"/run/credentials/storpool_node.service/", "/etc/credstore/"}) {
    if (access((folder + name).c_str(), F_OK) == 0) return ReadKeyFile(folder + name);
  }
  return absl::NotFoundError(
      absl::StrCat("there is no credential ", name,
                   "; a unit needs LoadCredential= or LoadCredentialEncrypted=, and so does a "
                   "tool, through systemd-run"));
}

absl::Status WrongKeySize(const std::string& source) {
  return absl::InvalidArgumentError(
      absl::StrCat("the key of ", source, " must have ", kKeyTextBytesMin, " to ", kKeyTextBytesMax,
                   " random bytes; 'storpoolctl disk key generate FILE' makes one"));
}

absl::StatusOr<std::string> RunKeyCommand(const std::string& program,
                                          const chunkstore::KeyHeader& disk) {
  if (access(program.c_str(), X_OK) != 0)
    return absl::ErrnoToStatus(errno, "cannot run " + program);
  std::vector<std::string> environment = {absl::StrCat("STORPOOL_DISK=", disk.disk),
                                          "STORPOOL_DISK_CLUSTER=" + FormatUuid(disk.cluster)};
  for (const char* name : {"PATH", "HOME", "CREDENTIALS_DIRECTORY"}) {
    if (const char* value = std::getenv(name))
      environment.push_back(absl::StrCat(name, "=", value));
  }
  const auto check_size = [&program](const std::string& output) {
    return output.size() > kKeyTextBytesMax ? WrongKeySize("command:" + program) : absl::OkStatus();
  };
  absl::StatusOr<env::ProgramResult> result =
      env::RunProgram({program}, {.environment = environment,
                                  .is_confined = true,
                                  .keeps_stderr = true,
                                  .output_bytes_max = kKeyTextBytesMax + 1,
                                  .time_limit = kKeyCommandPatience,
                                  .watch = check_size,
                                  // Only the terminal's own process group may ask there for a PIN.
                                  .ends_children = isatty(STDIN_FILENO) == 0});
  if (absl::IsDeadlineExceeded(result.status())) {
    return absl::DeadlineExceededError(
        absl::StrCat(program, " gave no key within ", kKeyCommandPatience.millis() / 1000, " s"));
  }
  if (!result.ok()) return result.status();
  if (result->exit_code == 0) return std::move(result->output);
  return absl::UnavailableError(absl::StrCat(program, " gave no key: ", result->how_it_ended));
}

// Part of the disk format. A printable key still fits after an editor has saved it.
std::string KeyOfText(const std::string& text) {
  const std::string plain(StripBlanks(PlainText(text)));
  const auto is_printable = [](unsigned char c) { return absl::ascii_isprint(c) || c == '\n'; };
  return std::ranges::all_of(plain, is_printable) ? plain : text;
}

Digest PrivateHalfOf(const Digest& key) { return KeyedDigest(key, "recovery key pair"); }

// Of a recovery slot that was sealed with the public half. Either pair gives the same.
absl::StatusOr<Digest> AgreeOnKey(const Digest& private_key, const Digest& other_public_key,
                                  const chunkstore::KeyHeader& header) {
  SP_ASSIGN_OR_RETURN(const Digest secret, env::AgreeOnSecret(private_key, other_public_key));
  return KeyedDigest(secret,
                     std::string(AsText(header.one_time_key)).append(AsText(header.recovery_key)));
}

absl::StatusOr<Digest> ParsePublicHalf(const std::string& source) {
  const std::string bytes = ParseHex(source.substr(kPublicPrefix.size())).value_or("");
  Digest key;
  if (bytes.size() != key.size()) {
    return absl::InvalidArgumentError(source + " needs 64 hexadecimal digits; copy it again");
  }
  std::ranges::copy(bytes, key.begin());
  return key;
}

// The key that is to seal a slot. Updates what the header says of the recovery key.
absl::StatusOr<Digest> PrepareSlot(const std::string& source, chunkstore::KeySlot slot,
                                   chunkstore::KeyHeader& header, env::Entropy& entropy) {
  const bool is_recovery = slot == chunkstore::KeySlot::kRecovery;
  if (is_recovery && source.starts_with(kPublicPrefix)) {
    SP_ASSIGN_OR_RETURN(header.recovery_key, ParsePublicHalf(source));
    Digest one_time;
    entropy.Fill(one_time);
    header.one_time_key = env::PublicKeyOf(one_time);
    return AgreeOnKey(one_time, header.recovery_key, header);
  }
  SP_ASSIGN_OR_RETURN(const Digest key, ReadDiskKey(source, header));
  SP_ASSIGN_OR_RETURN(const Digest again, ReadDiskKey(source, header));
  if (again != key) return absl::InvalidArgumentError(source + " does not give the same key twice");
  if (is_recovery) {
    header.recovery_key = PublicHalfOf(key);
    header.one_time_key = {};
  }
  return key;
}

absl::StatusOr<env::XtsKey> UnsealWith(const chunkstore::KeyArea& area, const std::string& source) {
  SP_ASSIGN_OR_RETURN(const Digest key, ReadDiskKey(source, area.header()));
  for (const std::optional<chunkstore::KeyHeader>& copy : area.copies) {
    if (!copy) continue;
    const Digest agreed = AgreeOnKey(PrivateHalfOf(key), copy->one_time_key, *copy).value_or(key);
    for (const chunkstore::KeyHeader::SealedKey& slot : copy->slots) {
      const std::string_view sealed(reinterpret_cast<const char*>(slot.data()), slot.size());
      absl::StatusOr<std::string> opened = env::Unseal(key, sealed);
      if (!opened.ok()) opened = env::Unseal(agreed, sealed);
      if (!opened.ok()) continue;
      env::XtsKey disk_key;
      std::ranges::copy(*opened, disk_key.begin());
      return disk_key;
    }
  }
  return absl::PermissionDeniedError(absl::StrCat("the key of ", source, " does not fit"));
}

}  // namespace

absl::StatusOr<Digest> ReadDiskKey(const std::string& source, const chunkstore::KeyHeader& disk) {
  if (source.starts_with(kPublicPrefix)) {
    return absl::InvalidArgumentError(
        "the public half of a key opens no disk; give the key itself");
  }
  absl::string_view name = source;
  SP_ASSIGN_OR_RETURN(const std::string text, absl::ConsumePrefix(&name, "command:")
                                                  ? RunKeyCommand(std::string(name), disk)
                                              : absl::ConsumePrefix(&name, "credential:")
                                                  ? ReadCredential(std::string(name))
                                                  : ReadKeyFile(source));
  const std::string key = KeyOfText(text);
  if (key.size() < kKeyTextBytesMin || text.size() > kKeyTextBytesMax) return WrongKeySize(source);
  return KeyedDigest({reinterpret_cast<const uint8_t*>(key.data()), key.size()},
                     "libstorpool key-encryption key");
}

std::string AbsoluteKeySource(const std::string& source) {
  if (source.empty() || source.starts_with("credential:") || source.starts_with("public:"))
    return source;
  const std::string kind = source.starts_with("command:") ? "command:" : "";
  std::error_code ignored;
  return kind + std::filesystem::absolute(source.substr(kind.size()), ignored).string();
}

std::string FingerprintOf(const Digest& key) {
  return absl::BytesToHexString(std::string(AsText(PublicHalfOf(key)).substr(0, 8)));
}

absl::Status CreateKeyFileIfMissing(const std::string& path, env::Entropy& entropy) {
  if (access(path.c_str(), F_OK) == 0) return absl::OkStatus();
  return env::WriteFileDurably(path, absl::BytesToHexString(DrawSecret(entropy)) + "\n");
}

Digest PublicHalfOf(const Digest& key) { return env::PublicKeyOf(PrivateHalfOf(key)); }

absl::StatusOr<Digest> ReadPublicHalf(const std::string& source, const ClusterUuid& cluster) {
  if (source.starts_with(kPublicPrefix)) {
    SP_ASSIGN_OR_RETURN(const Digest given, ParsePublicHalf(source));
    SP_RETURN_IF_ERROR(env::AgreeOnSecret(Digest(), given).status());
    return given;
  }
  SP_ASSIGN_OR_RETURN(const Digest key, ReadDiskKey(source, {.cluster = cluster, .disk = 101}));
  if (ReadDiskKey(source, {.cluster = cluster, .disk = 201}).value_or(Digest()) == key) {
    return PublicHalfOf(key);
  }
  return absl::FailedPreconditionError(
      source + " gives each disk its own key, so it cannot be the cluster's recovery key");
}

std::string PublicKeySource(std::string_view public_half) {
  if (public_half.empty()) return "";
  return std::string(kPublicPrefix) + absl::BytesToHexString(std::string(public_half));
}

absl::Status SealDiskKey(const env::XtsKey& disk_key, const std::string& source,
                         chunkstore::KeySlot slot, chunkstore::KeyHeader& header,
                         env::Entropy& entropy) {
  SP_ASSIGN_OR_RETURN(const Digest key, PrepareSlot(source, slot, header, entropy));
  const std::string sealed =
      env::Seal(key, {reinterpret_cast<const char*>(disk_key.data()), disk_key.size()}, entropy);
  SP_CHECK(sealed.size() == header.slot(slot).size());
  std::ranges::copy(sealed, header.slot(slot).begin());
  return absl::OkStatus();
}

absl::StatusOr<env::XtsKey> UnsealDiskKey(const chunkstore::KeyArea& area,
                                          const std::string& sources) {
  std::vector<std::string> faults;
  for (const absl::string_view source : absl::StrSplit(sources, ',', absl::SkipWhitespace())) {
    absl::StatusOr<env::XtsKey> key =
        UnsealWith(area, std::string(absl::StripAsciiWhitespace(source)));
    if (key.ok()) return key;
    faults.emplace_back(key.status().message());
  }
  if (faults.empty()) faults.emplace_back("no key is given; set STORPOOL_NODE_DISK_KEY");
  return absl::PermissionDeniedError(absl::StrJoin(faults, "; "));
}

// The journal has no header of its own, so a key change never has to visit it.
env::DiskCiphers CiphersOf(const env::XtsKey& disk_key) {
  env::XtsKey journal_key;
  const auto half = std::ranges::copy(KeyedDigest(disk_key, "journal 1"), journal_key.begin()).out;
  std::ranges::copy(KeyedDigest(disk_key, "journal 2"), half);
  return {env::MakeXtsCipher(disk_key), env::MakeXtsCipher(journal_key)};
}

}  // namespace storpool::embed
