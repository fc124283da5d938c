// Channels to metadata daemons, for those who know several: each address is tried on its own, and
// costs no more than it is given.
#pragma once

#include <chrono>
#include <memory>
#include <mutex>
#include <string>

#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/rpc/key.h"

namespace grpc {
class Channel;
}  // namespace grpc

namespace storpool::rpc {

// What has come of the certificate that a channel was shown last. Any thread.
class Verdict {
 public:
  struct Found {
    bool shown = false;
    bool taken = false;
    std::string fault;  // a sentence with the way out; one that is taken may have one, too
  };
  void Set(Found found);
  Found Get() const;

 private:
  mutable std::mutex mutex_;
  Found found_;
};

// Connects when it is first used; what takes longer than `connect_limit`, 100 ms or more, has
// failed. With a key it speaks TLS and nothing else.
std::shared_ptr<grpc::Channel> MakeChannel(
    const std::string& address, Duration connect_limit, const Key& key = {},
    std::shared_ptr<Verdict> verdict = std::make_shared<Verdict>());

// For a channel that is kept: it reconnects every `retry`, and gives each attempt several seconds.
// A connection that comes too late for one call thus serves the next.
std::shared_ptr<grpc::Channel> MakeLastingChannel(
    const std::string& address, Duration retry, const Key& key,
    std::shared_ptr<Verdict> verdict = std::make_shared<Verdict>());

// MakeChannel for callers that can wait: with a key, until it is known whether the other side takes
// TLS. kUnauthenticated says what is wrong with its certificate; kUnavailable: there is no
// connection.
absl::StatusOr<std::shared_ptr<grpc::Channel>> Dial(const std::string& address,
                                                    Duration connect_limit, const Key& key);

// Dial, for commands that follow each other closely: they share one handshake. A connection that
// has lain idle may be broken unnoticed, and is not used again. One thread.
class Redialer {
 public:
  absl::StatusOr<std::shared_ptr<grpc::Channel>> operator()(const std::string& address,
                                                            Duration connect_limit, const Key& key);

 private:
  std::shared_ptr<grpc::Channel> last_;
  std::string address_, word_;  // of that
  std::chrono::steady_clock::time_point used_;
};

// Whether to speak in the clear after TLS has failed so, and `after` so long. A daemon without TLS
// hangs up at once; one that is silent is not waited for twice.
bool TriesClear(const Key& key, const Verdict& verdict, Duration after, Duration connect_limit);

// Whether there is a connection; waits for it, until it is refused or `limit` is over. What was not
// sent into one was not done, and may be sent elsewhere.
bool IsConnected(grpc::Channel& channel, Duration limit);

}  // namespace storpool::rpc
