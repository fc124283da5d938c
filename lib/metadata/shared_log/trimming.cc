#include "lib/metadata/shared_log/trimming.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "lib/metadata/shared_log/pieces.h"
#include "storpool/v1/metadata_log.pb.h"

namespace storpool::shared_log {

std::optional<env::SharedStore::Transaction> TrimBehind(
    const std::vector<env::SharedStore::KeyValue>& daemons, const LogKeys& keys,
    const std::string& log, uint64_t commands_kept) {
  std::vector<std::pair<uint64_t, const env::SharedStore::KeyValue*>> durable;
  for (const env::SharedStore::KeyValue& record : daemons) {
    metadata::LogDaemon daemon;
    if (daemon.ParseFromString(record.value)) durable.emplace_back(daemon.index(), &record);
  }
  if (durable.size() < 2) return std::nullopt;
  std::partial_sort(durable.begin(), durable.begin() + 2, durable.end(), std::greater<>());
  const uint64_t both = durable[1].first;
  if (both < commands_kept + kPieceCommandsMax) return std::nullopt;
  // Pieces that begin before this one end at `both` less what is kept, or before.
  const uint64_t first_kept = FirstPieceFor(both - commands_kept);
  env::SharedStore::Transaction trim;
  for (int i : {0, 1}) trim.compare.push_back({durable[i].second->key, durable[i].second->value});
  trim.then = {
      env::SharedStore::Operation::DeleteRange(keys.Piece(log, 0), keys.Piece(log, first_kept))};
  return trim;
}

}  // namespace storpool::shared_log
