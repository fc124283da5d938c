#include "lib/backup/repository/download.h"

#include <algorithm>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/size.h"

namespace storpool::backup {
namespace {

constexpr size_t kPacksAhead = 2;

absl::StatusOr<Manifest> ReadOrigin(Repository& repository, const BackupInfo& info) {
  SP_ASSIGN_OR_RETURN(const Series series, repository.ReadSeries(info.origin_series()));
  const BackupInfo* origin = series.Find(info.origin_id());
  if (origin != nullptr && !origin->unfinished() && origin->origin_id().empty()) {
    return repository.ReadManifest(series.name, origin->number());
  }
  return absl::NotFoundError(
      absl::StrCat("backup ", info.id(), " holds only the changes since backup ", info.origin_id(),
                   ", which is gone; run 'site sendBack' for volume ", info.volume(), " again"));
}

}  // namespace

void AddMissing(ByteRange range, MissingRanges& ranges) {
  constexpr size_t kRangesMax = 200;
  if (range.begin >= range.end) return;
  std::vector<ByteRange> all = {range};
  for (const auto& one : ranges) {
    all.push_back({one.offset_bytes(), one.offset_bytes() + one.size_bytes()});
  }
  std::ranges::sort(all, {}, &ByteRange::begin);
  uint64_t joined_gap = all.size() > kRangesMax ? UINT64_MAX : 0;
  for (size_t i = 1; i < all.size(); ++i) {
    joined_gap = std::min(joined_gap, all[i].begin - std::min(all[i].begin, all[i - 1].end));
  }
  ranges.Clear();
  uint64_t end = 0;
  for (const ByteRange& one : all) {
    if (ranges.empty() || one.begin > end + joined_gap) ranges.Add()->set_offset_bytes(one.begin);
    end = std::max(end, one.end);
    ranges.rbegin()->set_size_bytes(end - ranges.rbegin()->offset_bytes());
  }
}

std::vector<std::string> LinesOfMissing(const MissingRanges& ranges) {
  std::vector<std::string> lines;
  if (ranges.empty()) return lines;
  lines.emplace_back("the backup is damaged: these ranges may hold older data or zeroes");
  for (const auto& one : ranges) {
    lines.push_back(absl::StrCat("missing: offset ", one.offset_bytes(), " length ",
                                 one.size_bytes(), " (", FormatSize(one.size_bytes()), ")"));
  }
  return lines;
}

absl::StatusOr<std::unique_ptr<Download>> Download::Begin(Repository& repository,
                                                          const Manifest& manifest,
                                                          const DownloadStart& start, Image target,
                                                          uint64_t offset_bytes) {
  const BackupInfo& info = manifest.info();
  if (info.unfinished()) {
    return absl::UnavailableError(absl::StrCat("backup ", info.id(), " is still being uploaded"));
  }
  std::unique_ptr<Download> download(new Download(repository, start, std::move(target)));
  download->size_bytes_ = info.size_bytes();
  download->series_ = info.series();
  download->origin_series_ = info.origin_series();
  if (!info.origin_id().empty() && !start.is_origin) {
    SP_ASSIGN_OR_RETURN(const Manifest origin, ReadOrigin(repository, info));
    download->AddRuns(origin, /*of_origin=*/true);
  }
  download->AddRuns(manifest, /*of_origin=*/false);
  download->span_ = offset_bytes / kSpanBytes;
  download->BeginSpan();
  return download;
}

void Download::AddRuns(const Manifest& manifest, bool of_origin) {
  for (const Span& span : manifest.spans()) {
    for (const PackRun& run : span.runs()) {
      runs_[span.index()].push_back({of_origin, run.number(), run.packs(), run.base()});
    }
  }
}

void Download::BeginSpan() {
  if (!start_.list_data || start_.is_origin) {  // A span without packs needs no work.
    const auto next = runs_.lower_bound(span_);
    span_ = next == runs_.end() ? kVolumeBytesMax / kSpanBytes : next->first;
  }
  plan_ = {.is_complete = !start_.is_origin};
  next_pack_ = 0;
  covered_.assign(kBlocksPerSpan, false);
  const auto runs = runs_.find(span_);
  if (runs == runs_.end()) return;
  const std::vector<SourceRun>& all = runs->second;
  for (size_t end = all.size(), first = 0; end > 0; end = first) {
    if (all[end - 1].number <= start_.ancestor) {
      plan_.is_complete = false;  // The target has this run and the older ones.
      break;
    }
    // The runs of one base continue each other. In their own order they bound a gap more closely.
    first = end - 1;
    while (first > 0 && all[first].is_base && all[first - 1].is_base &&
           all[first].of_origin == all[first - 1].of_origin) {
      --first;
    }
    for (size_t i = first; i < end; ++i) {
      const std::string& series = all[i].of_origin ? origin_series_ : series_;
      for (uint32_t pack = 0; pack < all[i].packs; ++pack) {
        plan_.packs.push_back(
            {PackName(series, {all[i].number, span_}, pack), i > first || pack > 0});
      }
    }
  }
}

uint64_t Download::position() const {
  const uint64_t begin = std::min(span_ * kSpanBytes, size_bytes_);
  const uint64_t size = std::min(kSpanBytes, size_bytes_ - begin);
  return begin + size * next_pack_ / (plan_.packs.size() + 1);
}

absl::StatusOr<uint64_t> Download::Step(MissingRanges* missing) {
  damage_ = absl::OkStatus();
  if (next_pack_ == plan_.packs.size() || !plan_.packs[next_pack_].ascends) {
    EndGap(kBlocksPerSpan, missing);
    run_end_block_ = 0;
  }
  if (next_pack_ == plan_.packs.size()) {
    if (plan_.is_complete && start_.list_data) SP_RETURN_IF_ERROR(ZeroUncovered());
    ++span_;
    BeginSpan();
    return 0;
  }
  last_pack_ = plan_.packs[next_pack_++].name;
  for (size_t i = next_pack_; i < std::min(next_pack_ + kPacksAhead, plan_.packs.size()); ++i) {
    repository_.store().Prefetch(plan_.packs[i].name);
  }
  uint64_t stored_bytes = 0;
  absl::StatusOr<std::string> pack = repository_.Read(last_pack_, &stored_bytes);
  const absl::StatusOr<std::vector<PackExtent>> extents =
      pack.ok() ? ParsePack(last_pack_, *pack) : pack.status();
  if (IsDamage(extents.status())) damage_ = extents.status();
  if (missing != nullptr && !damage_.ok()) {
    is_in_gap_ = true;
    return stored_bytes;
  }
  if (!extents.ok()) return extents.status();
  if (extents->empty()) return stored_bytes;
  EndGap(extents->front().first_block, missing);
  run_end_block_ = extents->back().first_block + extents->back().blocks;
  SP_RETURN_IF_ERROR(Apply(*extents, *pack));
  return stored_bytes;
}

// Damaged packs lie between their ascending neighbours.
void Download::EndGap(uint32_t end_block, MissingRanges* missing) {
  if (!std::exchange(is_in_gap_, false) || missing == nullptr) return;
  uint32_t first = run_end_block_;
  while (first < end_block && covered_[first]) ++first;
  while (first < end_block && covered_[end_block - 1]) --end_block;
  const uint64_t begin = span_ * kSpanBytes;
  AddMissing({begin + uint64_t{first} * kBlockBytes,
              std::min(begin + uint64_t{end_block} * kBlockBytes, size_bytes_)},
             *missing);
}

// Adds one block of the current span, as far as it lies within the target.
void Download::Append(Transfer::Op op, uint64_t block, char* data,
                      std::vector<Transfer>& to) const {
  const uint64_t begin = span_ * kSpanBytes + block * kBlockBytes;
  const uint64_t end = std::min(begin + kBlockBytes, size_bytes_);
  if (begin >= end) return;
  if (to.empty() || to.back().op != op || to.back().range.end != begin) {
    to.push_back({op, {begin, end}, data});
  }
  to.back().range.end = end;
}

absl::Status Download::Apply(const std::vector<PackExtent>& extents, std::string& pack) {
  std::vector<Transfer> transfers;
  char* data = pack.data();
  for (const PackExtent& extent : extents) {
    for (uint32_t block = extent.first_block; block < extent.first_block + extent.blocks; ++block) {
      if (!covered_[block] && !extent.zero) Append(Transfer::Op::kWrite, block, data, transfers);
      if (!covered_[block] && extent.zero && start_.list_data) {
        Append(Transfer::Op::kZero, block, nullptr, transfers);
      }
      covered_[block] = true;
      if (!extent.zero) data += kBlockBytes;
    }
  }
  if (plan_.is_complete && start_.list_data) SP_RETURN_IF_ERROR(DropUnchanged(transfers));
  return target_(transfers);
}

// A new base mostly repeats what the target has. Writing it again would double the space that the
// target's snapshots use.
absl::Status Download::DropUnchanged(std::vector<Transfer>& transfers) {
  std::vector<Transfer> reads, kept;
  uint64_t bytes = 0;
  for (const Transfer& one : transfers) {
    (one.op == Transfer::Op::kWrite ? reads : kept).push_back(one);
    if (one.op == Transfer::Op::kWrite) bytes += one.range.end - one.range.begin;
  }
  const std::vector<Transfer> writes = reads;
  std::string old(bytes, '\0');
  char* next = old.data();
  for (Transfer& read : reads) {
    read = {Transfer::Op::kRead, read.range, next};
    next += read.range.end - read.range.begin;
  }
  SP_RETURN_IF_ERROR(target_(reads));
  for (size_t i = 0; i < writes.size(); ++i) {
    const ByteRange range = writes[i].range;
    for (uint64_t at = 0; at < range.end - range.begin; at += kBlockBytes) {
      const uint64_t size = std::min<uint64_t>(kBlockBytes, range.end - range.begin - at);
      if (std::memcmp(writes[i].data + at, reads[i].data + at, size) == 0) continue;
      Append(Transfer::Op::kWrite, (range.begin + at) % kSpanBytes / kBlockBytes,
             writes[i].data + at, kept);
    }
  }
  transfers = std::move(kept);
  return absl::OkStatus();
}

absl::Status Download::ZeroUncovered() {
  const uint64_t begin = span_ * kSpanBytes;
  SP_ASSIGN_OR_RETURN(
      const std::vector<ByteRange> ranges,
      old_data_.Within({begin, std::min({begin + kSpanBytes, size_bytes_, start_.size_bytes})}));
  std::vector<Transfer> transfers;
  for (const ByteRange& range : ranges) {
    for (uint64_t at = range.begin; at < range.end; at += kBlockBytes) {
      const uint64_t block = (at - begin) / kBlockBytes;
      if (!covered_[block]) Append(Transfer::Op::kZero, block, nullptr, transfers);
    }
  }
  return target_(transfers);
}

}  // namespace storpool::backup
