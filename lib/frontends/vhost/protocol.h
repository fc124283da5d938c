// The numbers and layouts of vhost-user, of split virtqueues and of virtio-blk (virtio 1.2).
// Structures are copied as they are: messages use the host's byte order, virtio little-endian.
#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <span>

namespace storpool::vhost {

static_assert(std::endian::native == std::endian::little);

template <class T>
std::span<const uint8_t> BytesOf(const T& value) {
  return {reinterpret_cast<const uint8_t*>(&value), sizeof value};
}
template <class T>
std::span<uint8_t> WritableBytesOf(T& value) {
  return {reinterpret_cast<uint8_t*>(&value), sizeof value};
}

// ---- Messages -----------------------------------------------------------------------------------

enum class MessageType : uint32_t {
  kGetFeatures = 1,
  kSetFeatures = 2,
  kSetOwner = 3,
  kResetOwner = 4,
  kSetMemoryTable = 5,
  kSetLogBase = 6,
  kSetLogEvent = 7,
  kSetRingSize = 8,
  kSetRingAddresses = 9,
  kSetRingBase = 10,
  kGetRingBase = 11,
  kSetRingKick = 12,
  kSetRingCall = 13,
  kSetRingError = 14,
  kGetProtocolFeatures = 15,
  kSetProtocolFeatures = 16,
  kGetQueueCount = 17,
  kSetRingEnable = 18,
  kSetBackendChannel = 21,
  kGetConfig = 24,
  kSetConfig = 25,
  kGetRegionsMax = 36,
  kAddRegion = 37,
  kRemoveRegion = 38,
};
inline constexpr MessageType kConfigChanged{2};  // on the back-end channel

inline constexpr uint32_t kVersion1 = 1;
inline constexpr uint32_t kVersionMask = 3;
inline constexpr uint32_t kIsReply = 4;
inline constexpr uint32_t kNeedsReply = 8;

struct MessageHeader {
  MessageType type = MessageType::kGetFeatures;
  uint32_t flags = kVersion1;
  uint32_t size_bytes = 0;
};

inline constexpr uint64_t kFeatureSegmentBytesMax = 1 << 1;
inline constexpr uint64_t kFeatureSegmentsMax = 1 << 2;
inline constexpr uint64_t kFeatureReadOnly = 1 << 5;
inline constexpr uint64_t kFeatureBlockSize = 1 << 6;
inline constexpr uint64_t kFeatureTopology = 1 << 10;
inline constexpr uint64_t kFeatureMultiqueue = 1 << 12;
inline constexpr uint64_t kFeatureDiscard = 1 << 13;
inline constexpr uint64_t kFeatureWriteZeroes = 1 << 14;
inline constexpr uint64_t kFeatureDirtyLog = 1 << 26;
inline constexpr uint64_t kFeatureAnyLayout = 1 << 27;
inline constexpr uint64_t kFeatureIndirect = 1 << 28;
inline constexpr uint64_t kFeatureEventIndex = 1 << 29;
inline constexpr uint64_t kFeatureProtocol = 1 << 30;
inline constexpr uint64_t kFeatureVirtio1 = uint64_t{1} << 32;

inline constexpr uint64_t kProtocolMultiqueue = 1 << 0;
inline constexpr uint64_t kProtocolSharedLog = 1 << 1;
inline constexpr uint64_t kProtocolReplyAck = 1 << 3;
inline constexpr uint64_t kProtocolBackendChannel = 1 << 5;
inline constexpr uint64_t kProtocolConfig = 1 << 9;
inline constexpr uint64_t kProtocolRegions = 1 << 15;

inline constexpr uint32_t kQueuesMax = 256;  // a message with an eventfd has 8 bits for the queue
inline constexpr uint64_t kWithoutFile = 256;
inline constexpr size_t kFilesPerMessageMax = 32;  // as Cloud Hypervisor's; QEMU sends 8
inline constexpr uint64_t kLogPageBytes = 4096;

struct RingNumber {
  uint32_t queue = 0;
  uint32_t value = 0;
};

struct RingAddresses {  // in the hypervisor's address space
  uint32_t queue = 0;
  uint32_t flags = 0;
  uint64_t descriptors = 0;
  uint64_t used = 0;
  uint64_t available = 0;
  uint64_t log = 0;
};

struct Region {
  uint64_t guest_address = 0;
  uint64_t size_bytes = 0;
  uint64_t hypervisor_address = 0;
  uint64_t file_offset = 0;
};

struct MemoryTable {  // sent without the unused regions; kAddRegion and kRemoveRegion have one
  uint32_t count = 0;
  uint32_t padding = 0;
  std::array<Region, kFilesPerMessageMax> regions = {};
};

struct LogArea {
  uint64_t size_bytes = 0;
  uint64_t file_offset = 0;
};

struct ConfigWindow {  // sent without the unused bytes
  uint32_t offset = 0;
  uint32_t size_bytes = 0;
  uint32_t flags = 0;
  std::array<uint8_t, 4096> bytes = {};
};
// Cloud Hypervisor before version 51 adds this to the offset. No device has that many bytes.
inline constexpr uint32_t kConfigOffsetBias = 256;

inline constexpr size_t kPayloadBytesMax = sizeof(ConfigWindow);

// ---- Split virtqueues ---------------------------------------------------------------------------

inline constexpr uint32_t kRingSizeMax = 32768;
inline constexpr uint32_t kTableSizeMax = 65536;  // the descriptors that `next` can reach

inline constexpr uint16_t kHasNext = 1;
inline constexpr uint16_t kDeviceWrites = 2;
inline constexpr uint16_t kIndirect = 4;
inline constexpr uint16_t kNoInterrupt = 1;  // in the flags of the available ring

struct RingDescriptor {
  uint64_t address = 0;
  uint32_t size_bytes = 0;
  uint16_t flags = 0;
  uint16_t next = 0;
};

struct UsedEntry {
  uint32_t head = 0;
  uint32_t written_bytes = 0;
};

// The guest addresses of a queue's fields. `size` is a power of two.
struct RingLayout {
  uint64_t available_index() const { return available + 2; }
  uint64_t available_entry(uint16_t position) const { return available + 4 + 2 * slot(position); }
  uint64_t used_event() const { return available + 4 + 2 * size; }
  uint64_t used_index() const { return used + 2; }
  uint64_t used_entry(uint16_t position) const { return used + 4 + 8 * slot(position); }
  uint64_t available_event() const { return used + 4 + 8 * size; }
  uint32_t slot(uint16_t position) const { return position & (size - 1); }

  uint32_t size = 0;
  uint64_t descriptors = 0;
  uint64_t available = 0;
  uint64_t used = 0;
};

// Whether an index that moved from `before` to `now` passed the position that the other side
// awaits.
inline bool PassedEvent(uint16_t event, uint16_t before, uint16_t now) {
  return static_cast<uint16_t>(event - before) < static_cast<uint16_t>(now - before);
}

// ---- virtio-blk ---------------------------------------------------------------------------------

enum class RequestType : uint32_t {
  kRead = 0,
  kWrite = 1,
  kFlush = 4,
  kGetSerial = 8,
  kDiscard = 11,
  kWriteZeroes = 13,
};

enum class RequestStatus : uint8_t { kOk = 0, kIoError = 1, kUnsupported = 2 };

struct RequestHeader {
  RequestType type = {};
  uint32_t priority = 0;
  uint64_t sector = 0;
};

struct SectorRange {  // of kDiscard and kWriteZeroes
  uint64_t sector = 0;
  uint32_t sectors = 0;
  uint32_t flags = 0;
};
inline constexpr uint32_t kMayUnmap = 1;

inline constexpr size_t kSerialBytes = 20;

struct BlockConfig {
  uint64_t sectors = 0;
  uint32_t segment_bytes_max = 0;
  uint32_t segments_max = 0;
  uint32_t geometry = 0;
  uint32_t logical_block_bytes = 0;
  uint8_t physical_block_exponent = 0;
  uint8_t alignment_offset = 0;
  uint16_t minimum_io_sectors = 0;
  uint32_t optimal_io_sectors = 0;
  uint16_t writeback = 0;
  uint16_t queues = 0;
  uint32_t discard_sectors_max = 0;
  uint32_t discard_ranges_max = 0;
  uint32_t discard_alignment_sectors = 0;
  uint32_t zeroes_sectors_max = 0;
  uint32_t zeroes_ranges_max = 0;
  uint64_t zeroes_may_unmap = 0;  // one byte, then unused ones
};
static_assert(offsetof(BlockConfig, queues) == 34 && offsetof(BlockConfig, zeroes_may_unmap) == 56);

}  // namespace storpool::vhost
