// salvage: a repaired copy of a damaged disk.
#include "lib/offline/salvage.h"

#include <unistd.h>

#include "absl/strings/str_cat.h"
#include "cli/disk/session.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/embed/disks/drive_verdict.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/posix/disk_file.h"

namespace storpool::cli {
namespace {

// The copy of an encrypted disk has the same keys.
absl::StatusOr<offline::SalvageReport> CopyTo(DiskSession& session, offline::OfflineDisk& source,
                                              env::Device& target, bool is_zeroed,
                                              const offline::Progress& progress) {
  const std::optional<embed::UnlockedDisk>& keys = session.unlocked();
  if (!keys) return offline::Salvage(source, target, is_zeroed, progress);
  env::EncryptedDevice encrypted(target, embed::CiphersOf(keys->key).disk, session.loop().pool);
  auto report = offline::Salvage(source, encrypted, /*is_zeroed=*/false, progress);
  if (!report.ok()) return report;
  SP_RETURN_IF_ERROR(embed::StoreKeyArea(session.reactor(), target, {}, keys->area.header()));
  return report;
}

absl::Status CheckIsBlank(const std::string& path) {
  const embed::DriveVerdict verdict = embed::Judge(embed::ReadDriveContents({path}), {});
  const embed::DriveContents& there = verdict.contents;
  if (verdict.kind == embed::DriveVerdict::Kind::kUnreadable) return verdict.fault;
  if (verdict.is_blank() && !there.has_data_at_end) return absl::OkStatus();
  return absl::AlreadyExistsError(
      absl::StrCat("the target ",
                   there.occupants.empty() ? "has data in its first or last MiB" : there.Describe(),
                   ": specify a new file or a blank device"));
}

absl::StatusOr<offline::SalvageReport> SalvageTo(DiskSession& session, offline::OfflineDisk& source,
                                                 const std::string& path) {
  const bool exists = access(path.c_str(), F_OK) == 0;
  // Blank ends do not prove a range unused: it may lie inside a file system.
  if (!exists && path.find('@', path.rfind('/') + 1) != std::string::npos) {
    return absl::InvalidArgumentError(
        "the target cannot be a range: specify a whole device or a new file");
  }
  const bool is_new = !exists && !env::nvme::IsPciDrive(path) && !path.starts_with("/dev/");
  const uint64_t size_bytes =
      source.superblock().size_bytes + (session.unlocked() ? env::kKeyAreaBytes : 0);
  if (is_new) SP_RETURN_IF_ERROR(env::CreateDiskFile(path, size_bytes, /*sparse=*/true));
  if (!is_new) SP_RETURN_IF_ERROR(CheckIsBlank(path));
  const auto target = env::nvme::OpenAnyDevice(session.reactor(), path);
  absl::StatusOr<offline::SalvageReport> report =
      target.ok() ? CopyTo(session, source, **target, is_new, session.ProgressOf(path))
                  : target.status();
  if (!report.ok() && is_new) unlink(path.c_str());
  return report;
}

std::string RepairsText(const offline::SalvageReport& report) {
  std::string text;
  if (report.unreadable_bytes > 0) {
    absl::StrAppend(
        &text, FormatSize(report.unreadable_bytes),
        " could not be read: 'storpool_disk verify' on the copy lists affected blocks\n");
  }
  if (!report.repairs.checkpoints.empty()) {
    absl::StrAppend(&text, "the checkpoint was damaged, and was rebuilt from ",
                    report.repairs.replaced_checkpoint ? "the log\n" : "its other copy\n");
  }
  if (!report.repairs.lost_pages.empty()) {
    absl::StrAppend(&text, report.repairs.lost_pages.size(),
                    " index pages were rebuilt from the segments\n");
  }
  if (report.damaged_chains > 0) {
    absl::StrAppend(
        &text, "the log has a gap, so ", report.damaged_chains,
        " chains may lack writes and will not serve from this copy: see 'storpoolctl recover'\n");
  }
  return text;
}

}  // namespace

DiskExit SalvageDisk(DiskSession& session, const std::vector<std::string>& words) {
  const std::string& path = words[1];
  const absl::StatusOr<offline::OfflineDisk*> source = session.Open(words[0]);
  if (!source.ok()) return session.Complain(source.status());
  const absl::StatusOr<offline::SalvageReport> report = SalvageTo(session, **source, path);
  if (!report.ok()) {
    return session.Complain(absl::UnknownError(
        absl::StrCat("cannot salvage ", words[0], " to ", path, ": ", report.status().message())));
  }
  json::Json data = {{"path", path},
                     {"disk", (*source)->id().value()},
                     {"stored", report->stored_bytes},
                     {"unreadable", report->unreadable_bytes},
                     {"damagedCheckpoints", report->repairs.checkpoints.size()},
                     {"lostIndexPages", report->repairs.lost_pages.size()},
                     {"damagedChains", report->damaged_chains},
                     {"uncertain", json::Json::array()}};
  std::string text = RepairsText(*report);
  for (const offline::SalvageReport::Range& range : report->uncertain) {
    data["uncertain"].push_back({{"volume", range.volume.value()},
                                 {"lineage", range.lineage.value()},
                                 {"offset", range.offset_bytes},
                                 {"size", range.size_bytes}});
    absl::StrAppend(&text, FormatSize(range.size_bytes), " at offset ", range.offset_bytes,
                    " of volume ", range.volume.value(),
                    " and its snapshots are uncertain: reads of them fail\n");
  }
  absl::StrAppend(&text, path, " is disk ", (*source)->id().value(), " with ",
                  FormatSize(report->stored_bytes), " of data: give it to the node instead of ",
                  words[0], "\n");
  session.Print(data, text);
  return report->uncertain.empty() && report->damaged_chains == 0 ? kAllWell : kDamageFound;
}

}  // namespace storpool::cli
