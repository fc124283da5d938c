// Read leases of this node with the others (design 5.4): who is asked for promises and when, and
// how replicas see them.
//
// Invariant: others are asked only while a disk of this node is the tail of an open chain in which
// they serve, and only while there are reads: an idle node wakes nobody. Where the clock may stand
// still nobody is ever asked, and all reads are answered by confirmation. An answer counts only
// after every chain that it names has been told (R1).
#pragma once

#include <map>
#include <optional>
#include <set>

#include "lib/chain/promises.h"
#include "lib/node/services.h"
#include "lib/wire/messages.h"

namespace storpool::node {

class ChainTable;
class PeerLinks;

class Leases : public chain::LeaseView {
 public:
  Leases(Services& services, ChainTable& chains, const PeerLinks& links,
         bool clock_may_stand_still);

  Instant CoveredUntil(DiskId member) const override;
  Epoch NamedAgainst(ChainId chain) const override { return holder_.NamedAgainst(chain); }
  Instant PromisedUntil(DiskId tail) const override;
  Duration LongestLease() const override;

  void NameAgainst(DiskId tail, ChainId chain, Epoch epoch);
  // A replica's config has changed: the peers to ask may be others.
  void OnConfig(ChainId chain, Epoch adopted) {
    holder_.Adopted(chain, adopted);
    refresh_.StartIn(Duration());
  }
  // A client asks a tail of this node: promises are worth asking for, now and for a while.
  void OnRead();

  void OnPeerReady() { Refresh(); }
  // To be called before `disk` is disconnected.
  void OnDiskLeaving(DiskId disk) { last_cover_[disk] = CoveredUntil(disk); }
  wire::PromiseAnswer OnRequest(ReactorId reactor, const wire::PromiseRequest& request);
  void OnAnswer(ReactorId reactor, const wire::PromiseAnswer& answer);

 private:
  static chain::ReactorKey Key(ReactorId reactor) {
    return reactor.node.value() | reactor.index << 16;
  }
  std::optional<ReactorId> ReactorOf(DiskId disk) const;
  void Refresh();
  void AskDue();

  Services& services_;
  ChainTable& chains_;
  const PeerLinks& links_;
  const bool clock_may_stand_still_;
  chain::PromiseHolder holder_;
  chain::PromiseGranter granter_;
  std::set<ReactorId> asked_;
  std::map<DiskId, Instant> last_cover_;  // when each disk was last disconnected
  Instant wanted_until_;                  // nobody is asked later than this
  env::Timer refresh_;
  env::Timer ask_;
};

}  // namespace storpool::node
