// Counts the bytes of metadata that each project is responsible for, in Records::metadata_use.
//
// Invariants: the counts are a function of the records, in whichever order those were put. What
// belongs to a volume counts for the volume's current project. Commands are refused by these
// counts (metadata_budget.h), so a change to them needs a new feature level.
#pragma once

#include <cstdint>
#include <string>

#include "lib/metadata/state/core/records.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {

// Beside the record of a volume or snapshot: its key, line, layer and fill.
inline constexpr int64_t kObjectOverheadBytes = 192;
// With its fence, but without the texts that its client reports.
inline constexpr int64_t kAttachmentOverheadBytes = 256;
// With its client and its revocation. The leader bounds what a restricted host registers.
inline constexpr int64_t kHostOverheadBytes = 2048;

inline int64_t BytesOf(const google::protobuf::Message& message) {
  return static_cast<int64_t>(message.ByteSizeLong());
}

// Whether these are the tags of a snapshot that a backup schedule takes.
bool IsOfSchedule(const Tags& tags);

// `sign` is 1 for a record that has come, and -1 for one that has gone.
void CountBytes(Records& r, uint64_t key, const Volume& volume, int sign);
void CountBytes(Records& r, uint64_t key, const OperationRecord& operation, int sign);
void CountBytes(Records& r, Records::Pair key, const AttachmentRecord& record, int sign);
void CountBytes(Records& r, uint64_t key, const ScsiReservations& reservations, int sign);
void CountBytes(Records& r, uint64_t key, const IscsiSettings& settings, int sign);
void CountBytes(Records& r, uint64_t key, const Host& host, int sign);
void CountBytes(Records& r, uint64_t key, const RequestRecord& record, int sign);

template <class Key, class Record>
void CountChange(Records& r, Key key, const Record* before, const Record* now) {
  if (before != nullptr) CountBytes(r, key, *before, -1);
  if (now != nullptr) CountBytes(r, key, *now, 1);
}

Records::MetadataUse::Bytes MetadataUseOf(const Records& r, const std::string& project);

// Of the layers and lines that no volume or snapshot names, and whose project is therefore unknown.
// Most of them wait until every disk has applied a deletion.
int64_t LeftoverBytes(const Records& r);
// Likewise, of the scheduled snapshots of volumes that are gone. Only an admin deletes those.
int64_t OrphanedSnapshotBytes(const Records& r);

}  // namespace storpool::metadata
