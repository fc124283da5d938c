#include "lib/embed/disks/drive_verdict.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/chunkstore/usable_size.h"
#include "lib/env/nvme/any_disk.h"

namespace storpool::embed {
namespace {

using Kind = DriveVerdict::Kind;

Kind KindOf(const DriveContents& contents) {
  if (contents.occupants.empty()) return contents.foreign.empty() ? Kind::kBlank : Kind::kForeign;
  const Occupant* only = contents.Only();
  if (only == nullptr) return contents.Cut() == nullptr ? Kind::kShared : Kind::kPart;
  if (contents.is_overwritten) return Kind::kShared;
  if (only->is_journal) return Kind::kJournal;
  return only->id == 0 ? Kind::kDamaged : Kind::kDisk;
}

absl::Status CheckUsable(const std::string& path) {
  env::PosixReactor reactor;
  SP_ASSIGN_OR_RETURN(const auto device, env::nvme::OpenAnyDevice(reactor, path));
  return AboutDisk(path, chunkstore::UsableSize(device->info().size_bytes).status());
}

}  // namespace

const Occupant* DriveVerdict::OwnDisk() const {
  return kind == Kind::kDisk && contents.Only()->cluster == cluster ? contents.Only() : nullptr;
}

std::string DriveVerdict::Describe() const {
  const std::string also = contents.foreign.empty() ? "" : ", and " + contents.foreign;
  if (const Occupant* own = OwnDisk()) {
    return absl::StrCat("was disk ", own->disk, " of this cluster", also);
  }
  if (kind == Kind::kDisk) {
    return "belongs to another cluster, " + FormatUuid(contents.Only()->cluster.value_or(cluster)) +
           also;
  }
  return fault.ok() || kind == Kind::kShared
             ? contents.Describe(cluster)
             : "holds a damaged disk, or one of a newer release" + also;
}

absl::Status DriveVerdict::Explain(const std::string& path, const absl::Status& refusal) const {
  const bool has_others = std::ranges::any_of(contents.occupants, [this](const Occupant& one) {
    return one.cluster && one.cluster != cluster;
  });
  return About({kinds::kDrive, path},
               has_others ? Because(reasons::kDiskOfOtherCluster, refusal) : refusal);
}

absl::Status DriveVerdict::CheckErasable(bool force) const {
  if (const Occupant* cut = contents.Cut()) {
    return absl::FailedPreconditionError(absl::StrCat(
        "it has only a part of ", contents.Describe(*cut), "; name a range that has all of it"));
  }
  if (kind == Kind::kUnreadable) return fault;
  if (kind == Kind::kForeign) {
    return absl::NotFoundError("it holds neither a disk nor a journal, and " + contents.foreign);
  }
  if (force || contents.Named() != nullptr) return absl::OkStatus();
  if (is_blank()) {
    return absl::NotFoundError(
        "it holds neither a disk nor a journal; if it once did, \"force yes\" overwrites what is "
        "left");
  }
  return absl::FailedPreconditionError(
      absl::StrCat("it ", contents.Describe(),
                   contents.Only() && !contents.foreign.empty()
                       ? "; "
                       : ", and may hold more; name one range, as PATH@OFFSET+SIZE, or ",
                   "add \"force yes\" to destroy all that it holds"));
}

DriveVerdict Judge(absl::StatusOr<DriveContents> contents, const ClusterUuid& cluster) {
  if (!contents.ok()) return {Kind::kUnreadable, {}, cluster, contents.status()};
  const absl::Status fault = contents->Only() ? contents->Only()->fault : absl::OkStatus();
  return {KindOf(*contents), *std::move(contents), cluster, fault};
}

absl::StatusOr<DriveVerdict> JudgeDrive(const std::string& path, const ClusterUuid& cluster) {
  SP_ASSIGN_OR_RETURN(const env::DiskPlace place, env::ParseDiskPlace(path));
  SP_RETURN_IF_ERROR(CheckUsable(path));
  DriveVerdict verdict = Judge(ReadDriveContents(place, DriveSearch::kOverStart), cluster);
  if (absl::IsFailedPrecondition(verdict.fault)) return AboutDisk(path, verdict.fault);
  if (verdict.OwnDisk() != nullptr && verdict.contents.Named() != nullptr) return verdict;
  if (absl::IsDataLoss(verdict.fault) && verdict.kind == Kind::kUnreadable) return verdict;
  SP_ASSIGN_OR_RETURN(DriveContents contents, ReadDriveContents(place));
  return Judge(std::move(contents), cluster);
}

absl::Status AboutDisk(const std::string& path, const absl::Status& status) {
  return About({kinds::kDrive, path}, WithContext("disk " + path, status));
}

}  // namespace storpool::embed
