#include "lib/backup/posix/location_file.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <map>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/backup/posix/files.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/saved_text.h"
#include "lib/env/posix/descriptor.h"
#include "lib/server/config/settings.h"

namespace storpool::backup {
namespace {

constexpr size_t kSettingsBytesMax = 64 << 10, kKeyCharactersMin = 32;
constexpr int64_t kSecondsPerDay = 86400;

struct SmallFile {
  std::string text;
  bool others_can_read = false;
};

absl::StatusOr<SmallFile> ReadSmallFile(const std::string& path) {
  const env::Descriptor file(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  struct stat facts = {};
  const bool is_open = file.fd() >= 0 && fstat(file.fd(), &facts) == 0;
  const absl::StatusOr<std::string> text =
      is_open ? ReadWhole(file.fd(), path, kSettingsBytesMax) : FileError(errno, "read", path);
  if (!text.ok()) return absl::InvalidArgumentError(text.status().message());
  return SmallFile{*text, (facts.st_mode & S_IROTH) != 0};
}

absl::Status ExposedError(const std::string& path) {
  return absl::PermissionDeniedError(
      absl::StrCat(path, " holds a secret and is readable by other users; chmod o= ", path));
}

absl::Status ParseCount(const std::string& text, const std::string& name, int64_t min,
                        int64_t& count) {
  if (absl::SimpleAtoi(text, &count) && count >= min && count <= kSecondsPerDay) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      absl::StrCat(name, " must be a whole number from ", min, " to ", kSecondsPerDay));
}

}  // namespace

absl::StatusOr<std::string> LoadKeyFile(const std::string& path) {
  SP_ASSIGN_OR_RETURN(const SmallFile file, ReadSmallFile(path));
  if (file.others_can_read) return ExposedError(path);
  std::string key(StripBlanks(PlainText(file.text)));
  if (key.size() >= kKeyCharactersMin && std::ranges::all_of(key, absl::ascii_isprint)) return key;
  return absl::InvalidArgumentError(
      absl::StrCat("key file ", path, " needs one line of at least ", kKeyCharactersMin,
                   " random characters; create one with 'openssl rand -hex 32'"));
}

absl::StatusOr<LocationSettings> LoadLocationFile(const std::string& path) {
  SP_ASSIGN_OR_RETURN(const SmallFile file, ReadSmallFile(path));
  server::FileSettings lines;
  SP_RETURN_IF_ERROR(server::AddSettings(file.text, path, server::HostName(), lines));
  LocationSettings settings;
  std::string key_file, min_age_days = "0", poll_seconds = absl::StrCat(settings.poll_seconds);
  const std::map<std::string, std::string*> fields = {
      {"URL", &settings.url},
      {"AWS_ACCESS_KEY_ID", &settings.access_key_id},
      {"AWS_SECRET_ACCESS_KEY", &settings.secret_access_key},
      {"AWS_SESSION_TOKEN", &settings.session_token},
      {"AWS_REGION", &settings.region},
      {"CA_FILE", &settings.ca_file},
      {"PROXY", &settings.proxy},
      {"KEY_FILE", &key_file},
      {"MIN_AGE_DAYS", &min_age_days},
      {"POLL_SECONDS", &poll_seconds}};
  for (const auto& [name, value] : lines.values) {
    const auto field = fields.find(absl::AsciiStrToUpper(name));
    if (field == fields.end()) {
      const auto add_name = [](std::string* to, const auto& one) { *to += one.first; };
      return absl::InvalidArgumentError(absl::StrCat(lines.places[name], " sets none of ",
                                                     absl::StrJoin(fields, ", ", add_name)));
    }
    if (value.empty()) return absl::InvalidArgumentError(lines.places[name] + " has no value");
    *field->second = value;
  }
  if (!lines.doubts.empty()) return absl::InvalidArgumentError(lines.doubts[0]);
  if (settings.url.empty()) return absl::InvalidArgumentError(path + " needs a line URL=...");
  const bool has_secret =
      !settings.secret_access_key.empty() || settings.proxy.find('@') != std::string::npos;
  if (has_secret && file.others_can_read) return ExposedError(path);
  SP_RETURN_IF_ERROR(ParseCount(poll_seconds, path + ": POLL_SECONDS", 1, settings.poll_seconds));
  SP_RETURN_IF_ERROR(
      ParseCount(min_age_days, path + ": MIN_AGE_DAYS", 0, settings.min_age_seconds));
  settings.min_age_seconds *= kSecondsPerDay;
  for (std::string* named : {&key_file, &settings.ca_file}) {
    if (!named->empty() && !named->starts_with('/')) named->insert(0, path, 0, path.rfind('/') + 1);
  }
  if (key_file.empty()) return settings;
  // Otherwise a key that was pasted in place of the file's name would appear in the error.
  if (access(key_file.c_str(), F_OK) != 0) {
    return absl::InvalidArgumentError(path + ": KEY_FILE names no file that this user can find");
  }
  SP_ASSIGN_OR_RETURN(settings.key, LoadKeyFile(key_file));
  return settings;
}

}  // namespace storpool::backup
