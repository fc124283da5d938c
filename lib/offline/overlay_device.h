// A device that only reads the one below, and keeps in memory what is written to it: so a store can
// recover, which writes, without a change to its disk.
//
// Always holds: nothing but reads reaches the device below; nobody is answered from within Queue.
#pragma once

#include <array>
#include <cstdint>
#include <list>
#include <map>
#include <vector>

#include "lib/env/device.h"
#include "lib/env/reactor.h"

namespace storpool::offline {

class OverlayDevice : public env::Device {
 public:
  // Both outlive it.
  OverlayDevice(env::Device& below, env::Reactor& reactor);

  const env::DeviceInfo& info() const override { return info_; }
  Counters counters() const override { return below_.counters(); }
  void Queue(env::DeviceIo* io) override;

  // Nobody is answered any more. Their memory, and this, may go once it is idle.
  void Stop();
  bool idle() const { return reads_.empty(); }

 private:
  static constexpr uint32_t kPieceBytes = 512;
  struct Read : env::DeviceIo {
    void OnDone(const absl::Status& status) override { device->OnRead(this, status); }
    OverlayDevice* device = nullptr;
    env::DeviceIo* outer = nullptr;
  };
  void OnRead(Read* read, const absl::Status& status);
  void Keep(const env::DeviceIo& write);
  // Whether all of it had been written.
  bool LayOver(const env::DeviceIo& read) const;

  env::Device& below_;
  env::DeviceInfo info_;
  std::map<uint64_t, std::array<uint8_t, kPieceBytes>> written_;  // by offset
  std::list<Read> reads_;
  std::vector<env::DeviceIo*> done_;
  bool stopped_ = false;
  env::Timer answer_;
};

}  // namespace storpool::offline
