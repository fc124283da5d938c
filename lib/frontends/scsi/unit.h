// One disk, and what its initiators share: who has reserved it, and what each is yet to be told.
//
// Always holds: a reservation ends with its holder, or by a reset; each is told of an event once.
// Both hold within this process only. Reactor thread only.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

#include "lib/block/block_device.h"
#include "lib/frontends/scsi/description.h"

namespace storpool::scsi {

// One initiator at one port.
class Nexus {
 public:
  explicit Nexus(uint16_t port) : port_(port) {}
  virtual ~Nexus() = default;
  uint16_t port() const { return port_; }

  // None of its tasks is answered any more. Returns whether it had one.
  virtual bool AbortAll() = 0;
  // No task that was aborted, of whichever nexus, is at the device any more.
  virtual void OnQuiet() = 0;

 private:
  friend class Unit;
  const uint16_t port_;
  Result attention_ = kPoweredOn;
  uint64_t size_told_bytes_ = 0;
};

class Unit {
 public:
  // `device` outlives its tasks.
  Unit(block::BlockDevice& device, Identity identity)
      : device_(device), identity_(std::move(identity)) {}

  block::BlockDevice& device() const { return device_; }
  const Identity& identity() const { return identity_; }

  void Join(Nexus& nexus);
  void Leave(Nexus& nexus);

  // What he has to hear before anything else; kGood if there is nothing.
  Result TakeAttention(Nexus& nexus) const;
  bool IsReservedAgainst(const Nexus& nexus) const {
    return holder_ != nullptr && holder_ != &nexus;
  }
  void Reserve(const Nexus& nexus) { holder_ = &nexus; }
  void Release(const Nexus& nexus) {
    if (holder_ == &nexus) holder_ = nullptr;
  }

  // Both abort the tasks of everybody.
  void Clear(const Nexus& by);
  void Reset();

  // Tasks that were aborted while the device had them.
  void AddStraggler() { ++stragglers_; }
  void RemoveStraggler();
  bool is_quiet() const { return stragglers_ == 0; }

 private:
  block::BlockDevice& device_;
  const Identity identity_;
  std::vector<Nexus*> nexuses_;
  const Nexus* holder_ = nullptr;
  size_t stragglers_ = 0;
};

}  // namespace storpool::scsi
