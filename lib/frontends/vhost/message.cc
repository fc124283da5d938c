#include "lib/frontends/vhost/message.h"

#include <algorithm>
#include <cstddef>
#include <iterator>

#include "absl/strings/str_cat.h"

namespace storpool::vhost {

std::span<uint8_t> Message::missing() {
  if (received_bytes_ < sizeof header_) return WritableBytesOf(header_).subspan(received_bytes_);
  return std::span(payload_).first(header_.size_bytes).subspan(received_bytes_ - sizeof header_);
}

absl::Status Message::Received(size_t size_bytes, PassedFiles files) {
  received_bytes_ += size_bytes;
  std::ranges::move(files, std::back_inserter(files_));
  if (files_.size() > kFilesPerMessageMax) {
    return absl::InvalidArgumentError("a message carries too many file descriptors");
  }
  if (received_bytes_ < sizeof header_) return absl::OkStatus();
  if ((header_.flags & kVersionMask) != kVersion1 || header_.size_bytes > kPayloadBytesMax) {
    return absl::InvalidArgumentError("the peer does not speak vhost-user version 1");
  }
  return missing().empty() ? CheckShape() : absl::OkStatus();
}

absl::Status Message::CheckShape() const {
  const auto number = static_cast<uint32_t>(header_.type);
  const auto needs = [&](uint64_t bytes, size_t files) {
    if (header_.size_bytes >= bytes && files_.size() == files) return absl::OkStatus();
    return absl::InvalidArgumentError(
        absl::StrCat("message ", number, " has ", header_.size_bytes, " bytes and ", files_.size(),
                     " file descriptors, but needs ", bytes, " and ", files));
  };
  const auto table_bytes = [](uint64_t regions) {
    return offsetof(MemoryTable, regions) + regions * sizeof(Region);
  };
  switch (header_.type) {
    case MessageType::kGetFeatures:
    case MessageType::kGetProtocolFeatures:
    case MessageType::kGetQueueCount:
    case MessageType::kGetRegionsMax:
    case MessageType::kSetOwner:
    case MessageType::kResetOwner:
      return needs(0, 0);
    case MessageType::kSetFeatures:
    case MessageType::kSetProtocolFeatures:
    case MessageType::kSetRingSize:
    case MessageType::kSetRingBase:
    case MessageType::kGetRingBase:
    case MessageType::kSetRingEnable:
      return needs(sizeof(uint64_t), 0);
    case MessageType::kSetRingKick:  // Without a file it would ask for polling.
      return needs(sizeof(uint64_t), 1);
    case MessageType::kSetRingCall:
    case MessageType::kSetRingError:
      return needs(sizeof(uint64_t), (As<uint64_t>() & kWithoutFile) != 0 ? 0 : 1);
    case MessageType::kSetRingAddresses:
      return needs(sizeof(RingAddresses), 0);
    case MessageType::kSetMemoryTable:
      return needs(table_bytes(As<MemoryTable>().count), As<MemoryTable>().count);
    case MessageType::kAddRegion:
      return needs(table_bytes(1), 1);
    case MessageType::kRemoveRegion:  // Older hypervisors send the file again.
      return needs(table_bytes(1), files_.empty() ? 0 : 1);
    case MessageType::kSetLogBase:
      return needs(sizeof(LogArea), 1);
    case MessageType::kSetLogEvent:
    case MessageType::kSetBackendChannel:
      return needs(0, 1);
    case MessageType::kGetConfig:
    case MessageType::kSetConfig:
      return needs(offsetof(ConfigWindow, bytes), 0);
  }
  return absl::UnimplementedError(
      absl::StrCat("message ", number, " is not supported; this is a vhost-user-blk socket"));
}

}  // namespace storpool::vhost
