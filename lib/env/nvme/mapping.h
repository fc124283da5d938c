// Memory that is mapped: plain pages for a drive to reach, and a drive's registers.
//
// Always holds: registers can be touched from any thread for as long as their mapping lives. When
// their drive is pulled (SIGBUS) or let go, other memory takes their place.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"

namespace storpool::env::nvme {

class Mapping {
 public:
  // Zeroes. A child process has no part in them.
  static absl::StatusOr<std::unique_ptr<Mapping>> OfMemory(size_t size_bytes);
  static absl::StatusOr<std::unique_ptr<Mapping>> OfRegisters(int fd, uint64_t offset_bytes,
                                                              size_t size_bytes);
  Mapping(const Mapping&) = delete;
  Mapping& operator=(const Mapping&) = delete;
  ~Mapping();

  uint8_t* data() const { return data_; }
  size_t size_bytes() const { return size_bytes_; }
  volatile uint32_t& Register(size_t offset) const {
    return *reinterpret_cast<volatile uint32_t*>(data_ + offset);
  }
  // The drive is touched no more: its registers read as all ones, as those of a pulled one do.
  void LetGo();

 private:
  Mapping(void* data, size_t size_bytes)
      : data_(static_cast<uint8_t*>(data)), size_bytes_(size_bytes) {}

  uint8_t* const data_;
  const size_t size_bytes_;
};

}  // namespace storpool::env::nvme
