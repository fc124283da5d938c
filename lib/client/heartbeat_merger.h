// Combines what the reactors of a client report, so that metadata and metrics see one client.
//
// Invariants: a version of the attachments is confirmed only once every reactor acts on it. While
// one reactor stalls, no heartbeat is sent, and metadata takes the whole client for silent.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "storpool/v1/control.pb.h"

namespace storpool::client {

class HeartbeatMerger {
 public:
  explicit HeartbeatMerger(size_t reactors) : reports_(reactors) {}

  // Returns the client's heartbeat if one is due.
  std::optional<Heartbeat> Add(size_t reactor, const Heartbeat& heartbeat);

 private:
  struct Report {
    Heartbeat last;
    bool is_fresh = false;             // `last` has not been merged yet
    std::optional<Activity> activity;  // likewise; not every heartbeat has one
    Delays delays;                     // of all heartbeats that have not been merged yet
  };

  void TakeActivities(Heartbeat& merged);

  std::vector<Report> reports_;
  uint64_t number_ = 0;
  uint64_t confirmed_version_ = 0;
};

// Adds the figures of another reactor.
void MergeFigures(const ClientFigures& more, ClientFigures& all);

// For messages that have the field `oldest_request`.
template <class Message>
void KeepOldestRequest(const Message& more, Message& all) {
  if (more.has_oldest_request() &&
      more.oldest_request().age_ms() >= all.oldest_request().age_ms()) {
    *all.mutable_oldest_request() = more.oldest_request();
  }
}

}  // namespace storpool::client
