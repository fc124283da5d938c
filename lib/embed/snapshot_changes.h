// Where a snapshot differs from an earlier one, as the block status of a device: the dirty bitmaps
// of NBD. Reactor thread only; metadata is asked on a thread that starts with the first request.
//
// Invariant: a range is reported as unchanged only if metadata says so; any failure is an error.
#pragma once

#include <memory>
#include <string>

#include "lib/block/block_device.h"
#include "lib/embed/client_server.h"
#include "lib/env/reactor.h"

namespace storpool::embed {

class SnapshotChanges {
 public:
  // All outlive this, and this outlives the requests to its devices.
  SnapshotChanges(const ClientServerOptions& options, env::Reactor& reactor, BufferPool& pool);
  ~SnapshotChanges();

  // It takes only kBlockStatus. Holes are unchanged.
  std::shared_ptr<block::BlockDevice> Open(const std::string& global_id, uint64_t size_bytes,
                                           const std::string& since);

 private:
  class Device;
  struct Connection;

  const ClientServerOptions& options_;
  env::Reactor& reactor_;
  BufferPool& pool_;
  std::unique_ptr<Connection> connection_;
};

}  // namespace storpool::embed
