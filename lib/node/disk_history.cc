#include "lib/node/disk_history.h"

#include <optional>
#include <string>

#include "lib/control/history.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"

namespace storpool::node {
namespace {

constexpr char kHistoryKey[] = "history";

MetadataHistory HistoryOn(DiskHost& disk) {
  const std::optional<std::string> note = disk.store().Note(kHistoryKey);
  MetadataHistory history;
  return note && history.ParseFromString(*note) ? history : MetadataHistory();
}

}  // namespace

MetadataHistory HistoryOnDisks(ChainTable& chains) {
  MetadataHistory latest;
  for (DiskHost* disk : chains.disks()) {
    if (!disk->failed()) control::TakeLater(latest, HistoryOn(*disk));
  }
  return latest;
}

void KeepHistoryOnDisks(ChainTable& chains, const MetadataHistory& history) {
  if (history.id() == 0) return;
  for (DiskHost* disk : chains.disks()) {
    if (disk->failed()) continue;
    const MetadataHistory stored = HistoryOn(*disk);
    MetadataHistory later = history;
    control::TakeLater(later, stored);
    const std::string note = later.SerializeAsString();
    if (note != stored.SerializeAsString()) disk->store().AppendNote(kHistoryKey, note);
  }
}

}  // namespace storpool::node
