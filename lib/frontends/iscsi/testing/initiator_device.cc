#include "lib/frontends/iscsi/testing/initiator_device.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/frontends/scsi/command.h"

namespace storpool::iscsi {

InitiatorDevice::InitiatorDevice(env::Reactor& reactor, env::Network& network, BufferPool& pool,
                                 Options options)
    : network_(network),
      pool_(pool),
      options_(std::move(options)),
      pause_(reactor, [this] { GoOn(); }) {
  pause_.StartIn(Duration());
}

void InitiatorDevice::GoOn() {
  if (slots_.empty()) stream_ = network_.Connect(options_.address, this);
  for (const uint32_t tag : std::exchange(busy_, {})) Ask(tag);
}

void InitiatorDevice::OnConnected() {
  std::string text;
  AddKey(text, "InitiatorName", options_.initiator);
  AddKey(text, "TargetName", options_.target);
  for (const char* key : {"MaxRecvDataSegmentLength", "FirstBurstLength", "MaxBurstLength"}) {
    AddKey(text, key, absl::StrCat(kOwnSegmentBytes));
  }
  Header login = Header::Of(Opcode::kLogin, 0x87, 0);
  login.bytes[0] |= 0x40;
  login.bytes[8] = 0x80;
  Send(login, pool_.Copy({reinterpret_cast<const uint8_t*>(text.data()), text.size()}));
}

void InitiatorDevice::Send(Header header, const Buffer& data) {
  static constexpr std::array<uint8_t, 3> kZeroes = {};
  if (!status_.ok()) return;
  StoreBig(&header.bytes[4], static_cast<uint32_t>(data.size()));
  StoreBig(&header.bytes[28], stat_sn_);
  stream_->Send(header.bytes);
  if (!data.empty()) stream_->Send(data);
  if (data.size() % 4 != 0) stream_->Send(std::span(kZeroes).first(PaddingOf(data.size())));
}

void InitiatorDevice::OnBytes(std::span<const uint8_t> bytes) {
  if (status_.ok()) status_ = reader_.OnBytes(bytes);
}

absl::StatusOr<Buffer> InitiatorDevice::PlaceFor(const Header& header) {
  return pool_.Allocate(header.data_bytes());
}

absl::Status InitiatorDevice::OnLogin(const Header& header, const Buffer& text) {
  absl::StatusOr<Keys> keys = ParseKeys({reinterpret_cast<const char*>(text.data()), text.size()});
  if (!keys.ok()) return keys.status();
  const auto refusal = LoadBig<uint16_t>(&header.bytes[36]);
  if (refusal == 0x0101) {
    options_.address = (*keys)["TargetAddress"];
    stream_->Close();
    pause_.StartIn(Duration());
    return absl::OkStatus();
  }
  if (refusal != 0) {
    const std::string said = absl::StrFormat("the login is refused by %04x", refusal);
    return refusal >> 8 == 3 ? absl::UnavailableError(said) : absl::PermissionDeniedError(said);
  }
  terms_.segment_bytes = ParseNumber((*keys)["MaxRecvDataSegmentLength"]).value_or(8192);
  terms_.first_burst_bytes = ParseNumber((*keys)["FirstBurstLength"]).value_or(8192);
  constexpr std::array<uint8_t, 10> kReadCapacity = {0x25};
  Ask(Prepare(kReadCapacity, {}, 8));
  return absl::OkStatus();
}

absl::Status InitiatorDevice::OnPdu(const Header& header, Buffer place) {
  const uint32_t tag = header.task_tag();
  stat_sn_ = header.Get(Word::kStatSn) + 1;
  max_cmd_sn_ = header.Get(Word::kMaxCmdSn);
  switch (header.opcode()) {
    case Opcode::kLoginResponse:
      return OnLogin(header, place);
    case Opcode::kReadyToTransfer:
      OnReady(header);
      break;
    case Opcode::kDataIn:
      if (block::BlockIo* io = slots_.at(tag).io) {
        std::ranges::copy(place.span(), io->target.subspan(header.Get(Word::kOffset)).begin());
      } else {
        size_bytes_ = (uint64_t{LoadBig<uint32_t>(place.data())} + 1) * kSectorBytes;
      }
      if (header.Has(kHasStatus)) OnStatus(tag, header.bytes[3], {});
      break;
    case Opcode::kResponse:
      OnStatus(tag, header.bytes[3], place);
      break;
    case Opcode::kNopIn:
      break;
    default:
      return absl::UnavailableError("the target ends the session");
  }
  AskInTurn();
  return absl::OkStatus();
}

void InitiatorDevice::OnReady(const Header& ready) {
  const uint32_t end = ready.Get(Word::kOffset) + ready.Get(Word::kDesiredBytes);
  for (uint32_t at = ready.Get(Word::kOffset), number = 0; at < end; ++number) {
    const uint32_t bytes = std::min(end - at, terms_.segment_bytes);
    Header out = Header::Of(Opcode::kDataOut, at + bytes == end ? kFinal : 0, ready.task_tag());
    out.bytes[9] = options_.lun;
    out.Set(Word::kTransferTag, ready.Get(Word::kTransferTag)).Set(Word::kDataSn, number);
    Send(out.Set(Word::kOffset, at), slots_.at(ready.task_tag()).data.Slice(at, bytes));
    at += bytes;
  }
}

void InitiatorDevice::OnStatus(uint32_t tag, uint8_t status, const Buffer& sense) {
  const uint8_t key = sense.empty() ? 0 : sense.data()[4];
  if (key == scsi::kPoweredOn.key) return Ask(tag);
  if (status == scsi::kBusy.status) {
    busy_.push_back(tag);
    return pause_.StartIn(Duration::Millis(100));
  }
  block::BlockIo* const io = std::exchange(slots_.at(tag), {}).io;
  free_.push_back(tag);
  if (io == nullptr) return done_ ? std::exchange(done_, nullptr)(status) : void();
  io->OnDone(status == 0
                 ? absl::OkStatus()
                 : absl::InternalError(absl::StrFormat("status %02x, key %x", status, key)));
}

uint32_t InitiatorDevice::Prepare(std::span<const uint8_t> cdb, Buffer data, uint32_t in_bytes) {
  if (free_.empty()) {
    free_.push_back(static_cast<uint32_t>(slots_.size()));
    slots_.emplace_back();
  }
  const uint32_t tag = free_.back();
  free_.pop_back();
  constexpr uint8_t kSimple = 1;
  const uint8_t direction = in_bytes > 0 ? kReads : data.empty() ? 0 : kWrites;
  Header& command = slots_[tag].command;
  command = Header::Of(Opcode::kCommand, kFinal | direction | kSimple, tag);
  command.bytes[9] = options_.lun;
  command.Set(Word::kExpectedBytes, in_bytes + static_cast<uint32_t>(data.size()));
  std::ranges::copy(cdb, &command.bytes[32]);
  slots_[tag].data = std::move(data);
  return tag;
}

void InitiatorDevice::Ask(uint32_t tag) {
  unasked_.push_back(tag);
  AskInTurn();
}

void InitiatorDevice::AskInTurn() {
  while (!unasked_.empty() && !IsBefore(max_cmd_sn_, cmd_sn_)) {
    Slot& slot = slots_[unasked_.front()];
    unasked_.erase(unasked_.begin());
    const size_t bytes =
        std::min<size_t>({slot.data.size(), terms_.first_burst_bytes, terms_.segment_bytes});
    Send(slot.command.Set(Word::kCmdSn, cmd_sn_++),
         bytes == 0 ? Buffer() : slot.data.Slice(0, bytes));
  }
}

void InitiatorDevice::Start(block::BlockIo* io) {
  SP_CHECK(ready() && io->size_bytes <= scsi::kTransferBytesMax);
  const bool reads = io->op == block::BlockOp::kRead, writes = io->op == block::BlockOp::kWrite;
  scsi::Cdb cdb = {0x93, 0x09};  // WRITE SAME of zeroes, which unmaps
  if (reads) cdb = {0x88};
  if (writes) cdb = {0x8a};
  StoreBig(&cdb[2], io->offset_bytes / kSectorBytes);
  StoreBig(&cdb[10], static_cast<uint32_t>(io->size_bytes / kSectorBytes));
  const uint32_t tag = Prepare(cdb, writes ? io->payload : Buffer(),
                               reads ? static_cast<uint32_t>(io->size_bytes) : 0);
  slots_[tag].io = io;
  Ask(tag);
}

void InitiatorDevice::Command(std::span<const uint8_t> cdb, Buffer data,
                              std::function<void(uint8_t)> done) {
  SP_CHECK(ready() && !done_);
  done_ = std::move(done);
  Ask(Prepare(cdb, std::move(data), 0));
}

}  // namespace storpool::iscsi
