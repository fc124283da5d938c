// Lets a command outlast the moment in which a node or client reconnects to metadata, as all do at
// the retirement of a secret and under a new leader.
//
// Invariants: a command waits only for peers that it still needs, and only until kReconnectTime
// after their connection ended. In restore mode, commands that end or confirm it also wait a
// while for the reports of the nodes that are up. A command that changes the log runs once.
#pragma once

#include <cstdint>
#include <functional>

#include "lib/api/commands.h"
#include "lib/base/types.h"
#include "lib/env/clock.h"

namespace storpool::metadata {
class Leader;
}  // namespace storpool::metadata

namespace storpool::api {

// Peers try to connect at least once a second.
inline constexpr Duration kReconnectTime = Duration::Seconds(5);

// Whether its connection has just ended, or this leader has just begun, and it may be back soon.
bool IsNodeReconnecting(const metadata::Leader& leader, const env::Clock& clock, uint32_t id);

using CommandHandler = std::function<void(const google::protobuf::Message&, Commands::Ended)>;

// Calls `handler` once no peer that the request needs is reconnecting; usually at once. Calls it
// again if a connection that ended meanwhile may have lost its question or order.
void RunAcrossReconnects(metadata::Leader& leader, const env::Clock& clock,
                         const google::protobuf::Message& request, const metadata::Caller& caller,
                         const CommandHandler& handler, Commands::Ended ended);

}  // namespace storpool::api
