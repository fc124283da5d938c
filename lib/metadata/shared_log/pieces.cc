#include "lib/metadata/shared_log/pieces.h"

#include "absl/strings/str_cat.h"
#include "lib/metadata/shared_log/history.h"
#include "storpool/v1/metadata_log.pb.h"

namespace storpool::shared_log {

absl::StatusOr<NewEntries> EntriesBehind(const env::ReplicatedLog::Position& known,
                                         const std::vector<env::SharedStore::KeyValue>& found) {
  NewEntries result;
  env::ReplicatedLog::Position last = known;
  for (const auto& [key, value] : found) {
    metadata::LogPiece piece;
    if (!piece.ParseFromString(value) || piece.first() == 0 || piece.commands().empty()) {
      return absl::DataLossError(absl::StrCat("the metadata log cannot be read at ", key));
    }
    const uint64_t next = piece.first() + static_cast<uint64_t>(piece.commands_size());
    if (next <= last.index + 1) continue;
    if (piece.first() > last.index + 1) {
      result.gap = true;
      return result;
    }
    // `last` may be in the middle: a state is written command by command.
    env::ReplicatedLog::Position at{piece.first() - 1, piece.digest_before()};
    for (std::string& command : *piece.mutable_commands()) {
      if (at.index == last.index && at != last) {
        return absl::AbortedError(absl::StrCat(
            "the metadata log diverges from this daemon's history before entry ", last.index + 1));
      }
      at = After(at, command);
      if (at.index <= last.index) continue;
      last = at;
      result.entries.push_back({at.index, std::move(command), at.digest});
    }
  }
  return result;
}

}  // namespace storpool::shared_log
