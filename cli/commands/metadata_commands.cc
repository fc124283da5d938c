// metadata ...: backup, and what is done where metadata's folder is.
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "lib/base/size.h"
#include "lib/embed/metadata_store.h"
#include "lib/env/posix/durable_file.h"

namespace storpool::cli {
namespace {

constexpr char kDefaultClusterName[] = "local.one";
constexpr std::string_view kFolderHelp =
    "The metadata directory, created if missing. It must not hold a cluster or be writable by "
    "other users.";

absl::StatusOr<Output> Backup(Session& session, const Arguments& arguments) {
  const std::string path = arguments.Text("FILE");
  std::error_code error;
  if (std::filesystem::exists(std::filesystem::symlink_status(path, error))) {
    return absl::AlreadyExistsError(
        absl::StrCat(path, " exists; remove it, or specify another file"));
  }
  const auto file = env::DurableFile::Begin(path);
  if (!file.ok()) return file.status();
  uint64_t size = 0;
  absl::Status status = session.admin.Backup([&](const std::string& piece) {
    size += piece.size();
    return (*file)->Append(piece);
  });
  if (status.ok()) status = (*file)->Finish();
  if (!status.ok()) return status;
  return LocalOutput({{"ok", true}, {"file", path}, {"size", size}},
                     absl::StrCat("OK\n", path, ": ", FormatSize(size), "\n"));
}

absl::StatusOr<Output> MakeMetadata(Session& session, const Arguments& arguments) {
  const std::string folder = arguments.Text("FOLDER");
  const std::string name = arguments.Has("name") ? arguments.Text("name") : kDefaultClusterName;
  const absl::StatusOr<embed::ClusterFile> cluster = embed::InitMetadata(
      folder, name, session.world.entropy,
      arguments.Has("unlocked") ? embed::Doors::kUnlocked : embed::Doors::kLocked);
  if (!cluster.ok()) return cluster.status();
  const std::string file = embed::ClusterFilePath(folder);
  const std::string uuid = embed::FormatUuid(cluster->uuid);
  return LocalOutput(
      {{"ok", true}, {"clusterName", cluster->name}, {"cluster", uuid}, {"file", file}},
      absl::StrCat("OK\ncluster ", cluster->name, ", ", uuid, "; copy ", file,
                   " to every machine of the cluster, and keep it secret\n"));
}

absl::StatusOr<Output> Restore(Session&, const Arguments& arguments) {
  const std::string folder = arguments.Text("FOLDER");
  using enum metadata::ContinueFrom;
  const absl::Status restored = embed::RestoreMetadata(
      arguments.Text("FILE"), folder, arguments.Has("backupOnly") ? kBackup : kNewest);
  if (!restored.ok()) return restored;
  std::string text =
      "OK\n"
      "metadata accepts no changes until every known node has registered\n";
  const std::string file = embed::ClusterFilePath(folder);
  if (!std::ifstream(file).good()) {
    absl::StrAppend(&text, "put the cluster file there: ", file, "\n");
  }
  return LocalOutput({{"ok", true}, {"folder", folder}}, text);
}

// "level 1; level 2 waits for node 2, client 7: ...".
std::string Sentence(const ClusterLevelAnswer& answer) {
  std::string text = absl::StrCat("level ", answer.level());
  if (answer.level() >= answer.level_max()) return text + ", the highest that metadata supports";
  absl::StrAppend(&text, "; level ", answer.level_max());
  if (answer.held_back_by().empty()) return text + " is possible: 'metadata level raise'";
  return absl::StrCat(text, " waits for ", absl::StrJoin(answer.held_back_by(), ", "),
                      ": upgrade them, or forget those that do not come back ('service ",
                      answer.held_back_by(0), " forget')");
}

absl::StatusOr<Output> Level(Session& session, const Arguments&) {
  const absl::StatusOr<ClusterLevelAnswer> answer = session.admin.Call(ClusterLevelRequest());
  if (!answer.ok()) return answer.status();
  return Output{.data = {{"level", answer->level()},
                         {"levelMax", answer->level_max()},
                         {"heldBackBy", std::vector<std::string>(answer->held_back_by().begin(),
                                                                 answer->held_back_by().end())}},
                .generation = answer->generation(),
                .text = Sentence(*answer) + "\n"};
}

absl::StatusOr<Output> RaiseLevel(Session& session, const Arguments&) {
  if (!Confirmed(session, "Older programs will be rejected, and this cannot be undone.")) {
    return Declined();
  }
  return ChangeOutput(session.admin.Call(ClusterLevelRaiseRequest()));
}

}  // namespace

std::vector<Command> MetadataCommands() {
  const auto path = [](std::string_view word, std::string_view help) {
    return Parameter{.word = word, .value = word, .kind = Kind::kPath, .help = help};
  };
  return {
      {.pattern = "metadata init FOLDER",
       .summary = "Create a cluster: its name, secret and metadata directory",
       .values = {path("FOLDER", kFolderHelp)},
       .parameters = {{.word = "name",
                       .value = "LOCATION.CLUSTER",
                       .help = "Lower-case letters, digits and one dot; default: local.one. It is "
                               "the prefix of every global id."},
                      {.word = "unlocked",
                       .kind = Kind::kFlag,
                       .help = "No authentication: anyone who can reach metadata has full access, "
                               "and older releases can join."}},
       .details = "Works offline. Writes the cluster file FOLDER/cluster. Keep that file secret: "
                  "anyone who has it can join the cluster.",
       .example = "metadata init /var/lib/storpool name sofia.one",
       .run = MakeMetadata},
      {.pattern = "metadata restore FILE FOLDER",
       .summary = "Restore a lost metadata directory from a backup",
       .values = {path("FILE", "A file written by metadata backup."), path("FOLDER", kFolderHelp)},
       .parameters = {{.word = "backupOnly",
                       .kind = Kind::kFlag,
                       .help = "Continue from the backup although the disks have a newer state, to "
                               "undo bad changes of the configuration. Data and withdrawals of "
                               "access are not undone."}},
       .details =
           "Works offline. Put the cluster file into FOLDER too, then start storpool_metadata on "
           "it. Volumes stay attached; changes are blocked until every known node has registered. "
           "From feature level 6, metadata continues from the newest state on the disks.",
       .run = Restore},
      {.pattern = "metadata backup FILE",
       .summary = "Back up all metadata to a file",
       .values = {path("FILE", "Must not exist.")},
       .details = "Take a backup after every change of disks or volumes. It contains a key that "
                  "grants access to the cluster, so only its owner can read it; protect it like "
                  "the cluster file. A restore needs both files.",
       .example = "metadata backup storpool-monday",
       .run = Backup},
      {.pattern = "metadata level",
       .summary =
           "Show the cluster's feature level, and which programs need an upgrade to raise it",
       .details = "Features that older programs do not support stay off until the level is raised.",
       .run = Level},
      {.pattern = "metadata level raise",
       .summary = "Raise the cluster's feature level after an upgrade of all its programs",
       .details = "This cannot be undone: older daemons are rejected, and older programs can "
                  "neither open the metadata directory nor restore its backups. Refused while any "
                  "known node or client, even one that is down, has an older release.",
       .run = RaiseLevel},
  };
}

}  // namespace storpool::cli
