#include "lib/host/disk_keys.h"

#include <linux/magic.h>
#include <sys/vfs.h>

#include <algorithm>
#include <optional>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/embed/disks/drive_contents.h"
#include "lib/json/json.h"
#include "lib/remedy/refusal.h"
#include "lib/server/process/program.h"

namespace storpool::host {
namespace {

bool IsKeyFile(const std::string& source) {
  return !source.starts_with("command:") && !source.starts_with("credential:");
}

absl::Status CheckNodeReadsKey(const std::string& source, const embed::ClusterUuid& cluster,
                               uint16_t disk, HostDaemons& daemons) {
  SP_ASSIGN_OR_RETURN(const Digest key,
                      embed::ReadDiskKey(source, {.cluster = cluster, .disk = disk}));
  const std::string said = daemons
                               .RunAsNode({"-j", "disk", "key", "check", source, "id",
                                           absl::StrCat(disk), "uuid", embed::FormatUuid(cluster)})
                               .value_or("");
  json::Json answer = json::Json::object();
  for (const absl::string_view line : absl::StrSplit(said, '\n')) {  // with its standard error
    const auto parsed = json::ParseJson(std::string(line));
    if (parsed.ok() && parsed->is_object()) answer = *parsed;
  }
  const auto text = [&answer](const char* path) {
    const json::Json::json_pointer field(path);
    return answer.contains(field) && answer[field].is_string() ? answer[field].get<std::string>()
                                                               : "";
  };
  if (const std::string fingerprint = text("/data/fingerprint"); !fingerprint.empty()) {
    if (fingerprint == embed::FingerprintOf(key)) return absl::OkStatus();
    return absl::InvalidArgumentError(source + " gives the node another key than this command");
  }
  // Otherwise the check itself could not run.
  if (text("/error/name") != "invalidParam") return absl::OkStatus();
  const std::string remedy =
      IsKeyFile(source) ? absl::StrCat("; keep it in /etc/storpool, and chown storpool ", source)
      : source.starts_with("command:")
          ? "; the program runs as the user storpool, in the node's unit"
          : "";
  return absl::InvalidArgumentError(
      absl::StrCat("the node cannot get its key: ", text("/error/descr"), remedy));
}

// A disk of this cluster stays as it is, unless the options demand more, or it is locked.
absl::Status PlanKeptDisk(const HostSetupOptions& options, HostDisk& disk, HostPlan& plan) {
  disk.action = embed::ActionForOwnDisk(disk.keys, plan.config.disk_key, plan.recovery_key,
                                        /*replaces_recovery_key=*/!options.recovery_key.empty());
  std::string fault;
  bool needs_key = false;
  if (!disk.keys && (options.encrypts || !options.disk_key.empty())) {
    fault = ", but is not encrypted; omit 'encrypt'";
  } else if (disk.action != embed::DriveAction::kKeepLocked) {
    return absl::OkStatus();
  } else if (!options.recovery_key.empty()) {
    fault =
        absl::StrCat(", and ", options.recovery_key, " does not open it; name its recovery key");
  } else {
    fault = ", and is locked; put its key back into " + embed::FirstKeySource(plan.config.disk_key);
    needs_key = true;
  }
  disk.id = 0;
  if (options.erase) return absl::OkStatus();
  const absl::Status refusal = absl::InvalidArgumentError(
      absl::StrCat("disk ", disk.path, " ", disk.verdict.Describe(), fault));
  if (!needs_key)
    return remedy::Advise(refusal, remedy::Option("or {} to destroy its data", {"erase"}), ", ");
  return remedy::Advise(refusal, "{}, or {}, or {} to destroy its data",
                        {{remedy::Do::SET_OPTION, {"recoveryKey", "SOURCE"}},
                         {remedy::Do::SET_OPTION, {"diskKey", "SOURCE"}},
                         {remedy::Do::SET_OPTION, {"erase"}}},
                        ", ");
}

// A new cluster takes the recovery key of its first host.
absl::Status PlanRecoveryKey(const HostSetupOptions& options, const DiskProtection& inherited,
                             HostPlan& plan) {
  plan.recovery_key = options.recovery_key;
  if (options.recovery_key.empty()) {
    plan.recovery_key = embed::PublicKeySource(inherited.recovery_key());
    return absl::OkStatus();
  }
  const absl::StatusOr<Digest> half =
      embed::ReadPublicHalf(options.recovery_key, plan.config.cluster.uuid);
  // A program may know only the disks' own ids, for which it is asked later.
  if (!half.ok() && !options.recovery_key.starts_with("command:")) return half.status();
  const std::string given = half.ok() ? std::string(AsText(*half)) : "";
  if (!options.token) {
    plan.protection.set_recovery_key(given);
    if (!half.ok()) {
      plan.warnings.push_back(absl::StrCat("later disks get no recovery key unless you name one: ",
                                           half.status().message()));
    }
  } else if (!inherited.recovery_key().empty() && given != inherited.recovery_key()) {
    plan.warnings.push_back(
        options.recovery_key +
        " is not the cluster's recovery key; 'explain' will show how to set that");
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status PlanDiskKeys(const HostLayout& layout, const HostSetupOptions& options,
                          const DiskProtection& inherited, const std::string& configured,
                          HostPlan& plan) {
  const bool asks = options.encrypts || !options.disk_key.empty();
  if (plan.disks.empty() && (asks || !options.recovery_key.empty())) {
    return absl::InvalidArgumentError("there are no disks to encrypt");
  }
  const auto is_encrypted = [](const HostDisk& disk) { return disk.keys.has_value(); };
  const bool encrypts =
      asks || inherited.encrypted() || std::ranges::any_of(plan.disks, is_encrypted);
  if (!encrypts && !options.recovery_key.empty()) {
    return absl::InvalidArgumentError("a recovery key needs 'encrypt'");
  }
  if (!encrypts || plan.disks.empty()) return absl::OkStatus();
  plan.config.disk_key = !options.disk_key.empty() ? options.disk_key
                         : !configured.empty()     ? configured
                                                   : layout.disk_key();
  if (options.recovery_key == plan.config.disk_key) {
    return absl::InvalidArgumentError(
        "the recovery key must be another key than that of the disks");
  }
  struct statfs facts = {};
  if (statfs(embed::FirstKeySource(plan.config.disk_key).c_str(), &facts) == 0 &&
      facts.f_type == TMPFS_MAGIC) {
    plan.warnings.push_back(
        plan.config.disk_key +
        " is in memory only; put it back after each boot, or the disks stay locked");
  }
  plan.protection.set_encrypted(true);
  SP_RETURN_IF_ERROR(PlanRecoveryKey(options, inherited, plan));
  for (HostDisk& disk : plan.disks) {
    if (disk.id != 0) SP_RETURN_IF_ERROR(PlanKeptDisk(options, disk, plan));
  }
  return absl::OkStatus();
}

absl::Status CheckDiskKeys(const HostLayout& layout, const HostPlan& plan, HostDaemons& daemons) {
  const std::string key = embed::FirstKeySource(plan.config.disk_key);
  const embed::ClusterUuid& cluster = plan.config.cluster.uuid;
  for (const uint32_t id : plan.disk_ids) {
    const chunkstore::KeyHeader disk{.cluster = cluster, .disk = static_cast<uint16_t>(id)};
    if (plan.recovery_key.starts_with("command:")) {
      SP_RETURN_IF_ERROR(embed::ReadDiskKey(plan.recovery_key, disk).status());
    }
    if (key == layout.disk_key()) {  // Setup creates it, and gives it to the node.
      if (PathExists(key)) SP_RETURN_IF_ERROR(embed::ReadDiskKey(key, disk).status());
    } else if (!key.empty()) {
      SP_RETURN_IF_ERROR(CheckNodeReadsKey(key, cluster, disk.disk, daemons));
    }
  }
  return absl::OkStatus();
}

absl::Status CheckHasKeys(const HostConfig& config, const HostSetupOptions& options) {
  const auto refuse = [](const std::string& how, const char* help) {
    return absl::AlreadyExistsError(
        absl::StrCat("this host is already set up, ", how, "; see 'storpoolctl help ", help, "'"));
  };
  if (config.disk_key.empty()) {
    const bool asks =
        options.encrypts || !options.disk_key.empty() || !options.recovery_key.empty();
    return asks ? refuse("without encryption", "disk init") : absl::OkStatus();
  }
  if (!options.disk_key.empty() && options.disk_key != config.disk_key &&
      std::ranges::count(server::SplitPaths(config.disk_key), options.disk_key) == 0) {
    return refuse("with the key " + config.disk_key, "disk key change");
  }
  if (options.recovery_key.empty()) return absl::OkStatus();
  for (const std::string& path : config.disks) {
    const std::optional<chunkstore::KeyHeader> found = embed::DiskAt(path).keys;
    if (!found) continue;
    const chunkstore::KeyHeader& keys = *found;
    // The recovery key has usually left the host.
    const bool is_here = embed::ReadDiskKey(options.recovery_key, keys).ok();
    if (is_here ? embed::OpensDisk(keys, options.recovery_key) : keys.has_recovery_slot()) continue;
    return refuse("without this recovery key on " + path, "disk key change");
  }
  return absl::OkStatus();
}

absl::Status CheckDiskWouldOpen(const std::string& path, const std::string& sources) {
  const std::optional<chunkstore::KeyHeader> keys = embed::DiskAt(path).keys;
  const absl::Status opens =
      keys ? embed::UnsealDiskKey({{keys, keys}}, sources).status() : absl::OkStatus();
  if (opens.ok()) return opens;
  return About({kinds::kDrive, path},
               WithPayloadsOf(opens, absl::FailedPreconditionError(absl::StrCat(
                                         "disk ", path, " would stay locked: ", opens.message()))));
}

absl::Status UseDiskKey(const HostLayout& layout, const HostConfig& config,
                        const std::string& source, uint16_t disk, HostDaemons& daemons) {
  if (IsKeyFile(source)) SP_RETURN_IF_ERROR(layout.Give(source));
  SP_RETURN_IF_ERROR(CheckNodeReadsKey(source, config.cluster.uuid, disk, daemons));
  std::vector<std::string> sources = {source};
  for (const std::string& other : server::SplitPaths(config.disk_key)) {
    if (other != source && (!IsKeyFile(other) || PathExists(other))) sources.push_back(other);
  }
  return ChangeHostSettings(layout, {{"STORPOOL_NODE_DISK_KEY", absl::StrJoin(sources, ",")}});
}

}  // namespace storpool::host
