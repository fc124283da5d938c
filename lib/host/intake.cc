#include "lib/host/intake.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <thread>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/posix/disk_file.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/host/disk_keys.h"
#include "lib/host/drive_owners.h"
#include "lib/remedy/refusal.h"

namespace storpool::host {
namespace {

constexpr int64_t kDriveOrderMs = 60'000;  // longer than metadata waits for the node

// A node without a disk restarts again and again, and holds its drives for a moment each time.
absl::Status WhileNodeRestarts(const std::function<absl::Status()>& action) {
  constexpr int kTries = 8;
  absl::Status status = action();
  for (int tries = 1; tries < kTries && env::IsInUse(status); ++tries) {
    std::this_thread::sleep_for(std::chrono::milliseconds(200));
    status = action();
  }
  return status;
}

absl::StatusOr<HostDisk> InspectDrive(const embed::HostDrive& drive, const HostConfig& config,
                                      const HostLayout& layout) {
  HostDisk disk;
  SP_RETURN_IF_ERROR(WhileNodeRestarts([&] {
    const auto disks = InspectHostDisks({drive}, config.cluster.uuid, layout);
    if (disks.ok()) disk = disks->front();
    return disks.status();
  }));
  return disk;
}

}  // namespace

bool IsSamePlace(const std::string& one, const std::string& other) {
  return !one.empty() && ResolvedDiskPath(one) == ResolvedDiskPath(other);
}

const DiskInfo* FindServingDisk(const DiskListAnswer& list, uint32_t node,
                                const std::string& path) {
  const auto found = std::ranges::find_if(list.disks(), [&](const DiskInfo& info) {
    return info.disk().node() == node && info.disk().state() == Disk::UP &&
           IsSamePlace(info.device().path(), path);
  });
  return found == list.disks().end() ? nullptr : &*found;
}

absl::Status Intake::Plan(const HostConfig& config, const DiskListAnswer& list, const DiskInfo* old,
                          bool is_held) {
  plan_ = HostPlan();
  plan_.config = config;
  is_held_ = is_held;
  given_up_ = old != nullptr && old->disk().state() != Disk::UP ? old->disk().id() : 0;
  SP_RETURN_IF_ERROR(Inspect(list, old));
  SP_RETURN_IF_ERROR(Enroll(/*dry_run=*/true));
  SP_ASSIGN_OR_RETURN(const SecurityStatusAnswer security, admin_.Ask(SecurityStatusRequest()));
  const bool encrypts = security.disks().encrypted() || (old && old->device().encrypted());
  needs_key_ = encrypts && config.disk_key.empty() && disk().id != id();
  if (needs_key_) plan_.config.disk_key = layout_.disk_key();
  if (!plan_.config.disk_key.empty()) {
    plan_.recovery_key = embed::PublicKeySource(security.disks().recovery_key());
  }
  return absl::OkStatus();
}

absl::Status Intake::Inspect(const DiskListAnswer& list, const DiskInfo* old) {
  const std::string& path = options_.drive.path;
  const uint32_t node = plan_.config.id;
  const DiskInfo* known = FindDiskAt(list, path);
  // Only its owner can read a PCI drive.
  if (known == nullptr && env::nvme::IsPciDrive(embed::PlaceOf(path).path))
    known = FindServingDisk(list, node, path);
  is_known_ = known != nullptr && known != old;
  if (is_known_ && known->disk().node() != node) {
    return remedy::Advise(About({kinds::kDrive, path}, absl::AlreadyExistsError(absl::StrCat(
                                                           path, " is disk ", known->disk().id(),
                                                           " of node ", known->disk().node()))),
                          "choose another drive, or move that disk here with '{command}'",
                          {{"storpoolctl disk add $0 server $1", ResolvedDiskPath(path), node}});
  }
  HostDisk& disk = plan_.disks.emplace_back();
  if (is_known_ && known->disk().state() == Disk::UP) {
    disk = {.path = known->device().path(), .id = known->disk().id()};
  } else if (is_held_) {
    const auto contents = embed::ReadDriveContents(embed::PlaceOf(path));
    disk = {.path = path, .verdict = embed::Judge(contents, plan_.config.cluster.uuid)};
  } else {
    SP_ASSIGN_OR_RETURN(disk, InspectDrive(options_.drive, plan_.config, layout_));
    if (!is_known_ && FindDisk(list, disk.id) != nullptr) disk.id = 0;  // It needs a new one.
  }
  return absl::OkStatus();
}

absl::Status Intake::Enroll(bool dry_run) {
  HostEnrollRequest request;
  request.set_name(plan_.config.name);
  request.set_address(plan_.config.address);
  request.add_disks(disk().id);
  request.set_dry_run(dry_run);
  SP_ASSIGN_OR_RETURN(const HostEnrollAnswer answer, admin_.Ask(request));
  if (dry_run) {
    SP_RETURN_IF_ERROR(
        CheckMayFormat(admin_, plan_, answer.enrollment(), options_.erase, given_up_));
  }
  return TakeEnrollment(answer.enrollment(), options_.erase, plan_);
}

absl::Status Intake::PlanJournal(const DiskListAnswer& list, const DiskInfo* old) {
  const std::string former = old != nullptr ? old->device().journal() : "";
  const std::string& named = options_.drive.journal;
  journal_ = options_.without_journal ? "" : named.empty() ? former : named;
  if (journal_.empty()) return absl::OkStatus();
  const auto contents = embed::ReadDriveContents(embed::PlaceOf(journal_));
  const embed::Occupant* there =
      contents.ok() && contents->foreign.empty() ? contents->Only() : nullptr;
  const auto is_of = [there](uint64_t store) {
    return there && store && there->IsJournalOf(store);
  };
  const bool is_needed = IsSamePlace(former, journal_) && old->disk().state() == Disk::UP;
  if (old != nullptr && !is_needed && is_of(old->disk().store())) return absl::OkStatus();
  if (disk().id == id() && is_of(embed::DiskAt(disk().path).id)) return absl::OkStatus();
  // `erase` is no consent for a device that nobody has named.
  if (is_needed || named.empty()) {
    return remedy::Advise(
        absl::InvalidArgumentError(
            absl::StrCat("disk ", old->disk().id(), " has the journal ", former,
                         is_needed ? ", and needs it until it is empty" : ", which is lost")),
        remedy::Option("{} for the new disk, or 'journal none'", {"journal", "PATH"}));
  }
  return CheckJournalIsFree(list);
}

absl::Status Intake::CheckJournalIsFree(const DiskListAnswer& list) {
  embed::HostDrive both = options_.drive;
  SP_ASSIGN_OR_RETURN(const HostDisk flash,
                      InspectDrive({journal_, both.journal_create_bytes}, plan_.config, layout_));
  journal_ = both.journal = flash.path;
  const absl::Status refusal = flash.verdict.Explain(
      journal_, absl::AlreadyExistsError("journal " + journal_ + " " + flash.verdict.Describe()));
  for (const embed::Occupant& one : flash.verdict.contents.occupants) {
    const auto needs_it = [&one](const DiskInfo& info) {
      return one.id == info.disk().store() || one.IsJournalOf(info.disk().store());
    };
    if (std::ranges::any_of(list.disks(), needs_it)) {
      return remedy::Advise(refusal,
                            remedy::Make("the cluster still uses that; choose another one"));
    }
  }
  if (!flash.verdict.is_blank() && !options_.erase) {
    return remedy::Advise(
        refusal, remedy::Option("choose another one, or {} to destroy that data", {"erase"}));
  }
  if (is_held_) return absl::OkStatus();
  return WhileNodeRestarts([&] { return embed::CheckJournalCanBeAdded(both, "", layout_.state); });
}

absl::Status Intake::CheckKey(HostDaemons& daemons) const {
  const std::string key = embed::FirstKeySource(plan_.config.disk_key);
  if (disk().id == id()) return CheckDiskWouldOpen(disk().path, plan_.config.disk_key);
  if (needs_key_ || !key.starts_with('/') || PathExists(key)) {
    return CheckDiskKeys(layout_, plan_, daemons);
  }
  return remedy::Advise(absl::InvalidArgumentError("this host's disk key is missing: " + key),
                        "restore it, or if it is lost run '{command}'",
                        {{"storpoolctl disk key generate $0", key}});
}

std::string Intake::DescribeFormatting() const {
  if (disk().id == id()) return absl::StrCat("Keep ", disk().path, " as disk ", id());
  return absl::StrCat(
      "Format ", disk().path, plan_.config.disk_key.empty() ? " as disk " : " as encrypted disk ",
      id(), disk().verdict.is_blank() ? "" : ", although it " + disk().verdict.Describe());
}

absl::Status Intake::Format() {
  if (is_known_) return absl::OkStatus();
  const std::string key = layout_.disk_key();
  if (needs_key_) {
    env::PosixEntropy entropy;
    SP_RETURN_IF_ERROR(embed::CreateKeyFileIfMissing(key, entropy));
    SP_RETURN_IF_ERROR(WriteHostSettings(layout_, {{"STORPOOL_NODE_DISK_KEY", key}}));
  }
  if (plan_.config.disk_key == key) SP_RETURN_IF_ERROR(layout_.Give(key));
  SP_RETURN_IF_ERROR(Enroll(/*dry_run=*/false));
  return WhileNodeRestarts(
      [this] { return FormatHostDisk(disk(), id(), plan_.config, plan_.recovery_key, layout_); });
}

absl::Status Intake::AddJournal() const {
  DiskRemoveRequest release;  // The node may have found the disk at the old one's path.
  release.set_disk(id());
  admin_.Ask(release, kDriveOrderMs).IgnoreError();
  std::vector<std::string> created;
  SP_RETURN_IF_ERROR(
      embed::CreateMissingFile(journal_, options_.drive.journal_create_bytes, created));
  const auto there =
      embed::ReadDriveContents(embed::PlaceOf(journal_));  // PlanJournal has judged it.
  const embed::DiskInitOptions options = {.path = disk().path,
                                          .force = there.ok() && !there->is_blank(),
                                          .journal = journal_,
                                          .key = plan_.config.disk_key};
  env::PosixEntropy entropy;
  SP_RETURN_IF_ERROR(
      WhileNodeRestarts([&] { return embed::SetDiskJournal(options, entropy, nullptr); }));
  std::error_code ignored;
  const std::string file = embed::PlaceOf(journal_).path;
  return std::filesystem::is_regular_file(file, ignored) ? layout_.Give(file) : absl::OkStatus();
}

server::Settings Intake::SettingsForDrive(const DiskListAnswer& list) const {
  std::vector<std::string> paths = plan_.config.disks;
  // Other names of this drive go, and so do the names of disks that were pulled and forgotten.
  std::erase_if(paths, [&](const std::string& path) {
    if (!path.starts_with('/') || PathExists(embed::PlaceOf(path).path))
      return path != disk().path && IsSamePlace(path, disk().path);
    return std::ranges::none_of(list.disks(), [&](const DiskInfo& info) {
      const std::string& known = info.device().path();
      return info.disk().node() == plan_.config.id && (known.empty() || known == path);
    });
  });
  if (std::ranges::count(paths, disk().path) == 0) paths.push_back(disk().path);
  if (paths == plan_.config.disks) return {};
  return {{"STORPOOL_NODE_DISKS", absl::StrJoin(paths, ",")}};
}

absl::Status Intake::CheckSettings(const DiskListAnswer& list) const {
  server::Settings changes = SettingsForDrive(list);
  if (needs_key_) changes["STORPOOL_NODE_DISK_KEY"] = layout_.disk_key();
  return changes.empty() ? absl::OkStatus() : CheckHostSettings(layout_, changes);
}

absl::Status Intake::WriteSettings(const DiskListAnswer& list) const {
  const server::Settings changes = SettingsForDrive(list);
  return changes.empty() ? absl::OkStatus() : WriteHostSettings(layout_, changes);
}

absl::Status Intake::AskNode() const {
  DiskAddRequest request;
  request.set_node(plan_.config.id);
  request.set_path(disk().path);
  return admin_.Ask(request, kDriveOrderMs).status();
}

}  // namespace storpool::host
