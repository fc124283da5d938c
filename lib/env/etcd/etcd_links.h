// Which members of an external etcd have no connection to each other. Followers need none until
// they must elect a leader, so only their metrics show it. The destructor waits for the last round.
//
// Invariant: a link counts as broken only while both members answer, and has been so twice in a
// row.
#pragma once

#include <cstdint>
#include <future>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "lib/env/curl/http_client.h"
#include "lib/env/etcd/etcd_options.h"

namespace storpool::env {

// The ids of the members to which the one with these metrics is connected.
std::set<uint64_t> ActivePeersIn(std::string_view metrics);

class EtcdLinks {
 public:
  using Links = std::set<std::pair<uint64_t, uint64_t>>;  // from a member to another, by their ids

  explicit EtcdLinks(const EtcdOptions& options);

  // Takes the answers of the last round and begins the next, unless one is still due.
  void Poll(const std::map<uint64_t, std::string>& addresses);
  const Links& broken() const { return broken_; }
  // As the last round showed it, also of a member that was not asked.
  bool Connects(uint64_t from, uint64_t to) const {
    return active_.contains(from) && active_.at(from).contains(to);
  }
  // The members that gave no metrics twice in a row.
  const std::set<uint64_t>& unknown() const { return unknown_; }

  using ActivePeers = std::optional<std::set<uint64_t>>;  // none: it gives no metrics
  // Any thread; blocks.
  ActivePeers Ask(const std::string& address);

 private:
  const std::string scheme_;
  HttpClient http_;
  std::map<uint64_t, std::future<ActivePeers>> round_;  // They use `http_`.
  std::map<uint64_t, std::set<uint64_t>> active_;
  Links missing_, broken_;
  std::set<uint64_t> silent_, unknown_;
};

}  // namespace storpool::env
