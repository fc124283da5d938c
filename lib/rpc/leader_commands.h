// Admin commands at another daemon, the one that leads, over gRPC.
//
// What always holds: a command is sent once. One that cannot be sent was not done, and its error is
// transient; of one that the connection breaks under the error says that nobody knows
// (lib/api/unanswered.h). The leader's own errors arrive as it gave them. Never blocks the reactor
// while commands are under way.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "lib/api/commands.h"
#include "lib/env/reactor.h"
#include "lib/rpc/key.h"

namespace grpc {
class Channel;
class Status;
}  // namespace grpc

namespace storpool::rpc {

class LeaderCommands final : public api::Commands {
 public:
  // `address`, "host:port", is where the leader listens; empty: nobody leads, which is what callers
  // hear. `reactor` outlives this. With a member's `key` the leader believes who the callers are.
  LeaderCommands(env::Reactor& reactor, const std::string& address, const Key& key = {});
  LeaderCommands(const LeaderCommands&) = delete;
  LeaderCommands& operator=(const LeaderCommands&) = delete;
  // Cancels what is under way, which nobody hears of, and waits for gRPC's threads.
  ~LeaderCommands() override;

  void Run(const google::protobuf::Message& request,
           std::shared_ptr<google::protobuf::Message> answer, metadata::Caller caller,
           Ended ended) override;
  void Backup(api::Done<BackupPieces> done) override;
  uint64_t generation() const override { return generation_; }
  bool runs_here() const override { return false; }

 private:
  struct ForwardedCall;
  class BackupReader;
  class UnderWay;
  using OnEnd = std::function<void(const grpc::Status& status)>;

  void Pass(std::shared_ptr<ForwardedCall> call);
  void WhenConnected(absl::AnyInvocable<void(bool connected)> then);
  // `on_end` runs on the reactor.
  void Send(const std::shared_ptr<ForwardedCall>& call, const std::string& path, OnEnd on_end);
  void EndForGone();

  env::Reactor& reactor_;
  std::shared_ptr<grpc::Channel> channel_;  // none: nobody leads
  std::vector<absl::AnyInvocable<void(bool connected)>> waiting_;
  std::set<std::shared_ptr<ForwardedCall>> calls_;
  env::Timer look_;  // for callers who have gone
  uint64_t generation_ = 0;
  std::shared_ptr<UnderWay> under_way_;
  // Posted functions outlive this; they look here first.
  std::shared_ptr<LeaderCommands*> self_;
};

}  // namespace storpool::rpc
