// Peers that metadata hears, and that do not hear each other (design 6.7): fed with what they say
// of each other and with the time.
//
// Invariants: a complaint counts only while metadata itself hears whom it is about; else that one
// is silent, which is for detection.h. A link is bad until nobody has complained for a while, and
// for twice as long each time that it goes bad again soon: one that comes and goes would otherwise
// let requests wait each time. Links of clients that were repaired together become good together.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/types.h"
#include "lib/metadata/leader/live/chain_company.h"

namespace storpool::metadata {

class BadLinks {
 public:
  // True if this is news.
  bool NodeComplains(uint32_t node, uint32_t about, Instant now, const std::string& error = "");
  bool ClientComplains(uint32_t client, uint32_t about, Instant now, const std::string& error = "");
  // Called every tick.
  void ForgetOld(Instant now);

  // Nodes that do not hear each other, the lower id first.
  std::set<NodePair> nodes() const;
  // By client: nodes that it does not hear.
  std::map<uint32_t, std::set<uint32_t>> clients() const;
  bool AreApart(uint32_t node, uint32_t other) const;
  // The last complaint about a bad link: "node 1 cannot reach node 2: ERROR".
  const std::string& ComplaintOf(const NodePair& nodes) const { return nodes_.at(nodes).complaint; }
  const std::string& ComplaintOf(uint32_t client, uint32_t node) const {
    return clients_.at({client, node}).complaint;
  }
  Instant BadSince(const NodePair& nodes) const { return nodes_.at(nodes).bad_since; }
  Instant BadSince(uint32_t client, uint32_t node) const {
    return clients_.at({client, node}).bad_since;
  }

 private:
  struct Link {
    Instant bad_since;
    Instant last_complaint;
    Duration lasts;  // without another complaint
    bool bad = false;
    std::string complaint;
  };
  // Returns whether it was good before.
  static bool Complain(Link& link, std::string complaint, Instant now);

  std::map<NodePair, Link> nodes_;
  std::map<std::pair<uint32_t, uint32_t>, Link> clients_;  // client, node
};

}  // namespace storpool::metadata
