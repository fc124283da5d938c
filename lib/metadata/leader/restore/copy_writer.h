// Decides the orders that keep one disk's metadata copy current (design 6.13): changes are appended
// to its stream, and a new stream is written beside it when that has grown or cannot be continued.
//
// Invariants: one order at most awaits its answer. A head is sent only with the last record of a
// state. After an error nothing is assumed but what the disk reports.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/base/types.h"
#include "lib/metadata/leader/restore/changed_keys.h"
#include "lib/metadata/state/restore/copy_stream.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class CopyWriter {
 public:
  // What the writers of all disks share in one turn.
  struct Source {
    const State& state;
    ChangedKeys& keys;
    const CopyEncoder& encoder;
    const std::vector<uint64_t>& secrets;  // fingerprints
    uint64_t hurried_version = 0;          // A copy below it is continued without a pause.
    Instant now;
  };
  // What the copy on this disk should be.
  struct Goal {
    CopyScope scope = MetadataCopyExtent::WHOLE;
    uint64_t size_bytes = 0;  // of the state, in that scope
    uint64_t room_bytes = 0;
  };

  // Its disk was not heard for a while. `stored` counts until the disk has been asked.
  void Reset(const StoredMetadataCopy& stored);
  // Without `id` and `disk`. None: there is nothing to do now.
  std::optional<MetadataCopyOrder> NextOrder(const Source& source, const Goal& goal);
  std::optional<MetadataCopyOrder> DiscardOrder(Instant now);
  void OnSent(uint64_t id, Instant now);
  void OnAnswer(const MetadataCopyAnswer& answer, Instant now);
  void OnDamaged() { stored_.set_damaged(true); }

  const StoredMetadataCopy& stored() const { return stored_; }
  const std::string& error() const { return error_; }  // the last, until a head is stored

 private:
  // An extent that is being written or continued.
  struct Cursor {
    uint64_t stream = 0;
    MetadataCopyHead head;       // to be sent when it has all; `end_bytes` is what was sent
    ChangedKeys::Position read;  // the last key that is in `unsent` or on the disk
    uint64_t empty_at = 0;       // Records that were erased up to this version were never in it.
    std::string unsent;
    bool was_resealed = false;  // Its earlier records are sealed under other secrets.
  };

  bool IsReady(Instant now);
  void ContinueStored(const Source& source);
  bool NeedsNewExtent(const Source& source, const Goal& goal) const;
  absl::Status Reseal(const Source& source, Cursor& cursor);
  absl::Status BeginExtent(const Source& source, const Goal& goal);
  absl::StatusOr<MetadataCopyOrder> Fill(const Source& source, Cursor& cursor, size_t size_bytes);
  void Fail(const std::string& why, Instant until);

  StoredMetadataCopy stored_;
  bool is_known_ = false;  // `stored_` is the disk's answer to the last order
  std::optional<Cursor> current_, next_;
  uint64_t awaited_ = 0;  // an order
  bool awaits_next_ = false;
  Instant wait_until_;     // for that, or after an error
  Instant changes_at_;     // Not before this, so that they are written together.
  Instant new_stream_at_;  // The disk was full.
  std::string error_;
};

}  // namespace storpool::metadata
