#include "lib/host/growth.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <set>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/embed/disks/offline_disks.h"
#include "lib/env/posix/disk_file.h"
#include "lib/host/activation.h"
#include "lib/host/intake.h"
#include "lib/host/supervisor.h"
#include "lib/remedy/refusal.h"

namespace storpool::host {
namespace {

constexpr std::chrono::milliseconds kDrivePoll{250};
constexpr int64_t kDriveOpenMs = 120'000;

// Lets the commands in a refusal name the host's directory, if it has one.
absl::Status WithDirectory(const HostLayout& layout, const absl::Status& refusal) {
  if (layout.user) return refusal;
  Runner runner;
  runner.set_kind(Runner::CLUSTER_RUN);
  runner.set_directory(layout.state);
  return remedy::RenderForHosts(refusal, [&runner](remedy::Remedy& one) {
    if (one.machine().empty()) one = remedy::RenderedFor(runner, one);
  });
}

bool WasNeverOpened(const std::string& path, const std::string& keys) {
  embed::OfflineDisks disks(keys);
  const absl::StatusOr<offline::OfflineDisk*> disk = disks.Open(path);
  return disk.ok() && (*disk)->superblock().incarnation == 0;
}

class DriveChange {
 public:
  DriveChange(const HostLayout& layout, HostConfig config, const DriveOptions& options)
      : layout_(layout),
        options_(options),
        config_(std::move(config)),
        admin_(ConnectAsHost(layout, config_)),
        intake_(layout, *admin_, options),
        daemons_(UsesSystemd(layout)
                     ? MakeSystemdDaemons()
                     : std::make_unique<Supervisor>(layout, Supervisor::Options())) {}

  absl::StatusOr<DriveResult> Run() {
    SP_RETURN_IF_ERROR(CheckHost());
    SP_ASSIGN_OR_RETURN(lock_, LockHost(layout_));
    SP_ASSIGN_OR_RETURN(config_, LoadHostConfig(layout_));
    SP_RETURN_IF_ERROR(Check());
    const absl::Status status = Change();
    if (status.ok()) return result_;
    return remedy::Advise(status, remedy::Make("{} to continue", {remedy::Do::REPEAT}));
  }

 private:
  const DiskInfo* old() const {
    return replacement_ ? FindDisk(list_, replacement_->old().disk().id()) : nullptr;
  }

  absl::Status Step(const std::string& text, const std::function<absl::Status()>& action) const {
    options_.on_step(text);
    return options_.dry_run ? absl::OkStatus() : action();
  }

  absl::Status CheckHost() const {
    if (config_.disks.empty()) {
      return absl::InvalidArgumentError(absl::StrCat(
          "host ", config_.name,
          " has joined without disks; to give it some, run 'storpoolctl host ", config_.name,
          " remove' and '", layout_.Command("leave"), "', and join again"));
    }
    if (UsesSystemd(layout_) || !CheckDaemonsAreStopped(layout_).ok()) return absl::OkStatus();
    return absl::FailedPreconditionError(absl::StrCat(
        "this host's daemons do not run; start them with '", layout_.Command("run"), "'"));
  }

  absl::Status FindOld(uint32_t id) {
    const DiskInfo *old = FindDisk(list_, id), *there = FindDiskAt(list_, options_.drive.path);
    if (old == nullptr && there != nullptr) return absl::OkStatus();  // It has been replaced.
    if (old == nullptr) {
      return About({kinds::kDisk, id},
                   absl::NotFoundError(absl::StrCat("there is no disk ", id,
                                                    "; 'disk list' shows all; if it was forgotten, "
                                                    "use 'disk add' instead")));
    }
    if (old->disk().node() != config_.id) {
      return absl::InvalidArgumentError(absl::StrCat("disk ", id, " belongs to node ",
                                                     old->disk().node(), " on ", old->host(),
                                                     "; run this command there"));
    }
    if (old->disk().state() == Disk::UP &&
        (there == old || IsSamePlace(old->device().path(), options_.drive.path))) {
      return remedy::Advise(
          absl::InvalidArgumentError(absl::StrCat("disk ", id, " is up at ", options_.drive.path)),
          "name another drive, or first run '{command}', which costs a copy until the rebuild ends",
          {{"storpoolctl disk $0 remove", id}});
    }
    replacement_.emplace(*admin_, *old, options_);
    return absl::OkStatus();
  }

  // The node takes no second drive at the path of a disk that it has.
  absl::Status CheckPathIsFree() const {
    const std::string& path = options_.drive.path;
    if (FindDiskAt(list_, path) != nullptr) return absl::OkStatus();
    for (const DiskInfo& info : list_.disks()) {
      if (&info == old() || info.disk().node() != config_.id) continue;
      if (info.disk().state() == Disk::UP || !IsSamePlace(info.device().path(), path)) continue;
      return remedy::Advise(
          absl::AlreadyExistsError(absl::StrCat(path, " is the path of disk ", info.disk().id())),
          remedy::Make("replace that disk", {{"storpoolctl disk $0 replace $1", info.disk().id(),
                                              ResolvedDiskPath(path)}}));
    }
    return absl::OkStatus();
  }

  absl::Status Check() {
    SP_ASSIGN_OR_RETURN(list_, admin_->Ask(DiskListRequest()));
    if (options_.replaces) SP_RETURN_IF_ERROR(FindOld(*options_.replaces));
    SP_RETURN_IF_ERROR(CheckPathIsFree());
    absl::Status planned = intake_.Plan(config_, list_, old());
    is_held_ = env::IsInUse(planned) && old() != nullptr &&
               (IsSamePlace(old()->device().path(), options_.drive.path) ||
                FindDiskAt(list_, options_.drive.path) == old());
    if (is_held_) planned = intake_.Plan(config_, list_, old(), /*is_held=*/true);
    SP_RETURN_IF_ERROR(planned);
    const HostDisk& disk = intake_.disk();
    const DiskInfo* known = FindDisk(list_, intake_.id());
    if (replacement_) {
      const uint64_t bytes = std::max(disk.create_bytes, disk.verdict.contents.place.size_bytes);
      SP_RETURN_IF_ERROR(replacement_->Check(list_, known == nullptr ? bytes : 0));
    }
    if (known == nullptr || known->disk().state() != Disk::UP)
      SP_RETURN_IF_ERROR(intake_.CheckKey(*daemons_));
    if (known == nullptr || (known->placement_groups().empty() && known->chains() == 0 &&
                             known->device().journal().empty())) {
      SP_RETURN_IF_ERROR(intake_.PlanJournal(list_, old()));
    }
    SP_RETURN_IF_ERROR(intake_.CheckSettings(list_));
    return CheckGroups();
  }

  absl::Status CheckGroups() const {
    SP_ASSIGN_OR_RETURN(const auto all, admin_->Ask(PlacementGroupListRequest()));
    for (const std::string& name : options_.groups) {
      const auto group = std::ranges::find(all.groups(), name, &PlacementGroup::name);
      if (group != all.groups().end() && group->encrypted_only() && !intake_.encrypts()) {
        return remedy::Advise(
            absl::InvalidArgumentError("placement group " + name + " takes only encrypted disks"),
            "choose another group, or have new disks encrypted with '{command}'",
            {"storpoolctl disk protection encrypt on"});
      }
      if (group != all.groups().end()) continue;
      return About({kinds::kPlacementGroup, name},
                   absl::NotFoundError(absl::StrCat("there is no placement group ", name,
                                                    "; 'placementGroup list' shows all")));
    }
    return absl::OkStatus();
  }

  absl::Status Change() {
    if (replacement_) SP_RETURN_IF_ERROR(replacement_->ReleaseIfOut());
    result_.has_replaced = replacement_.has_value();
    if (is_held_ && !options_.dry_run) SP_RETURN_IF_ERROR(intake_.Plan(config_, list_, old()));
    if (intake_.needs_key()) {
      result_.new_key = layout_.disk_key();
      options_.on_step("Keep the key of the disks in " + result_.new_key);
    }
    SP_RETURN_IF_ERROR(Step(intake_.DescribeFormatting(), [this] { return intake_.Format(); }));
    result_.disk = intake_.id();
    result_.path = intake_.disk().path;
    if (!intake_.journal().empty()) {
      SP_RETURN_IF_ERROR(Step("Give it the journal " + intake_.journal(),
                              [this] { return intake_.AddJournal(); }));
    }
    SP_RETURN_IF_ERROR(
        Step(absl::StrCat("Add it to ", layout_.own_settings, " and to node ", config_.id), [this] {
          SP_RETURN_IF_ERROR(intake_.WriteSettings(list_));
          return AwaitDisk();
        }));
    SP_RETURN_IF_ERROR(replacement_ ? replacement_->HandOver([this] { return Place(); }) : Place());
    lock_.reset();  // A drain takes hours, and may need a further drive.
    if (!replacement_) return absl::OkStatus();
    SP_RETURN_IF_ERROR(replacement_->Finish(result_.disk, [this] {
      SP_ASSIGN_OR_RETURN(const auto lock, LockHost(layout_));
      return DropHostDisk(layout_, replacement_->old());
    }));
    result_.given_up = replacement_->given_up();
    return absl::OkStatus();
  }

  // A node that has no disk left does not run. Whatever runs it tries again every few seconds.
  absl::Status AwaitDisk() {
    const rpc::Deadline deadline = rpc::DeadlineIn(kDriveOpenMs);
    for (bool was_started = !UsesSystemd(layout_);; std::this_thread::sleep_for(kDrivePoll)) {
      SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_->Ask(DiskListRequest()));
      const DiskInfo* info = FindDisk(list, result_.disk);
      if (info != nullptr && info->disk().state() == Disk::UP) return absl::OkStatus();
      const absl::Status asked = intake_.AskNode();
      // Otherwise the node is silent, or has found the disk by itself.
      const bool may_pass = absl::IsFailedPrecondition(asked) || absl::IsAlreadyExists(asked);
      if (!asked.ok() && !may_pass) return asked;
      if (absl::IsFailedPrecondition(asked) && !std::exchange(was_started, true))
        SP_RETURN_IF_ERROR(daemons_->Start(config_));
      if (rpc::LeftUntil(deadline) != Duration()) continue;
      return remedy::Advise(
          absl::UnavailableError(absl::StrCat(
              "disk ", result_.disk, " is not up: ",
              info != nullptr ? info->disk().state_reason() : std::string(asked.message()))),
          "'{command}' shows the remedy", {"storpoolctl explain"});
    }
  }

  absl::Status Place() {
    std::vector<std::string>& groups = result_.groups;
    groups = replacement_ && options_.groups.empty() ? replacement_->groups() : options_.groups;
    // "default" is joined first, so a disk in another group has been placed, maybe by hand.
    const DiskInfo* known = FindDisk(list_, result_.disk);
    const auto is_other = [](const std::string& group) { return group != "default"; };
    const bool chooses = groups.empty() && !options_.replaces &&
                         !(known && std::ranges::any_of(known->placement_groups(), is_other));
    if (chooses) {
      SP_RETURN_IF_ERROR(Step("Add it to the placement groups for its kind of drive",
                              [this] { return PlaceHostDisks(layout_, config_, {result_.path}); }));
    } else if (!groups.empty()) {
      DisksByGroup disks;
      for (const std::string& group : groups) disks[group] = {result_.disk};
      SP_RETURN_IF_ERROR(Step("Add it to the placement groups " + absl::StrJoin(groups, ", "),
                              [&] { return PlaceInGroups(*admin_, disks); }));
    }
    SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_->Ask(DiskListRequest()));
    if (const DiskInfo* info = FindDisk(list, result_.disk))
      groups = {info->placement_groups().begin(), info->placement_groups().end()};
    return absl::OkStatus();
  }

  const HostLayout& layout_;
  const DriveOptions& options_;
  HostConfig config_;
  const std::unique_ptr<rpc::AdminClient> admin_;
  Intake intake_;
  const std::unique_ptr<HostDaemons> daemons_;
  std::unique_ptr<env::Descriptor> lock_;
  DiskListAnswer list_;  // before any change
  std::optional<Replacement> replacement_;
  bool is_held_ = false;  // The node still has the new drive open, as the old disk.
  DriveResult result_;
};

}  // namespace

absl::StatusOr<DriveResult> TakeHostDrive(const HostLayout& layout, const DriveOptions& options) {
  SP_ASSIGN_OR_RETURN(HostConfig config, LoadHostConfig(layout));
  const absl::StatusOr<DriveResult> result = DriveChange(layout, std::move(config), options).Run();
  return result.ok() ? result : WithDirectory(layout, result.status());
}

bool CanReplaceHere(const HostLayout& layout, uint32_t disk, const std::string& path) {
  const absl::StatusOr<HostConfig> config = LoadHostConfig(layout);
  if (!config.ok() || config->disks.empty()) return false;
  const auto admin = ConnectAsHost(layout, *config);
  const auto list = admin->Ask(DiskListRequest());
  if (!list.ok()) return false;
  const DiskInfo* old = FindDisk(*list, disk);
  if (old != nullptr && old->disk().node() != config->id) return false;
  const embed::Occupant there = embed::DiskAt(path);
  if (there.cluster != config->cluster.uuid || !WasNeverOpened(path, config->disk_key)) return true;
  if (FindDisk(*list, there.disk) != nullptr) return false;
  HostListRequest request;
  request.set_name(config->name);
  const HostListAnswer hosts = admin->Ask(request).value_or(HostListAnswer());
  return std::ranges::any_of(hosts.hosts(), [&there](const HostInfo& info) {
    return std::ranges::count(info.host().enrollment().disks(), there.disk) > 0;
  });
}

absl::Status AdviseAdding(const HostLayout& layout, const embed::HostDrive& drive) {
  const std::string path = ResolvedDiskPath(drive.path);
  const remedy::Step add = drive.create_bytes == 0 ? remedy::Step("storpoolctl disk add $0", path)
                                                   : remedy::Step("storpoolctl disk add $0 size $1",
                                                                  path, drive.create_bytes);
  return WithDirectory(
      layout,
      remedy::Advise(absl::AlreadyExistsError("this host is already set up, without " + drive.path),
                     "add it with '{command}'", {add}));
}

absl::Status AddHostDisk(const HostLayout& layout, const embed::HostDrive& drive,
                         const std::function<void(const std::string& step)>& on_step) {
  SP_ASSIGN_OR_RETURN(const HostConfig config, LoadHostConfig(layout));
  const auto admin = ConnectAsHost(layout, config);
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin->Ask(DiskListRequest()));
  if (FindServingDisk(list, config.id, drive.path) != nullptr) {
    return PlaceHostDisks(layout, config, {drive.path});
  }
  DriveOptions options;
  options.drive = drive;
  Intake intake(layout, *admin, options);
  SP_RETURN_IF_ERROR(intake.Plan(config, list, nullptr));
  if (intake.needs_key()) {
    return remedy::Advise(
        absl::FailedPreconditionError(
            "the cluster encrypts new disks, but this host has no key for " + intake.disk().path),
        "set {}, or run '{command}'",
        {remedy::Setting("STORPOOL_NODE_DISK_KEY"), "storpoolctl disk protection encrypt off"});
  }
  SP_RETURN_IF_ERROR(intake.CheckSettings(list));
  if (intake.disk().id != intake.id()) on_step(intake.DescribeFormatting());
  SP_RETURN_IF_ERROR(intake.Format());
  SP_RETURN_IF_ERROR(intake.WriteSettings(list));
  const absl::Status added = intake.AskNode();
  const absl::Status placed = PlaceHostDisks(layout, config, {intake.disk().path});
  if (placed.ok() || added.ok()) return placed;
  // A node that is not running opens it when it starts.
  return WithPayloadsOf(
      added, absl::UnavailableError(absl::StrCat(placed.message(), ": ", added.message())));
}

absl::Status PlaceHostDisks(const HostLayout& layout, const HostConfig& config,
                            const std::vector<std::string>& paths) {
  const auto admin = ConnectAsHost(layout, config);
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin->Ask(DiskListRequest()));
  std::set<uint32_t> ids;
  for (const std::string& path : paths) {
    const DiskInfo* info = FindServingDisk(list, config.id, path);
    if (info == nullptr) return absl::UnavailableError("waiting for the node to open " + path);
    ids.insert(info->disk().id());
  }
  SP_ASSIGN_OR_RETURN(const HostListAnswer hosts, admin->Ask(HostListRequest()));
  return PlaceInGroups(*admin, GroupsForNode(list, hosts, config.id),
                       [&ids](uint32_t id) { return !ids.contains(id); });
}

absl::Status DropHostDisk(const HostLayout& layout, const DiskInfo& old) {
  SP_ASSIGN_OR_RETURN(const HostConfig config, LoadHostConfig(layout));
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list,
                      ConnectAsHost(layout, config)->Ask(DiskListRequest()));
  std::vector<std::string> paths = config.disks;
  // Names pass between drives, so what a drive holds decides. If it cannot say, its path does.
  std::erase_if(paths, [&](const std::string& path) {
    const DiskInfo* there = FindServingDisk(list, config.id, path);
    if (there == nullptr) there = FindDiskAt(list, path);
    return there != nullptr ? there->disk().id() == old.disk().id()
                            : IsSamePlace(old.device().path(), path);
  });
  // Disks that were added by command take the place of the last one.
  for (const DiskInfo& info : list.disks()) {
    if (paths.empty() && info.disk().node() == config.id && info.disk().state() == Disk::UP)
      paths.push_back(info.device().path());
  }
  if (paths.empty() || paths == config.disks) return absl::OkStatus();
  return ChangeHostSettings(layout, {{"STORPOOL_NODE_DISKS", absl::StrJoin(paths, ",")}});
}

}  // namespace storpool::host
