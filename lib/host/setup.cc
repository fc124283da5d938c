#include "lib/host/setup.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/host/activation.h"
#include "lib/host/disk_keys.h"
#include "lib/host/drive_copy.h"
#include "lib/host/plan.h"
#include "lib/host/rebuild.h"
#include "lib/remedy/refusal.h"
#include "lib/server/membership/metadata_sharing.h"
#include "lib/server/metadata_store/metadata_store.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::host {
namespace {

constexpr uint64_t kTrashRetentionSeconds = 24 * 3600;

std::string DescribeFormatting(const HostDisk& disk, uint32_t id, const HostPlan& plan) {
  if (disk.id == id) {
    return absl::StrCat("Keep ", disk.path, disk.keys ? " as encrypted disk " : " as disk ", id,
                        disk.action == embed::DriveAction::kSetKey ? ", and give it this host's key"
                        : disk.action == embed::DriveAction::kSetRecoveryKey
                            ? ", and set its recovery key"
                            : "");
  }
  return absl::StrCat("Format ", disk.path,
                      plan.config.disk_key.empty() ? " as disk " : " as encrypted disk ", id,
                      disk.verdict.is_blank() ? "" : ", although it " + disk.verdict.Describe());
}

std::string DescribePlacing(const std::vector<uint32_t>& lost) {
  if (lost.empty()) return "Add the disks to placement groups and the default template";
  return absl::StrCat("Add the disks to the placement groups of the lost ",
                      lost.size() == 1 ? "disk " : "disks ", absl::StrJoin(lost, ", "),
                      ", and forget ", lost.size() == 1 ? "it" : "them");
}

class Setup {
 public:
  Setup(const HostLayout& layout, const HostSetupOptions& options, HostDaemons& daemons)
      : layout_(layout), options_(options), daemons_(daemons) {}

  absl::StatusOr<HostConfig> Run() {
    if (PathExists(layout_.state)) SP_RETURN_IF_ERROR(Lock());
    absl::StatusOr<HostPlan> plan = PlanHost(layout_, options_);
    if (!plan.ok()) return plan.status();
    plan_ = *std::move(plan);
    SP_RETURN_IF_ERROR(daemons_.CheckInstalled());
    SP_RETURN_IF_ERROR(CheckDaemonsWouldStart());
    SP_RETURN_IF_ERROR(CheckDiskKeys(layout_, plan_, daemons_));
    for (const std::string& warning : plan_.warnings) {
      if (options_.on_warning) options_.on_warning(warning);
    }
    if (plan_.copy && !options_.dry_run && options_.confirm && !options_.confirm()) {
      return absl::CancelledError("nothing was changed");
    }
    absl::Status status = plan_.is_member ? Rekey() : Install();
    if (status.ok()) status = Activate();
    if (status.ok()) return plan_.config;
    return remedy::Advise(status, remedy::Make("{} to continue", {remedy::Do::REPEAT}));
  }

 private:
  absl::Status Step(const std::string& text, const std::function<absl::Status()>& action) {
    options_.on_step(text);
    return options_.dry_run ? absl::OkStatus() : action();
  }

  absl::Status Lock() {
    SP_ASSIGN_OR_RETURN(lock_, LockHost(layout_));
    return absl::OkStatus();
  }

  absl::Status CheckDaemonsWouldStart() {
    server::FileSettings written;
    if (!plan_.is_member) {
      SP_ASSIGN_OR_RETURN(const std::string text,
                          FormatHostConfig(layout_, plan_.config, plan_.front_ends));
      SP_RETURN_IF_ERROR(server::AddSettings(text, layout_.own_settings, "", written));
    }
    HostChange change = {written.values, plan_.config.cluster, /*starts_daemons=*/true};
    change.file->path = layout_.cluster_file;
    return daemons_.CheckWouldStart(layout_, change);
  }

  absl::Status Admit(Admission& admission) {
    const std::optional<ServiceUser>& user = layout_.user;
    SP_RETURN_IF_ERROR(
        admission.Carry(user ? std::optional(std::pair(user->uid, user->gid)) : std::nullopt));
    plan_.config.cluster = admission.file;
    plan_.config.id = admission.file.host.client;
    return absl::OkStatus();
  }

  // A client that runs notices the new file, and restarts.
  absl::Status Rekey() {
    std::optional<Admission>& admission = plan_.admission;
    if (!admission) return absl::OkStatus();
    return Step(
        absl::StrCat("Replace the ", admission->replaces_secret ? "cluster secret" : "token",
                     " in ", layout_.cluster_file, " by a new token of this host"),
        [&] { return Admit(*admission); });
  }

  absl::Status Install() {
    const HostConfig& config = plan_.config;
    const std::string who = absl::StrCat(
        config.name, " (", plan_.ip, options_.site.empty() ? "" : ", site ", options_.site,
        options_.rack.empty() ? "" : ", rack ", options_.rack, options_.witness ? ", witness" : "",
        plan_.admission ? ", restricted" : "", ")",
        plan_.replaced.empty() ? "" : ", in place of the lost host ", plan_.replaced);
    const std::string former =
        plan_.replaced.empty() ? "this host's former installation" : "the lost host";
    // First, because only the former address leads to it.
    if (!plan_.lost_daemon.empty()) {
      SP_RETURN_IF_ERROR(Step("Remove the metadata daemon of " + former, [&] {
        MetadataRemoveRequest request;
        request.set_daemon(plan_.lost_daemon);
        const auto admin = ConnectAsHost(layout_, config);
        const absl::Status removed = admin->Ask(request).status();
        if (removed.ok()) return removed;
        // The removal of the lost host may have done that meanwhile.
        const auto now = admin->Ask(MetadataStatusRequest());
        const bool is_gone = now.ok() && !now->daemons().empty() &&
                             std::ranges::count(now->daemons(), plan_.lost_daemon,
                                                &MetadataStatusAnswer::Daemon::name) == 0;
        return is_gone ? absl::OkStatus() : removed;
      }));
    }
    SP_RETURN_IF_ERROR(Step(absl::StrCat(options_.token ? "Join"
                                         : plan_.copy   ? "Rebuild"
                                                        : "Create",
                                         " cluster ", config.cluster.name, " as host ", who),
                            [this] {
                              SP_RETURN_IF_ERROR(MakeDirectories());
                              if (plan_.admission) return Admit(*plan_.admission);
                              if (plan_.copy) return StageRebuiltMetadata();
                              return options_.token ? Enroll() : StageMetadata();
                            }));
    if (config.disk_key == layout_.disk_key()) {
      SP_RETURN_IF_ERROR(Step("Keep the key of the disks in " + config.disk_key, [&] {
        env::PosixEntropy entropy;
        SP_RETURN_IF_ERROR(embed::CreateKeyFileIfMissing(config.disk_key, entropy));
        return layout_.Give(config.disk_key);
      }));
    }
    for (size_t i = 0; i < plan_.disks.size(); ++i) {
      const HostDisk& disk = plan_.disks[i];
      const uint32_t id = plan_.disk_ids[i];
      SP_RETURN_IF_ERROR(Step(DescribeFormatting(disk, id, plan_), [&] {
        return FormatHostDisk(disk, id, config, plan_.recovery_key, layout_);
      }));
    }
    return Step(absl::StrCat("Write ", layout_.cluster_file, " and ", layout_.own_settings),
                [this] { return WriteFiles(); });
  }

  absl::Status MakeDirectories() {
    if (lock_ == nullptr) {
      SP_RETURN_IF_ERROR(embed::MakeFolder(layout_.state));
      SP_RETURN_IF_ERROR(Lock());
    }
    if (layout_.user && fchown(lock_->fd(), layout_.user->uid, layout_.user->gid) != 0) {
      return absl::ErrnoToStatus(errno, "cannot change the owner of " + layout_.state);
    }
    SP_RETURN_IF_ERROR(
        MakeOpenDirectory(std::filesystem::path(layout_.cluster_file).parent_path()));
    return MakeOpenDirectory(std::filesystem::path(layout_.own_settings).parent_path());
  }

  // With the cluster file in place, a repeated join no longer depends on the token's expiry.
  absl::Status Enroll() {
    SP_RETURN_IF_ERROR(WriteClusterFile());
    if (plan_.moves || plan_.keeps_place) {
      const absl::Status set =
          Activation(layout_, plan_.config, daemons_).SetAddress(plan_.config.address);
      // Restored metadata may learn of this host only from its drives.
      if (!plan_.keeps_place || !absl::IsNotFound(set)) SP_RETURN_IF_ERROR(set);
    }
    if (plan_.keeps_place) return absl::OkStatus();
    const auto answer = ConnectAsHost(layout_, plan_.config)->Ask(plan_.enroll);
    if (!answer.ok()) return answer.status();
    return TakeEnrollment(answer->enrollment(), options_.erase, plan_);
  }

  // No daemon has used the staged store, so it can be made again. Only its cluster file must last:
  // disks may have been formatted for it.
  absl::Status StageMetadata() {
    const std::string staging = layout_.staging();
    const embed::ClusterFile& cluster = plan_.config.cluster;
    SP_RETURN_IF_ERROR(embed::MakeFolder(staging));
    SP_RETURN_IF_ERROR(
        env::WriteFileDurably(embed::ClusterFilePath(staging), embed::FormatClusterFile(cluster)));
    std::error_code ignored;  // what remains makes the next calls fail
    std::filesystem::remove_all(embed::StorePath(staging), ignored);
    server::RemoveMetadataLogFile(staging).IgnoreError();
    std::vector<metadata::Command> commands(3);
    commands[0].mutable_advance_policy();
    commands[1].mutable_update_settings()->set_trash_retention_seconds(kTrashRetentionSeconds);
    *commands[2].mutable_enroll_host() = plan_.enroll;
    if (plan_.protection.encrypted()) {
      *commands.emplace_back().mutable_change_security()->mutable_disks() = plan_.protection;
    }
    SP_RETURN_IF_ERROR(embed::InitMetadataStore(staging, cluster, embed::Doors::kLocked, commands));
    server::EtcdPlace etcd;
    etcd.own = plan_.etcd;
    env::PosixEntropy entropy;
    SP_RETURN_IF_ERROR(server::ShareMetadata(staging, etcd, entropy));
    return layout_.Give(staging);
  }

  absl::Status StageRebuiltMetadata() {
    std::error_code ignored;  // No daemon has used it. What remains makes the next call fail.
    std::filesystem::remove_all(layout_.staging(), ignored);
    SP_RETURN_IF_ERROR(
        RestoreDriveCopy(plan_.copy->disks, plan_.config.cluster, layout_.staging()));
    SP_RETURN_IF_ERROR(layout_.Give(layout_.staging()));
    return env::WriteFileDurably(RebuildMark(layout_), "");
  }

  absl::Status WriteClusterFile() {
    SP_RETURN_IF_ERROR(env::WriteFileDurably(layout_.cluster_file,
                                             embed::FormatClusterFile(plan_.config.cluster)));
    return layout_.Give(layout_.cluster_file);
  }

  absl::Status WriteFiles() {
    SP_RETURN_IF_ERROR(WriteClusterFile());
    const absl::StatusOr<std::string> text =
        FormatHostConfig(layout_, plan_.config, plan_.front_ends);
    if (!text.ok()) return text.status();
    // Its disks are in their groups, which a repeated call must know too.
    if (plan_.keeps_place) SP_RETURN_IF_ERROR(env::WriteFileDurably(layout_.activated(), ""));
    return env::WriteFileDurably(layout_.own_settings, *text,
                                 {.access = env::FileOptions::Access::kEveryone});
  }

  absl::Status Activate() {
    const HostConfig& config = plan_.config;
    const bool is_new = plan_.is_member ? !PathExists(layout_.activated()) : !plan_.keeps_place;
    Activation activation(layout_, config, daemons_);
    const std::string daemons = !config.disks.empty()
                                    ? absl::StrCat("the metadata daemon, node ", config.id, " and ")
                                : config.witness ? "the metadata daemon and "
                                                 : "";
    SP_RETURN_IF_ERROR(Step(absl::StrCat("Start ", daemons, "client ", config.id), [&] {
      const bool stages = (is_new && !options_.token) || options_.rebuilds;
      if (stages && PathExists(layout_.staging())) {
        SP_RETURN_IF_ERROR(env::RenameDurably(layout_.staging(), layout_.metadata()));
      }
      SP_RETURN_IF_ERROR(daemons_.Start(config));
      SP_RETURN_IF_ERROR(activation.AwaitDaemons());
      if (!options_.rebuilds) return absl::OkStatus();
      SP_RETURN_IF_ERROR(activation.SetAddress(config.address));
      SP_ASSIGN_OR_RETURN(const bool awaits_nodes, AwaitsNodes(*ConnectAsHost(layout_, config)));
      return awaits_nodes || !plan_.is_member ? activation.EndRotation() : absl::OkStatus();
    }));
    if (config.cluster.is_restricted()) return absl::OkStatus();
    const bool has_record = plan_.is_member || plan_.keeps_place;
    if (has_record && !options_.rack.empty()) {
      SP_RETURN_IF_ERROR(Step("Set the rack to " + options_.rack,
                              [&] { return activation.SetRack(options_.rack); }));
    }
    if (has_record && !options_.site.empty()) {
      SP_RETURN_IF_ERROR(Step("Set the site to " + options_.site,
                              [&] { return activation.SetSite(options_.site); }));
    }
    if (!is_new || !config.runs_metadata()) return absl::OkStatus();
    const Activation::Replacing replacing = {
        .is_asked = !options_.replaces.empty() || !plan_.enroll.replaces().empty(),
        .force = options_.force,
        .resumes = plan_.is_member};
    SP_RETURN_IF_ERROR(Step(config.witness ? "Fit the default template to the hosts"
                                           : DescribePlacing(plan_.lost_disks),
                            [&] { return activation.PlaceDisks(replacing); }));
    if (options_.token) {
      SP_RETURN_IF_ERROR(Step("Put metadata on three hosts, if there are three",
                              [&] { return activation.AwaitMetadata(); }));
    }
    return options_.dry_run ? absl::OkStatus() : env::WriteFileDurably(layout_.activated(), "");
  }

  const HostLayout& layout_;
  const HostSetupOptions& options_;
  HostDaemons& daemons_;
  std::unique_ptr<env::Descriptor> lock_;
  HostPlan plan_;
};

}  // namespace

absl::StatusOr<HostConfig> SetUpHost(const HostLayout& layout, const HostSetupOptions& options,
                                     HostDaemons& daemons) {
  return Setup(layout, options, daemons).Run();
}

}  // namespace storpool::host
