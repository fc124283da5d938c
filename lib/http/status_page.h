// What metadata serves for monitoring: the dashboard at /, its data, and /metrics.
//
// Always holds: it asks, and changes nothing; the page loads nothing from elsewhere.
#pragma once

#include "lib/api/commands.h"
#include "lib/env/reactor.h"
#include "lib/http/message.h"
#include "lib/metadata/leader/core/caller.h"

namespace storpool::http {

// Answers once, from any thread. `commands` are asked on `reactor`, as `caller`.
void ServeStatusPage(const Head& head, metadata::Caller caller, env::Reactor& reactor,
                     api::Commands& commands, Reply reply);

}  // namespace storpool::http
