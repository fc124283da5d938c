// The gRPC headers that our programs exchange.
#pragma once

#include <grpcpp/support/string_ref.h>

#include <map>
#include <string>

namespace storpool::rpc {

// Seconds since 1970, both ways, when a node or client connects. It also shows support for TLS.
inline constexpr char kTimeHeader[] = "storpool-time";
// A metadata::Visitor, from the daemon that forwards a command.
inline constexpr char kVisitorHeader[] = "storpool-visitor-bin";
// For a caller without credentials: the cluster's uuid, and where this daemon has the cluster file.
inline constexpr char kClusterHeader[] = "storpool-cluster-bin";
inline constexpr char kClusterFileHeader[] = "storpool-cluster-file-bin";
// After an answer of one of several metadata daemons: all their addresses, separated by spaces.
inline constexpr char kAddressesHeader[] = "storpool-addresses-bin";
// After an answer of a leader that has no quorum: another one may know better.
inline constexpr char kUnconfirmedHeader[] = "storpool-unconfirmed";
// The same for every attempt at one change (lib/api/repeats.h).
inline constexpr char kRequestIdHeader[] = "storpool-request-id";

using Headers = std::multimap<grpc::string_ref, grpc::string_ref>;

// Empty if there is none.
std::string HeaderOf(const Headers& headers, const char* name);

// The value of kTimeHeader.
std::string TimeHere();
// A warning if the time in the headers of `who` is an hour or more from this machine's.
std::string ClockWarning(const std::string& who, const Headers& headers);

}  // namespace storpool::rpc
