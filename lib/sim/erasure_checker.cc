#include "lib/sim/erasure_checker.h"

#include "absl/strings/str_cat.h"

namespace storpool::sim {

std::vector<Volume> ErasureChecker::LiveVolumes() const {
  const metadata::State& state = cluster_.metadata().leader().state();
  std::vector<Volume> live;
  for (const auto& [id, volume] : state.volumes()) {
    if (volume.deleted() && !volume.has_trash()) continue;
    live.push_back(volume);
    if (!volume.snapshot()) live.back().set_layer(state.NewestLayer(volume.lineage()));
  }
  return live;
}

void ErasureChecker::Look() {
  if (!verdict_.ok() || (!remembered_ && !cluster_.metadata().ready())) return;
  for (const Ledger::Erasure& erasure : cluster_.site().ledger.TakeErasures()) {
    for (const Volume& volume : remembered_ ? *remembered_ : LiveVolumes()) {
      if (volume.lineage() != erasure.lineage.value()) continue;
      const bool loses_layer =
          erasure.layer.value() == volume.layer() && (volume.snapshot() || !erasure.is_merged);
      if (erasure.layer != LayerId() && !loses_layer) continue;
      verdict_ = absl::DataLossError(
          absl::StrCat("6.15: ", volume.name(), " was erased without a recorded deletion on disk ",
                       erasure.disk.value()));
      return;
    }
  }
}

}  // namespace storpool::sim
