// `metadata backup` and `metadata restore` for the store of a simulated daemon. Neither may fail.
#pragma once

#include <string>
#include <string_view>

#include "lib/base/check.h"
#include "lib/env/memory/memory_key_value.h"
#include "lib/metadata/state/restore/backup.h"

namespace storpool::sim {

inline std::string BackupOf(const env::KeyValueStore& store) {
  std::string backup;
  SP_CHECK(metadata::Backup(store, [&backup](std::string_view piece) { backup += piece; }).ok());
  return backup;
}

inline env::MemoryKeyValueStore RestoredFrom(const std::string& backup, bool backup_only = false) {
  env::MemoryKeyValueStore state;
  const auto from = backup_only ? metadata::ContinueFrom::kBackup : metadata::ContinueFrom::kNewest;
  SP_CHECK(metadata::Restore(backup, state, from).ok());
  return state;
}

}  // namespace storpool::sim
