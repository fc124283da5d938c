// Assembles a vhost-user message from the bytes and files that arrive on a socket.
//
// Invariant: it never asks for bytes beyond the current message, so files stay with their message.
#pragma once

#include <array>
#include <cstdint>
#include <cstring>
#include <span>

#include "absl/status/status.h"
#include "lib/frontends/vhost/passed_file.h"
#include "lib/frontends/vhost/protocol.h"

namespace storpool::vhost {

class Message {
 public:
  // Where the next bytes go. Empty when the message is complete.
  std::span<uint8_t> missing();
  // `size_bytes` of missing() were filled. Fails for an unknown type, or a size or a number of
  // files that does not suit the type; the message must then be dropped.
  absl::Status Received(size_t size_bytes, PassedFiles files);

  const MessageHeader& header() const { return header_; }
  PassedFiles& files() { return files_; }
  // The payload, padded with zeroes.
  template <class T>
  T As() const {
    static_assert(sizeof(T) <= kPayloadBytesMax);
    T value;
    std::memcpy(&value, payload_.data(), sizeof value);
    return value;
  }

 private:
  absl::Status CheckShape() const;

  MessageHeader header_;
  std::array<uint8_t, kPayloadBytesMax> payload_ = {};
  size_t received_bytes_ = 0;
  PassedFiles files_;
};

}  // namespace storpool::vhost
