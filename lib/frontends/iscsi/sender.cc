#include "lib/frontends/iscsi/sender.h"

#include <array>

#include "lib/base/crc32c.h"

namespace storpool::iscsi {
namespace {

// Less is copied: it would hold a whole buffer for an initiator that does not read its responses.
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

void Sender::OpenWindow() {
  if (!window_->has_news()) return;
  Send(Header::Of(Opcode::kNopIn, kFinal, kNoTag).Set(Word::kTransferTag, kNoTag));
}

void Sender::SendDigest(uint32_t digest) {
  stream_.Send({reinterpret_cast<const uint8_t*>(&digest), sizeof digest});
}

void Sender::Queue(Header header, std::span<const uint8_t> data, const Buffer* owner) {
  StoreBig(&header.bytes[4], static_cast<uint32_t>(data.size()));
  header.Set(Word::kStatSn, IsStatus(header) ? stat_sn_++ : stat_sn_);
  header.Set(Word::kExpCmdSn, window_->expected()).Set(Word::kMaxCmdSn, window_->Open());
  stream_.Send(header.bytes);
  if (terms_.digests.header) SendDigest(Crc32c(header.bytes));
  if (data.empty()) return;
  static constexpr std::array<uint8_t, 3> kZeroes = {};
  const auto padding = std::span(kZeroes).first(PaddingOf(data.size()));
  owner == nullptr || data.size() < kByReferenceBytesMin ? stream_.Send(data)
                                                         : stream_.Send(*owner);
  if (!padding.empty()) stream_.Send(padding);
  if (terms_.digests.data) SendDigest(Crc32c(padding, Crc32c(data)));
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
