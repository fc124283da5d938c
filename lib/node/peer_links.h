// The connections with other reactors, by reactor and by disk, and which reactor has which disk.
// Peers keeps it.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <vector>

#include "lib/base/limits.h"
#include "lib/link/connection.h"
#include "lib/node/reactor_id.h"
#include "lib/wire/messages.h"

namespace storpool::node {

class NoticeBatcher;

class PeerLinks {
 public:
  PeerLinks() : by_disk_(kDiskIdMax + 1, nullptr), reactor_of_disk_(kDiskIdMax + 1) {}

  // A connection stays until its node and its disks are removed.
  void Add(ReactorId reactor, link::Connection& connection) { by_reactor_[reactor] = &connection; }
  void Remove(ReactorId reactor) { by_reactor_.erase(reactor); }
  // The other side has proved to be this disk.
  void Add(DiskId disk, link::Connection& connection, NoticeBatcher& batcher) {
    batchers_[disk.value()] = &batcher;
    by_disk_[disk.value()] = &connection;
    reactor_of_disk_[disk.value()] = ReactorId::Of(connection.peer());
  }
  // False if it is connected through another one by now.
  bool Remove(DiskId disk, const link::Connection& connection) {
    if (by_disk_[disk.value()] != &connection) return false;
    by_disk_[disk.value()] = nullptr;
    return true;
  }
  // As the map says; a connected node has said itself what it has.
  void Learn(DiskId disk, ReactorId reactor) {
    if (by_disk_[disk.value()] == nullptr) reactor_of_disk_[disk.value()] = reactor;
  }

  // nullptr if there is none.
  link::Connection* Find(DiskId disk) const {
    return disk.value() <= kDiskIdMax ? by_disk_[disk.value()] : nullptr;
  }
  link::Connection* Find(ReactorId reactor) const {
    const auto it = by_reactor_.find(reactor);
    return it != by_reactor_.end() && it->second->ready() ? it->second : nullptr;
  }
  // Of a disk that has a connection.
  NoticeBatcher& BatcherOf(DiskId disk) const { return *batchers_[disk.value()]; }
  const std::map<ReactorId, link::Connection*>& all() const { return by_reactor_; }
  // Of a disk of another node.
  std::optional<ReactorId> ReactorOf(DiskId disk) const {
    return disk.value() <= kDiskIdMax ? reactor_of_disk_[disk.value()] : std::nullopt;
  }

 private:
  std::map<ReactorId, link::Connection*> by_reactor_;
  std::vector<link::Connection*> by_disk_;  // [disk]; nullptr
  std::vector<std::optional<ReactorId>> reactor_of_disk_;
  std::array<NoticeBatcher*, kDiskIdMax + 1> batchers_ = {};
};

}  // namespace storpool::node
