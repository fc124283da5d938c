// Restricted hosts: their tokens, and their revocation (docs/internals/restricted-hosts.md).
//
// Invariants: a serial is a version of the state, so none is used twice, even after a restore. A
// client's minimum serial never falls, and a host whose serial is below it is revoked.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "lib/metadata/state/core/outcome.h"
#include "lib/metadata/state/core/records.h"

namespace storpool::metadata {

// Both: nullptr if there is none. The host may be revoked.
const Host* RestrictedHostOfClient(const Records& r, uint32_t client);
const Host* RestrictedHostOfToken(const Records& r, const std::string& digest);

uint64_t MinSerialOf(const Records& r, uint32_t client);
bool IsRevoked(const Records& r, const Host& host);
absl::Status CheckNotRevoked(const Records& r, uint32_t client);

// The client id that an existing host keeps when it gets a new token, or why it cannot get one.
absl::StatusOr<uint32_t> ClientToRestrict(const Records& r, const std::string& name);
// The host's record after the join, without its serial.
absl::StatusOr<Host> PlanRestrictedJoin(const Records& r, const RestrictedJoinRequest& request);

// A process with the cluster secret has serial 0.
absl::Status CheckSerial(const Records& r, const ClientJoined& joined, uint32_t id,
                         bool is_new_life);
// Of a host that is removed or forgotten.
void RevokeKey(Records& r, const Host& host, Outcome& out);

}  // namespace storpool::metadata
