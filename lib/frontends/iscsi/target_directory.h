// Which targets a server has, each with one LUN, 0; and for whom. The owner of the volumes
// implements it.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/frontends/iscsi/chap.h"
#include "lib/frontends/scsi/unit.h"

namespace storpool::iscsi {

// Where a connection has come in.
struct Portal {
  uint16_t group = 1;
  std::string address;  // "10.0.0.9:3260", "[fd00::9]:3260"
};

// Such an address without its port and brackets.
inline std::string IpOf(const std::string& address) {
  const std::string host = address.substr(0, address.rfind(':'));
  return host.starts_with('[') ? host.substr(1, host.size() - 2) : host;
}

struct Visitor {
  std::string initiator;  // as it calls itself; in lower case, as all names
  std::string machine;    // "10.0.0.7", "fd00::7"
  Portal portal;
};

struct Target {
  std::shared_ptr<scsi::Unit> unit;  // nullptr: the initiator is redirected
  std::string elsewhere = "";        // to this portal
};

struct ListedTarget {
  std::string name;
  std::vector<Portal> portals;  // none: the address that the initiator has used
};

class TargetDirectory {
 public:
  virtual ~TargetDirectory() = default;
  // The initiator must authenticate as one of these, if any. An error refuses it, and is logged.
  virtual absl::StatusOr<std::vector<Account>> AccountsOf(const Visitor& visitor) = 0;
  // Before authentication, only a redirect is revealed. kUnavailable: the target may come later;
  // after any other error initiators give up.
  virtual absl::StatusOr<Target> FindTarget(const Visitor& visitor, const std::string& name) = 0;
  virtual std::vector<ListedTarget> ListTargets(const Visitor& visitor) = 0;
};

}  // namespace storpool::iscsi
