// The header of an iSCSI message (RFC 7143, 11): 48 bytes, whose words mean what its opcode says.
#pragma once

#include <array>
#include <cstdint>

#include "lib/base/big_endian.h"

namespace storpool::iscsi {

enum class Opcode : uint8_t {
  kNopOut = 0x00,
  kCommand = 0x01,
  kManagement = 0x02,
  kLogin = 0x03,
  kText = 0x04,
  kDataOut = 0x05,
  kLogout = 0x06,
  kNopIn = 0x20,
  kResponse = 0x21,
  kManagementResponse = 0x22,
  kLoginResponse = 0x23,
  kTextResponse = 0x24,
  kDataIn = 0x25,
  kLogoutResponse = 0x26,
  kReadyToTransfer = 0x31,
  kAsync = 0x32,
  kReject = 0x3f,
};

// Where words of 32 bits stand.
enum class Word : uint8_t {
  kTaskTag = 16,
  kTransferTag = 20,
  kExpectedBytes = 20,
  kReferencedTag = 20,
  kCmdSn = 24,
  kStatSn = 24,
  kExpCmdSn = 28,
  kMaxCmdSn = 32,
  kRefCmdSn = 32,
  kDataSn = 36,
  kOffset = 40,
  kResidual = 44,
  kDesiredBytes = 44,
};

inline constexpr uint32_t kNoTag = 0xffffffff;
// Flags.
inline constexpr uint8_t kFinal = 0x80;     // of a login: on to the next stage
inline constexpr uint8_t kContinue = 0x40;  // of a text
inline constexpr uint8_t kReads = 0x40, kWrites = 0x20;
inline constexpr uint8_t kOverflow = 0x04, kUnderflow = 0x02, kHasStatus = 0x01;

struct Header {
  static Header Of(Opcode opcode, uint8_t flags, uint32_t task_tag) {
    Header header{{static_cast<uint8_t>(opcode), flags}};
    return header.Set(Word::kTaskTag, task_tag);
  }

  Opcode opcode() const { return static_cast<Opcode>(bytes[0] & 0x3f); }
  bool is_immediate() const { return (bytes[0] & 0x40) != 0; }
  bool Has(uint8_t flag) const { return (bytes[1] & flag) != 0; }
  uint32_t extension_bytes() const { return bytes[4] * 4u; }
  uint32_t data_bytes() const { return LoadBig<uint32_t>(&bytes[4]) & 0xffffff; }
  uint64_t lun() const { return LoadBig<uint64_t>(&bytes[8]); }
  uint32_t task_tag() const { return Get(Word::kTaskTag); }

  uint32_t Get(Word word) const { return LoadBig<uint32_t>(&bytes[static_cast<size_t>(word)]); }
  Header& Set(Word word, uint32_t value) {
    StoreBig(&bytes[static_cast<size_t>(word)], value);
    return *this;
  }

  std::array<uint8_t, 48> bytes = {};
};

// Whether CRC-32C follows headers, and data.
struct Digests {
  bool header = false;
  bool data = false;
};

inline uint32_t PaddingOf(size_t data_bytes) { return static_cast<uint32_t>(-data_bytes & 3); }

}  // namespace storpool::iscsi
