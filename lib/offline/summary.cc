#include "lib/offline/summary.h"

#include <iterator>
#include <string>

#include "lib/model/metadata_copy.h"

namespace storpool::offline {

metadata::DiskSummaries::One SummaryOf(OfflineDisk& disk) {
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
  return summary;
}

}  // namespace storpool::offline
