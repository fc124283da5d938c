// A guest's physical memory, and the log of dirty pages for its live migration.
//
// Invariants: values are copied in and out and no pointer is handed out, so the guest cannot change
// what has been checked, and regions can go at any time. Every write is logged while logging is on.
// The first invalid access sets `fault`: from then on nothing is written, and callers must not act
// on what they read.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "absl/status/status.h"
#include "lib/frontends/vhost/passed_file.h"
#include "lib/frontends/vhost/protocol.h"

namespace storpool::vhost {

class GuestMemory {
 public:
  static constexpr size_t kRegionsMax = 256;
  static constexpr uint64_t kBytesMax = uint64_t{16} << 40;  // of this process's address space

  absl::Status Add(const Region& region, PassedFile& file);
  absl::Status Remove(const Region& region);
  void Clear() { regions_.clear(); }
  std::optional<uint64_t> GuestAddress(uint64_t hypervisor_address) const;
  bool Contains(uint64_t address) const { return Find(address) != nullptr; }

  absl::Status SetLog(const LogArea& area, PassedFile& file);
  void set_logging(bool logging) { logging_ = logging; }
  bool logging() const { return logging_; }
  // After a reconnect, logging is turned on before the log arrives.
  bool awaits_log() const { return logging_ && log_ == nullptr; }

  // A range may span adjacent regions.
  void Check(uint64_t address, uint64_t size_bytes);
  void Read(uint64_t address, std::span<uint8_t> target);
  void Write(uint64_t address, std::span<const uint8_t> bytes);
  // Atomic and sequentially consistent, for the indexes of rings.
  uint16_t Load(uint64_t address);
  void Store(uint64_t address, uint16_t value);

  // Also for whoever finds the contents malformed. `reason` is a literal.
  void Fail(const char* reason) {
    if (ok()) fault_ = reason;
  }
  bool ok() const { return fault_ == nullptr; }
  const char* fault() const { return fault_; }

 private:
  struct Mapped {
    Region region;
    std::unique_ptr<SharedMemory> memory;
  };

  const Mapped* Find(uint64_t address) const;
  template <class Access>
  void Visit(uint64_t address, uint64_t size_bytes, Access access);
  template <class Access>
  void VisitIndex(uint64_t address, Access access);
  void MarkDirty(uint64_t address, uint64_t size_bytes);

  std::vector<Mapped> regions_;
  std::unique_ptr<SharedMemory> log_;
  bool logging_ = false;
  const char* fault_ = nullptr;
};

}  // namespace storpool::vhost
