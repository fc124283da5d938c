// The words of NVMe that are used here, and what a drive says of itself. Pure.
//
// Always holds: a format that a store cannot lie on is refused; no drive is ever formatted.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/env/device.h"
#include "lib/env/posix/drive_facts.h"

namespace storpool::env::nvme {

// The controller's page, whatever the kernel's is.
inline constexpr uint32_t kPageBytes = 4096;
using Page = std::span<const uint8_t, kPageBytes>;

enum class Opcode : uint8_t {
  kFlush = 0,
  kWrite = 1,
  kRead = 2,
  kDataSets = 9,
  // Of the admin queue.
  kMakeCommandQueue = 1,
  kMakeCompletionQueue = 5,
  kIdentify = 6,
  kSetFeatures = 9,
};
enum Identified : uint32_t { kTheNamespace = 0, kTheController = 1, kActiveNamespaces = 2 };
inline constexpr uint32_t kForceUnitAccess = 1u << 30;  // of a write's dw12
inline constexpr uint32_t kDeallocate = 4;              // of dw11 of kDataSets

struct Command {
  Opcode opcode = Opcode::kFlush;
  uint8_t flags = 0;
  uint16_t id = 0;
  uint32_t name_space = 0;
  uint64_t reserved = 0, metadata = 0;
  uint64_t data = 0, more_data = 0;  // the first page; the second, or a list of all others
  uint32_t dw10 = 0, dw11 = 0, dw12 = 0, dw13 = 0, dw14 = 0, dw15 = 0;
};
static_assert(sizeof(Command) == 64);

struct Completion {
  uint32_t result = 0, reserved = 0;
  uint16_t queue_head = 0, queue = 0, id = 0;
  uint16_t status = 0;  // its lowest bit flips with each round of the queue
};
static_assert(sizeof(Completion) == 16);

// One namespace of a drive.
struct Identity {
  DeviceInfo info;
  DriveFacts facts;
  uint32_t name_space = 0;
  uint64_t transfer_bytes_max = 0;
  Duration shutdown_limit = Duration::Seconds(5);
};

// The number of the drive's only namespace. NVMe 1.0 has no list of `active` ones.
absl::StatusOr<uint32_t> OnlyNamespace(Page controller, std::optional<Page> active);

// Of the answers to kIdentify.
absl::StatusOr<Identity> IdentityOf(Page controller, uint32_t number, Page name_space);

// kDataLoss: the medium has failed; kUnavailable: anything else. `status` is without the flipping
// bit.
absl::Status StatusOf(uint32_t status);
// Whether the same command may succeed later. Not after a media error: the drive has retried that.
bool IsTransient(uint32_t status);

// How long a controller must be left alone after it was switched off, by its PCI ids.
Duration PauseAfterReset(uint16_t vendor, uint16_t device);

// "0000:41:00.0" of that, or of "41:00.0" as lspci writes it.
absl::StatusOr<std::string> ParsePciAddress(const std::string& text);

}  // namespace storpool::env::nvme
