// Answers metadata's queries for the blocks written in a set of layers (design 9.10). The index is
// scanned in small steps, so that client requests are not delayed.
//
// Invariant: an answer is complete. The query is refused unless each disk remains the named tail in
// the named epoch throughout the scan.
#pragma once

#include <deque>
#include <map>

#include "lib/chunkstore/chunk_store.h"
#include "lib/env/reactor.h"
#include "lib/model/line.h"
#include "lib/node/services.h"
#include "storpool/v1/control.pb.h"

namespace storpool::node {

class ChainTable;
class Lines;
class Reports;

class ChangedBlocks {
 public:
  ChangedBlocks(Services& services, const ChainTable& chains, Lines& lines, Reports& reports);

  void OnOrder(const MarksOrder& order);
  void Stop() { timer_.Stop(); }

 private:
  struct Search {
    MarksOrder order;
    Instant until;                                    // then nobody waits for it any more
    std::map<DiskId, chunkstore::LayerCounter> left;  // each has a line once it has begun
    MarksAnswer answer;
  };

  void OnTurn();
  // Returns how long there is no use in going on.
  Duration GoOn(Search& search);
  // nullptr: it has not come yet.
  const model::Line* LineOf(const MarksOrder& order) const;

  Services& services_;
  const ChainTable& chains_;
  Lines& lines_;
  Reports& reports_;
  std::deque<Search> searches_;
  env::Timer timer_;
};

}  // namespace storpool::node
