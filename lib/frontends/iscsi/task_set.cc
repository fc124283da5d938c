#include "lib/frontends/iscsi/task_set.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/block/memory_budget.h"

namespace storpool::iscsi {
namespace {

constexpr size_t kAnswersOwedMax = size_t{2} * CommandWindow::kSize;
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

TaskSet::TaskSet(env::Reactor& reactor, std::shared_ptr<scsi::Unit> unit, SessionName session,
                 Host& host, Sender& first)
    : Owner(
          {absl::StrFormat("%s,i,0x%012x", session.initiator, session.isid), session.portal_group}),
      unit_(std::move(unit)),
      session_(std::move(session)),
      host_(host),
      window_(first.window()),
      busy_polling_(reactor),
      senders_{&first} {
  unit_->Join(*this);
}

Transfer* TaskSet::Find(uint32_t task_tag) const {
  for (const auto& transfer : live_) {
    if (transfer->Is(task_tag)) return transfer.get();
  }
  return nullptr;
}

absl::StatusOr<Buffer> TaskSet::PlaceFor(const Sender& sender, const Header& header) {
  BufferPool& pool = unit_->device().pool();
  if (header.opcode() == Opcode::kCommand) return Transfer::RoomFor(header, sender.terms(), pool);
  const Transfer* const transfer = Find(header.task_tag());
  // Their task may have been aborted while they were on their way.
  if (transfer == nullptr) return pool.Allocate(header.data_bytes());
  if (!transfer->CameBy(sender))
    return absl::InvalidArgumentError("data arrived on a different connection than its command");
  absl::StatusOr<Buffer> place = transfer->PlaceFor(header);
  if (place.ok() && place->empty()) return pool.Allocate(header.data_bytes());  // It was refused.
  return place;
}

// Pausing the connection instead would also hold up pings and the data of admitted writes.
scsi::Result TaskSet::CheckMemory(const Header& command) const {
  const uint64_t cost_bytes =
      std::clamp(command.Get(Word::kExpectedBytes), kBlockBytes, scsi::kTransferBytesMax);
  // The other commands of a session are taken to be of the same size.
  if (block::FitsMemoryBudget(unit_->device().pool(), live_.size() * cost_bytes, cost_bytes)) {
    return scsi::kGood;
  }
  return live_.empty() ? scsi::kBusy : scsi::kTaskSetFull;
}

absl::Status TaskSet::OnCommand(Sender& sender, const Header& command, Buffer place) {
  if (command.is_immediate() && live_.size() >= CommandWindow::kSize) {
    sender.Reject(command, kTooManyImmediate);
    return absl::OkStatus();
  }
  if (Find(command.task_tag()) != nullptr)
    return absl::InvalidArgumentError("two commands have the same tag");
  absl::StatusOr<Buffer> room = std::move(place);
  if (command.data_bytes() == 0) room = PlaceFor(sender, command);
  if (!room.ok()) return room.status();
  if (spare_.empty()) {
    spare_.push_back(std::make_unique<Transfer>(*unit_, static_cast<Owner&>(*this)));
  }
  const scsi::Result refusal = CheckMemory(command);
  busy_polling_.OnCommand();
  auto behind = live_.end();
  while (behind != live_.begin() && !behind[-1]->Precedes(command.Get(Word::kCmdSn))) --behind;
  Transfer& transfer = **live_.insert(behind, std::move(spare_.back()));
  spare_.pop_back();
  window_->set_held(live_.size());
  transfer.Begin(sender, command, *std::move(room), commands_++ % kNoTag, refusal);
  keeps_order_ |= transfer.is_ordered() || IsEarly(transfer);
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
  if (!keeps_order_ || (transfer.is_head_of_queue() && !IsEarly(transfer))) transfer.Start();
}

// An ordered one waits for all before it, and all behind it wait for it.
Transfer* TaskSet::NextInOrder() const {
  for (const auto& transfer : live_) {
    if (IsEarly(*transfer)) break;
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
  keeps_order_ = std::ranges::any_of(
      live_, [this](const auto& one) { return one->is_ordered() || IsEarly(*one); });
}

void TaskSet::OnTransferOver(Transfer& transfer) {
  const auto place = std::ranges::find(live_, &transfer, &std::unique_ptr<Transfer>::get);
  spare_.push_back(std::move(*place));
  live_.erase(place);
  if (live_.empty()) busy_polling_.OnIdle();
  window_->set_held(live_.size());
}

void TaskSet::AfterTransfer() {
  StartInOrder();
  if (!senders_.empty()) senders_.front()->OpenWindow();
  if (!is_awaited_ || !is_quiet()) return;
  is_awaited_ = false;
  host_.OnSetQuiet();
}

bool TaskSet::is_quiet() const { return std::ranges::none_of(live_, &Transfer::is_cancelled); }

bool TaskSet::AbortAll() {
  const bool had_one = !live_.empty();
  for (size_t i = live_.size(); i > 0; --i) {
    if (!spared_from_ || live_[i - 1]->Precedes(*spared_from_)) live_[i - 1]->Cancel();
  }
  if (!senders_.empty()) senders_.front()->OpenWindow();
  return had_one;
}

void TaskSet::Leave(const Sender& sender) {
  std::erase(senders_, &sender);
  std::erase_if(owed_, [&sender](const auto& owed) { return owed.first == &sender; });
  for (size_t i = live_.size(); i > 0; --i) {
    if (live_[i - 1]->CameBy(sender)) live_[i - 1]->Cancel();
  }
  is_awaited_ = true;
  if (senders_.empty()) unit_->Leave(*this);
}

scsi::Reach TaskSet::ReachOf(const scsi::UnitName& name) {
  return name == unit_->identity().name ? reach() : host_.ReachOf(session_, name);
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
      // A command that was numbered but not sent counts as received, and is dropped if it comes.
      const uint32_t number = request.Get(Word::kRefCmdSn);
      const bool is_earlier = IsBefore(number, request.Get(Word::kCmdSn));
      return is_earlier && window_->Admit(number) ? kComplete : kNoSuchTask;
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

absl::Status TaskSet::OnManagement(Sender& sender, const Header& request) {
  if (owed_.size() >= kAnswersOwedMax)
    return absl::ResourceExhaustedError("too many aborts at once");
  Header answer = Header::Of(Opcode::kManagementResponse, kFinal, request.task_tag());
  if (connections() > 1) spared_from_ = request.Get(Word::kCmdSn);
  answer.bytes[2] = Manage(request);
  spared_from_.reset();
  const int function = request.bytes[1] & 0x7f;
  // The abort may have overtaken commands in the initiator's queue; it covers them too.
  if (function != kAbortTask && answer.bytes[2] == kComplete)
    window_->SkipTo(request.Get(Word::kCmdSn));
  owed_.emplace_back(&sender, answer);
  if (unit_->is_quiet()) OnQuiet();
  return absl::OkStatus();
}

void TaskSet::OnQuiet() {
  for (const auto& [sender, answer] : std::exchange(owed_, {})) sender->Send(answer);
}

}  // namespace storpool::iscsi
