// Watches the directory whose files and block devices are a node's disks.
//
// Invariant: after the first listing, the directory is never read on the reactor. Reactor thread
// only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "lib/env/log_sink.h"
#include "lib/env/posix/background_call.h"
#include "lib/env/reactor.h"

namespace storpool::embed {

class DiskFolder {
 public:
  using OnChange = std::function<void(const std::string& path, bool is_present)>;

  DiskFolder(env::Reactor& reactor, env::LogSink& log, std::string folder);

  // The entries that it has now. Blocks.
  std::vector<std::string> ListFirst();
  // Reports what changes after ListFirst.
  void Watch(OnChange on_change);

 private:
  // The device and inode of each path: another drive may get the name of one that is gone.
  using Entries = std::map<std::string, std::pair<uint64_t, uint64_t>>;
  struct Listing {
    Entries entries;
    std::error_code error;
  };

  // Blocks. Skips new files that were modified at about `now_seconds`.
  static Listing ListFolder(const std::string& folder, const Entries& known,
                            std::optional<int64_t> now_seconds);
  // The known entries if the directory is unreadable, which is no reason to release a disk.
  Entries EntriesOf(const Listing& listing);
  void Poll();

  env::Reactor& reactor_;
  env::LogSink& log_;
  const std::string folder_;
  OnChange on_change_;
  Entries entries_;
  std::optional<env::BackgroundCall<Listing>> listing_;
  std::error_code folder_error_;  // of the last listing
  env::Timer poll_;
};

}  // namespace storpool::embed
