// disk key ..., disk protection, disk erase: the keys of encrypted disks.
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cli/commands/commands.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/hex.h"
#include "lib/base/limits.h"
#include "lib/embed/disks/disk_encryption.h"
#include "lib/host/disk_keys.h"
#include "lib/host/start_check.h"
#include "lib/host/supervisor.h"
#include "lib/remedy/refusal.h"
#include "lib/server/config/settings.h"
#include "lib/server/process/program.h"

namespace storpool::cli {
namespace {

// A key that is missing or wrong is neither an object of the cluster nor a matter of roles.
absl::Status AsKeyError(const absl::Status& status) {
  if (!absl::IsPermissionDenied(status) && !absl::IsNotFound(status)) return status;
  return absl::InvalidArgumentError(status.message());
}

absl::StatusOr<Output> GenerateDiskKey(Session& session, const Arguments& arguments) {
  const std::string path = arguments.Text("FILE");
  if (access(path.c_str(), F_OK) == 0) {
    return absl::AlreadyExistsError(path + " exists; disks may need it, so choose another name");
  }
  SP_RETURN_IF_ERROR(AsKeyError(embed::CreateKeyFileIfMissing(path, session.world.entropy)));
  return LocalOutput({{"ok", true}, {"path", path}},
                     absl::StrCat("OK\n", path, " holds a new key\n"));
}

absl::StatusOr<Output> CheckDiskKey(Session&, const Arguments& arguments) {
  chunkstore::KeyHeader disk{.disk = static_cast<uint16_t>(arguments.Number("id"))};
  const std::string uuid =
      ParseHex(absl::StrReplaceAll(arguments.Text("uuid"), {{"-", ""}})).value_or("");
  if (arguments.Has("uuid") && uuid.size() != disk.cluster.size()) {
    return UsageError("uuid must be that of the cluster file's first line");
  }
  std::ranges::copy(uuid, disk.cluster.begin());
  const absl::StatusOr<Digest> key = embed::ReadDiskKey(arguments.Text("SOURCE"), disk);
  if (!key.ok()) return absl::InvalidArgumentError(key.status().message());
  const std::string fingerprint = embed::FingerprintOf(*key);
  return LocalOutput({{"ok", true}, {"fingerprint", fingerprint}},
                     absl::StrCat("OK\nthe key has the fingerprint ", fingerprint, "\n"));
}

struct HostOfDisk {
  host::HostLayout layout;
  host::HostConfig config;
};

// This host, if it is set up with a node of the disk's cluster.
std::optional<HostOfDisk> FindHostOfDisk(const std::string& path) {
  const std::string file = server::SettingsPath();
  const auto layout = host::HostLayout::Of(
      file == server::kSettingsPath ? "" : std::filesystem::path(file).parent_path().string());
  const auto config = layout.ok() ? host::LoadHostConfig(*layout) : layout.status();
  if (!config.ok() || config->disks.empty() || embed::DiskAt(path).cluster != config->cluster.uuid)
    return std::nullopt;
  return HostOfDisk{*layout, *config};
}

// Returns a line that says whether the node has the key now.
std::string GiveKeyToNode(World& world, const std::optional<HostOfDisk>& own,
                          const std::string& path, const std::string& source) {
  if (!own) {
    const std::string setting = world.Setting("STORPOOL_NODE_DISK_KEY");
    if (std::ranges::count(server::SplitPaths(setting), source) > 0) return "";
    return absl::StrCat("add ", source,
                        " to STORPOOL_NODE_DISK_KEY, and let the node's user read it; "
                        "the node needs no restart\n");
  }
  host::Supervisor supervisor(own->layout, {});
  const auto systemd = host::UsesSystemd(own->layout) ? host::MakeSystemdDaemons() : nullptr;
  const absl::Status used = host::UseDiskKey(
      own->layout, own->config, source, embed::DiskAt(path).disk, systemd ? *systemd : supervisor);
  if (used.ok()) return "this host's node uses that key from now on; save it off this host\n";
  WarningsTo(world)(
      absl::StrCat(used.message(), "; then repeat this command, or the disk stays locked"));
  return "";
}

absl::StatusOr<Output> ReplaceDiskKey(Session& session, const Arguments& arguments) {
  const std::string path = arguments.Text("PATH"), source = arguments.Text("NEW_KEY");
  const bool is_recovery = arguments.Has("recovery");
  const std::optional<HostOfDisk> own = is_recovery ? std::nullopt : FindHostOfDisk(path);
  // First: a disk whose new key is not in the settings stays locked.
  if (own) SP_RETURN_IF_ERROR(host::CheckHostWouldStart(own->layout, {}));
  const std::string file = embed::AbsoluteKeySource(source);
  const bool is_missing = file.starts_with('/') && !host::PathExists(file);
  if (is_missing && !(own && file == embed::FirstKeySource(own->config.disk_key))) {
    return remedy::Advise(
        absl::InvalidArgumentError("cannot read the key file " + file + ": it does not exist"),
        "'{command}' creates a new key", {{"storpoolctl disk key generate $0", file}});
  }
  // It takes the place of this host's lost key.
  if (is_missing) SP_RETURN_IF_ERROR(embed::CreateKeyFileIfMissing(file, session.world.entropy));
  const absl::Status changed = embed::ChangeDiskKey(
      path, DiskKeyOf(session, arguments), source,
      is_recovery ? chunkstore::KeySlot::kRecovery : chunkstore::KeySlot::kNode,
      session.world.entropy);
  if (!changed.ok() && is_missing) unlink(file.c_str());
  SP_RETURN_IF_ERROR(AsKeyError(changed));
  return LocalOutput({{"ok", true}, {"path", path}},
                     absl::StrCat("OK\nthe ", is_recovery ? "recovery key" : "key", " of ", path,
                                  " is now that of ", source, "\n",
                                  is_recovery ? ""
                                              : GiveKeyToNode(session.world, own, path,
                                                              embed::AbsoluteKeySource(source))));
}

absl::Status ChangeProtection(Session& session, const Arguments& arguments) {
  DiskProtectRequest request;
  if (arguments.Has("encrypt")) request.set_encrypted(arguments.Text("encrypt") == "on");
  if (const std::string source = arguments.Text("recoveryKey"); source == "none") {
    request.set_recovery_key("");
  } else if (arguments.Has("recoveryKey")) {
    SP_ASSIGN_OR_RETURN(const StatusAnswer status, session.admin.Call(StatusRequest()));
    embed::ClusterUuid cluster = {};
    std::ranges::copy(status.cluster().substr(0, cluster.size()), cluster.begin());
    const absl::StatusOr<Digest> half = embed::ReadPublicHalf(source, cluster);
    if (!half.ok()) return absl::InvalidArgumentError(half.status().message());
    request.set_recovery_key(std::string(AsText(*half)));
  }
  return request.ByteSizeLong() == 0 ? absl::OkStatus() : session.admin.Call(request).status();
}

absl::StatusOr<Output> Protection(Session& session, const Arguments& arguments) {
  SP_RETURN_IF_ERROR(ChangeProtection(session, arguments));
  SP_ASSIGN_OR_RETURN(const SecurityStatusAnswer status,
                      session.admin.Call(SecurityStatusRequest()));
  const bool encrypts = status.disks().encrypted();
  const std::string key = embed::PublicKeySource(status.disks().recovery_key());
  return Output{.data = {{"encrypt", encrypts},
                         {"recoveryKey", key.empty() ? json::Json() : json::Json(key)}},
                .generation = status.generation(),
                .table = Table::Properties({{"encrypt", encrypts ? "on" : "off"},
                                            {"recovery key", key.empty() ? "none" : key}})};
}

absl::Status CheckIsForgotten(Session& session, const std::string& path,
                              const embed::Occupant& found) {
  constexpr char kNote[] = "with \"force yes\" it is erased anyway";
  const std::string otherwise = absl::StrCat("; ", kNote);
  const absl::StatusOr<StatusAnswer> status = session.admin.Call(StatusRequest());
  if (!status.ok()) return WithNote(status.status(), kNote);
  if (found.cluster &&
      std::string(found.cluster->begin(), found.cluster->end()) != status->cluster()) {
    return BusyError(absl::StrCat("it is ", found.is_journal ? "the journal of " : "", "disk ",
                                  found.disk, " of another cluster", otherwise));
  }
  bool is_ours = found.cluster.has_value();
  const absl::StatusOr<DiskListAnswer> disks = session.admin.Call(DiskListRequest());
  if (!disks.ok()) return WithNote(disks.status(), kNote);
  for (const DiskInfo& info : disks->disks()) {
    if (info.disk().id() != found.disk) continue;
    if (!found.is_journal && is_ours && info.disk().store() != found.id) continue;
    if (found.is_journal && info.disk().state() == Disk::UP &&
        !embed::Overlap(info.device().journal(), path)) {
      is_ours = is_ours || found.IsJournalOf(info.disk().store());
      break;  // The disk runs without it.
    }
    return BusyError(absl::StrCat(
        "the cluster still has disk ", found.disk, ": drain it, then run 'disk ", found.disk,
        " forget'",
        found.is_journal ? "; a journal that it no longer has can be erased once the disk is up"
                         : "",
        otherwise));
  }
  if (is_ours) return absl::OkStatus();
  return BusyError(absl::StrCat("it may belong to another cluster: it is ",
                                found.is_journal ? "a journal that names none" : "a damaged disk",
                                otherwise));
}

absl::StatusOr<Output> EraseStoppedDisk(Session& session, const Arguments& arguments) {
  const std::string path = arguments.Text("PATH");
  const bool force = arguments.Has("force");
  const auto allow = [&](const embed::DriveContents& contents) {
    if (!force) SP_RETURN_IF_ERROR(CheckIsForgotten(session, path, *contents.Named()));
    const std::string what =
        absl::StrCat("All data on ", path, " will be lost", contents.is_blank() ? "" : "; it ",
                     contents.Describe(), ".");
    return Confirmed(session, what) ? absl::OkStatus() : Declined();
  };
  const absl::StatusOr<embed::DriveContents> erased =
      embed::EraseDisk(path, force, allow, PercentTo(session.world, "overwriting " + path));
  if (!erased.ok()) return erased.status();
  const bool is_encrypted = erased->Named() != nullptr && erased->Named()->is_encrypted;
  std::string text =
      absl::StrCat("OK\n", is_encrypted ? "destroyed the keys of " : "overwrote ", path, "\n");
  json::Json destroyed = json::Json::array();
  for (const embed::Occupant& one : erased->occupants) {
    destroyed.push_back(erased->Describe(one));
    absl::StrAppend(&text, "it held ", erased->Describe(one), "\n");
    if (one.journal.empty() || embed::Overlap(path, one.journal)) continue;
    absl::StrAppend(&text, "its journal still holds data; erase that too: ", one.journal, "\n");
  }
  return LocalOutput(
      {{"ok", true}, {"path", path}, {"encrypted", is_encrypted}, {"destroyed", destroyed}}, text);
}

Command ProtectionCommand() {
  return {.pattern = "disk protection",
          .summary = "Show or set the encryption and recovery key that new hosts and disks inherit",
          .parameters = {{.word = "encrypt",
                          .value = "on|off",
                          .kind = Kind::kChoice,
                          .help = "Whether hosts that join encrypt their disks.",
                          .choices = {"on", "off"}},
                         {.word = "recoveryKey",
                          .value = "SOURCE",
                          .kind = Kind::kPath,
                          .help = "The cluster keeps only its public half; none: no key."}},
          .details =
              "Changes no disk: explain names those that fall short. Changes need feature level 5.",
          .example = "disk protection encrypt on recoveryKey recovery-key",
          .run = Protection};
}

}  // namespace

Parameter DiskKeyParameter() {
  return {.word = "key",
          .value = "SOURCE",
          .kind = Kind::kPath,
          .help =
              "The key of an encrypted disk: a file, credential:NAME or command:PROGRAM; "
              "default: STORPOOL_NODE_DISK_KEY; none: no key."};
}

std::string DiskKeyOf(const Session& session, const Arguments& arguments) {
  if (!arguments.Has("key")) return session.world.Setting("STORPOOL_NODE_DISK_KEY");
  return arguments.Text("key") == "none" ? "" : arguments.Text("key");
}

std::vector<Command> DiskKeyCommands() {
  const Parameter path = {.word = "PATH",
                          .value = "PATH",
                          .kind = Kind::kPath,
                          .help = "The device or file. No node may have it open."};
  return {
      {.pattern = "disk key generate FILE",
       .summary = "Write a new random key for encrypted disks to a file",
       .values = {{.word = "FILE", .value = "FILE", .kind = Kind::kPath}},
       .details = "Works offline. A node's key must be readable by the user storpool.",
       .run = GenerateDiskKey},
      {.pattern = "disk key check SOURCE",
       .summary = "Read a key as a node would, and print its fingerprint",
       .values = {{.word = "SOURCE",
                   .value = "SOURCE",
                   .kind = Kind::kPath,
                   .help = "A file, credential:NAME or command:PROGRAM."}},
       .parameters = {{.word = "id",
                       .value = "ID",
                       .kind = Kind::kNumber,
                       .help = "The disk that a program is asked about.",
                       .max = kDiskIdMax},
                      {.word = "uuid",
                       .value = "UUID",
                       .help = "The cluster that a program is asked about."}},
       .details =
           "Works offline. Run it as the user storpool to see whether the node can read the key. "
           "The fingerprint is the beginning of the key's public half.",
       .run = CheckDiskKey},
      {.pattern = "disk key change PATH NEW_KEY",
       .summary = "Replace the key or the recovery key of an encrypted disk",
       .values = {path,
                  {.word = "NEW_KEY",
                   .value = "NEW_KEY",
                   .kind = Kind::kPath,
                   .help = "A file, credential:NAME or command:PROGRAM; for a recovery key also "
                           "public:HEX, from disk protection."}},
       .parameters = {DiskKeyParameter(),
                      {.word = "recovery",
                       .kind = Kind::kFlag,
                       .help = "Sets the recovery key, and leaves the other one."}},
       .details = "Works offline, with either key of the disk, and rewrites no data. On a host of "
                  "cluster create or cluster join it also gives the key to the node. If it is "
                  "interrupted, the old or the new key opens the disk: repeat it.",
       .example = "disk key change /dev/sdb /etc/storpool/disk-key-2",
       .run = ReplaceDiskKey},
      ProtectionCommand(),
      {.pattern = "disk erase PATH",
       .summary = "Make a forgotten disk or its journal unreadable",
       .values = {path},
       .parameters = {{.word = "force",
                       .value = "yes",
                       .kind = Kind::kChoice,
                       .help = "Does not ask metadata whether the disk was forgotten. Also erases "
                               "a drive with several disks or journals, or one that looks blank.",
                       .choices = {"yes"}}},
       .details = "For an encrypted disk it destroys the keys, which also makes its journal "
                  "unreadable. Anything else is overwritten whole, which may take hours. It "
                  "never erases a part of a disk or journal.",
       .run = EraseStoppedDisk},
  };
}

}  // namespace storpool::cli
