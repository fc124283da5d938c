// Nodes and clients as callers see them.
#pragma once

#include "lib/metadata/leader/live/live_view.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::api {

Service Shown(const Node& node, const metadata::State& state, const metadata::LiveView& live);
Service Shown(const metadata::ClientRecord& client, const metadata::LiveView& live);

}  // namespace storpool::api
