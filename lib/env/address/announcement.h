// Tells the neighbours of an interface that an address is here now. Else those that have talked to
// it before go on sending to the machine that had it, for as long as a minute or more.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "lib/env/address/interface_address.h"

namespace storpool::env {

// By ARP for IPv4 (RFC 5227), by a neighbour advertisement for IPv6 (RFC 4861, 7.2.6). The
// interface has the address. Does not wait. Errors name the interface and the way out;
// kUnimplemented: it is no Ethernet.
absl::Status AnnounceAddress(const InterfaceAddress& address, int interface);

// Asks them whether one has this address, by ARP (RFC 5227) or by a neighbour solicitation, and
// blocks for a third of a second. kAlreadyExists names who has.
absl::Status ProbeAddress(const InterfaceAddress& address, int interface);

// "52:54:00:12:34:56"; empty if the interface has none.
std::string MacOf(int interface);

}  // namespace storpool::env
