#include "lib/node/restore_report.h"

#include <string>

#include "lib/control/convert.h"
#include "lib/model/metadata_copy.h"
#include "lib/node/chain_host.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"
#include "lib/node/reports.h"

namespace storpool::node {
namespace {

constexpr int kConfigsPerReport = 1024;
constexpr size_t kCopyBytesPerReport = 1u << 20;

struct StoredCopy {
  DiskHost* disk = nullptr;
  uint64_t version = 0;
};

// The changes follow every base, and are much smaller.
StoredCopy NewestStoredCopy(const ChainTable& chains) {
  StoredCopy newest;
  for (DiskHost* disk : chains.disks()) {
    if (disk->failed()) continue;
    const std::string note = disk->store().Note(model::kMetadataCopyChangesNote).value_or("");
    MetadataCopyVersions copy;
    if (copy.ParseFromString(note) && copy.version() > newest.version) {
      newest = {disk, copy.version()};
    }
  }
  return newest;
}

}  // namespace

uint64_t StoredMetadataVersion(const ChainTable& chains) {
  return NewestStoredCopy(chains).version;
}

void ReportChainConfigs(const ChainTable& chains, Reports& reports) {
  ToMetadata message;
  LinesHere& here = *message.mutable_lines_here();
  here.set_more(true);
  for (const ChainHost* host : chains.all()) {
    const model::NamedConfig& config = host->replica().config();
    if (config.named.epoch == Epoch()) continue;
    (*here.add_configs() = control::ToMessage(config)).clear_raises();
    if (here.configs_size() < kConfigsPerReport) continue;
    reports.Send(message);
    here.clear_configs();
  }
  reports.Send(message);
}

void ReportMetadataCopy(const ChainTable& chains, uint64_t above_version, Reports& reports) {
  const StoredCopy copy = NewestStoredCopy(chains);
  if (copy.version <= above_version) return;
  ToMetadata message;
  message.mutable_lines_here()->set_more(true);
  ArkPiece& piece = *message.mutable_lines_here()->mutable_copy();
  for (const bool of_changes : {false, true}) {
    const char* key = of_changes ? model::kMetadataCopyChangesNote : model::kMetadataCopyBaseNote;
    const std::string note = copy.disk->store().Note(key).value_or("");
    piece.set_of_changes(of_changes);
    for (size_t at = 0; at < note.size(); at += kCopyBytesPerReport) {
      piece.set_offset_bytes(at);
      piece.set_data(note.substr(at, kCopyBytesPerReport));
      reports.Send(message);
    }
  }
}

}  // namespace storpool::node
