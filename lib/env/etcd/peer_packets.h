// Finds out whether full-sized packets pass to the peer port of an etcd member, and back. Followers
// send each other only small ones until they elect a leader. The destructor waits for the last try.
//
// Invariant: one request is under way at most, on a thread of its own. Only silence counts, so a
// host without libcurl finds nothing.
#pragma once

#include <future>
#include <string>

#include "lib/base/types.h"
#include "lib/env/curl/http_client.h"
#include "lib/env/etcd/etcd_options.h"

namespace storpool::env {

class PeerPackets {
 public:
  PeerPackets(const EtcdOptions& options, const std::string& peer_url);

  // Takes the result of the last request, and begins another if one is due.
  void Try(Instant now);
  // Two requests in a row had no answer in time.
  bool are_lost() const { return failures_ >= 2; }

 private:
  bool IsAnswered();

  const std::string url_;
  HttpClient http_;
  int failures_ = 0;
  Instant due_;
  std::future<bool> is_answered_;  // It uses `http_`.
};

}  // namespace storpool::env
