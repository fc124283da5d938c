// The steps of setup that need the host's running daemons. Each blocks, for two minutes at most.
//
// Invariant: a disk that is in a placement group stays there.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/host/daemons.h"

namespace storpool::host {

using DisksByGroup = std::map<std::string, std::vector<uint32_t>>;

// The groups for the disks of `node`: that of their class, and "default". To keep reads evenly
// fast, "default" holds either flash or hard disks, unless it needs this node to span three hosts,
// or this node's site to span up to three sites.
DisksByGroup GroupsForNode(const DiskListAnswer& list, const HostListAnswer& hosts, uint32_t node);
// A line if the node's disks are of another kind than the rest of "default", or not in it; or "".
std::string DescribeDefaultGroup(const DiskListAnswer& list, const HostListAnswer& hosts,
                                 uint32_t node);
// Adds the disks to their groups, except those for which `is_left_out`, if given, is true.
absl::Status PlaceInGroups(rpc::AdminClient& admin, DisksByGroup groups,
                           const std::function<bool(uint32_t disk)>& is_left_out = nullptr);

class Activation {
 public:
  // `config` and `daemons` outlive it.
  Activation(const HostLayout& layout, const HostConfig& config, HostDaemons& daemons)
      : Activation(ConnectAsHost(layout, config), config, daemons) {}
  Activation(std::shared_ptr<rpc::AdminClient> admin, const HostConfig& config,
             HostDaemons& daemons)
      : config_(config), daemons_(daemons), admin_(std::move(admin)) {}

  absl::Status AwaitDaemons();
  absl::Status SetRack(const std::string& rack);
  absl::Status SetSite(const std::string& site);
  absl::Status SetAddress(const std::string& address);
  // For a rebuild: no host could join meanwhile, and each that joins gets the newest secret.
  absl::Status EndRotation();
  struct Replacing {
    bool is_asked = false;  // otherwise a lost disk that is still needed just stays
    bool force = false;
    bool resumes = false;  // an interrupted join
  };
  // Also forgets the disks of a host that this one has replaced.
  absl::Status PlaceDisks(const Replacing& replacing);
  absl::Status AwaitMetadata();

 private:
  // What metadata has to say about this host, or else about anything.
  std::string FindReason();
  // Repeats the request until its answer meets the condition.
  template <class Request>
  absl::StatusOr<api::AnswerOf<Request>> Await(
      const std::string& what, const std::function<bool(const api::AnswerOf<Request>&)>& condition);

  const HostConfig& config_;
  HostDaemons& daemons_;
  const std::shared_ptr<rpc::AdminClient> admin_;
};

}  // namespace storpool::host
