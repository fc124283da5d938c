// The folder of a metadata daemon: FOLDER/cluster, the cluster file; FOLDER/store, a RocksDB; and
// FOLDER/log where several daemons share their log (metadata_log_file.h).
//
// Invariant: a store is there whole and durable, or not at all. Errors name the folder.
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace storpool::embed {

std::string ClusterFilePath(const std::string& folder);
std::string StorePath(const std::string& folder);

// For commands that are printed: without symbolic links or a trailing slash.
std::string AbsoluteFolder(const std::string& folder);

struct FolderSpace {  // zeros if unknown
  uint64_t file_system_bytes = 0;
  uint64_t free_bytes = 0;
};
FolderSpace SpaceOf(const std::string& folder);

// Makes it, durably, unless it is there. kPermissionDenied if others may write in it.
absl::Status MakeFolder(const std::string& folder);
// kAlreadyExists if it holds a store.
absl::Status CheckNoStore(const std::string& folder);

// FOLDER/was-shared: its daemon runs alone only because it was restored or has moved.
bool WasShared(const std::string& folder);
absl::Status SetWasShared(const std::string& folder, bool was);

// An empty folder in which to make a store, in place of what an earlier attempt has left.
absl::StatusOr<std::string> BeginStore(const std::string& folder);
// What was made there is the store from now on.
absl::Status FinishStore(const std::string& folder);

}  // namespace storpool::embed
