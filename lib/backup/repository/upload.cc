#include "lib/backup/repository/upload.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "lib/backup/repository/pack.h"
#include "lib/backup/state/ids.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

constexpr uint64_t kReadBytesMax = uint64_t{4} << 20;
// Each delta costs a restore one request, and a new base costs an upload of the whole span.
constexpr int kDeltasPerSpanMax = 128;
constexpr int kAncestorsMax = 1024;

uint64_t BytesIn(const std::vector<ByteRange>& ranges) {
  uint64_t bytes = 0;
  for (const ByteRange& range : ranges) bytes += range.end - range.begin;
  return bytes;
}

std::vector<ByteRange> UnionOf(std::vector<ByteRange> ranges, const std::vector<ByteRange>& more) {
  ranges.insert(ranges.end(), more.begin(), more.end());
  std::ranges::sort(ranges, {}, &ByteRange::begin);
  std::vector<ByteRange> joined;
  for (const ByteRange& range : ranges) {
    if (joined.empty() || joined.back().end < range.begin) joined.push_back(range);
    joined.back().end = std::max(joined.back().end, range.end);
  }
  return joined;
}

// The data from which on a further delta is not made, so that a restore reads at most twice the
// data of a span.
uint64_t DeltaLimitOf(const Span& span) {
  uint64_t base_bytes = 0, delta_bytes = 0;
  int deltas = 0;
  for (const PackRun& run : span.runs()) {
    (run.base() ? base_bytes : delta_bytes) += run.data_bytes();
    deltas += run.base() ? 0 : 1;
  }
  return deltas >= kDeltasPerSpanMax ? 0 : base_bytes - std::min(base_bytes, delta_bytes);
}

class Uploader {
 public:
  Uploader(Repository& repository, const UploadOptions& options, Manifest& manifest)
      : repository_(repository),
        options_(options),
        manifest_(manifest),
        info_(*manifest.mutable_info()),
        offset_(manifest.next_offset_bytes()),
        all_data_(options.list_changes, options.origin),
        changes_(options.list_changes, "~" + SnapshotIdOf(manifest.since())),
        own_data_(options.list_changes, ""),
        parent_data_([this](const std::string& since,
                            uint64_t at) { return parent_->list_changes(since, at); },
                     ""),
        buffer_(std::min(options.pack_bytes, kReadBytesMax) / kBlockBytes * kBlockBytes, '\0') {
    for (const Span& span : manifest.spans()) spans_[span.index()] = span;
  }

  absl::Status Run() {
    while (offset_ < info_.size_bytes()) {
      SP_RETURN_IF_ERROR(UploadSpan(offset_ / kSpanBytes));
      if (offset_ % kSpanBytes != 0 || ShouldStop()) break;
    }
    info_.set_number(options_.number);
    info_.set_unfinished(offset_ < info_.size_bytes());
    manifest_.set_next_offset_bytes(info_.unfinished() ? offset_ : 0);
    if (!info_.unfinished()) manifest_.clear_since();
    manifest_.clear_spans();
    for (auto& [index, span] : spans_) {
      if (!span.runs().empty() || span.stale()) *manifest_.add_spans() = std::move(span);
    }
    return absl::OkStatus();
  }

  // Nothing refers to them, and their space may be needed to delete other backups.
  void DeleteWrittenPacks() {
    for (const std::string& name : written_) repository_.store().Delete(name).IgnoreError();
  }

 private:
  bool ShouldStop() const { return options_.should_stop && options_.should_stop(); }

  // A merge, move or revert may have separated the two snapshots.
  absl::StatusOr<std::vector<ByteRange>> ChangesWithin(ByteRange window) {
    if (!parent_) {
      absl::StatusOr<std::vector<ByteRange>> listed = changes_.Within(window);
      if (!absl::IsInvalidArgument(listed.status()) || !options_.open_parent) return listed;
      parent_ = options_.open_parent();
      if (!parent_) return listed;
      parent_buffer_.resize(buffer_.size());
    }
    SP_ASSIGN_OR_RETURN(std::vector<ByteRange> own, own_data_.Within(window));
    absl::StatusOr<std::vector<ByteRange>> former =
        parent_data_.Within({window.begin, std::min(window.end, parent_->size_bytes)});
    if (!former.ok()) return absl::NotFoundError("the parent's snapshot cannot be listed");
    // Its last block may be partial.
    for (ByteRange& range : *former) {
      range.end = std::min(window.end, range.end + -range.end % kBlockBytes);
    }
    return UnionOf(std::move(own), *former);
  }

  // The runs of blocks in which `reads` may differ from the parent's snapshot.
  std::vector<Transfer> ChangesIn(const std::vector<Transfer>& reads) {
    if (!parent_) return reads;
    const auto former_of = [&](const char* data) { return &parent_buffer_[data - buffer_.data()]; };
    const uint64_t end =
        std::min(parent_->size_bytes, info_.size_bytes()) / kBlockBytes * kBlockBytes;
    std::vector<Transfer> former, differing;
    for (const Transfer& read : reads) {
      if (read.range.begin >= end) break;
      former.push_back(
          {read.op, {read.range.begin, std::min(read.range.end, end)}, former_of(read.data)});
    }
    if (!parent_->image(former).ok()) return reads;
    for (const Transfer& read : reads) {
      for (uint64_t at = read.range.begin; at < read.range.end; at += kBlockBytes) {
        char* data = read.data + (at - read.range.begin);
        if (at < end && std::memcmp(data, former_of(data), kBlockBytes) == 0) continue;
        if (differing.empty() || differing.back().range.end != at) {
          differing.push_back({read.op, {at, at}, data});
        }
        differing.back().range.end = std::min(at + kBlockBytes, read.range.end);
      }
    }
    return differing;
  }

  // The changes that a delta would hold; nothing if the span gets a new base.
  absl::StatusOr<std::optional<std::vector<ByteRange>>> DeltaOf(const Span& span, ByteRange left) {
    const bool is_begun = left.begin % kSpanBytes != 0;
    if (manifest_.since().empty() || span.stale() || (is_begun && !HasOldBase(span))) {
      return std::nullopt;
    }
    absl::StatusOr<std::vector<ByteRange>> changes = ChangesWithin(left);
    if (absl::IsInvalidArgument(changes.status()) || absl::IsNotFound(changes.status())) {
      manifest_.clear_since();  // The parent's snapshot was deleted.
      return std::nullopt;
    }
    if (!changes.ok()) return changes.status();
    if (!is_begun && !changes->empty()) {
      SP_ASSIGN_OR_RETURN(const bool is_too_large, HoldData(*changes, DeltaLimitOf(span)));
      if (is_too_large) return std::nullopt;
    }
    return std::optional(*std::move(changes));
  }

  // Whether they hold at least so much. Trimmed blocks are changes too, and only reading tells.
  absl::StatusOr<bool> HoldData(std::vector<ByteRange> ranges, uint64_t bytes) {
    uint64_t found = 0, unread = BytesIn(ranges);
    for (size_t next = 0; found < bytes && found + unread >= bytes;) {
      SP_ASSIGN_OR_RETURN(const std::vector<Transfer> reads, ReadNext(ranges, next));
      for (const Transfer& read : reads) unread -= read.range.end - read.range.begin;
      for (const Transfer& read : ChangesIn(reads)) {
        const uint64_t size = read.range.end - read.range.begin;
        for (uint64_t at = 0; at < size; at += kBlockBytes) {
          if (!IsZeroBlock({read.data + at, kBlockBytes})) found += kBlockBytes;
        }
      }
    }
    return found >= bytes;
  }

  // Fills the buffer from `ranges[next]` on, and advances both.
  absl::StatusOr<std::vector<Transfer>> ReadNext(std::vector<ByteRange>& ranges, size_t& next) {
    std::vector<Transfer> reads;
    for (uint64_t used = 0; used < buffer_.size() && next < ranges.size();) {
      ByteRange& range = ranges[next];
      const uint64_t size = std::min<uint64_t>(range.end - range.begin, buffer_.size() - used);
      reads.push_back({Transfer::Op::kRead, {range.begin, range.begin + size}, &buffer_[used]});
      // Only the last block of a volume can be partial; it is padded.
      std::fill_n(&buffer_[used + size], -size % kBlockBytes, '\0');
      used += size + -size % kBlockBytes;
      range.begin += size;
      if (range.begin == range.end) ++next;
    }
    SP_RETURN_IF_ERROR(options_.snapshot(reads));
    return reads;
  }

  bool HasOldBase(const Span& span) const {
    return !span.runs().empty() && !manifest_.ancestors().empty() &&
           span.runs(0).number() <= *manifest_.ancestors().rbegin();
  }

  absl::Status UploadSpan(uint64_t index) {
    Span& span = spans_[index];
    span.set_index(index);
    ByteRange left = {offset_, std::min(info_.size_bytes(), (index + 1) * kSpanBytes)};
    SP_ASSIGN_OR_RETURN(std::optional<std::vector<ByteRange>> delta, DeltaOf(span, left));
    run_ = PackRun();
    run_.set_number(options_.number);
    run_.set_base(!delta.has_value());
    std::vector<ByteRange> ranges = std::move(delta).value_or(std::vector<ByteRange>());
    if (run_.base()) {
      if (span.stale() || HasOldBase(span)) left.begin = index * kSpanBytes;
      if (left.begin % kSpanBytes == 0) span.clear_runs();
      span.clear_stale();
      SP_ASSIGN_OR_RETURN(ranges, all_data_.Within(left));
    }
    SP_ASSIGN_OR_RETURN(offset_, CopyRanges(index, ranges, left.end));
    SP_RETURN_IF_ERROR(WritePack(index));
    if (run_.packs() > 0) *span.add_runs() = run_;
    if (span.runs().empty()) spans_.erase(index);
    return absl::OkStatus();
  }

  // Returns where to continue: `end` unless it was told to stop.
  absl::StatusOr<uint64_t> CopyRanges(uint64_t span, std::vector<ByteRange>& ranges, uint64_t end) {
    for (size_t next = 0; next < ranges.size();) {
      SP_ASSIGN_OR_RETURN(const std::vector<Transfer> reads, ReadNext(ranges, next));
      for (const Transfer& read : run_.base() ? reads : ChangesIn(reads)) AddBlocks(read);
      if (pack_.data_bytes() >= options_.pack_bytes) SP_RETURN_IF_ERROR(WritePack(span));
      if (next < ranges.size() && ShouldStop()) return ranges[next].begin;
    }
    return end;
  }

  void AddBlocks(const Transfer& read) {
    // Nothing lies below a full base, so it need not record zeroes.
    const bool records_zeroes = !run_.base() || !options_.origin.empty();
    for (uint64_t at = read.range.begin; at < read.range.end; at += kBlockBytes) {
      const std::string_view data(read.data + (at - read.range.begin), kBlockBytes);
      const auto block = static_cast<uint32_t>(at % kSpanBytes / kBlockBytes);
      if (!IsZeroBlock(data)) {
        pack_.Add(block, data);
      } else if (records_zeroes) {
        pack_.Add(block, {});
      }
    }
  }

  absl::Status WritePack(uint64_t span) {
    if (pack_.empty()) return absl::OkStatus();
    written_.push_back(PackName(info_.series(), {options_.number, span}, run_.packs()));
    SP_ASSIGN_OR_RETURN(const uint64_t stored_bytes,
                        repository_.WriteLater(written_.back(), pack_.Finish()));
    run_.set_packs(run_.packs() + 1);
    run_.set_data_bytes(run_.data_bytes() + pack_.data_bytes());
    run_.set_stored_bytes(run_.stored_bytes() + stored_bytes);
    info_.set_uploaded_bytes(info_.uploaded_bytes() + stored_bytes);
    pack_.Clear();
    return options_.on_pack ? options_.on_pack(stored_bytes) : absl::OkStatus();
  }

  Repository& repository_;
  const UploadOptions& options_;
  Manifest& manifest_;
  BackupInfo& info_;
  uint64_t offset_;
  ChangeCursor all_data_, changes_, own_data_, parent_data_;
  std::optional<ParentSnapshot> parent_;  // while the changes are found by comparison
  std::map<uint64_t, Span> spans_;
  std::string buffer_, parent_buffer_;
  PackBuilder pack_;
  PackRun run_;  // of the current span
  std::vector<std::string> written_;
};

}  // namespace

Manifest BeginManifest(const BackupInfo& info) {
  Manifest manifest;
  *manifest.mutable_info() = info;
  manifest.mutable_info()->set_unfinished(true);
  return manifest;
}

Manifest BeginManifest(const BackupInfo& info, const Manifest& parent, const PackSurvey& survey) {
  Manifest manifest = BeginManifest(info);
  manifest.set_since(parent.info().id());
  const int dropped = std::max(0, parent.ancestors_size() + 1 - kAncestorsMax);
  manifest.mutable_ancestors()->Add(parent.ancestors().begin() + dropped, parent.ancestors().end());
  manifest.add_ancestors(parent.info().number());
  const bool has_shrunk = info.size_bytes() < parent.info().size_bytes();
  for (const Span& span : parent.spans()) {
    if (span.index() * kSpanBytes >= info.size_bytes()) break;
    // What a shrink has cut off must not return when the volume grows again.
    const bool is_cut = has_shrunk && (span.index() + 1) * kSpanBytes > info.size_bytes();
    const bool is_damaged = std::ranges::any_of(span.runs(), [&](const PackRun& run) {
      return !survey.FaultOf(span.index(), run).empty();
    });
    Span& kept = *manifest.add_spans() = span;
    if (!is_cut && !is_damaged) continue;
    kept.clear_runs();
    kept.set_stale(true);
  }
  return manifest;
}

absl::Status Upload(Repository& repository, const UploadOptions& options, Manifest& manifest) {
  Uploader uploader(repository, options, manifest);
  absl::Status status = uploader.Run();
  status.Update(repository.store().Flush());
  if (absl::IsResourceExhausted(status)) uploader.DeleteWrittenPacks();
  return status;
}

}  // namespace storpool::backup
