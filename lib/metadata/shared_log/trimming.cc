#include "lib/metadata/shared_log/trimming.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "lib/metadata/shared_log/pieces.h"
#include "storpool/v1/metadata_log.pb.h"

namespace storpool::shared_log {

void Retention::OnCommand(uint64_t size_bytes) {
  sizes_.push_back(size_bytes);
  bytes_ += size_bytes;
  while (sizes_.size() > commands_max_ || bytes_ > bytes_max_) {
    bytes_ -= sizes_.front();
    sizes_.pop_front();
    is_at_limit_ = true;
  }
}

std::optional<env::SharedStore::Transaction> TrimBehind(
    const std::vector<env::SharedStore::KeyValue>& daemons, const LogKeys& keys,
    const std::string& log, uint64_t commands_kept) {
  std::vector<std::pair<uint64_t, const env::SharedStore::KeyValue*>> durable;
  for (const env::SharedStore::KeyValue& record : daemons) {
    metadata::LogDaemon daemon;
    if (daemon.ParseFromString(record.value)) durable.emplace_back(daemon.index(), &record);
  }
  // The log begins behind a state, so it could not replace the directory of an only daemon.
  const size_t holders = daemons.size() == 1 ? 1 : 2;
  if (durable.size() < holders) return std::nullopt;
  std::sort(durable.begin(), durable.end(), std::greater<>());
  durable.resize(holders);
  const uint64_t held = durable.back().first;
  if (held < commands_kept + kPieceCommandsMax) return std::nullopt;
  // Pieces that begin before this one end at `held` less what is kept, or before.
  const uint64_t first_kept = FirstPieceFor(held - commands_kept);
  env::SharedStore::Transaction trim;
  for (const auto& [index, record] : durable) trim.compare.push_back({record->key, record->value});
  trim.then = {
      env::SharedStore::Operation::DeleteRange(keys.Piece(log, 0), keys.Piece(log, first_kept))};
  return trim;
}

}  // namespace storpool::shared_log
