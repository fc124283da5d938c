// Connections to the other reactors, including those of this node: one for each pair, made by the
// reactor with the lower id, made again with back-off while the map has both.
//
// Invariants: a disk belongs to the node that named it in its hello, and to one only
// (disk_owners.h); replicas hear of each connection's disks before its first message, and of their
// loss before those of its successor. Peers are always read from (design 5.3f): what they send is
// backed by credits.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "lib/link/connection.h"
#include "lib/node/disk_owners.h"
#include "lib/node/services.h"
#include "lib/wire/messages.h"
#include "storpool/v1/control.pb.h"

namespace storpool::node {

class ChainTable;
class Leases;
class PeerLinks;
class Reports;

class Peers {
 public:
  Peers(Services& services, const link::Local& local, env::Network& network, PeerLinks& links,
        ChainTable& chains, Leases& leases, Reports& reports);
  ~Peers();

  // Where nodes and disks are, as metadata or a disk's note says.
  void OnDisks(const DisksSection& section);
  // A connection that another node has made and proved.
  void Adopt(std::unique_ptr<link::Connection> connection);
  // What our hello says has changed.
  void ConnectAnew();
  void Stop();
  // As Heartbeat.heard_nodes.
  uint64_t HeardNodes() const;

 private:
  class Peer;

  Peer& FindOrMake(ReactorId reactor);
  void OnMessage(Peer& peer, link::Connection& connection, wire::Message&& message);

  Services& services_;
  const link::Local& local_;
  env::Network& network_;
  PeerLinks& links_;
  ChainTable& chains_;
  Leases& leases_;
  Reports& reports_;
  bool stopped_ = false;
  std::map<ReactorId, std::unique_ptr<Peer>> peers_;
  DiskOwners owners_;
};

}  // namespace storpool::node
