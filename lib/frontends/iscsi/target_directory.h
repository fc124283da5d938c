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
  std::string initiator;  // by his own word; in lower case, as all names
  std::string machine;    // "10.0.0.7", "fd00::7"
  Portal portal;
};

struct Target {
  std::shared_ptr<scsi::Unit> unit;  // nullptr: he is sent on,
  std::string elsewhere = "";        // to this portal
};

struct ListedTarget {
  std::string name;
  std::vector<Portal> portals;  // none: he is to stay at the address that he has used
};

class TargetDirectory {
 public:
  virtual ~TargetDirectory() = default;
  // He has to prove one of these; none: nothing. An error keeps him out, and is for the log.
  virtual absl::StatusOr<std::vector<Account>> AccountsOf(const Visitor& visitor) = 0;
  // Until he has, he is told nothing of it but where he is sent on. kUnavailable: it may come;
  // after any other error initiators give up.
  virtual absl::StatusOr<Target> FindTarget(const Visitor& visitor, const std::string& name) = 0;
  virtual std::vector<ListedTarget> ListTargets(const Visitor& visitor) = 0;
};

}  // namespace storpool::iscsi
