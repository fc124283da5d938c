// A device whose contents are encrypted on the device below, behind an area that it leaves alone.
//
// Invariants: no plaintext reaches the device below. A write's memory is not changed, because
// others may send from it meanwhile. Each request is one request below, so durability and order are
// those of that device. Nothing is allocated in steady state. Reactor thread only.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "lib/base/buffer.h"
#include "lib/env/device.h"
#include "lib/env/sector_cipher.h"

namespace storpool::env {

// The start of the device below, for the key headers.
inline constexpr uint64_t kKeyAreaBytes = 2u << 20;

class EncryptedDevice final : public Device {
 public:
  // `below` and `pool` outlive it. A device that is smaller than the key area has size 0.
  EncryptedDevice(Device& below, std::unique_ptr<SectorCipher> cipher, BufferPool& pool);
  ~EncryptedDevice() override;

  const DeviceInfo& info() const override { return info_; }
  void Queue(DeviceIo* io) override;
  Counters counters() const override { return below_.counters(); }

 private:
  struct Request;
  void EncryptInto(Request& request);
  void Finish(Request& request, const absl::Status& status);

  Device& below_;
  const std::unique_ptr<SectorCipher> cipher_;
  BufferPool& pool_;
  DeviceInfo info_;
  std::vector<std::unique_ptr<Request>> requests_;
  std::vector<Request*> spare_;
};

}  // namespace storpool::env
