// What the dashboard and Prometheus fetch with GET: each is gathered from several admin commands.
#pragma once

#include <string_view>

#include "lib/env/clock.h"
#include "lib/http/call.h"

namespace storpool::dashboard {

// nullptr for an unknown path. The text of /metrics is a string of JSON.
http::Run AskForSummary(std::string_view path, const env::Clock& clock);

}  // namespace storpool::dashboard
