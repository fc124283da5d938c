#include "lib/frontends/iscsi/task_set.h"

#include <algorithm>
#include <utility>

#include "lib/base/check.h"

namespace storpool::iscsi {
namespace {

constexpr size_t kAnswersOwedMax = size_t{2} * Sender::kWindow;
constexpr uint8_t kTooManyImmediate = 0x06;

enum Function {
  kAbortTask = 1,
  kAbortSet = 2,
  kClearSet = 4,
  kResetUnit = 5,
  kResetTarget = 6,
  kReassign = 8
};
enum Outcome : uint8_t {
  kComplete = 0,
  kNoSuchTask = 1,
  kNoSuchLun = 2,
  kNoReassign = 4,
  kNotSupported = 5
};

}  // namespace

TaskSet::TaskSet(std::shared_ptr<scsi::Unit> unit, uint16_t port, Sender& sender,
                 const Terms& terms, std::function<void()> on_idle)
    : Owner(port),
      unit_(std::move(unit)),
      sender_(sender),
      terms_(terms),
      on_idle_(std::move(on_idle)) {
  unit_->Join(*this);
}

Transfer* TaskSet::Find(uint32_t task_tag) const {
  for (const auto& transfer : live_) {
    if (transfer->Is(task_tag)) return transfer.get();
  }
  return nullptr;
}

absl::StatusOr<Buffer> TaskSet::PlaceFor(const Header& header) {
  BufferPool& pool = unit_->device().pool();
  if (header.opcode() == Opcode::kCommand) return Transfer::RoomFor(header, terms_, pool);
  const Transfer* const transfer = Find(header.task_tag());
  if (transfer != nullptr) return transfer->PlaceFor(header);
  return pool.Allocate(
      header.data_bytes());  // Their task was aborted while they were on their way.
}

absl::Status TaskSet::OnCommand(const Header& command, Buffer place) {
  if (command.is_immediate() && live_.size() >= Sender::kWindow) {
    sender_.Reject(command, kTooManyImmediate);
    return absl::OkStatus();
  }
  if (Find(command.task_tag()) != nullptr)
    return absl::InvalidArgumentError("two commands have one tag");
  absl::StatusOr<Buffer> room = std::move(place);
  if (command.data_bytes() == 0) room = PlaceFor(command);
  if (!room.ok()) return room.status();
  if (spare_.empty()) {
    spare_.push_back(
        std::make_unique<Transfer>(*unit_, static_cast<Owner&>(*this), sender_, terms_));
  }
  Transfer& transfer = *live_.emplace_back(std::move(spare_.back()));
  spare_.pop_back();
  sender_.set_held(live_.size());
  transfer.Begin(command, *std::move(room), commands_++ % kNoTag);
  keeps_order_ |= transfer.is_ordered();
  StartIfReady(transfer);
  return absl::OkStatus();
}

absl::Status TaskSet::OnDataOut(const Header& data_out) {
  Transfer* const transfer = Find(data_out.task_tag());
  if (transfer == nullptr) return absl::OkStatus();
  SP_RETURN_IF_ERROR(transfer->OnDataOut(data_out));
  StartIfReady(*transfer);
  return absl::OkStatus();
}

void TaskSet::StartIfReady(Transfer& transfer) {
  if (transfer.state() != Transfer::State::kReady) return;
  keeps_order_ && !transfer.is_head_of_queue() ? StartInOrder() : transfer.Start();
}

// An ordered one waits for all before it, and all behind it wait for it.
Transfer* TaskSet::NextInOrder() const {
  for (const auto& transfer : live_) {
    const bool is_its_turn = !transfer->is_ordered() || transfer == live_.front();
    if (is_its_turn && transfer->state() == Transfer::State::kReady) return transfer.get();
    if (transfer->is_ordered()) break;
  }
  return nullptr;
}

void TaskSet::StartInOrder() {
  if (!std::exchange(keeps_order_, false))
    return;  // So one that ends at once does not come back here.
  while (Transfer* const next = NextInOrder()) next->Start();
  keeps_order_ = std::ranges::any_of(live_, &Transfer::is_ordered);
}

void TaskSet::OnTransferOver(Transfer& transfer) {
  const auto place = std::ranges::find(live_, &transfer, &std::unique_ptr<Transfer>::get);
  spare_.push_back(std::move(*place));
  live_.erase(place);
  sender_.set_held(live_.size());
}

void TaskSet::AfterTransfer() {
  StartInOrder();
  if (!has_left_) return sender_.OpenWindow();
  if (live_.empty()) on_idle_();
}

bool TaskSet::AbortAll() {
  const bool had_one = !live_.empty();
  for (size_t i = live_.size(); i > 0; --i) live_[i - 1]->Cancel();
  if (!has_left_) sender_.OpenWindow();
  return had_one;
}

void TaskSet::Leave() {
  has_left_ = true;
  AbortAll();
  unit_->Leave(*this);
}

uint8_t TaskSet::Manage(const Header& request) {
  const int function = request.bytes[1] & 0x7f;
  if (function < kResetTarget && request.lun() != 0) return kNoSuchLun;
  switch (function) {
    case kAbortTask: {
      if (Transfer* const transfer = Find(request.Get(Word::kReferencedTag))) {
        transfer->Cancel();
        return kComplete;
      }
      // One that he has numbered and not sent counts as come, and is not served if it does.
      const uint32_t number = request.Get(Word::kRefCmdSn);
      const bool is_earlier = static_cast<int32_t>(request.Get(Word::kCmdSn) - number) > 0;
      return is_earlier && sender_.Admit(number) ? kComplete : kNoSuchTask;
    }
    case kAbortSet:
      AbortAll();
      return kComplete;
    case kClearSet:
      unit_->Clear(*this);
      return kComplete;
    case kResetUnit:
    case kResetTarget:
      unit_->Reset();
      return kComplete;
    case kReassign:
      return kNoReassign;
    default:
      return kNotSupported;
  }
}

absl::Status TaskSet::OnManagement(const Header& request) {
  if (owed_.size() >= kAnswersOwedMax)
    return absl::ResourceExhaustedError("too many aborts at once");
  Header answer = Header::Of(Opcode::kManagementResponse, kFinal, request.task_tag());
  answer.bytes[2] = Manage(request);
  const int function = request.bytes[1] & 0x7f;
  // The abort may have overtaken commands in his own queue: they are meant, too.
  if (function != kAbortTask && answer.bytes[2] == kComplete)
    sender_.Admit(request.Get(Word::kCmdSn) - 1);
  owed_.push_back(answer);
  if (unit_->is_quiet()) OnQuiet();
  StartInOrder();
  return absl::OkStatus();
}

void TaskSet::OnQuiet() {
  for (const Header& answer : std::exchange(owed_, {})) sender_.Send(answer);
}

}  // namespace storpool::iscsi
