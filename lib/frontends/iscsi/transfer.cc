#include "lib/frontends/iscsi/transfer.h"

#include <algorithm>
#include <array>
#include <utility>

#include "lib/base/check.h"

namespace storpool::iscsi {
namespace {

uint32_t OfferedBy(const Header& command) {
  return command.Has(kWrites) ? command.Get(Word::kExpectedBytes) : 0;
}

}  // namespace

absl::StatusOr<Buffer> Transfer::RoomFor(const Header& command, const Terms& terms,
                                         BufferPool& pool) {
  const uint32_t offered = OfferedBy(command);
  if (command.data_bytes() >
      (terms.immediate_data ? std::min(offered, terms.first_burst_bytes) : 0)) {
    return absl::InvalidArgumentError("a command carries more data than allowed");
  }
  return offered == 0 ? Buffer() : pool.Allocate(std::min(offered, scsi::kTransferBytesMax));
}

void Transfer::Begin(Sender& sender, const Header& command, Buffer room, uint32_t transfer_tag,
                     const scsi::Result& refusal) {
  sender_ = &sender;
  command_ = command;
  room_ = std::move(room);
  transfer_tag_ = transfer_tag;
  state_ = State::kGathering;
  is_cancelled_ = false;
  asked_times_ = data_sn_ = 0;
  scsi::Cdb cdb;
  std::copy_n(&command.bytes[32], cdb.size(), cdb.begin());
  needed_bytes_ = Prepare(cdb, command.lun() == 0, OfferedBy(command));
  if (!refusal.good()) {
    Refuse(refusal);
    needed_bytes_ = 0;
    room_ = {};
  }
  received_bytes_ = command.data_bytes();
  burst_end_bytes_ = std::min(OfferedBy(command), sender_->terms().first_burst_bytes);
  // Unsolicited data is awaited even if the command is refused, because it is already in flight.
  if (command.Has(kFinal) || sender_->terms().waits_for_ready ||
      received_bytes_ == burst_end_bytes_)
    AskForMore();
}

void Transfer::AskForMore() {
  if (received_bytes_ >= needed_bytes_) {
    state_ = State::kReady;
    return;
  }
  burst_end_bytes_ = std::min(needed_bytes_, received_bytes_ + sender_->terms().burst_bytes);
  data_sn_ = 0;
  Header ready = Header::Of(Opcode::kReadyToTransfer, kFinal, command_.task_tag());
  StoreBig(&ready.bytes[8], command_.lun());
  ready.Set(Word::kTransferTag, transfer_tag_).Set(Word::kDataSn, asked_times_++);
  ready.Set(Word::kOffset, received_bytes_)
      .Set(Word::kDesiredBytes, burst_end_bytes_ - received_bytes_);
  sender_->Send(ready);
}

// Its LUN is not looked at: Windows sets that wrongly.
absl::StatusOr<Buffer> Transfer::PlaceFor(const Header& data_out) const {
  if (state_ != State::kGathering ||
      data_out.Get(Word::kTransferTag) != (asked_times_ == 0 ? kNoTag : transfer_tag_) ||
      data_out.Get(Word::kOffset) != received_bytes_ ||
      data_out.data_bytes() > burst_end_bytes_ - received_bytes_) {
    return absl::InvalidArgumentError("data arrived out of order or unsolicited");
  }
  return room_.empty() ? Buffer() : room_.Slice(received_bytes_, data_out.data_bytes());
}

absl::Status Transfer::OnDataOut(const Header& data_out) {
  SP_RETURN_IF_ERROR(PlaceFor(data_out).status());  // Nobody has asked for one without data.
  received_bytes_ += data_out.data_bytes();
  if (data_out.Get(Word::kDataSn) != data_sn_++) {  // The command fails, not the session.
    Refuse(scsi::kDataWereLost);
    needed_bytes_ = 0;
  }
  if (data_out.Has(kFinal)) AskForMore();
  return absl::OkStatus();
}

void Transfer::Start() {
  state_ = State::kRunning;
  const Buffer room = std::exchange(room_, {});
  Run(needed_bytes_ == 0 ? Buffer() : room.Slice(0, needed_bytes_));
}

void Transfer::Cancel() {
  is_cancelled_ = true;
  if (state_ == State::kRunning && !Abort()) return;
  room_ = {};
  owner_.OnTransferOver(*this);
}

void Transfer::OnAborted() {
  owner_.OnTransferOver(*this);
  owner_.AfterTransfer();
}

void Transfer::OnEnded(const scsi::Result& result, const Buffer& answer, uint32_t asked_bytes) {
  owner_.OnTransferOver(*this);
  const size_t taken = command_.Has(kReads)
                           ? std::min<size_t>(command_.Get(Word::kExpectedBytes), answer.size())
                           : 0;
  taken > 0 ? SendData(answer.Slice(0, taken), asked_bytes) : SendStatus(result, asked_bytes);
  owner_.AfterTransfer();
}

void Transfer::SetResidual(Header& header, uint32_t asked_bytes) const {
  const uint32_t expected = command_.Get(Word::kExpectedBytes);
  if (asked_bytes == expected) return;
  header.bytes[1] |= asked_bytes > expected ? kOverflow : kUnderflow;
  header.Set(Word::kResidual, std::max(asked_bytes, expected) - std::min(asked_bytes, expected));
}

// The status, GOOD, goes with the last of them.
void Transfer::SendData(const Buffer& data, uint32_t asked_bytes) {
  const auto all = static_cast<uint32_t>(data.size());
  for (uint32_t at = 0, number = 0; at < all; ++number) {
    const uint32_t of_burst =
        std::min(all - at, sender_->terms().burst_bytes - at % sender_->terms().burst_bytes);
    const uint32_t bytes = std::min(of_burst, sender_->terms().segment_bytes);
    Header header =
        Header::Of(Opcode::kDataIn, bytes == of_burst ? kFinal : 0, command_.task_tag());
    header.Set(Word::kTransferTag, kNoTag).Set(Word::kDataSn, number).Set(Word::kOffset, at);
    if (at + bytes == all) {
      header.bytes[1] |= kHasStatus;
      SetResidual(header, asked_bytes);
    }
    // A small part of a large answer must not hold the whole buffer until it is sent.
    const Buffer part = data.Slice(at, bytes);
    all < asked_bytes ? sender_->Send(header, part.span()) : sender_->Send(header, part);
    at += bytes;
  }
}

void Transfer::SendStatus(const scsi::Result& result, uint32_t asked_bytes) {
  Header header = Header::Of(Opcode::kResponse, kFinal, command_.task_tag());
  header.bytes[3] = result.status;
  header.Set(Word::kDataSn, asked_times_);
  SetResidual(header, asked_bytes);
  if (result.status != scsi::kCheckCondition) return sender_->Send(header);
  std::array<uint8_t, 2 + sizeof(scsi::SenseData)> sense = {0, sizeof(scsi::SenseData)};
  std::ranges::copy(scsi::SenseOf(result), &sense[2]);
  sender_->Send(header, sense);
}

}  // namespace storpool::iscsi
