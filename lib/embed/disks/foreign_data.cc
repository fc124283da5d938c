#include "lib/embed/disks/foreign_data.h"

#include <algorithm>
#include <cstring>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/limits.h"
#include "lib/chunkstore/format/journal.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/env/posix/signatures.h"

namespace storpool::embed::occupant_search {
namespace {

// The two ends of an extent, which have all signatures.
class Ends {
 public:
  // With `skips_faults`, what cannot be read counts as zeroes.
  static absl::StatusOr<Ends> Read(const Drive& drive, Extent extent, bool skips_faults) {
    const uint64_t size_bytes = std::min(env::kSignatureAreaBytes, extent.end - extent.begin);
    Ends ends;
    ends.info_ = drive.info;
    ends.info_.size_bytes = extent.end - extent.begin;
    for (const uint64_t at : {extent.begin, extent.end - size_bytes}) {
      const absl::StatusOr<std::string> read = drive.read(at, size_bytes);
      if (!read.ok() && !skips_faults) return read.status();
      std::string& bytes = ends.parts_.emplace_back(at, read.value_or("")).second;
      while (bytes.size() < size_bytes) {
        const uint64_t piece = std::min<uint64_t>(kBlockBytes, size_bytes - bytes.size());
        bytes += drive.read(at + bytes.size(), piece).value_or(std::string(piece, '\0'));
      }
    }
    return ends;
  }

  void Hide(Extent hidden) {
    for (auto& [at, bytes] : parts_) {
      const uint64_t begin = std::max(hidden.begin, at);
      const uint64_t end = std::min<uint64_t>(hidden.end, at + bytes.size());
      if (begin < end) std::memset(&bytes[begin - at], 0, end - begin);
    }
  }

  absl::StatusOr<std::string> Signature() const {
    return env::DescribeSignature(info_, parts_[0].second, parts_[1].second);
  }

 private:
  env::DeviceInfo info_;
  std::vector<std::pair<uint64_t, std::string>> parts_;  // with their offsets
};

// Where a signature may be that of a guest. The first sector of a segment is its header.
Extent GuestDataOf(const Occupant& one) {
  if (!one.has_plain_data || one.size_bytes < kMib) return {};
  const uint64_t at = one.offset_bytes;
  if (one.is_journal)
    return {at + 2 * uint64_t{chunkstore::kJournalCopyBytes}, at + one.size_bytes};
  return {at + chunkstore::kAreaBytes + 512, at + chunkstore::SuperblockOffset(one.size_bytes, 1)};
}

bool HasHeader(const Drive& drive, const Occupant& one, uint64_t at) {
  const std::optional<Occupant> header = HeaderAt(drive, one.offset_bytes + at);
  return header && header->id == one.id;
}

// Only both headers show that what lies between or behind them is still the occupant's.
void HideGuestData(const Drive& drive, const std::vector<Occupant>& occupants, Ends& ends) {
  for (const Occupant& one : occupants) {
    const Extent data = GuestDataOf(one);
    if (data.end == 0 || !HasHeader(drive, one, 0)) continue;
    const uint64_t second =
        one.is_journal ? chunkstore::kJournalCopyBytes : data.end - one.offset_bytes;
    if (HasHeader(drive, one, second)) ends.Hide(data);
  }
}

}  // namespace

bool MayEndBefore(const Occupant& one, uint64_t at) {
  return one.offset_bytes < at && (one.is_unmarked || one.offset_bytes + one.size_bytes <= at);
}

absl::Status FindForeignDataInside(const Drive& drive, Extent range, DriveContents& contents) {
  std::vector<Occupant>& occupants = contents.occupants;
  SP_ASSIGN_OR_RETURN(Ends ends, Ends::Read(drive, range, /*skips_faults=*/!occupants.empty()));
  HideGuestData(drive, occupants, ends);
  SP_ASSIGN_OR_RETURN(const std::string signature, ends.Signature());
  if (!signature.empty()) contents.foreign = "is not empty: it holds " + signature;
  if (occupants.empty()) return absl::OkStatus();
  const Occupant& first = occupants.front();
  if (MayEndBefore(first, range.begin)) {
    absl::StrAppend(&contents.foreign, signature.empty() ? "" : ", and ", "may be part of ",
                    contents.Describe(first));
    occupants.erase(occupants.begin());
    return absl::OkStatus();
  }
  if (signature.empty() || first.offset_bytes != range.begin) return absl::OkStatus();
  // Releases up to 0.2.0 leave signatures when they format by force, but none in the first block.
  ends.Hide(GuestDataOf(first));
  SP_ASSIGN_OR_RETURN(const std::string of_no_guest, ends.Signature());
  Ends first_block = ends;
  first_block.Hide({range.begin + chunkstore::kSuperblockBytes, range.end});
  SP_ASSIGN_OR_RETURN(const std::string in_first_block, first_block.Signature());
  ends.Hide({range.begin, range.begin + chunkstore::kSuperblockBytes});
  SP_ASSIGN_OR_RETURN(const std::string maybe_older, ends.Signature());
  contents.is_overwritten =
      !of_no_guest.empty() && (of_no_guest != maybe_older || !in_first_block.empty());
  contents.may_be_overwritten =
      contents.is_overwritten || (!of_no_guest.empty() && !HasHeader(drive, first, 0));
  return absl::OkStatus();
}

absl::Status FindForeignDataAround(const Drive& drive, DriveContents& contents) {
  const Extent all{0, drive.info.size_bytes};
  const bool skips_faults = !contents.occupants.empty() || HeaderAt(drive, 0).has_value();
  SP_ASSIGN_OR_RETURN(Ends ends, Ends::Read(drive, all, skips_faults));
  HideGuestData(drive, contents.occupants, ends);
  SP_ASSIGN_OR_RETURN(const std::string unless_of_guest, ends.Signature());
  if (unless_of_guest.empty()) return absl::OkStatus();
  HideGuestData(drive, FindOccupants(drive, all), ends);  // only now, because it is slow
  SP_ASSIGN_OR_RETURN(const std::string signature, ends.Signature());
  if (signature.empty()) return absl::OkStatus();
  if (contents.foreign.ends_with(signature)) contents.foreign.clear();
  contents.foreign = absl::StrCat("is part of ", contents.place.path, ", which holds ", signature,
                                  contents.foreign.empty() ? "" : ", and ", contents.foreign);
  return absl::OkStatus();
}

absl::StatusOr<std::string> SignatureInFirstBlock(const Drive& drive) {
  SP_ASSIGN_OR_RETURN(Ends ends, Ends::Read(drive, {0, drive.info.size_bytes}, true));
  ends.Hide({chunkstore::kSuperblockBytes, drive.info.size_bytes});
  return ends.Signature();
}

}  // namespace storpool::embed::occupant_search
