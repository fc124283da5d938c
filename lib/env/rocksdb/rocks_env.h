// The threads and the diagnostic log of one database, in place of RocksDB's defaults, which can
// crash the host process:
// - The default thread pools never end. A later child of fork() lacks their threads, so it never
//   compacts, and crashes when it joins them at exit.
// - The default log fails an assertion on the first line after a write error, as on a full disk.
#pragma once

#include <rocksdb/env.h>

#include <memory>

namespace storpool::env {

// Must outlive its database.
std::unique_ptr<rocksdb::Env> NewRocksEnv();

}  // namespace storpool::env
