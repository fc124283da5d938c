// What is on a drive: the one answer for everything that formats, erases or enlarges. It looks at
// the whole drive, not only at the range, partition or loop device that is named.
//
// Invariant: it only reads, and takes no lock on a file or block device: other ranges may be in
// use.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/chunkstore/format/key_header.h"
#include "lib/env/posix/disk_place.h"
#include "lib/env/sector_cipher.h"
#include "lib/server/config/cluster_file.h"

namespace storpool::embed {

// A disk or a journal of any cluster.
struct Occupant {
  bool is_journal = false;
  bool is_encrypted = false;  // only known of disks
  uint16_t disk = 0;
  uint64_t id = 0;  // of the store or the journal; 0: it is too damaged to say
  std::optional<ClusterUuid> cluster = {};  // none: it is damaged, or an older journal
  std::string journal = {};                 // of a disk that is not encrypted
  uint64_t offset_bytes = 0;
  uint64_t size_bytes = 0;
  uint64_t spare_bytes = 0;  // it may leave less than this unused at the end of its place
  // Releases up to 0.2.0 enlarge an encrypted disk without recording that, so it may be this large.
  uint64_t possible_bytes = 0;
  std::optional<chunkstore::KeyHeader> keys = {};  // of an encrypted disk, unless they are damaged
  absl::Status fault = {};      // why no node of this release could open the disk
  bool has_plain_data = false;  // a guest's data lies on it as it was written
  bool is_unmarked = false;     // an encrypted journal without header; its size is an upper bound

  // Whether this journal was made for that store, which may have replaced it since.
  bool IsJournalOf(uint64_t store) const { return is_journal && id >> 32 == store >> 32; }
};

struct DriveContents {
  env::DiskPlace place;             // with its size, also if it is the whole drive
  std::vector<Occupant> occupants;  // that overlap the place, by offset
  std::string foreign;              // "is not empty: it holds unknown data"; empty: none was seen
  std::string foreign_behind;   // likewise, what the only occupant would grow over, unless it is an
                                // encrypted disk
  bool is_overwritten = false;  // `foreign` is in the first block of the occupant at the start
  bool may_be_overwritten = false;   // that, or the block is lost and `foreign` may be older
  bool has_journal_remains = false;  // it looks blank, but a removed journal has left data
  bool has_data_at_end = false;      // it looks blank, but its last MiB is not zero

  bool is_blank() const { return occupants.empty() && foreign.empty(); }
  // The only occupant, if it begins where the place does; else nullptr.
  const Occupant* Only() const;
  // The same, if it also fills the place, and there is no foreign data: then the place names it and
  // nothing else.
  const Occupant* Named() const;
  // One that lies partly outside the place; nullptr if none does.
  const Occupant* Cut() const;

  // "disk 7 at /dev/sdb@0M+512M", and whether it is encrypted or not of `own` cluster.
  std::string Describe(const Occupant& one, const std::optional<ClusterUuid>& own = {}) const;
  // Completes "disk PLACE ...": "overlaps disk 7 at /dev/sdb@0M+512M, ...". Empty if it is blank.
  std::string Describe(const std::optional<ClusterUuid>& own = {}) const;
};

// kStart finds only an occupant that begins where the place does, so it proves no place blank. It
// fails with kDataLoss if it finds none, and cannot read where a disk would have a header.
// kOverStart also finds foreign data in the place of that occupant, and kSignatures also without
// one.
enum class DriveSearch : uint8_t { kAll, kStart, kOverStart, kSignatures };
// Blocks. On a hard disk kAll can take a minute.
absl::StatusOr<DriveContents> ReadDriveContents(const env::DiskPlace& place,
                                                DriveSearch search = DriveSearch::kAll);
// The disk that begins at the place, also if it is in use. Without one, its fields are empty.
Occupant DiskAt(const std::string& place);
// kAlreadyExists if foreign data has provably replaced the disk or journal at the start of the
// place.
absl::Status CheckNotOverwritten(const std::string& place);
// kAlreadyExists if the disk at the start of the place would grow over another occupant or
// foreign data when it is opened, or if such data has replaced it. Quick if that disk fills the
// place.
absl::Status CheckGrowsOverNothing(const std::string& place);
// The check for foreign data, for an encrypted disk: only its key shows how large it is for
// certain.
absl::Status CheckGrowsOverNothing(const std::string& place, env::SectorCipher& cipher);
// What is no valid range is taken for a path.
env::DiskPlace PlaceOf(const std::string& place);
// The place without symbolic links, so that two names of one disk compare equal.
std::string ResolvedDiskPath(const std::string& place);
// Whether two places, as users write them, have bytes in common.
bool Overlap(const std::string& one, const std::string& other);

}  // namespace storpool::embed
