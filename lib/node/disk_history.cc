#include "lib/node/disk_history.h"

#include <optional>
#include <set>
#include <string>
#include <utility>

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

void DescribeHistories(ChainTable& chains, bool layers, Register& hello) {
  MetadataHistory latest;
  std::set<std::pair<LineageId, LineVersion>> said;
  if (layers) hello.mutable_layers();
  for (DiskHost* disk : chains.disks()) {
    if (disk->failed()) continue;
    const MetadataHistory history = HistoryOn(*disk);
    control::TakeLater(latest, history);
    if (!disk->store().lines().empty()) hello.add_disk_histories(history.id());
    if (!layers) continue;
    for (const auto& [lineage, line] : disk->store().lines()) {
      if (!said.insert({lineage, line.version}).second) continue;
      LayersHere::OfLineage& here = *hello.mutable_layers()->add_lineages();
      here.set_lineage(lineage.value());
      if (line.dropped) continue;
      for (const model::Layer& layer : line.layers) here.add_layers(layer.id.value());
    }
  }
  if (latest.id() != 0) *hello.mutable_history() = std::move(latest);
}

bool ChangesDisks(const FromMetadata& message) {
  return message.has_names() || message.has_opened() || message.has_raise() || message.has_drop() ||
         message.has_lines() || message.has_ark();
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
