// The addresses of this machine's interfaces, by netlink. Calls block.
//
// Always holds: what HoldAddress puts on an interface lasts for kAddressLifetime, unless it is
// called again. By that an address is known as one of ours, whichever process put it there: one
// that lasts longer was configured by somebody else, and is neither changed nor taken away.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/env/address/interface_address.h"

namespace storpool::env {

// The number of the interface that has the address now. Errors name the address and the way out:
// kNotFound, no interface has its network, or there is none of its name; kAlreadyExists, somebody
// else has put it on this machine; kPermissionDenied.
absl::StatusOr<int> HoldAddress(const InterfaceAddress& address);

struct AddressHome {
  int interface = 0;
  std::string name;
  bool is_configured = false;  // there by somebody else
};
// Where it is, or would be put. kNotFound as above.
absl::StatusOr<AddressHome> FindHome(const InterfaceAddress& address);

// The errors of HoldAddress, but for kNotFound: then it is not there, which is well.
absl::Status ReleaseAddress(const InterfaceAddress& address);

}  // namespace storpool::env
