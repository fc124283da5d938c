// Commands that a daemon passes to the one that leads, over loopback: what their callers hear.
#include "lib/rpc/leader_commands.h"

#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/api/unanswered.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/rpc/admin_call.h"
#include "lib/rpc/admin_service.h"
#include "lib/rpc/testing/open_access.h"
#include "lib/rpc/unary_service.h"

namespace storpool::rpc {
namespace {

constexpr int kTurnsMax = 1500;              // of 20 ms
constexpr char kRefusing[] = "127.0.0.1:1";  // where nobody listens

// A gRPC server with one service, on a port of its own.
class Server {
 public:
  explicit Server(grpc::Service& service) {
    grpc::ServerBuilder builder;
    int port = 0;
    builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
    builder.RegisterService(&service);
    server_ = builder.BuildAndStart();
    address_ = absl::StrCat("127.0.0.1:", port);
  }
  ~Server() { server_->Shutdown(std::chrono::system_clock::time_point()); }
  const std::string& address() const { return address_; }
  std::shared_ptr<grpc::Channel> Connect() const {
    return grpc::CreateChannel(address_, grpc::InsecureChannelCredentials());
  }

 private:
  std::unique_ptr<grpc::Server> server_;
  std::string address_;
};

// A leader that loses the connection when it is asked, or never answers.
class BadLeader final : public UnaryService {
 public:
  BadLeader() {
    AddUnary("/storpool.Admin/VolumeCreate", [this](UnaryCall& call) { Lose(call); });
    AddUnary("/storpool.Admin/VolumeList", [this](UnaryCall& call) { Lose(call); });
    AddUnary("/storpool.Admin/Detach", [this](UnaryCall& call) {
      waits_for = call.present();
      ++asked;
      waiting = &call;
    });
  }

  std::atomic<int> asked = 0;
  std::weak_ptr<const void> waits_for;  // once `waiting` is set
  std::atomic<UnaryCall*> waiting = nullptr;

 private:
  void Lose(UnaryCall& call) {
    ++asked;
    call.Finish({grpc::StatusCode::UNAVAILABLE, "connection reset"});
  }
};

// The test's thread is the reactor of all daemons; those who call are other threads.
class LeaderCommandsTest : public testing::Test {
 protected:
  // What goes on beside the reactor.
  virtual void Turn() {}

  bool Until(const std::function<bool()>& over) {
    for (int turn = 0; turn < kTurnsMax; ++turn) {
      if (reactor_.RunUntil(over, Duration::Millis(20))) return true;
      Turn();
    }
    return false;
  }

  template <class Request>
  absl::StatusOr<api::AnswerOf<Request>> Ask(api::Commands& commands, const Request& request,
                                             metadata::Caller caller = {}) {
    absl::StatusOr<api::AnswerOf<Request>> heard;
    bool ended = false;
    auto take = [&](absl::StatusOr<api::AnswerOf<Request>> answer) {
      heard = std::move(answer);
      ended = true;
    };
    commands.Call(request, {std::move(take), std::move(caller)});
    EXPECT_TRUE(Until([&] { return ended; }));
    return heard;
  }

  // A call as somebody's program makes it.
  grpc::Status Call(const Server& server,
                    const std::function<grpc::Status(grpc::Channel&, grpc::ClientContext&)>& call) {
    grpc::Status status;
    std::atomic<bool> ended = false;
    std::thread caller([&] {
      grpc::ClientContext context;
      status = call(*server.Connect(), context);
      ended = true;
    });
    EXPECT_TRUE(Until([&] { return ended.load(); }));
    caller.join();
    return status;
  }

  env::PosixReactor reactor_;
};

// Two daemons: one leads, the other passes to it what it is asked.
class TwoDaemonsTest : public LeaderCommandsTest {
 protected:
  void Turn() override { cluster_.Run(Duration::Millis(50)); }

  template <class Request>
  void ExpectTheSame(const Request& request) {
    grpc::Status status[2];
    std::string answer[2];
    for (const int which : {0, 1}) {
      const Server& server = which == 0 ? leader_ : follower_;
      status[which] = Call(server, [&](grpc::Channel& channel, grpc::ClientContext& context) {
        api::AnswerOf<Request> message;
        grpc::Status result = CallAdmin(channel, context, request, message);
        answer[which] = message.SerializeAsString();
        return result;
      });
    }
    EXPECT_EQ(status[0].error_code(), status[1].error_code());
    EXPECT_EQ(status[0].error_message(), status[1].error_message());
    EXPECT_EQ(status[0].error_details(), status[1].error_details());
    EXPECT_EQ(answer[0], answer[1]);
  }

  metadata::FakeCluster cluster_;
  api::Admin admin_{(cluster_.Standard(), cluster_.leader()), reactor_.clock(),
                    api::Admin::Self{"here", "0"}};
  AdminService leader_service_{reactor_, admin_, TestAuthenticator()};
  Server leader_{leader_service_};
  LeaderCommands passing_{reactor_, leader_.address()};
  AdminService follower_service_{reactor_, passing_, TestAuthenticator()};
  Server follower_{follower_service_};
};

TEST_F(TwoDaemonsTest, AnswersAndErrorsAreThoseOfTheLeader) {
  ExpectTheSame(DiskListRequest());
  ExpectTheSame(TemplateListRequest());
  VolumeInfoRequest missing;
  missing.set_name("missing");
  ExpectTheSame(missing);
  VolumeCreateRequest bad;
  bad.set_name("bad name");
  ExpectTheSame(bad);
  KeyValueReadRequest no_bucket;
  no_bucket.set_bucket("b");
  ExpectTheSame(no_bucket);
  PlacementGroupDeleteRequest in_use;  // busy until somebody does something about it
  in_use.set_name("default");
  ExpectTheSame(in_use);
}

TEST_F(TwoDaemonsTest, ABackupIsThatOfTheLeader) {
  std::string backup[2];
  for (const int which : {0, 1}) {
    const auto read = [&](grpc::Channel& channel, grpc::ClientContext& context) {
      return ReadBackup(channel, context, [&](const std::string& piece) {
        backup[which] += piece;
        return true;
      });
    };
    EXPECT_TRUE(Call(which == 0 ? leader_ : follower_, read).ok());
  }
  EXPECT_GT(backup[0].size(), 100u);
  EXPECT_EQ(backup[0], backup[1]);
}

TEST_F(TwoDaemonsTest, TheGenerationComesWithTheAnswer) {
  EXPECT_EQ(passing_.generation(), 0u);
  VolumeInfoRequest missing;
  missing.set_name("missing");
  EXPECT_TRUE(absl::IsNotFound(Ask(passing_, missing).status()));
  EXPECT_GT(passing_.generation(), 0u);
  EXPECT_EQ(passing_.generation(), admin_.generation());
}

// As when each believes that the other leads.
TEST_F(TwoDaemonsTest, ACommandIsPassedOnOnce) {
  LeaderCommands to_follower(reactor_, follower_.address());
  const absl::Status status = Ask(to_follower, DiskListRequest()).status();
  EXPECT_TRUE(absl::IsUnavailable(status)) << status;
  EXPECT_NE(status.message().find("no leader"), std::string::npos) << status;
  EXPECT_TRUE(api::IsUnanswered(status));
  bool ended = false;
  to_follower.Backup([&](const absl::StatusOr<api::Commands::BackupPieces>& pieces) {
    EXPECT_TRUE(absl::IsUnavailable(pieces.status()));
    ended = true;
  });
  EXPECT_TRUE(Until([&] { return ended; }));
}

TEST_F(LeaderCommandsTest, WithoutALeaderTheErrorPasses) {
  for (const std::string& address : {std::string(), std::string(kRefusing)}) {
    LeaderCommands commands(reactor_, address);
    const absl::Status status = Ask(commands, VolumeCreateRequest()).status();
    EXPECT_TRUE(absl::IsUnavailable(status)) << status;
    EXPECT_NE(status.message().find("try again"), std::string::npos) << status;
  }
}

TEST_F(LeaderCommandsTest, AChangeWhoseAnswerIsLostIsSentOnceAndNotKnown) {
  BadLeader leader;
  const Server server(leader);
  LeaderCommands commands(reactor_, server.address());
  const absl::Status change = Ask(commands, VolumeCreateRequest()).status();
  EXPECT_EQ(change.code(), absl::StatusCode::kUnknown) << change;
  EXPECT_NE(change.message().find("check whether it took effect"), std::string::npos) << change;
  EXPECT_EQ(leader.asked, 1);
  EXPECT_TRUE(absl::IsUnavailable(Ask(commands, VolumeListRequest()).status()));
}

TEST_F(LeaderCommandsTest, ALeaderThatDoesNotKnowTheCommandIsOld) {
  BadLeader leader;
  const Server server(leader);
  LeaderCommands commands(reactor_, server.address());
  const absl::Status status = Ask(commands, StatusRequest()).status();
  EXPECT_TRUE(absl::IsUnimplemented(status)) << status;
  EXPECT_NE(status.message().find("older release"), std::string::npos) << status;
}

TEST_F(LeaderCommandsTest, WhoGoesIsWaitedForByNobody) {
  BadLeader leader;
  const Server server(leader);
  LeaderCommands commands(reactor_, server.address());
  auto caller = std::make_shared<const bool>(true);
  bool ended = false;
  commands.Call(DetachRequest(), {[&](const absl::StatusOr<ChangeAnswer>& answer) {
                                    EXPECT_FALSE(answer.ok());
                                    ended = true;
                                  },
                                  metadata::Caller(caller)});
  ASSERT_TRUE(Until([&] { return leader.waiting != nullptr; }));
  EXPECT_FALSE(ended);
  EXPECT_FALSE(leader.waits_for.expired());
  caller.reset();
  EXPECT_TRUE(Until([&] { return ended && leader.waits_for.expired(); }));
  leader.waiting.load()->Finish(grpc::Status::CANCELLED);
}

TEST_F(LeaderCommandsTest, EndsWhileTheLeaderIsSilent) {
  BadLeader leader;
  const Server server(leader);
  auto commands = std::make_unique<LeaderCommands>(reactor_, server.address());
  commands->Call(DetachRequest(), [](const absl::StatusOr<ChangeAnswer>&) { ADD_FAILURE(); });
  ASSERT_TRUE(Until([&] { return leader.waiting != nullptr; }));
  commands.reset();
  EXPECT_TRUE(Until([&] { return leader.waits_for.expired(); }));
  leader.waiting.load()->Finish(grpc::Status::CANCELLED);
}

}  // namespace
}  // namespace storpool::rpc
