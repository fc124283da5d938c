// A volume as a virtio-blk device: what all connections to it share. It owns the requests, which
// can outlive their connection. Reactor thread only.
//
// Invariants: requests and their memory are bounded. Nothing starts while an abandoned write is in
// flight, because that write could overwrite a newer one (design 9.13).
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <span>
#include <string_view>
#include <vector>

#include "lib/base/types.h"
#include "lib/block/block_device.h"
#include "lib/frontends/vhost/request.h"
#include "lib/frontends/vhost/writer_lock.h"

namespace storpool::vhost {

// The largest pieces of a request. Multiples of kBlockBytes.
struct PieceLimits {
  uint64_t data_bytes = 32 << 20;    // of a read or write
  uint64_t range_bytes = 256 << 20;  // of a discard or write-zeroes request
};

class Disk {
 public:
  // Half of each are kept for queues that have nothing in flight, so that no queue starves.
  static constexpr size_t kRequestsMax = 2048;
  static constexpr size_t kDescriptorsMax = 256 * kRequestsMax;

  // `device` outlives the sessions. Destroy the disk when it is idle, or after the device.
  Disk(block::BlockDevice& device, std::string_view global_id, ClientId client,
       PieceLimits pieces = {});
  Disk(const Disk&) = delete;
  Disk& operator=(const Disk&) = delete;

  block::BlockDevice& device() const { return device_; }
  ClientId client() const { return client_; }
  const PieceLimits& pieces() const { return pieces_; }
  uint64_t Features() const;
  BlockConfig Config() const;
  std::span<const uint8_t> serial() const { return serial_; }

  WriterLock& writer_lock() { return writer_lock_; }
  // The other clients whose writes can still take effect.
  void set_other_writers(const std::vector<ClientId>& writers) { other_writers_ = writers; }
  bool IsOtherWriter(ClientId client) const;

  // Lends a request. nullptr: none may start now.
  Request* Borrow(bool is_first_of_queue);
  // Charges a parsed request's memory. False: there is too little, and the request is taken back.
  bool Admit(Request& request);
  // Until this call, refused requests count towards kDescriptorsMax. That bounds the time which a
  // turn spends on parsing.
  void BeginTurn() { refused_descriptors_ = 0; }
  // Takes an admitted request back: one that is not in flight, and one that is.
  void Release(Request& request);
  void Abandon(Request& request);
  void OnAbandonedDone(Request& request);
  bool idle() const { return free_.size() == requests_.size(); }

 private:
  void Recycle(Request& request);

  block::BlockDevice& device_;
  const ClientId client_;
  const PieceLimits pieces_;
  std::array<uint8_t, kSerialBytes> serial_ = {};
  WriterLock writer_lock_;
  std::vector<ClientId> other_writers_;
  std::deque<Request> requests_;
  std::vector<Request*> free_;
  uint64_t held_bytes_ = 0;
  size_t held_descriptors_ = 0;
  size_t refused_descriptors_ = 0;
  uint32_t abandoned_writes_ = 0;
};

}  // namespace storpool::vhost
