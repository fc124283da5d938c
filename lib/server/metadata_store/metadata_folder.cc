#include "lib/server/metadata_store/metadata_folder.h"

#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <system_error>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/posix/durable_file.h"

namespace storpool::embed {
namespace {

// With those above it that are not there. Each is durable when the one above it is; so is one that
// an earlier attempt has made.
absl::Status CreateFolders(const std::string& folder) {
  namespace fs = std::filesystem;
  std::error_code error;
  const fs::path whole = fs::absolute(folder, error).lexically_normal();
  const fs::path last = whole.has_filename() ? whole : whole.parent_path();  // else "a/" ends in ""
  std::vector<fs::path> made = {last};
  for (fs::path above = last.parent_path(); !error && !fs::exists(above, error);) {
    made.push_back(above);
    above = above.parent_path();
  }
  fs::create_directories(last, error);
  if (error) {
    return absl::ErrnoToStatus(error.value(), absl::StrCat("cannot create the directory ", folder));
  }
  for (const fs::path& path : made) SP_RETURN_IF_ERROR(env::SyncDirectoryOf(path));
  return absl::OkStatus();
}

// A store that is being made has another name, so that a half-made one is never taken for whole.
std::string UnfinishedPath(const std::string& folder) { return folder + "/store.unfinished"; }

}  // namespace

std::string ClusterFilePath(const std::string& folder) { return folder + "/cluster"; }
std::string StorePath(const std::string& folder) { return folder + "/store"; }

std::string AbsoluteFolder(const std::string& folder) {
  std::error_code error;
  const std::filesystem::path path = std::filesystem::canonical(folder, error);
  return error ? folder : path.string();
}

FolderSpace SpaceOf(const std::string& folder) {
  std::error_code error;
  const std::filesystem::space_info space = std::filesystem::space(folder, error);
  return error ? FolderSpace() : FolderSpace{space.capacity, space.available};
}

// Ours alone if it is made here. One that is there stays as it is: it may be /srv; what is secret
// in it (the cluster file, the token, the store) has a mode of its own. But who may write in it
// could put something else in their place.
absl::Status MakeFolder(const std::string& folder) {
  using std::filesystem::perms;
  std::error_code error;
  const bool there = std::filesystem::exists(folder, error);
  SP_RETURN_IF_ERROR(CreateFolders(folder));
  if (!there) {
    std::filesystem::permissions(folder, perms::owner_all, error);
  } else {
    const perms mode = std::filesystem::status(folder, error).permissions();
    if (!error && (mode & (perms::group_write | perms::others_write)) != perms::none) {
      return absl::PermissionDeniedError(
          absl::StrCat("other users can write to the directory ", folder,
                       ": specify a new directory, or chmod go-w ", folder));
    }
  }
  if (!error) return absl::OkStatus();
  return absl::ErrnoToStatus(error.value(), absl::StrCat("cannot use the directory ", folder));
}

absl::Status CheckNoStore(const std::string& folder) {
  std::error_code error;
  if (!std::filesystem::exists(StorePath(folder), error)) {
    return absl::ErrnoToStatus(error.value(), "cannot read " + folder);  // OK if it is only absent
  }
  return absl::AlreadyExistsError(absl::StrCat(
      folder,
      " already holds the metadata of a cluster; specify another directory, or remove this one"));
}

// What RocksDB writes in it is readable by all, and the key of the cluster is among it.
bool WasShared(const std::string& folder) {
  return access((folder + "/was-shared").c_str(), F_OK) == 0;
}

absl::Status SetWasShared(const std::string& folder, bool was) {
  if (was == WasShared(folder)) return absl::OkStatus();
  const std::string path = folder + "/was-shared";
  if (was) return env::WriteFileDurably(path, "");
  return unlink(path.c_str()) == 0 ? env::SyncDirectoryOf(path)
                                   : env::FileError(errno, "delete", path);
}

absl::StatusOr<std::string> BeginStore(const std::string& folder) {
  std::error_code error;
  std::string store = UnfinishedPath(folder);
  std::filesystem::remove_all(store, error);
  if (!error) std::filesystem::create_directory(store, error);
  if (!error) std::filesystem::permissions(store, std::filesystem::perms::owner_all, error);
  if (!error) return store;
  return absl::ErrnoToStatus(error.value(), absl::StrCat("cannot write to ", folder));
}

absl::Status FinishStore(const std::string& folder) {
  return env::RenameDurably(UnfinishedPath(folder), StorePath(folder));
}

}  // namespace storpool::embed
