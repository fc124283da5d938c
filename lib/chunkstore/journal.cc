#include "lib/chunkstore/journal.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "lib/base/reasons.h"

namespace storpool::chunkstore {
namespace {

// Long enough to stream, and short enough not to delay a read of the disk by much.
constexpr uint32_t kJournalPieceBytes = 4u << 20;

uint32_t BytesIn(const env::DeviceIo& io) {
  size_t size_bytes = 0;
  for (const env::IoSlice& slice : io.slices) size_bytes += slice.size_bytes;
  return static_cast<uint32_t>(size_bytes);
}

// Unreadable blocks become zeroes, which the checksums of their readers then reject.
Task ReadWhatIsLeft(env::Device& device, uint64_t offset_bytes, std::span<uint8_t> to,
                    uint64_t* unreadable_bytes = nullptr) {
  const absl::Status whole = co_await ReadDevice(device, offset_bytes, to);
  if (!absl::IsDataLoss(whole)) co_return whole;
  const uint32_t unit = device.info().sector_bytes;
  for (size_t at = 0; at < to.size(); at += unit) {
    const std::span<uint8_t> part = to.subspan(at, unit);
    const absl::Status status = co_await ReadDevice(device, offset_bytes + at, part);
    if (status.ok()) continue;
    if (!absl::IsDataLoss(status)) co_return status;
    std::ranges::fill(part, 0);
    if (unreadable_bytes != nullptr) *unreadable_bytes += unit;
  }
  co_return absl::OkStatus();
}

}  // namespace

JournalTableWriter::JournalTableWriter(env::Device& flash, BufferPool& pool, JournalTable table)
    : flash_(flash), table_(std::move(table)), memory_(pool.Allocate(kJournalCopyBytes)) {
  op = Op::kWrite;
  durable = true;
  slices = {&slice_, 1};
}

void JournalTableWriter::Write(Done done) {
  waiting_.push_back(std::move(done));
  if (in_flight_.empty()) Begin();
}

Task JournalTableWriter::Write() {
  struct Awaiter {
    JournalTableWriter& writer;
    absl::Status& result;
    bool await_ready() const { return false; }
    void await_suspend(std::coroutine_handle<> waiter) {
      writer.Write([&to = result, waiter](const absl::Status& status) {
        to = status;
        waiter.resume();
      });
    }
    void await_resume() const {}
  };
  absl::Status result;
  co_await Awaiter{*this, result};
  co_return result;
}

// The copy that was read comes last, since it may be the only intact one.
void JournalTableWriter::Begin() {
  in_flight_.swap(waiting_);
  ++table_.header.generation;
  const std::span<uint8_t> bytes = EncodeJournalTable(table_, memory_.span());
  slice_ = {bytes.data(), bytes.size()};
  Submit(1 - table_.copy);
}

void JournalTableWriter::Submit(int copy) {
  offset_bytes = static_cast<uint64_t>(copy) * kJournalCopyBytes;
  flash_.Queue(this);
}

void JournalTableWriter::OnDone(const absl::Status& status) {
  const bool was_last = offset_bytes == static_cast<uint64_t>(table_.copy) * kJournalCopyBytes;
  if (status.ok() && !was_last) return Submit(table_.copy);
  if (status.ok()) durable_generation_ = table_.header.generation;
  std::vector<Done> ended = std::exchange(in_flight_, {});
  if (!waiting_.empty()) Begin();
  for (Done& done : ended) done(status);
}

struct Journal::Request final : env::DeviceIo {
  explicit Request(Journal& owner) : journal(owner) {}
  void OnDone(const absl::Status& status) override { journal.OnFlashDone(this, status); }

  Journal& journal;
  env::DeviceIo* outer = nullptr;
  uint32_t slot = 0;
};

// What a killed process wrote may be in the cache only, and is relied on from here on.
Task Journal::Load(env::Device& disk, env::Device& flash, BufferPool& pool,
                   const Superblock& superblock, std::unique_ptr<Journal>* journal) {
  SP_RETURN_CO(co_await FlushDevice(flash));
  const Buffer copies = pool.AllocateZeroed(2 * kJournalCopyBytes);
  if (flash.info().size_bytes >= copies.size()) {
    SP_RETURN_CO(co_await ReadWhatIsLeft(flash, 0, copies.span()));
  }
  absl::StatusOr<JournalTable> table = DecodeJournalTable(copies.span(), superblock, flash.info());
  if (table.ok()) *journal = std::make_unique<Journal>(disk, flash, pool, std::move(*table));
  co_return About({kinds::kJournal, superblock.journal.path()}, table.status());
}

Journal::Journal(env::Device& disk, env::Device& flash, BufferPool& pool, JournalTable table)
    : disk_(disk),
      flash_(flash),
      pool_(pool),
      info_(disk.info()),
      writer_(flash, pool, std::move(table)),
      slots_(header().slots) {
  info_.sector_bytes = std::max(info_.sector_bytes, flash.info().sector_bytes);
  for (uint32_t slot = 0; slot < header().slots; ++slot) {
    const uint32_t segment = writer_.table().segments[slot];
    if (segment == kNoSegment) {
      ++free_slots_;
      continue;
    }
    slot_of_[segment] = slot;
    slots_[slot].segment = segment;
    slots_[slot].used_bytes = header().segment_bytes;
    slots_[slot].is_listed = true;
  }
}

Journal::~Journal() = default;

// The end area counts as a segment here, which never gets a slot: it has no segment header.
std::optional<uint32_t> Journal::SegmentAt(uint64_t offset_bytes) const {
  if (offset_bytes < kAreaBytes) return std::nullopt;
  return static_cast<uint32_t>((offset_bytes - kAreaBytes) / header().segment_bytes);
}

uint64_t Journal::DiskOffsetOf(uint32_t segment) const {
  return kAreaBytes + uint64_t{segment} * header().segment_bytes;
}

std::vector<uint32_t> Journal::Segments() const {
  std::vector<uint32_t> segments;
  for (const Slot& slot : slots_) {
    if (Has(slot.segment)) segments.push_back(slot.segment);
  }
  return segments;
}

void Journal::Queue(env::DeviceIo* io) {
  const std::optional<uint32_t> segment = SegmentAt(io->offset_bytes);
  if (!segment || io->slices.empty()) return disk_.Queue(io);
  if (io->op == env::DeviceIo::Op::kRead) {
    const auto slot = slot_of_.find(*segment);
    return slot == slot_of_.end() ? disk_.Queue(io) : Submit(io, *segment, slot->second);
  }
  const bool follows_waiting = std::ranges::any_of(waiting_, [&](const env::DeviceIo* other) {
    return SegmentAt(other->offset_bytes) == segment;
  });
  if (follows_waiting || !TryWrite(io, *segment)) waiting_.push_back(io);
}

bool Journal::TryWrite(env::DeviceIo* io, uint32_t segment) {
  SegmentHeader begins;
  std::memcpy(&begins, io->slices.front().data, sizeof begins);
  const bool is_first =
      io->offset_bytes == DiskOffsetOf(segment) && begins.magic == SegmentHeader::kMagic;
  const auto stream = static_cast<StreamId>(begins.stream);
  const bool is_full = free_slots_ == 0 && is_draining_;
  if (is_first && !Has(segment)) {
    const bool wants_slot =
        stream == StreamId::kLog || (stream == StreamId::kIndex && takes_index_);
    if (const std::optional<uint32_t> slot = wants_slot ? TakeSlot(segment) : std::nullopt) {
      slot_of_[segment] = *slot;
    } else if (stream == StreamId::kLog && is_full) {
      return false;
    }
  }
  const auto found = slot_of_.find(segment);
  if (found == slot_of_.end()) {
    disk_.Queue(io);
    return true;
  }
  Slot& slot = slots_[found->second];
  const uint32_t size_bytes = BytesIn(*io);
  if (is_first) {
    slot.is_of_log = stream == StreamId::kLog;
    slot.used_bytes = 0;
  } else if (slot.is_of_log && is_full) {
    if (credit_bytes_ < size_bytes) return false;
    credit_bytes_ -= size_bytes;
  }
  const auto end = static_cast<uint32_t>(io->offset_bytes - DiskOffsetOf(segment)) + size_bytes;
  slot.used_bytes = std::max(slot.used_bytes, end);
  ++slot.writes;
  Submit(io, segment, found->second);
  return true;
}

void Journal::RetryWrites() {
  while (!waiting_.empty() &&
         TryWrite(waiting_.front(), SegmentAt(waiting_.front()->offset_bytes).value_or(0))) {
    waiting_.erase(waiting_.begin());
  }
}

void Journal::SetDraining(bool is_draining) {
  is_draining_ = is_draining;
  RetryWrites();
}

// In turn, to spread the wear. A free slot may still be read for its former segment.
std::optional<uint32_t> Journal::TakeSlot(uint32_t segment) {
  for (uint32_t tries = 0; free_slots_ > 0 && tries < header().slots; ++tries) {
    const uint32_t slot = std::exchange(next_slot_, (next_slot_ + 1) % header().slots);
    if (slots_[slot].segment != kNoSegment || slots_[slot].requests > 0) continue;
    slots_[slot].segment = segment;
    --free_slots_;
    credit_bytes_ = 0;
    return slot;
  }
  return std::nullopt;
}

void Journal::FreeSlot(uint32_t slot) {
  slot_of_.erase(std::exchange(slots_[slot].segment, kNoSegment));
  ++free_slots_;
  RetryWrites();
}

void Journal::Submit(env::DeviceIo* io, uint32_t segment, uint32_t slot) {
  if (spare_.empty()) {
    requests_.push_back(std::make_unique<Request>(*this));
    spare_.reserve(requests_.size());
    spare_.push_back(requests_.back().get());
  }
  Request* request = spare_.back();
  spare_.pop_back();
  request->op = io->op;
  request->durable = io->durable;
  request->offset_bytes = io->offset_bytes - DiskOffsetOf(segment) + header().OffsetOf(slot);
  request->slices = io->slices;
  request->outer = io;
  request->slot = slot;
  ++slots_[slot].requests;
  flash_.Queue(request);
}

void Journal::OnFlashDone(Request* request, const absl::Status& status) {
  const uint32_t index = request->slot;
  Slot& slot = slots_[index];
  --slot.requests;
  if (request->op == env::DeviceIo::Op::kRead || slot.is_listed) return Complete(request, status);
  slot.unlisted.push_back(request);
  failure_.Update(status);
  if (!failure_.ok()) return OnListed(index, failure_);
  if (request->offset_bytes != header().OffsetOf(index)) return;
  writer_.table().segments[index] = slot.segment;
  writer_.Write([this, index](const absl::Status& written) { OnListed(index, written); });
}

void Journal::OnListed(uint32_t slot, const absl::Status& status) {
  failure_.Update(status);
  slots_[slot].is_listed = failure_.ok();
  for (Request* request : std::exchange(slots_[slot].unlisted, {})) Complete(request, failure_);
}

void Journal::Complete(Request* request, const absl::Status& status) {
  if (request->op == env::DeviceIo::Op::kWrite) --slots_[request->slot].writes;
  env::DeviceIo* outer = request->outer;
  spare_.push_back(request);
  outer->OnDone(status);
}

// kCancelled: it was given up.
Task Journal::Copy(uint32_t slot, bool to_disk, const std::function<bool()>& gives_up) {
  env::Device& source = to_disk ? flash_ : disk_;
  env::Device& target = to_disk ? disk_ : flash_;
  uint64_t from = header().OffsetOf(slot), to = DiskOffsetOf(slots_[slot].segment);
  if (!to_disk) std::swap(from, to);
  const auto size_bytes = static_cast<uint32_t>(RoundUp(slots_[slot].used_bytes, kBlockBytes));
  const uint32_t pieces = std::max(1u, size_bytes / kJournalPieceBytes);
  const auto piece_bytes = static_cast<uint32_t>(RoundUp(size_bytes / pieces + 1, kBlockBytes));
  const Buffer memory = pool_.Allocate(piece_bytes);
  uint64_t* const unreadable_bytes = to_disk ? &unreadable_bytes_ : nullptr;
  for (uint32_t at = 0; at < size_bytes; at += piece_bytes) {
    if (gives_up()) co_return absl::CancelledError();
    const std::span<uint8_t> piece = memory.span().first(std::min(piece_bytes, size_bytes - at));
    SP_RETURN_CO(co_await ReadWhatIsLeft(source, from + at, piece, unreadable_bytes));
    DeviceWait write(target, env::DeviceIo::Op::kWrite, to + at, piece);
    write.durable = false;
    SP_RETURN_CO(co_await write);
    credit_bytes_ += piece.size();
    RetryWrites();
  }
  co_return co_await FlushDevice(target);
}

Task Journal::MoveToDisk(uint32_t segment, const std::function<bool()>& gives_up) {
  const absl::Status copied = co_await Copy(slot_of_.at(segment), /*to_disk=*/true, gives_up);
  if (gives_up()) co_return absl::OkStatus();
  SP_RETURN_CO(copied);
  std::vector<uint32_t> one(1, segment);
  co_return co_await Drop(std::move(one));
}

Task Journal::MoveToFlash(uint32_t segment, const std::function<bool()>& gives_up) {
  const std::optional<uint32_t> taken = TakeSlot(segment);
  if (!taken) co_return absl::OkStatus();
  const uint32_t slot = *taken;
  slots_[slot].used_bytes = header().segment_bytes;
  const absl::Status copied = co_await Copy(slot, /*to_disk=*/false, gives_up);
  if (gives_up() || !copied.ok()) {
    FreeSlot(slot);
    co_return gives_up() ? absl::OkStatus() : copied;
  }
  writer_.table().segments[slot] = segment;
  SP_RETURN_CO(co_await writer_.Write());
  slot_of_[segment] = slot;
  slots_[slot].is_listed = true;
  co_return absl::OkStatus();
}

// A segment that is begun again meanwhile keeps its slot, and is listed anew by its first write.
Task Journal::Drop(std::vector<uint32_t> segments) {
  for (const uint32_t segment : segments) {
    const uint32_t slot = slot_of_.at(segment);
    slots_[slot].is_listed = false;
    writer_.table().segments[slot] = kNoSegment;
  }
  SP_RETURN_CO(co_await writer_.Write());
  for (const uint32_t segment : segments) {
    const uint32_t slot = slot_of_.at(segment);
    if (slots_[slot].writes == 0 && !slots_[slot].is_listed) FreeSlot(slot);
  }
  co_return absl::OkStatus();
}

}  // namespace storpool::chunkstore
