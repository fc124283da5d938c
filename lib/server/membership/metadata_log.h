// The log that a metadata daemon follows: the one in its folder, which it leads alone, or one that
// it shares with others (metadata_log_file.h).
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "lib/api/metadata_group.h"
#include "lib/base/cluster_keys.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/env/replicated_log.h"
#include "lib/server/metadata_store/metadata_store.h"

namespace storpool::server {

class MetadataLog {
 public:
  struct Events {
    // This daemon leads from now on, in this term; or another one does, at this address (empty:
    // nobody is known to).
    std::function<void(uint64_t term)> lead_here;
    std::function<void(const std::string& address)> lead_elsewhere;
    // It can be followed no longer.
    std::function<void(const absl::Status& why)> on_halt;
    // As in shared_log::SharedLog::Events.
    std::function<env::LeadClaim(const std::string& leader_host)> claim = [](const std::string&) {
      return env::LeadClaim::kIfVacant;
    };
    std::function<bool(const std::string& host)> is_witness = [](const std::string&) {
      return false;
    };
  };

  // `address` is where others find this daemon. `store`, `reactor` and `sink` outlive the log.
  // Only a shared log needs `keyring`. Reactor thread only.
  static absl::StatusOr<std::unique_ptr<MetadataLog>> Open(
      const std::string& folder, embed::MetadataStore& store, const std::string& address,
      env::Reactor& reactor, env::LogSink& sink, std::shared_ptr<const Keyring> keyring,
      Events events);
  virtual ~MetadataLog() = default;

  virtual env::ReplicatedLog& log() = 0;
  // Who shares it; nullptr: nobody.
  virtual api::MetadataGroup* group() { return nullptr; }
  // For the other daemons, as in MetadataStatusAnswer.Daemon.
  virtual void Identify(const std::string& /*host*/, uint64_t /*process*/) {}
  // Whoever follows has subscribed.
  virtual void Start() = 0;
};

}  // namespace storpool::server
