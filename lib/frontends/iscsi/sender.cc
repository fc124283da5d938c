#include "lib/frontends/iscsi/sender.h"

#include <algorithm>
#include <array>

#include "lib/base/crc32c.h"

namespace storpool::iscsi {
namespace {

// Less is copied: it would hold a whole buffer for who does not read his answers.
constexpr size_t kByReferenceBytesMin = 4096;

// Others show the next number, and do not use it up.
bool IsStatus(const Header& header) {
  switch (header.opcode()) {
    case Opcode::kReadyToTransfer:
      return false;
    case Opcode::kDataIn:
      return header.Has(kHasStatus);
    case Opcode::kNopIn:
      return header.task_tag() != kNoTag;
    default:
      return true;
  }
}

}  // namespace

void Sender::BeginAt(uint32_t cmd_sn) { expected_ = cmd_sn; }

// A session has one connection, which keeps the order: a number that is left out never comes.
bool Sender::Admit(uint32_t cmd_sn) {
  const uint32_t ahead = cmd_sn - expected_;
  if (ahead >= room_) return false;
  expected_ = cmd_sn + 1;
  room_ -= ahead + 1;
  return true;
}

void Sender::OpenWindow() {
  if (room_ > 0 || held_ >= kWindow) return;
  Send(Header::Of(Opcode::kNopIn, kFinal, kNoTag).Set(Word::kTransferTag, kNoTag));
}

void Sender::SendDigest(uint32_t digest) {
  stream_.Send({reinterpret_cast<const uint8_t*>(&digest), sizeof digest});
}

void Sender::Queue(Header header, std::span<const uint8_t> data, const Buffer* owner) {
  room_ = std::max(room_, kWindow - std::min(held_, kWindow));
  StoreBig(&header.bytes[4], static_cast<uint32_t>(data.size()));
  header.Set(Word::kStatSn, IsStatus(header) ? stat_sn_++ : stat_sn_);
  header.Set(Word::kExpCmdSn, expected_).Set(Word::kMaxCmdSn, expected_ + room_ - 1);
  stream_.Send(header.bytes);
  if (digests_.header) SendDigest(Crc32c(header.bytes));
  if (data.empty()) return;
  static constexpr std::array<uint8_t, 3> kZeroes = {};
  const auto padding = std::span(kZeroes).first(PaddingOf(data.size()));
  owner == nullptr || data.size() < kByReferenceBytesMin ? stream_.Send(data)
                                                         : stream_.Send(*owner);
  if (!padding.empty()) stream_.Send(padding);
  if (digests_.data) SendDigest(Crc32c(padding, Crc32c(data)));
}

void Sender::Send(const Header& header, std::string_view text) {
  Send(header, std::span(reinterpret_cast<const uint8_t*>(text.data()), text.size()));
}

void Sender::Reject(const Header& rejected, uint8_t reason) {
  Header header = Header::Of(Opcode::kReject, kFinal, kNoTag);
  header.bytes[2] = reason;
  Send(header, rejected.bytes);
}

}  // namespace storpool::iscsi
