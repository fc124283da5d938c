#include "lib/offline/summary.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "lib/model/metadata_copy.h"
#include "lib/offline/copy_reader.h"

namespace storpool::offline {

namespace {

std::string ReadExtent(OfflineDisk& disk, const MetadataCopyExtent& extent) {
  std::string bytes;
  if (extent.end_bytes() > model::kMetadataCopyStreamBytesMax) return "";
  for (uint64_t at = extent.begin_bytes(); at < extent.end_bytes();) {
    const size_t size = std::min<uint64_t>(chunkstore::kCopyPieceBytesMax, extent.end_bytes() - at);
    const absl::StatusOr<std::string> piece = ReadCopyStream(disk, at, size);
    if (!piece.ok()) return "";
    bytes += *piece;
    at += size;
  }
  return bytes;
}

void AddStream(OfflineDisk& disk, metadata::DiskSummaries::One& summary,
               metadata::DiskSummaries& all) {
  const absl::StatusOr<chunkstore::CopyHead> stored = CopyHeadOf(disk);
  MetadataCopyHead head;
  if (!stored.ok() || !head.ParseFromString(stored->bytes)) return;
  summary.set_newest_version(head.newest().version());
  const bool is_wide = head.newest().scope() != MetadataCopyExtent::ACCESS;
  *summary.mutable_copy() = is_wide ? head.newest() : head.earlier();
  for (const metadata::DiskSummaries::One& other : all.disks()) {
    if (!other.copy_bytes().empty() && !model::IsBetterCopy(summary.copy(), other.copy())) return;
  }
  std::string bytes = ReadExtent(disk, summary.copy());
  if (bytes.empty()) return;
  for (auto& other : *all.mutable_disks()) std::string().swap(*other.mutable_copy_bytes());
  summary.set_copy_bytes(std::move(bytes));
}

}  // namespace

void AddSummary(OfflineDisk& disk, metadata::DiskSummaries& all) {
  const chunkstore::Superblock& superblock = disk.superblock();
  metadata::DiskSummaries::One summary;
  summary.set_cluster(std::string(std::begin(superblock.cluster), std::end(superblock.cluster)));
  summary.set_disk(superblock.disk);
  summary.set_store(superblock.store);
  summary.set_ark_base(disk.store().Note(model::kMetadataCopyBaseNote).value_or(""));
  summary.set_ark_changes(disk.store().Note(model::kMetadataCopyChangesNote).value_or(""));
  for (const auto& [chain, record] : disk.chains()) {
    NamedConfig config;
    if (!record.config.empty() && config.ParseFromString(record.config))
      *summary.add_configs() = config;
  }
  AddStream(disk, summary, all);
  *all.add_disks() = std::move(summary);
}

}  // namespace storpool::offline
