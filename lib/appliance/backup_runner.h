// The work of storpool_bridge inside an appliance, and the files of its locations.
#pragma once

#include <condition_variable>
#include <map>
#include <mutex>
#include <string>
#include <thread>

#include "absl/status/statusor.h"
#include "lib/embed/client_server.h"

namespace storpool::appliance {

// Runs a bridge, and starts another whenever that has lost its lease.
class BackupRunner {
 public:
  BackupRunner(embed::ClientServerOptions client, std::string locations);
  ~BackupRunner();

 private:
  void Run(embed::ClientServerOptions client, const std::string& locations);

  std::mutex mutex_;  // guards the two below
  bool is_closing_ = false;
  bool is_refused_ = false;
  std::condition_variable changed_;
  std::thread thread_;
};

// Writes DIRECTORY/NAME.conf if it differs and the location can be read with it; returns whether it
// did. Empty values are left out.
absl::StatusOr<bool> SaveLocationFile(const std::string& directory, const std::string& name,
                                      const std::map<std::string, std::string>& settings);

}  // namespace storpool::appliance
