// The other side of vhost-user, for tests and benchmarks: a hypervisor's messages and a guest's
// ring. Guest addresses are offsets into one block of memory.
#pragma once

#include <atomic>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "lib/frontends/vhost/protocol.h"

namespace storpool::vhost {

inline constexpr uint64_t kHypervisorBase = uint64_t{0x7f} << 40;
inline constexpr uint64_t kDriverFeatures =
    kFeatureVirtio1 | kFeatureProtocol | kFeatureIndirect | kFeatureEventIndex;

enum class FileRole { kNone, kMemory, kLog, kKick, kCall, kChannel };

struct DriverMessage {
  explicit DriverMessage(MessageType type, std::span<const uint8_t> payload = {},
                         FileRole role = FileRole::kNone, uint32_t flags = kVersion1)
      : file(role) {
    const MessageHeader header{type, flags, static_cast<uint32_t>(payload.size())};
    bytes.assign(reinterpret_cast<const char*>(&header), sizeof header);
    bytes.append(payload.begin(), payload.end());
  }

  std::string bytes;
  FileRole file;
};

inline DriverMessage RegionMessage(MessageType type, uint64_t address, uint64_t size_bytes) {
  MemoryTable table{.count = 1};
  table.regions[0] = {address, size_bytes, kHypervisorBase + address, address};
  return DriverMessage(type, BytesOf(table).first(offsetof(MemoryTable, regions) + sizeof(Region)),
                       FileRole::kMemory);
}

// Neither list asks for a reply.
inline std::vector<DriverMessage> SetupMessages(uint64_t memory_bytes, uint64_t features) {
  return {DriverMessage(MessageType::kSetOwner),
          DriverMessage(MessageType::kSetProtocolFeatures, BytesOf(kProtocolConfig)),
          DriverMessage(MessageType::kSetFeatures, BytesOf(features)),
          RegionMessage(MessageType::kSetMemoryTable, 0, memory_bytes)};
}

inline std::vector<DriverMessage> StartMessages(uint32_t queue, const RingLayout& layout) {
  const RingAddresses addresses{.queue = queue,
                                .descriptors = kHypervisorBase + layout.descriptors,
                                .used = kHypervisorBase + layout.used,
                                .available = kHypervisorBase + layout.available};
  return {DriverMessage(MessageType::kSetRingSize, BytesOf(RingNumber{queue, layout.size})),
          DriverMessage(MessageType::kSetRingAddresses, BytesOf(addresses)),
          DriverMessage(MessageType::kSetRingCall, BytesOf(RingNumber{queue}), FileRole::kCall),
          DriverMessage(MessageType::kSetRingKick, BytesOf(RingNumber{queue}), FileRole::kKick),
          DriverMessage(MessageType::kSetRingEnable, BytesOf(RingNumber{queue, 1}))};
}

// Each slot is one descriptor that points to a table of three: header, data and status.
class DriverRing {
 public:
  static constexpr uint64_t kBytesPerSlot = 128;

  // Takes kBytesPerSlot * size zeroed bytes at `address`.
  DriverRing(std::span<uint8_t> memory, uint64_t address, uint32_t size)
      : memory_(memory), layout_{size, address, address + 16 * size, address + 32 * size} {}

  const RingLayout& layout() const { return layout_; }
  uint64_t TableOf(uint16_t slot) const {
    return layout_.descriptors + 48 * layout_.size + 80 * slot;
  }
  uint64_t StatusOf(uint16_t slot) const { return TableOf(slot) + 64; }
  template <class T>
  T& At(uint64_t address) {
    return *reinterpret_cast<T*>(&memory_[address]);
  }

  void Add(uint16_t slot, RequestType type, uint64_t sector, uint64_t data, uint32_t data_bytes) {
    const uint64_t table = TableOf(slot);
    const bool reads = type == RequestType::kRead || type == RequestType::kGetSerial;
    const auto flags = static_cast<uint16_t>(kHasNext | (reads ? kDeviceWrites : 0));
    At<RingDescriptor>(table) = {table + 48, sizeof(RequestHeader), kHasNext, 1};
    At<RingDescriptor>(table + 16) = {data, data_bytes, flags, 2};
    At<RingDescriptor>(table + 32) = {StatusOf(slot), 1, kDeviceWrites};
    At<RequestHeader>(table + 48) = {type, 0, sector};
    At<uint8_t>(StatusOf(slot)) = 0xff;
    At<RingDescriptor>(layout_.descriptors + 16 * slot) = {table, 48, kIndirect};
    At<uint16_t>(layout_.available_entry(added_++)) = slot;
  }

  // Links `buffers` in the table at `table`, which is indirect unless it is the ring's own.
  void AddChain(uint16_t slot, uint64_t table, std::span<const RingDescriptor> buffers) {
    const bool direct = table == layout_.descriptors;
    for (size_t i = 0, index = direct ? slot : 0; i < buffers.size(); ++i, ++index) {
      RingDescriptor& descriptor = At<RingDescriptor>(table + 16 * index) = buffers[i];
      descriptor.next = static_cast<uint16_t>(index + 1);
      if (i + 1 < buffers.size()) descriptor.flags |= kHasNext;
    }
    if (!direct) {
      At<RingDescriptor>(layout_.descriptors + 16 * slot) = {
          table, static_cast<uint32_t>(buffers.size_bytes()), kIndirect};
    }
    At<uint16_t>(layout_.available_entry(added_++)) = slot;
  }

  // Whether the device wants a kick.
  bool Publish() {
    const uint16_t before = Index(layout_.available_index()).exchange(added_);
    return PassedEvent(Index(layout_.available_event()), before, added_);
  }

  // If there is no answer, asks for an interrupt at the next one.
  std::optional<UsedEntry> TakeAnswer() {
    if (Index(layout_.used_index()) == answered_) {
      Index(layout_.used_event()) = answered_;
      if (Index(layout_.used_index()) == answered_) return std::nullopt;
    }
    return At<UsedEntry>(layout_.used_entry(answered_++));
  }

 private:
  std::atomic_ref<uint16_t> Index(uint64_t address) {
    return std::atomic_ref<uint16_t>(At<uint16_t>(address));
  }

  const std::span<uint8_t> memory_;
  const RingLayout layout_;
  uint16_t added_ = 0;
  uint16_t answered_ = 0;
};

}  // namespace storpool::vhost
