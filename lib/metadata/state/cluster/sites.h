// Sites (design 6.19): groups of hosts that fail, or lose their connection to the others, together.
//
// Invariant: a cluster has no sites or at least two. Named sites take effect only when every host
// with a disk in a placement group has one, so naming them host by host moves no data early.
// Without those, two such hosts with a witness count as a site each.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "lib/env/replicated_log.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// A site is identified by what people call it: "site a", or "host h1".
class Sites {
 public:
  Sites() = default;
  explicit Sites(const Records& r);

  const std::set<std::string>& all() const { return all_; }
  bool empty() const { return all_.empty(); }
  bool are_named() const { return are_named_; }
  // Empty for what is in none.
  std::string OfHost(std::string_view host) const;
  std::string OfNode(uint32_t node) const;

 private:
  std::set<std::string> all_;
  bool are_named_ = false;
  std::map<std::string, std::string, std::less<>> of_host_;
  std::map<uint32_t, std::string> of_node_;
};

// Those with a disk in a placement group. A node that reports no host counts as "node ID".
std::set<std::string> StorageHosts(const Records& r);
// nullptr if there is none, or it is being removed.
const Host* FindWitness(const Records& r);
bool IsWitness(const Records& r, std::string_view host);

absl::Status CheckNoOtherWitness(const Records& r, const std::string& host);
absl::Status CheckSiteName(const std::string& name);
// Refuses to let a host store data without a site while named sites are in effect.
absl::Status CheckHasSite(const Records& r, const std::string& host, const Finding::Remedy& advice);

// A leader can serve only the copies that it reaches. So a witness never leads. Until the leader
// hands over by itself (level 6), a daemon also takes the lead if its site has the only current
// copy of some chain and the leader's site of none.
env::LeadClaim ClaimToLead(const Records& r, std::string_view host, std::string_view leader_host);

}  // namespace storpool::metadata
