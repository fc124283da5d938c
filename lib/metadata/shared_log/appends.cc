#include "lib/metadata/shared_log/appends.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/shared_log/history.h"
#include "lib/metadata/shared_log/pieces.h"
#include "storpool/v1/metadata_log.pb.h"

namespace storpool::shared_log {

using Operation = env::SharedStore::Operation;

absl::Status Appends::Add(std::vector<std::string>& commands, Done& done) {
  size_t bytes = 0;
  for (const std::string& command : commands) bytes += command.size();
  if (bytes > kPieceBytesMax || commands.size() > kPieceCommandsMax) {
    return absl::InvalidArgumentError(
        absl::StrCat("a change of ", bytes, " bytes is too large for the metadata log (at most ",
                     kPieceBytesMax, "); ask for less at once"));
  }
  waiting_.push_back({std::move(commands), bytes, std::move(done)});
  return absl::OkStatus();
}

const Appends::Open& Appends::OpenNext(const Lead& lead, const std::string& tail,
                                       const env::ReplicatedLog::Position& last) {
  SP_CHECK(!open_ && !waiting_.empty());
  SP_CHECK(!lead.term.empty());  // the comparison below is what keeps a former leader out
  metadata::LogTail next;
  SP_CHECK(next.ParseFromString(tail));
  SP_CHECK(next.index() == last.index && next.digest() == last.digest);  // the tail it expects
  metadata::LogPiece piece;
  piece.set_first(last.index + 1);
  piece.set_term(lead.number);
  piece.set_digest_before(last.digest);
  Open& open = open_.emplace();
  size_t bytes = 0;
  env::ReplicatedLog::Position at = last;
  while (!waiting_.empty()) {
    Waiting& append = waiting_.front();
    bytes += append.bytes;
    if (!open.done.empty() && (bytes > kPieceBytesMax ||
                               open.entries.size() + append.commands.size() > kPieceCommandsMax)) {
      break;
    }
    for (std::string& command : append.commands) {
      at = After(at, command);
      piece.add_commands(command);
      open.entries.push_back({at.index, std::move(command), at.digest});
    }
    open.done.push_back(std::move(append.done));
    waiting_.pop_front();
  }
  next.set_index(at.index);
  next.set_digest(at.digest);
  open.value = piece.SerializeAsString();
  open.tail = next.SerializeAsString();
  const std::string key = keys_.Piece(next.log(), piece.first());
  open.transaction.compare = {{keys_.Term(), lead.term}, {keys_.Tail(), tail}};
  open.transaction.then = {Operation::Put(key, open.value),
                           Operation::Put(keys_.Tail(), open.tail)};
  open.transaction.otherwise = {Operation::Read(keys_.Term()), Operation::Read(keys_.Tail()),
                                Operation::Read(key)};
  return open;
}

Appends::Outcome Appends::OutcomeOf(const env::SharedStore::Result& result) const {
  SP_CHECK(open_.has_value());
  if (result.held) return Outcome::kDone;
  SP_CHECK(result.found.size() == 3);
  const auto& tail = result.found[1];
  const auto& piece = result.found[2];
  // An earlier copy may have made it.
  if (!piece.empty()) return piece[0].value == open_->value ? Outcome::kDone : Outcome::kNotDone;
  // Nothing is there: nothing ever was, or it was trimmed.
  metadata::LogTail now;
  const bool reached =
      !tail.empty() && now.ParseFromString(tail[0].value) && now.index() >= open_->first();
  return reached ? Outcome::kNotKnown : Outcome::kNotDone;
}

Appends::Open Appends::Close() {
  SP_CHECK(open_.has_value());
  Open closed = *std::move(open_);
  open_.reset();
  return closed;
}

std::vector<Appends::Done> Appends::TakeWaiting() {
  std::vector<Done> result;
  result.reserve(waiting_.size());
  for (Waiting& append : waiting_) result.push_back(std::move(append.done));
  waiting_.clear();
  return result;
}

}  // namespace storpool::shared_log
