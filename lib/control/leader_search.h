// Which metadata daemon a node or client tries next, until it has found the one that leads: the
// addresses of its list in turn, and those that daemons name.
//
// What always holds: a round tries each address once, and there is a pause between two rounds, a
// tenth of the time without a leader, so that neither daemons that name each other nor a long
// outage keep anybody busy. A leader of a lower term than was seen before is none.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lib/base/types.h"

namespace storpool::control {

// `learned`, then those of `configured` that are not among them.
std::vector<std::string> MergeAddresses(std::vector<std::string> learned,
                                        const std::vector<std::string>& configured);

class LeaderSearch {
 public:
  struct Try {
    std::string address;
    Duration pause;  // before it
    // For the connection: a machine that is gone may not hold up the search, nor a slow one be
    // left out for ever.
    Duration connect_limit;
  };

  // `addresses` ("host:port") is not empty.
  LeaderSearch(std::vector<std::string> addresses, Instant now);

  // Likewise not empty. The current round continues.
  void SetAddresses(std::vector<std::string> addresses) { addresses_ = std::move(addresses); }

  const std::vector<std::string>& addresses() const { return addresses_; }

  // When the last one has failed, does not lead, or is lost.
  Try Next(Instant now);

  // The last one does not lead, and says who does; empty: it does not know.
  void OnNamed(std::string leader_address) { named_ = std::move(leader_address); }
  // The last one leads in `term`: false if a later one was seen.
  bool OnTerm(uint64_t term);
  // It was found, and is gone.
  void OnLost(Instant now);

  // Whether there is anybody to go to from the last one.
  bool HasOthers() const;

 private:
  bool Tried(const std::string& address) const;
  // Of the list, one that this round has not tried; empty: there is none.
  std::string Untried();

  std::vector<std::string> addresses_;
  size_t next_ = 0;                 // of the list
  std::string named_;               // by the last one
  std::vector<std::string> tried_;  // in this round, the last one behind
  Instant since_;                   // nobody is known to lead
  uint64_t highest_term_ = 0;
};

}  // namespace storpool::control
