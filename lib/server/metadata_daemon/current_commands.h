// The commands of the daemon that leads, answered from a state that is current: one that was
// stopped for a while, and does not know that another one leads since, answers nothing.
#pragma once

#include <memory>
#include <utility>

#include "lib/api/commands.h"
#include "lib/env/replicated_log.h"

namespace storpool::server {

class CurrentCommands final : public api::Commands {
 public:
  // Both outlive this. What the log still holds back then is dropped, and whoever asked is answered
  // by the switch to the next leader (lib/api/switched_commands.h).
  CurrentCommands(api::Commands& commands, env::ReplicatedLog& log)
      : commands_(commands), log_(log) {}
  CurrentCommands(const CurrentCommands&) = delete;
  CurrentCommands& operator=(const CurrentCommands&) = delete;
  ~CurrentCommands() override { *alive_ = false; }

  void Run(const google::protobuf::Message& request,
           std::shared_ptr<google::protobuf::Message> answer, metadata::Caller caller,
           Ended ended) override {
    // The request is the caller's for the time of the call.
    std::shared_ptr<google::protobuf::Message> kept(request.New());
    kept->CopyFrom(request);
    log_.WhenCurrent([this, alive = alive_, kept = std::move(kept), answer = std::move(answer),
                      caller = std::move(caller), ended = std::move(ended)]() mutable {
      if (*alive) commands_.Run(*kept, std::move(answer), std::move(caller), std::move(ended));
    });
  }
  void Backup(api::Done<BackupPieces> done) override { commands_.Backup(std::move(done)); }
  uint64_t generation() const override { return commands_.generation(); }
  bool runs_here() const override { return true; }

 private:
  api::Commands& commands_;
  env::ReplicatedLog& log_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace storpool::server
