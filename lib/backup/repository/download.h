// Writes a backup to a volume or file, a pack at a time.
//
// Invariants: runs are applied newest first, so a block is written at most once, and with its final
// content; repeating a span, or two writers of the same backup, are harmless. A pack that is
// missing or damaged is an error or a reported range, never just zeroes.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "lib/backup/repository/image.h"
#include "lib/backup/repository/pack.h"
#include "lib/backup/repository/repository.h"

namespace storpool::backup {

// What the target holds before the download.
struct DownloadStart {
  // Lists where it may hold data, up to `size_bytes`. nullptr: it holds only zeroes.
  ListChanges list_data = nullptr;
  uint64_t size_bytes = 0;
  uint64_t ancestor = 0;   // it holds the backup with this number, an ancestor of the wanted one
  bool is_origin = false;  // it holds the origin of the wanted one
};

using MissingRanges = google::protobuf::RepeatedPtrField<SnapshotChangesAnswer::Range>;
// Keeps them ascending and few, by joining those that are closest.
void AddMissing(ByteRange range, MissingRanges& ranges);
// A sentence, and a line for each.
std::vector<std::string> LinesOfMissing(const MissingRanges& ranges);

class Download {
 public:
  // The target has the size of the backup. `offset_bytes` is 0, or an earlier position().
  static absl::StatusOr<std::unique_ptr<Download>> Begin(Repository& repository,
                                                         const Manifest& manifest,
                                                         const DownloadStart& start, Image target,
                                                         uint64_t offset_bytes);

  // Returns the stored bytes that it has read. After an error the download cannot continue.
  // With `missing` a damaged pack is no error: where it may have had blocks, the target gets those
  // of older runs, and the range is added.
  absl::StatusOr<uint64_t> Step(MissingRanges* missing = nullptr);
  // The pack that the last step has tried to read, and its damage, if it has any.
  const std::string& last_pack() const { return last_pack_; }
  const absl::Status& damage() const { return damage_; }
  bool done() const { return span_ * kSpanBytes >= size_bytes_; }
  // For progress. A new download can begin at the start of the span that it lies in.
  uint64_t position() const;

 private:
  struct PlannedPack {
    std::string name;
    bool ascends;  // its blocks lie after those of the pack before it
  };
  struct SpanPlan {
    std::vector<PlannedPack> packs = {};  // in the order in which they are applied
    bool is_complete = true;              // a block that none of them has is zero
  };
  struct SourceRun {
    bool of_origin;
    uint64_t number;
    uint32_t packs;
    bool is_base;
  };

  Download(Repository& repository, const DownloadStart& start, Image target)
      : repository_(repository),
        start_(start),
        target_(std::move(target)),
        old_data_(start.list_data, "") {}
  void AddRuns(const Manifest& manifest, bool of_origin);
  void BeginSpan();
  void EndGap(uint32_t end_block, MissingRanges* missing);
  absl::Status Apply(const std::vector<PackExtent>& extents, std::string& pack);
  absl::Status DropUnchanged(std::vector<Transfer>& transfers);
  absl::Status ZeroUncovered();
  void Append(Transfer::Op op, uint64_t block, char* data, std::vector<Transfer>& to) const;

  Repository& repository_;
  const DownloadStart start_;
  const Image target_;
  uint64_t size_bytes_ = 0;
  std::string series_, origin_series_;
  std::map<uint64_t, std::vector<SourceRun>> runs_;  // by span, oldest first
  ChangeCursor old_data_;
  uint64_t span_ = 0;
  SpanPlan plan_;  // of that span
  size_t next_pack_ = 0;
  std::vector<bool> covered_;  // its blocks that have their final content
  std::string last_pack_;
  absl::Status damage_;
  uint32_t run_end_block_ = 0;  // of the last of the ascending packs that was applied
  bool is_in_gap_ = false;      // the packs from there on were damaged
};

}  // namespace storpool::backup
