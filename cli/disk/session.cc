#include "cli/disk/session.h"

#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/size.h"

namespace storpool::cli {

DiskSession::DiskSession(bool prints_json, std::string key)
    : OfflineDisks(std::move(key), "; --key=SOURCE names a key"), prints_json_(prints_json) {}

std::vector<offline::OfflineDisk*> DiskSession::RecoverAll(const std::vector<std::string>& paths) {
  std::vector<offline::OfflineDisk*> disks;
  for (const std::string& path : paths) {
    const absl::StatusOr<offline::OfflineDisk*> disk = Open(path);
    const absl::Status status = disk.ok() ? (*disk)->Recover() : disk.status();
    if (status.ok()) {
      disks.push_back(*disk);
    } else {
      Complain(absl::UnknownError(absl::StrCat(path, " is left out: ", status.message())));
    }
  }
  return disks;
}

offline::Progress DiskSession::ProgressOf(const std::string& what) {
  const bool is_terminal = isatty(STDERR_FILENO) == 1;
  const Duration every = is_terminal ? Duration::Millis(250) : Duration::Seconds(10);
  return [this, what, is_terminal, every, next = reactor().Now() + every](uint64_t done,
                                                                          uint64_t all) mutable {
    if (reactor().Now() < next) return;
    next = reactor().Now() + every;
    ClearProgress();
    std::cerr << what << ": " << FormatSize(done) << " of " << FormatSize(std::max(done, all))
              << (is_terminal ? "" : "\n") << std::flush;
    shows_progress_ = is_terminal;
  };
}

void DiskSession::ClearProgress() {
  if (std::exchange(shows_progress_, false)) std::cerr << "\r\033[K" << std::flush;
}

void DiskSession::Print(const json::Json& data, const std::string& text) {
  ClearProgress();
  std::cout << (prints_json_ ? json::JsonText(data) + "\n" : text);
}

DiskExit DiskSession::Complain(const absl::Status& why, DiskExit code) {
  ClearProgress();
  std::cerr << "storpool_disk: " << why.message() << "\n";
  return code;
}

}  // namespace storpool::cli
