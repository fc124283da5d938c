#include "lib/backup/posix/offline.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstdlib>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/civil_time.h"
#include "lib/backup/posix/files.h"
#include "lib/backup/posix/location_file.h"
#include "lib/backup/posix/stores.h"
#include "lib/backup/repository/download.h"
#include "lib/backup/repository/verifier.h"
#include "lib/backup/state/jobs.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/posix_entropy.h"

namespace storpool::backup {
namespace {

std::string Variable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

absl::StatusOr<LocationSettings> SettingsOfSource(const std::string& source) {
  if (source.find("://") != std::string::npos) {
    return LocationSettings{.url = source,
                            .access_key_id = Variable("AWS_ACCESS_KEY_ID"),
                            .secret_access_key = Variable("AWS_SECRET_ACCESS_KEY"),
                            .session_token = Variable("AWS_SESSION_TOKEN"),
                            .region = Variable("AWS_REGION"),
                            .ca_file = Variable("AWS_CA_BUNDLE")};
  }
  struct stat facts = {};
  if (stat(source.c_str(), &facts) != 0) return FileError(errno, "open", source);
  if (!S_ISDIR(facts.st_mode)) return LoadLocationFile(source);
  const std::unique_ptr<char, void (*)(void*)> path(realpath(source.c_str(), nullptr), std::free);
  if (path == nullptr) return FileError(errno, "open", source);
  return LocationSettings{.url = path.get()};
}

void PrintBackups(const AllSeries& all, std::ostream& out) {
  constexpr char kLine[] = "%-28s %-20s %9s  %-10s %s\n";
  out << absl::StrFormat(kLine, "backup", "created", "size", "state", "volume");
  for (const auto& [name, series] : all) {
    for (const BackupInfo& info : series.index.backups()) {
      const std::string time =
          absl::FormatCivilTime(absl::CivilSecond(1970) + info.created_seconds());
      out << absl::StrFormat(kLine, FindBackup(all, info.id()).ok() ? info.id() : UniqueIdOf(info),
                             time + "Z", FormatSize(info.size_bytes()), StateText(info),
                             info.volume());
    }
  }
}

absl::Status VerifyAll(Repository& repository, const AllSeries& all, std::ostream& out) {
  size_t problems = 0;
  int backups = 0;
  for (const auto& [name, series] : all) {
    Verifier verifier(repository, series, /*read_data=*/true);
    while (!verifier.done()) SP_RETURN_IF_ERROR(verifier.Step().status());
    for (const std::string& problem : verifier.problems()) out << problem << "\n";
    problems += verifier.problems().size();
    backups += verifier.series().index.backups_size();
  }
  if (problems > 0) return absl::DataLossError(absl::StrCat("problems found: ", problems));
  if (backups == 0) return absl::NotFoundError("there are no backups here; check the URL");
  out << "backups verified: " << backups << "; no damage was found\n";
  return absl::OkStatus();
}

absl::Status DownloadToFile(Repository& repository, const Manifest& manifest, int fd,
                            const std::string& path, MissingRanges* missing) {
  if (ftruncate(fd, static_cast<off_t>(manifest.info().size_bytes())) != 0) {
    return FileError(errno, "write", path);
  }
  // A download into a target of zeroes only writes.
  const auto write = [&](const std::vector<Transfer>& writes) {
    for (const Transfer& one : writes) {
      SP_RETURN_IF_ERROR(env::WriteAt(fd, path, one.range.begin,
                                      {one.data, one.range.end - one.range.begin},
                                      {.error = FileError}));
    }
    sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);  // The disk works during the next download.
    return absl::OkStatus();
  };
  SP_ASSIGN_OR_RETURN(const std::unique_ptr<Download> download,
                      Download::Begin(repository, manifest, {}, write, 0));
  while (!download->done()) {
    const absl::Status status = download->Step(missing).status();
    if (!IsDamage(status)) SP_RETURN_IF_ERROR(status);
    if (status.ok()) continue;
    return absl::DataLossError(absl::StrCat(status.message(), "; --partial restores the rest"));
  }
  return absl::OkStatus();
}

absl::Status RestoreToFile(Repository& repository, const BackupInfo& info, const std::string& path,
                           MissingRanges* missing) {
  if (struct stat facts = {}; lstat(path.c_str(), &facts) == 0) {
    return absl::AlreadyExistsError(path + " exists; name a new file");
  }
  SP_ASSIGN_OR_RETURN(const Manifest manifest,
                      repository.ReadManifest(info.series(), info.number()));
  const env::FileOptions options = {
      .replaces = false, .suffix = ".partial-XXXXXX", .error = FileError};
  SP_ASSIGN_OR_RETURN(const auto file, env::DurableFile::Begin(path, options));
  SP_RETURN_IF_ERROR(DownloadToFile(repository, manifest, file->fd(), path, missing));
  return file->Finish();
}

absl::Status RunCommand(const std::vector<std::string>& words, const std::string& key_file,
                        MissingRanges* missing, std::ostream& out) {
  SP_ASSIGN_OR_RETURN(LocationSettings settings, SettingsOfSource(words[1]));
  if (!key_file.empty()) {
    SP_ASSIGN_OR_RETURN(settings.key, LoadKeyFile(key_file));
  }
  SP_ASSIGN_OR_RETURN(std::shared_ptr<ObjectStore> store, OpenStore(settings));
  env::PosixEntropy entropy;
  Repository repository(std::move(store), settings.key, entropy);
  AllSeries all;
  SP_RETURN_IF_ERROR(repository.Scan(/*thorough=*/true, all));
  if (words[0] == "verify") return VerifyAll(repository, all, out);
  if (words[0] == "list") {
    PrintBackups(all, out);
    return absl::OkStatus();
  }
  SP_ASSIGN_OR_RETURN(const BackupInfo info, FindBackup(all, words[2]));
  SP_RETURN_IF_ERROR(RestoreToFile(repository, info, words[3], missing));
  out << "restored backup " << info.id() << " of " << info.volume() << " to " << words[3] << "\n";
  return absl::OkStatus();
}

}  // namespace

int RunOffline(const std::vector<std::string>& words, std::ostream& out, std::ostream& errors) {
  const std::string flag = "--key_file=";
  std::vector<std::string> plain;
  std::string key_file;
  bool is_valid = true, is_partial = false;
  for (const std::string& word : words) {
    if (word == "--help") {
      out << kOfflineUsage << "\n";
      return 0;
    }
    if (word.starts_with(flag)) key_file = word.substr(flag.size());
    if (!word.starts_with('-')) plain.push_back(word);
    is_partial = is_partial || word == "--partial";
    is_valid =
        is_valid && (word.starts_with(flag) || word == "--partial" || !word.starts_with('-'));
  }
  const bool reads =
      plain.size() == 2 && !is_partial && (plain[0] == "list" || plain[0] == "verify");
  if (!is_valid || !(reads || (plain.size() == 4 && plain[0] == "restore"))) {
    errors << "storpool_bridge: the command is not understood; use one of\n"
           << kOfflineUsage << "\n";
    return 2;
  }
  MissingRanges missing;
  const absl::Status status = RunCommand(plain, key_file, is_partial ? &missing : nullptr, out);
  if (!status.ok()) {
    errors << "storpool_bridge: " << status.message() << "\n";
    return 1;
  }
  for (const std::string& line : LinesOfMissing(missing)) out << line << "\n";
  return missing.empty() ? 0 : 3;
}

}  // namespace storpool::backup
