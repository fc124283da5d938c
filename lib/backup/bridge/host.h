// All that the bridge needs from the process that it runs in. Calls block.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "google/protobuf/message.h"
#include "lib/backup/repository/image.h"
#include "lib/backup/repository/object_store.h"
#include "lib/env/clock.h"
#include "lib/env/entropy.h"
#include "lib/env/log_sink.h"

namespace storpool::backup {

// What the bridge's file says about a location. Only `url` ever leaves the process.
struct LocationSettings {
  std::string url;
  std::string key = "";  // of the repository; empty: no encryption
  std::string access_key_id = "";
  std::string secret_access_key = "";
  std::string session_token = "";
  std::string region = "";
  std::string ca_file = "";
  std::string proxy = "";
  int64_t min_age_seconds = 0;  // younger backups are never deleted
  int64_t poll_seconds = 30;

  bool operator==(const LocationSettings&) const = default;
};

class Host {
 public:
  // Of the client through which the bridge reads and writes volumes.
  struct Identity {
    std::string name;  // unique to this process
    uint32_t client = 0;
    uint64_t lease = 0;
    std::string cluster;  // uuid
  };

  virtual ~Host() = default;

  virtual const Identity& identity() const = 0;
  virtual const env::Clock& clock() const = 0;
  virtual env::Entropy& entropy() = 0;
  virtual env::LogSink& log() = 0;

  // An admin command. Each of these fails with kCancelled once the process is stopping.
  virtual absl::Status Ask(const google::protobuf::Message& request,
                           google::protobuf::Message& answer) = 0;
  virtual absl::StatusOr<std::string> CopyOfMetadata() = 0;
  // On a volume or snapshot that is attached to the client.
  virtual absl::Status Perform(const std::string& global_id,
                               const std::vector<Transfer>& transfers) = 0;
  virtual absl::Status Sleep(Duration time) = 0;

  virtual absl::StatusOr<LocationSettings> ReadSettings(const std::string& key) = 0;
  virtual absl::StatusOr<std::shared_ptr<ObjectStore>> OpenStore(
      const LocationSettings& settings) = 0;
};

}  // namespace storpool::backup
