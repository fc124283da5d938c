// Answers admin commands while the metadata log is stalled or short of space.
//
// Invariants: no change waits on a stalled log, and a daemon without a leader says why. Users are
// refused while there is still space for the leader's own decisions, which do not pass through
// here. Reactor thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "lib/api/commands.h"
#include "lib/env/reactor.h"

namespace storpool::server {

class LogGuard final : public api::Commands {
 public:
  // `commands` answers nothing after this has ended. `address` is this daemon's, and outlives this.
  LogGuard(env::Reactor& reactor, api::Commands& commands, const std::string& address,
           std::function<MetadataStatusAnswer()> status);

  // From now on every command fails with this, and its caller tries another daemon.
  void RefuseAll(absl::Status why) { refusal_ = std::move(why); }
  const absl::Status& refusal() const { return refusal_; }

  void Run(const google::protobuf::Message& request,
           std::shared_ptr<google::protobuf::Message> answer, metadata::Caller caller,
           Ended ended) override;
  void Backup(api::Done<BackupPieces> done) override;
  uint64_t generation() const override { return commands_.generation(); }
  bool runs_here() const override { return commands_.runs_here(); }

 private:
  absl::Status Admit(const api::AdminMethod& method) const;
  absl::Status WithCause(const absl::Status& outcome) const;
  absl::Status Explain(absl::StatusCode code, const char* lead,
                       const MetadataStatusAnswer& status) const;
  void EndStalledChanges();

  api::Commands& commands_;
  const std::string& address_;
  const std::function<MetadataStatusAnswer()> status_;
  uint64_t next_ = 0;
  absl::Status refusal_;
  std::map<uint64_t, Ended> changes_;  // not answered yet
  env::Timer check_;
};

}  // namespace storpool::server
