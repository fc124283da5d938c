// Sends the messages of one connection, and keeps the numbers that each of them carries (RFC 7143,
// 4.2.2).
//
// Always holds: the window of commands never goes back, and admits no more than kWindow at a time.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>

#include "lib/env/stream.h"
#include "lib/frontends/iscsi/pdu.h"

namespace storpool::iscsi {

class Sender {
 public:
  static constexpr uint32_t kWindow = 128;

  // `stream` outlives it.
  explicit Sender(env::Stream& stream) : stream_(stream) {}

  void BeginAt(uint32_t cmd_sn);
  void Agree(Digests digests) { digests_ = digests; }

  // Whether a command of this number is to be served; then it counts as come.
  bool Admit(uint32_t cmd_sn);
  // So many commands are not answered yet.
  void set_held(size_t held) { held_ = static_cast<uint32_t>(held); }
  // If the initiator was told last that he may send nothing, and now he may, tells him.
  void OpenWindow();

  void Send(const Header& header, const Buffer& data) { Queue(header, data.span(), &data); }
  void Send(const Header& header, std::span<const uint8_t> data = {}) {
    Queue(header, data, nullptr);
  }
  void Send(const Header& header, std::string_view text);
  // `reason` as in RFC 7143, 11.17.1.
  void Reject(const Header& rejected, uint8_t reason);

 private:
  void Queue(Header header, std::span<const uint8_t> data, const Buffer* owner);
  void SendDigest(uint32_t digest);

  env::Stream& stream_;
  Digests digests_;
  uint32_t stat_sn_ = 0;
  uint32_t expected_ = 0;  // ExpCmdSN
  uint32_t room_ = 0;      // numbers from there on that he was told he may use
  uint32_t held_ = 0;
};

}  // namespace storpool::iscsi
