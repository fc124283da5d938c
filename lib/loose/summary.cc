#include "lib/loose/summary.h"

#include <iterator>
#include <string>

#include "lib/model/ark.h"

namespace storpool::loose {

metadata::DiskSummaries::One SummaryOf(LooseDisk& disk) {
  const chunkstore::Superblock& superblock = disk.superblock();
  metadata::DiskSummaries::One summary;
  summary.set_cluster(std::string(std::begin(superblock.cluster), std::end(superblock.cluster)));
  summary.set_disk(superblock.disk);
  summary.set_store(superblock.store);
  summary.set_ark_base(disk.store().Note(model::kArkBaseNote).value_or(""));
  summary.set_ark_changes(disk.store().Note(model::kArkChangesNote).value_or(""));
  for (const auto& [chain, record] : disk.chains()) {
    NamedConfig config;
    if (!record.config.empty() && config.ParseFromString(record.config))
      *summary.add_configs() = config;
  }
  return summary;
}

}  // namespace storpool::loose
