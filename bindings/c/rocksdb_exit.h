// Keeps RocksDB's static objects from harming the host program when it exits.
#pragma once

namespace storpool::capi {

// Called once a database is open.
void WatchForExit();

// Whether exit() is about to destroy those objects. From then on a database cannot be closed, and
// its next start recovers it as after a crash.
bool IsExiting();

}  // namespace storpool::capi
