// Tells nodes and clients who may read their metrics: when they join, and when that changes.
#pragma once

#include "lib/metadata/leader/context.h"

namespace storpool::metadata {

void SendReaders(const Context& context, const PeerState& peer);
// After every command.
void SendReadersIfChanged(const Context& context, const Command& command);

}  // namespace storpool::metadata
