#include "lib/env/nvme/nvme_device.h"

#include <sys/epoll.h>

#include <algorithm>
#include <cstring>
#include <new>
#include <utility>

#include "absl/strings/str_cat.h"

namespace storpool::env::nvme {
namespace {

// Looks are counted, not time: a process that stood still blames no drive for that.
constexpr int kLooksPerDeadline = 30;
// Doubles with each retry: five seconds in all, enough for a reset of the controller.
constexpr Duration kFirstRetryDelay = Duration::Millis(10);
constexpr int kRetriesMax = 9;
constexpr uint64_t kDiscardPieceBytes = uint64_t{1} << 30;

// In DeviceIo::scratch, from Queue to Finish.
struct Progress {
  DeviceIo* next = nullptr;
  uint64_t size_bytes = 0;
  uint64_t issued_bytes = 0;
  uint32_t under_way = 0;
  absl::Status status;
};
static_assert(sizeof(Progress) <= sizeof(DeviceIo::scratch));

Progress& ProgressOf(DeviceIo* io) {
  return *std::launder(reinterpret_cast<Progress*>(io->scratch));
}

// Between the slices of a request, from byte `from` on, and a slot.
void Copy(const DeviceIo& io, uint64_t from, uint8_t* data, uint64_t size_bytes) {
  const bool out = io.op == DeviceIo::Op::kWrite;
  for (const IoSlice& slice : io.slices) {
    if (from >= slice.size_bytes) {
      from -= slice.size_bytes;
      continue;
    }
    const uint64_t piece = std::min(size_bytes, slice.size_bytes - from);
    std::memcpy(out ? data : slice.data + from, out ? slice.data + from : data, piece);
    data += piece;
    size_bytes -= piece;
    from = 0;
    if (size_bytes == 0) return;
  }
}

}  // namespace

NvmeDevice::NvmeDevice(PosixReactor& reactor, Options options, std::unique_ptr<Channel> channel)
    : reactor_(reactor),
      options_(std::move(options)),
      channel_(std::move(channel)),
      piece_bytes_(static_cast<uint32_t>(
          std::min<uint64_t>(kSlotBytes, options_.identity.transfer_bytes_max))),
      look_(reactor, [this] { Look(); }),
      retry_(reactor, [this] { Retry(); }) {
  for (uint32_t slot = 0; slot < kSlots; ++slot) free_.push_back(slot);
  reactor_.Watch(channel_->event_fd(), EPOLLIN | EPOLLET, this);
}

NvmeDevice::~NvmeDevice() {
  reactor_.Unschedule(this);
  reactor_.Unwatch(channel_->event_fd(), this);
}

void NvmeDevice::Queue(DeviceIo* io) {
  Progress& progress = *new (io->scratch) Progress();
  const bool write = io->op == DeviceIo::Op::kWrite;
  if (write || io->op == DeviceIo::Op::kRead) {
    for (const IoSlice& slice : io->slices) progress.size_bytes += slice.size_bytes;
    ++(write ? counters_.writes : counters_.reads);
    (write ? counters_.bytes_written : counters_.bytes_read) += progress.size_bytes;
  } else if (io->op == DeviceIo::Op::kDiscard) {
    progress.size_bytes = io->discard_bytes;
    ++counters_.discards;
  }
  counters_.flushes +=
      io->op == DeviceIo::Op::kFlush || (write && io->durable && info().volatile_cache);
  (first_ == nullptr ? first_ : ProgressOf(last_).next) = io;
  last_ = io;
  reactor_.Schedule(Phase::kSubmit, this);
}

void NvmeDevice::OnEvents(uint32_t) { reactor_.Schedule(Phase::kSubmit, this); }

void NvmeDevice::OnPhase(Phase) {
  Submit();
  channel_->Exchange();
  Reap();
  if (first_ != nullptr && !free_.empty()) reactor_.Schedule(Phase::kSubmit, this);
  if (free_.size() < kSlots && !look_.active() && options_.deadline > Duration()) {
    look_.StartIn(Duration::Nanos(options_.deadline.nanos() / kLooksPerDeadline));
  }
}

void NvmeDevice::Submit() {
  bool any = false;
  while (first_ != nullptr && !free_.empty()) {
    DeviceIo* io = first_;
    Progress& progress = ProgressOf(io);
    progress.status.Update(Refusal(*io, progress.size_bytes));
    if (progress.status.ok()) {
      Issue(io, free_.back());
      free_.pop_back();
      any = true;
    } else {
      progress.issued_bytes = progress.size_bytes;
    }
    if (progress.issued_bytes < progress.size_bytes) continue;
    first_ = progress.next;
    if (progress.under_way == 0) Finish(io, progress.status);
  }
  counters_.submits += any;
}

// No kernel stands between: what lies beyond a range is another disk.
absl::Status NvmeDevice::Refusal(const DeviceIo& io, uint64_t size_bytes) const {
  if (io.op != DeviceIo::Op::kRead && options_.is_only_read) {
    return absl::PermissionDeniedError("it is open for reading only");
  }
  if (io.op == DeviceIo::Op::kFlush) return channel_->ended();
  if (size_bytes == 0 || (io.offset_bytes | size_bytes) % info().logical_sector_bytes != 0 ||
      io.offset_bytes > info().size_bytes || size_bytes > info().size_bytes - io.offset_bytes) {
    return absl::OutOfRangeError("the request does not cover whole sectors of the disk");
  }
  return channel_->ended();
}

void NvmeDevice::Issue(DeviceIo* io, uint32_t slot) {
  Progress& progress = ProgressOf(io);
  const uint64_t from = progress.issued_bytes;
  const uint64_t at = options_.offset_bytes + io->offset_bytes + from;
  const uint64_t most = io->op == DeviceIo::Op::kDiscard ? kDiscardPieceBytes : piece_bytes_;
  const auto size = static_cast<uint32_t>(std::min(most - at % most, progress.size_bytes - from));
  const uint64_t sector = at / info().logical_sector_bytes;
  const uint32_t sectors = size / info().logical_sector_bytes;
  Command command = {.name_space = options_.identity.name_space};
  uint32_t data_bytes = size;
  if (io->op == DeviceIo::Op::kDiscard) {
    const struct {
      uint32_t attributes, sectors;
      uint64_t first;
    } range = {0, sectors, sector};
    std::memcpy(channel_->DataOf(slot), &range, sizeof range);
    data_bytes = sizeof range;
    command.opcode = Opcode::kDataSets;
    command.dw11 = kDeallocate;
  } else if (io->op != DeviceIo::Op::kFlush) {
    const bool write = io->op == DeviceIo::Op::kWrite;
    if (write) Copy(*io, from, channel_->DataOf(slot), size);
    command.opcode = write ? Opcode::kWrite : Opcode::kRead;
    command.dw10 = static_cast<uint32_t>(sector);
    command.dw11 = static_cast<uint32_t>(sector >> 32);
    command.dw12 =
        (sectors - 1) | (write && io->durable && info().volatile_cache ? kForceUnitAccess : 0);
  }
  slots_[slot] = {.io = io,
                  .from_bytes = from,
                  .size_bytes = size,
                  .command = command,
                  .data_bytes = data_bytes};
  progress.issued_bytes += size;
  ++progress.under_way;
  channel_->Push(slot, command, data_bytes);
}

void NvmeDevice::Reap() {
  while (const std::optional<Channel::Answer> answer = channel_->Take()) {
    if (answer->slot >= kSlots || slots_[answer->slot].io == nullptr ||
        slots_[answer->slot].awaits_retry) {
      channel_->GiveUp(
          absl::UnavailableError("the drive has answered a command that it was not given"));
      break;
    }
    Slot& slot = slots_[answer->slot];
    if (answer->is_transient && slot.retries < kRetriesMax) {
      slot.awaits_retry = true;
      const Instant due = reactor_.Now() + kFirstRetryDelay * (1 << slot.retries++);
      if (!retry_.active() || retry_.at() < due) retry_.StartAt(due);
    } else {
      Ended(answer->slot, answer->status);
    }
  }
  const absl::Status ended = channel_->ended();
  for (uint32_t slot = 0; slot < kSlots && !ended.ok(); ++slot) {
    if (slots_[slot].io != nullptr) Ended(slot, ended);
  }
}

void NvmeDevice::Ended(uint32_t slot, const absl::Status& status) {
  const Slot ended = std::exchange(slots_[slot], {});
  free_.push_back(slot);
  if (status.ok() && ended.io->op == DeviceIo::Op::kRead) {
    Copy(*ended.io, ended.from_bytes, channel_->DataOf(slot), ended.size_bytes);
  }
  Progress& progress = ProgressOf(ended.io);
  // A bad sector must not hide that the drive is gone.
  if (!status.ok() && (progress.status.ok() || absl::IsDataLoss(progress.status)))
    progress.status = status;
  if (--progress.under_way == 0 && progress.issued_bytes == progress.size_bytes) {
    Finish(ended.io, progress.status);
  }
}

void NvmeDevice::Finish(DeviceIo* io, const absl::Status& status) {
  static constexpr const char* kNames[] = {"read", "write", "flush", "discard"};
  Progress& progress = ProgressOf(io);
  absl::Status named;
  if (!status.ok()) {
    named = {
        status.code(),
        absl::StrCat("disk ", options_.name, ": ", kNames[static_cast<int>(io->op)], " of ",
                     progress.size_bytes, " bytes at ", io->offset_bytes, ": ", status.message())};
  }
  progress.~Progress();
  io->OnDone(named);
}

void NvmeDevice::Retry() {
  for (uint32_t i = 0; i < kSlots && channel_->ended().ok(); ++i) {
    Slot& slot = slots_[i];
    if (!std::exchange(slot.awaits_retry, false)) continue;
    slot.looks = 0;
    channel_->Push(i, slot.command, slot.data_bytes);
  }
  reactor_.Schedule(Phase::kSubmit, this);
}

// Also finds answers whose interrupt was lost.
void NvmeDevice::Look() {
  channel_->Check();
  Reap();
  for (Slot& slot : slots_) {
    if (slot.io == nullptr || ++slot.looks <= kLooksPerDeadline) continue;
    channel_->GiveUp(absl::DeadlineExceededError(
        absl::StrCat("the drive has not answered for ", options_.deadline.millis() / 1000,
                     " s and was disabled; 'disk add' tries it again")));
    break;
  }
  reactor_.Schedule(Phase::kSubmit, this);
}

}  // namespace storpool::env::nvme
