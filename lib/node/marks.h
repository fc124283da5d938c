// Which blocks have an entry in some layers, for metadata (design 9.10): the tails that it names
// look through their index, a piece a turn, so that requests do not wait.
//
// Invariant: an answer is whole. A disk that is not the named tail in the named epoch, from the
// first piece to the last, makes it a refusal.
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

class Marks {
 public:
  Marks(Services& services, const ChainTable& chains, Lines& lines, Reports& reports);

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
