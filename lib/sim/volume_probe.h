// A guest that shows whether every chunk of its volume can be read and written, at little cost: it
// asks only when it is told to.
//
// Invariant: it writes one block of each chunk, which no other probe of the volume uses.
#pragma once

#include <cstdint>
#include <deque>
#include <vector>

#include "absl/status/status.h"
#include "lib/block/block_device.h"
#include "lib/sim/processes.h"

namespace storpool::sim {

class VolumeProbe final : public ClientUser {
 public:
  VolumeProbe(uint32_t chunks, uint32_t block);

  // Reads and writes each chunk, except where the last request is still waiting.
  void Ask();
  // Reads what it wrote last. No write may be waiting.
  void Verify();
  bool attached() const { return volume_ != nullptr; }
  // Whether all of the last requests have succeeded.
  bool reads() const { return HasSucceeded(false); }
  bool writes() const { return HasSucceeded(true); }
  const absl::Status& verdict() const { return verdict_; }

  void OnVolume(client::Volume& volume, env::Reactor&) override { volume_ = &volume; }
  void OnDetach() override {}
  void OnVolumeGone() override;

 private:
  struct Request final : block::BlockIo {
    Request(VolumeProbe& owner, uint32_t index) : probe(owner), chunk(index) {}
    void OnDone(const absl::Status& status) override;

    VolumeProbe& probe;
    const uint32_t chunk;
    bool waits = false, succeeded = false;
    uint8_t value = 0;  // that was written last; of a read: that it must return, unless 0
    std::vector<uint8_t> memory;
  };
  void Start(Request& request, bool is_write, uint32_t block);
  bool HasSucceeded(bool of_writes) const;

  const uint32_t block_;
  block::BlockDevice* volume_ = nullptr;
  std::deque<Request> reads_, writes_;  // by chunk
  absl::Status verdict_;
};

}  // namespace storpool::sim
