// The hosts in addresses such as "10.0.0.1:7480", "[fd00::1]:7480" and "host1:7480".
#pragma once

#include <string>
#include <vector>

namespace storpool::env {

// Without port and brackets.
std::string HostOf(const std::string& address);
// Whether it is an IP address, not a name.
bool IsIpAddress(const std::string& host);

// Of this machine, as hostname prints it.
std::string NameHere();
// Of all interfaces of this machine.
std::vector<std::string> AddressesHere();
// The addresses of a name, IPv6 in brackets; none if nobody knows it. May block.
std::vector<std::string> LookUp(const std::string& host);

}  // namespace storpool::env
