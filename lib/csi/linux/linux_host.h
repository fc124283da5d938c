// This machine for the node service: the client's socket, mounts, programs. Needs root, and Linux
// 5.12.
//
// Always holds: a bind that is to be read only is so before anybody sees it, in every namespace.
#pragma once

#include <memory>
#include <string>

#include "lib/csi/host.h"

namespace storpool::csi {

// `scratch`: as for HoldDevice.
std::unique_ptr<Host> MakeLinuxHost(const std::string& client_socket, const std::string& scratch);

}  // namespace storpool::csi
