#include "lib/host/metadata_directory.h"

#include <filesystem>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/posix/durable_file.h"
#include "lib/host/layout.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::host {

bool HasStore(const std::string& folder) { return !embed::CheckNoStore(folder).ok(); }

absl::Status SetFolderAside(const std::string& folder) {
  std::string aside;
  for (int number = 1; aside.empty() || PathExists(aside); ++number) {
    aside = absl::StrCat(folder, ".former", number);
  }
  return env::RenameDurably(folder, aside);
}

absl::Status ReplaceFolder(const std::string& folder,
                           const std::function<absl::Status(const std::string& restored)>& fill) {
  const std::string restored = RestoredFolder(folder);
  if (fill) {
    std::error_code ignored;  // What remains makes the next call fail.
    std::filesystem::remove_all(restored, ignored);
    SP_RETURN_IF_ERROR(fill(restored));
  }
  if (PathExists(folder)) SP_RETURN_IF_ERROR(SetFolderAside(folder));
  return env::RenameDurably(restored, folder);
}

}  // namespace storpool::host
