// Carries requests of any thread to the reactor of a client, and their ends back.
//
// Invariants: a request that was accepted calls back exactly once, on the reactor or in Poll,
// never from within Submit. A volume and its device live while requests of it are under way. In
// steady state a request allocates nothing: it takes one lock when it is submitted, and one when it
// has ended; requests that are submitted while the reactor is busy share one wake-up. Where the
// caller drives, its thread acts as the reactor, and nobody is woken.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <vector>

#include "bindings/c/storpool.h"
#include "lib/block/block_device.h"
#include "lib/block/io_queue.h"
#include "lib/embed/client_server.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::capi {

// What requests need to know about a volume.
struct Target {
  // An eventfd that is readable while `completed` is not empty. None: the volume is not polled.
  const env::Descriptor ready;
  const bool reads_directly = false;
  embed::ClientServer::Device device = nullptr;  // reactor only
  bool is_driven = false;  // likewise: the thread that has the reactor will take `completed`
  uint64_t under_way = 0;  // of Requests, like what follows
  bool closing = false;
  bool is_signalled = false;  // `ready`
  block::IoQueue completed = {};
  int polling = 0;  // calls of Poll that are running callbacks
};

// One request, as its caller has said it.
struct Wanted {
  block::BlockOp op = block::BlockOp::kFlush;
  uint8_t* memory = nullptr;  // kRead: filled; kWrite: only read
  uint64_t size_bytes = 0;
  uint64_t offset_bytes = 0;
  sp_done done = nullptr;
  void* context = nullptr;
  bool polled = false;                    // `done` is called by Poll
  std::span<const iovec> buffers = {};    // instead of `memory`; Submit copies the list
  std::span<block::Extent> extents = {};  // kBlockStatus: filled from the front
};

class Requests {
 public:
  // `client` outlives this object, which is destroyed when nothing is under way any more.
  Requests(embed::ClientServer& client, bool caller_drives);
  Requests(const Requests&) = delete;
  Requests& operator=(const Requests&) = delete;
  ~Requests();

  // Any thread. False if the target is closing: nothing will be called.
  bool Submit(Target& target, const Wanted& wanted);
  // Waits until nothing of the target is under way; refuses what is submitted from now on. Not on
  // the reactor. False, with nothing changed, if the caller is a callback in the target's Poll.
  bool Close(Target& target);
  // Runs the callbacks of the target's completed polled requests, and returns their number.
  int Poll(Target& target);
  // Where the caller drives: does the client's I/O until `done`, a signal or `limit`. While another
  // thread does it, this only waits a moment.
  void Drive(Duration limit, absl::FunctionRef<bool()> done);
  // The same until the target has a completed request. Poll must follow.
  void DriveForPoll(Target& target, Duration limit);
  // Sends what has been submitted.
  void Flush();
  // On the reactor. For how long the target's oldest request has been in flight, counted from the
  // first of these calls that saw it.
  Duration LongestWait(const Target& target, Instant now);

 private:
  class Request;
  void StartSubmitted();
  void QueueForPoll(Request* request);
  void Return(Request* request);

  embed::ClientServer& client_;
  const bool caller_drives_;
  std::mutex mutex_;  // guards what follows, and the counters of targets
  std::condition_variable idle_;
  std::vector<std::unique_ptr<Request>> all_;
  block::IoQueue spare_;
  block::IoQueue submitted_;  // not empty: StartSubmitted is posted
};

}  // namespace storpool::capi
