#include "lib/backup/repository/layout.h"

#include <algorithm>
#include <charconv>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/backup/repository/pack.h"

namespace storpool::backup {
namespace {

constexpr size_t kStoredNameBytesMax = 255;
constexpr int64_t kSecondsMax = int64_t{1} << 40;

// Names end up on terminals and in logs.
bool IsPlainName(const std::string& name) {
  return name.size() <= kStoredNameBytesMax && std::ranges::all_of(name, absl::ascii_isgraph);
}

bool IsValidSpan(const Span& span, const BackupInfo& info) {
  if (span.index() >= (info.size_bytes() + kSpanBytes - 1) / kSpanBytes) return false;
  if (span.stale() && !info.unfinished()) return false;
  uint64_t previous = 0;
  for (const PackRun& run : span.runs()) {
    if (run.number() <= previous || run.number() > info.number()) return false;
    if (run.packs() == 0 || run.packs() > kBlocksPerSpan) return false;
    previous = run.number();
  }
  return true;
}

}  // namespace

bool IsSeries(const std::string& series) {
  const std::vector<std::string> parts = absl::StrSplit(series, '/');
  return parts.size() == 2 && std::ranges::all_of(parts, [](const std::string& part) {
           return !part.empty() && part.size() <= 64 && std::ranges::all_of(part, [](char c) {
             return absl::ascii_isalnum(c) || c == '-';
           });
         });
}

std::string SeriesOf(const std::string& cluster, uint64_t volume_id, bool changes_only) {
  return absl::StrCat(cluster, "/", volume_id, changes_only ? "-changes" : "");
}

std::string MetadataSeriesOf(const std::string& cluster) { return cluster + "/metadata"; }

uint64_t NumberOfSeries(const std::string& series) {
  uint64_t number = 0;
  std::from_chars(series.data() + (series.find('/') + 1), series.data() + series.size(), number);
  return number;
}

std::string ObjectName(const char* kind, const std::string& series, uint64_t number) {
  return absl::StrCat(kind, series, "/", number);
}

std::string PackName(const std::string& series, RunKey run, uint32_t pack) {
  return absl::StrCat(kPacks, series, "/", run.number, "-", run.span, "-", pack);
}

std::optional<ParsedName> ParseName(const std::string& name) {
  const size_t first = name.find('/'), last = name.rfind('/');
  if (first == last) return std::nullopt;
  ParsedName parsed;
  parsed.series = name.substr(first + 1, last - first - 1);
  const std::string kind = name.substr(0, first + 1);
  const char* const end = name.data() + name.size();
  const char* at = std::from_chars(name.data() + last + 1, end, parsed.run.number).ptr;
  if (!IsSeries(parsed.series) || parsed.run.number == 0) return std::nullopt;
  if (kind != kPacks) {
    parsed.leftover = name != ObjectName(kind.c_str(), parsed.series, parsed.run.number);
    return parsed;
  }
  if (at != end) at = std::from_chars(at + 1, end, parsed.run.span).ptr;
  if (at != end) std::from_chars(at + 1, end, parsed.pack);
  parsed.leftover = name != PackName(parsed.series, parsed.run, parsed.pack);
  return parsed;
}

bool IsValidInfo(const BackupInfo& info) {
  return IsSeries(info.series()) && !info.id().empty() && IsPlainName(info.id()) &&
         IsPlainName(info.volume()) && IsPlainName(info.snapshot()) && IsPlainName(info.group()) &&
         IsPlainName(info.template_name()) && IsPlainName(info.schedule()) &&
         IsPlainName(info.origin_id()) && IsPlainName(info.project()) &&
         info.size_bytes() <= kVolumeBytesMax && info.created_seconds() >= 0 &&
         info.created_seconds() < kSecondsMax &&
         (info.origin_series().empty() || IsSeries(info.origin_series()));
}

absl::StatusOr<Index> ParseIndex(const std::string& series, const std::string& plain) {
  Index index;
  const auto is_valid = [&](const BackupInfo& info) {
    return info.series() == series && IsValidInfo(info);
  };
  if (index.ParseFromString(plain) && std::ranges::all_of(index.backups(), is_valid)) return index;
  return absl::DataLossError(absl::StrCat("the index of ", series, " is invalid"));
}

absl::StatusOr<Manifest> ParseManifest(const std::string& series, uint64_t number,
                                       const std::string& plain) {
  Manifest manifest;
  bool valid = manifest.ParseFromString(plain) && IsValidInfo(manifest.info()) &&
               manifest.info().series() == series && manifest.info().number() == number &&
               IsPlainName(manifest.since()) &&
               manifest.next_offset_bytes() <= manifest.info().size_bytes() &&
               (manifest.next_offset_bytes() % kBlockBytes == 0);
  uint64_t next_index = 0;
  for (const Span& span : manifest.spans()) {
    valid = valid && span.index() >= next_index && IsValidSpan(span, manifest.info());
    next_index = span.index() + 1;
  }
  if (valid) return manifest;
  return absl::DataLossError(
      absl::StrCat("object ", ObjectName(kManifests, series, number), " is not a valid manifest"));
}

}  // namespace storpool::backup
