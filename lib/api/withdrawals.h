// Holds back the answer to a change that withdraws access, until most nodes with disks have the
// change in their metadata copy (design 6.13). The state decides which changes these are.
//
// Invariants: the change is in effect before the wait, and the wait never turns it into an error.
// Nodes that are known to be down are not waited for.
#pragma once

#include <cstdint>
#include <memory>

#include "absl/functional/any_invocable.h"
#include "lib/api/commands.h"
#include "lib/env/clock.h"

namespace storpool::metadata {
class Leader;
}  // namespace storpool::metadata

namespace storpool::api {

// Calls `then` once most nodes have this version of the state, sealed under the newest secret, or
// cannot get it within `timeout`. At once below feature level 6.
void AwaitCopies(metadata::Leader& leader, const env::Clock& clock, uint64_t version,
                 Duration timeout, absl::AnyInvocable<void()> then);

// To be called before the request's handler, which ends with what this returns. If the wait is in
// vain, `answer` gets a warning.
Commands::Ended AfterWithdrawals(metadata::Leader& leader, const env::Clock& clock,
                                 const AdminMethod& method, const metadata::Caller& caller,
                                 std::shared_ptr<google::protobuf::Message> answer,
                                 Commands::Ended ended);

}  // namespace storpool::api
