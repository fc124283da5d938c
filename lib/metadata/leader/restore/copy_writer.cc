#include "lib/metadata/leader/restore/copy_writer.h"

#include <algorithm>
#include <utility>

#include "lib/base/check.h"

namespace storpool::metadata {
namespace {

constexpr Duration kCopyChangesEvery = Duration::Millis(750);
constexpr Duration kCopyAnswerTime = Duration::Seconds(30);
constexpr Duration kCopyRetryAfter = Duration::Seconds(2);
constexpr Duration kFullDiskRetryAfter = Duration::Seconds(30);
constexpr size_t kNewStreamPieceBytes = 256u << 10;
constexpr size_t kChangesPieceBytes = 64u << 10;  // A full disk still takes these.
constexpr uint64_t kStreamSlackBytes = 256u << 10;

bool HasSecrets(const MetadataCopyHead& head, const std::vector<uint64_t>& secrets) {
  return std::ranges::equal(head.secrets(), secrets);
}

}  // namespace

void CopyWriter::Reset(const StoredMetadataCopy& stored) {
  *this = CopyWriter();
  stored_ = stored;
}

void CopyWriter::Fail(const std::string& why, Instant until) {
  error_ = why;
  is_known_ = false;
  current_.reset();
  next_.reset();
  awaited_ = 0;
  wait_until_ = until;
}

bool CopyWriter::IsReady(Instant now) {
  if (now < wait_until_) return false;
  if (awaited_ != 0) Fail("the disk does not answer", now);
  return true;
}

void CopyWriter::OnSent(uint64_t id, Instant now) {
  awaited_ = id;
  wait_until_ = now + kCopyAnswerTime;
}

void CopyWriter::OnAnswer(const MetadataCopyAnswer& answer, Instant now) {
  if (answer.id() != awaited_) return;
  awaited_ = 0;
  wait_until_ = {};
  const uint64_t version = stored_.head().newest().version();
  stored_ = answer.stored();
  is_known_ = true;
  if (stored_.head().newest().version() > version) error_.clear();
  if (answer.is_full()) new_stream_at_ = now + kFullDiskRetryAfter;
  if (!answer.error().empty()) {
    // A new stream that fails leaves the stored one as it is.
    std::optional<Cursor> kept = awaits_next_ ? std::move(current_) : std::nullopt;
    Fail(answer.error(), answer.is_full() && awaits_next_ ? now : now + kCopyRetryAfter);
    current_ = std::move(kept);
    if (current_) error_.clear();
  } else if (next_ && next_->stream == stored_.stream()) {
    current_ = std::exchange(next_, std::nullopt);
  }
}

std::optional<MetadataCopyOrder> CopyWriter::DiscardOrder(Instant now) {
  if (stored_.stream() == 0 || !IsReady(now)) return std::nullopt;
  current_.reset();
  next_.reset();
  MetadataCopyOrder order;
  order.set_discards(true);
  return order;
}

// A node that was away gets only what it has missed.
void CopyWriter::ContinueStored(const Source& source) {
  const auto is_lost = [&source](const std::optional<Cursor>& cursor) {
    return cursor &&
           std::max(cursor->read.first, cursor->empty_at + 1) <= source.keys.known_since();
  };
  if (is_lost(next_)) next_.reset();
  if (is_lost(current_) || stored_.damaged()) current_.reset();
  const MetadataCopyExtent& newest = stored_.head().newest();
  if (current_ || stored_.stream() == 0 || stored_.damaged() ||
      stored_.end_bytes() != newest.end_bytes() || newest.version() < source.keys.known_since() ||
      newest.version() > source.state.version()) {
    return;
  }
  current_ = Cursor{stored_.stream(), stored_.head(), ChangedKeys::After(newest.version()), 0, ""};
}

bool CopyWriter::NeedsNewExtent(const Source& source, const Goal& goal) const {
  const auto fits = [&](const Cursor& cursor) {
    return cursor.head.newest().scope() == goal.scope && HasSecrets(cursor.head, source.secrets);
  };
  if (next_) return !fits(*next_);
  if (!current_) return true;
  if (source.now < new_stream_at_) return false;
  const MetadataCopyExtent& extent = current_->head.newest();
  return !fits(*current_) || current_->was_resealed ||
         extent.end_bytes() - extent.begin_bytes() > 2 * goal.size_bytes + kStreamSlackBytes;
}

// For a disk without room for a new stream.
absl::Status CopyWriter::Reseal(const Source& source, Cursor& cursor) {
  cursor.head.mutable_secrets()->Assign(source.secrets.begin(), source.secrets.end());
  cursor.was_resealed = true;
  return source.encoder.AppendSecrets(cursor.head.newest().scope(), source.state.store(),
                                      cursor.unsent);
}

// Access records follow the last wider state in its stream. That keeps both, and needs no room for
// another stream.
absl::Status CopyWriter::BeginExtent(const Source& source, const Goal& goal) {
  SP_RETURN_IF_ERROR(source.keys.Complete(source.state.store()));
  const MetadataCopyHead& head = stored_.head();
  const bool is_full = source.now < new_stream_at_;
  const bool is_wide = head.newest().scope() != MetadataCopyExtent::ACCESS;
  const bool is_worth_keeping = (is_wide || head.has_earlier()) &&
                                HasSecrets(head, source.secrets) &&
                                stored_.end_bytes() + goal.size_bytes < 3 * goal.room_bytes;
  Cursor cursor{stored_.stream() + 1, {}, {}, source.state.version(), ""};
  cursor.head.mutable_secrets()->Add(source.secrets.begin(), source.secrets.end());
  MetadataCopyExtent& extent = *cursor.head.mutable_newest();
  extent.set_scope(is_full ? MetadataCopyExtent::ACCESS : goal.scope);
  next_.reset();
  if (stored_.stream() == 0 || stored_.damaged() || extent.scope() != MetadataCopyExtent::ACCESS ||
      !(is_full || is_worth_keeping)) {
    if (!is_full) next_ = std::move(cursor);
    return absl::OkStatus();
  }
  cursor.stream = stored_.stream();
  extent.set_begin_bytes(stored_.end_bytes());
  extent.set_end_bytes(stored_.end_bytes());
  if (is_wide || head.has_earlier()) {
    *cursor.head.mutable_earlier() = is_wide ? head.newest() : head.earlier();
  }
  current_ = std::move(cursor);
  return absl::OkStatus();
}

absl::StatusOr<MetadataCopyOrder> CopyWriter::Fill(const Source& source, Cursor& cursor,
                                                   size_t size_bytes) {
  MetadataCopyExtent& extent = *cursor.head.mutable_newest();
  std::optional<ChangedKeys::Entry> entry = source.keys.Next(cursor.read);
  for (; entry && cursor.unsent.size() < size_bytes; entry = source.keys.Next(cursor.read)) {
    cursor.read = std::move(entry->position);
    const auto& [version, key] = cursor.read;
    if (!entry->is_erased) {
      absl::StatusOr<std::string> value = source.state.store().Get(key);
      if (!value.ok()) return value.status();
      source.encoder.Append(extent.scope(), key, *std::move(value), cursor.unsent);
    } else if (version > cursor.empty_at) {
      source.encoder.Append(extent.scope(), key, std::nullopt, cursor.unsent);
    }
  }
  MetadataCopyOrder order;
  order.set_stream(cursor.stream);
  order.set_begins(extent.end_bytes() == 0);
  order.set_offset_bytes(extent.end_bytes());
  order.set_data(cursor.unsent.substr(0, size_bytes));
  cursor.unsent.erase(0, size_bytes);
  extent.set_end_bytes(extent.end_bytes() + order.data().size());
  if (entry || !cursor.unsent.empty()) return order;
  extent.set_version(source.state.version());
  cursor.read = ChangedKeys::After(extent.version());
  *order.mutable_head() = cursor.head;
  changes_at_ = source.now + kCopyChangesEvery;
  return order;
}

std::optional<MetadataCopyOrder> CopyWriter::NextOrder(const Source& source, const Goal& goal) {
  if (!IsReady(source.now)) return std::nullopt;
  awaits_next_ = false;
  if (!is_known_) {
    MetadataCopyOrder question;
    question.set_abandons(true);
    return question;
  }
  ContinueStored(source);
  absl::StatusOr<MetadataCopyOrder> order = MetadataCopyOrder();
  if (NeedsNewExtent(source, goal)) {
    if (const absl::Status begun = BeginExtent(source, goal); !begun.ok()) order = begun;
  } else if (current_ && !next_ && !HasSecrets(current_->head, source.secrets)) {
    if (const absl::Status sealed = Reseal(source, *current_); !sealed.ok()) order = sealed;
  }
  const uint64_t version = current_ ? current_->head.newest().version() : 0;
  // Changes that are sealed under other secrets would be of no use in this extent.
  const bool has_changes = current_ &&
                           (version < source.state.version() || !current_->unsent.empty()) &&
                           (!next_ || HasSecrets(current_->head, source.secrets));
  if (order.ok() && current_ && has_changes &&
      (source.now >= changes_at_ || version < source.hurried_version)) {
    order = Fill(source, *current_, kChangesPieceBytes);
  } else if (order.ok() && next_) {
    awaits_next_ = true;
    order = Fill(source, *next_, kNewStreamPieceBytes);
  } else if (order.ok()) {
    return std::nullopt;
  }
  if (order.ok()) return *std::move(order);
  Fail("metadata cannot read its records: " + std::string(order.status().message()),
       source.now + kFullDiskRetryAfter);
  return std::nullopt;
}

}  // namespace storpool::metadata
