// A guest that writes a block to each chunk of its volume when it is told to, and remembers which
// drives had each write. So it can tell later whether the loss of a write was needless.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <set>
#include <vector>

#include "absl/status/status.h"
#include "lib/block/block_device.h"
#include "lib/sim/processes.h"

namespace storpool::sim {

class Guest final : public ClientUser {
 public:
  using Disks = std::set<uint32_t>;

  explicit Guest(uint32_t chunks) : chunks_(chunks) {}

  uint32_t chunks() const { return chunks_; }
  bool attached() const { return volume_ != nullptr; }
  bool is_idle() const;
  // To blocks that it has not written yet.
  void WriteEachChunk();
  // The next MiB of the volume. False once a write has failed, or the volume is full.
  bool Fill();
  // `update` is given the drives that had the acknowledged writes of a chunk so far.
  void Track(const std::function<void(uint32_t chunk, Disks& holders)>& update);
  // From now on only the writes that one of these has count.
  void RequireThoseOn(const Disks& readable);
  bool may_have_lost_writes() const { return may_have_lost_writes_; }
  void ReadAll();
  // Once it is idle after ReadAll.
  absl::Status CheckRead() const;

  void OnVolume(client::Volume& volume, env::Reactor&) override { volume_ = &volume; }
  void OnDetach() override {}
  void OnVolumeGone() override;

 private:
  struct Request final : block::BlockIo {
    void OnDone(const absl::Status& status) override;

    uint8_t value = 0;
    bool waits = false, succeeded = false;
    Disks holders;
    std::vector<uint8_t> memory;
  };
  void Write(Request& request, uint64_t offset_bytes, uint32_t size_bytes);

  const uint32_t chunks_;
  block::BlockDevice* volume_ = nullptr;
  uint8_t rounds_ = 0;
  bool may_have_lost_writes_ = false;
  std::deque<Request> writes_, fills_, reads_;
};

}  // namespace storpool::sim
