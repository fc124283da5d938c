// Sends the messages of one connection, and keeps the numbers that each of them carries (RFC 7143,
// 4.2.2).
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string_view>

#include "lib/env/stream.h"
#include "lib/frontends/iscsi/command_window.h"
#include "lib/frontends/iscsi/keys.h"
#include "lib/frontends/iscsi/pdu.h"

namespace storpool::iscsi {

class Sender {
 public:
  // `stream` outlives it.
  explicit Sender(env::Stream& stream) : stream_(stream) {}

  void Agree(const Terms& terms) { terms_ = terms; }
  const Terms& terms() const { return terms_; }
  // It is a connection of the same session from now on.
  void Join(const Sender& other) { window_ = other.window_; }
  const std::shared_ptr<CommandWindow>& window() const { return window_; }
  // Announces the command window if it was last announced as closed, and is open now.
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
  Terms terms_;
  std::shared_ptr<CommandWindow> window_ = std::make_shared<CommandWindow>();
  uint32_t stat_sn_ = 0;
};

}  // namespace storpool::iscsi
