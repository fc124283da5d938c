// The real admin and backup services over metadata in memory, with a front that loses one reply.
//
// The test's thread is metadata's reactor, and callers run on another. Virtual time passes only
// while a command is running.
#pragma once

#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>

#include <atomic>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/api/join_support.h"
#include "lib/api/metadata_group.h"
#include "lib/api/unanswered.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/rpc/backup_service.h"
#include "lib/rpc/command_error.h"
#include "lib/rpc/testing/open_access.h"

namespace storpool::cli {

// Other metadata daemons, which outlive a leader. A daemon can be removed, and a ticket used, once.
class OtherDaemons final : public api::MetadataGroup, public api::JoinSupport {
 public:
  static constexpr char kSigningKey[] = "signing key";

  MetadataStatusAnswer Status() const override {
    MetadataStatusAnswer status;
    MetadataStatusAnswer::Daemon& daemon = *status.add_daemons();
    daemon.set_process(1);
    daemon.set_runs(true);
    return status;
  }
  void Remove(const MetadataRemoveRequest& request,
              absl::AnyInvocable<void(absl::Status)> done) override {
    done(TakeTicket(request.daemon()).status());
  }
  absl::StatusOr<std::string> MakeTicket() override { return absl::StrCat("ticket ", ++calls); }
  absl::StatusOr<std::string> TakeTicket(const std::string& id) override {
    if (!used_.insert(id).second) return absl::NotFoundError(id + " is gone");
    return absl::StrCat("sealed ", ++calls);
  }
  absl::StatusOr<Credentials> LoadCredentials() override {
    return Credentials{"file", "authority", kSigningKey};
  }
  void Probe(std::vector<std::string>, Probed done) override { done({}); }

  int calls = 0;

 private:
  std::set<std::string> used_;
};

class LossyMetadata final : public api::Commands {
 public:
  enum class Loss {
    kNone,
    kWhileRunning,  // the connection breaks at once, and the command runs on
    kAfterwards,    // it breaks when the command is done
    kNewLeader,     // the command is done, and another leader takes over
  };
  // What became of the method whose reply was lost.
  struct Record {
    int attempts = 0;
    absl::Status first_status;
    std::shared_ptr<google::protobuf::Message> first_answer;
  };

  // Four nodes, two clients, and the template "t", at feature level 1.
  LossyMetadata() {
    cluster.Standard(4);
    cluster.AddClient(1);
    cluster.AddClient(2);
    for (uint32_t id = 1; id <= 4; ++id) {
      cluster.node(id).scrub.emplace();
      cluster.node(id).takes_drive_orders = true;
      cluster.node(id).uses_tls = true;
    }
    ChangeLeader();
    grpc::ServerBuilder builder;
    for (int& port : ports_) {
      builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
    }
    server_ =
        builder.RegisterService(&admin_service_).RegisterService(&backup_service_).BuildAndStart();
  }
  ~LossyMetadata() override { server_->Shutdown(); }

  std::vector<std::string> addresses() const {
    return {absl::StrCat("127.0.0.1:", ports_[0]), absl::StrCat("127.0.0.1:", ports_[1])};
  }

  // Serves `caller`, and loses the first reply to `method`.
  Record Serve(const std::string& method, Loss loss, const std::function<void()>& caller) {
    method_ = method;
    loss_ = loss;
    record_ = {};
    std::atomic<bool> ended = false;
    std::thread thread([&] {
      caller();
      ended = true;
      reactor_.Post([] {});
    });
    while (!ended || running_ > 0) {
      reactor_.RunUntil([&] { return ended || running_ > 0; }, Duration::Millis(5));
      reactor_.RunUntil([] { return false; }, Duration::Micros(100));
      // So that the resent request meets the first one.
      const bool awaits_resend = loss_ == Loss::kWhileRunning && record_.attempts == 1 && !ended;
      if (running_ > 0 && !awaits_resend) cluster.reactor.RunUntilIdle();
      if (running_ > 0 && !awaits_resend) cluster.Run(Duration::Millis(200));
      if (lose_) std::exchange(lose_, nullptr)();
    }
    thread.join();
    return record_;
  }

  // Changes in the log, and changes outside it.
  std::pair<uint64_t, size_t> CountChanges() {
    size_t orders = cluster.client(1).ended.size() + static_cast<size_t>(others_.calls);
    for (uint32_t id = 1; id <= 4; ++id) {
      orders += cluster.node(id).drive_orders.size() + (cluster.node(id).scrub_order.id() & 0xffff);
    }
    return {generation(), orders};
  }

  void Run(const google::protobuf::Message& request,
           std::shared_ptr<google::protobuf::Message> answer, metadata::Caller caller,
           Ended ended) override {
    if (api::MethodOf(request).name == method_ && ++record_.attempts == 1 && loss_ != Loss::kNone) {
      ended = LoseReply(request, answer, std::move(ended));
    }
    ++running_;
    admin_->Run(request, std::move(answer), std::move(caller),
                [this, ended = std::move(ended)](absl::Status status) mutable {
                  --running_;
                  ended(std::move(status));
                });
  }
  void Backup(api::Done<BackupPieces> done) override { admin_->Backup(std::move(done)); }
  uint64_t generation() const override { return admin_->generation(); }
  bool runs_here() const override { return true; }

  metadata::FakeCluster cluster;

 private:
  void ChangeLeader() {
    admin_.reset();
    cluster.RestartLeader();
    admin_ = std::make_unique<api::Admin>(cluster.leader(), cluster.clock,
                                          api::Admin::Self{.address = "here",
                                                           .version = "0",
                                                           .group = &others_,
                                                           .entropy = &entropy_,
                                                           .join_support = &others_});
    cluster.Run(Duration::Seconds(1));
  }

  Ended LoseReply(const google::protobuf::Message& request,
                  const std::shared_ptr<google::protobuf::Message>& answer, Ended ended) {
    // The caller sees an error without details, as when a connection breaks.
    const absl::Status broken = rpc::FromGrpc({grpc::StatusCode::UNAVAILABLE, "connection reset"});
    const absl::Status told = loss_ == Loss::kNewLeader ? api::LeaderLost(request) : broken;
    if (loss_ == Loss::kWhileRunning) std::exchange(ended, nullptr)(told);
    return [this, answer, told, ended = std::move(ended)](const absl::Status& status) mutable {
      record_.first_status = status;
      record_.first_answer = answer;
      if (loss_ == Loss::kWhileRunning) return;
      lose_ = [this, told, ended = std::move(ended)]() mutable {
        if (loss_ == Loss::kNewLeader) ChangeLeader();
        ended(told);
      };
    };
  }

  env::PosixReactor reactor_;
  env::PosixEntropy entropy_;
  OtherDaemons others_;
  std::unique_ptr<api::Admin> admin_;
  rpc::AdminService admin_service_{reactor_, *this, rpc::TestAuthenticator()};
  rpc::BackupService backup_service_{reactor_, *this, rpc::TestAuthenticator(),
                                     [](const auto&, const auto&) { return absl::OkStatus(); }};
  int ports_[2] = {};
  std::unique_ptr<grpc::Server> server_;

  std::string method_;
  Loss loss_ = Loss::kAfterwards;
  Record record_;
  int running_ = 0;
  absl::AnyInvocable<void()> lose_;  // runs outside the leader's call stack
};

}  // namespace storpool::cli
