// Runs storpoolctl's commands against the real admin commands over metadata in memory.
//
// The test's thread is metadata's reactor; the program runs on another.
#pragma once

#include <grpcpp/create_channel.h>
#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server_builder.h>

#include <atomic>
#include <memory>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cli/commands/run.h"
#include "lib/api/admin.h"
#include "lib/base/random.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/metadata/leader/testing/fake_cluster.h"
#include "lib/rpc/admin_service.h"
#include "lib/rpc/backup_service.h"
#include "lib/rpc/testing/open_access.h"

namespace storpool::cli {

class RealProgram {
 public:
  // Both outlive this.
  RealProgram(metadata::FakeCluster& cluster, api::Admin& admin)
      : cluster_(cluster),
        service_(reactor_, admin, rpc::TestAuthenticator()),
        backups_(reactor_, admin, rpc::TestAuthenticator(),
                 [](const auto&, const auto&) { return absl::OkStatus(); }) {
    grpc::ServerBuilder builder;
    builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port_);
    builder.RegisterService(&service_);
    builder.RegisterService(&backups_);
    server_ = builder.BuildAndStart();
  }
  ~RealProgram() { server_->Shutdown(); }

  // Returns the exit code.
  int Run(const std::string& words) {
    out.str("");
    err.str("");
    std::istringstream in;
    World world{
        .in = in,
        .out = out,
        .err = err,
        .settings = {},
        .entropy = entropy_,
        .connect = [this](const std::string&, Duration, const rpc::Key&) { return Connect(); },
        .now_seconds = [] { return int64_t{0}; },
        .sleep = [](int64_t) {},
        .open_editor = nullptr,
        .run_apart = nullptr};
    const std::vector<std::string> arguments = absl::StrSplit(words, ' ');
    int code = -1;
    std::atomic<bool> ended = false;
    std::thread program([&] {
      code = cli::Run(arguments, world);
      ended = true;
      reactor_.Post([] {});
    });
    while (!ended) {  // every call of the program has a deadline
      reactor_.RunUntil([&] { return ended.load(); }, Duration::Millis(2));
      cluster_.Run(Duration::Millis(50));
    }
    program.join();
    return code;
  }

  std::ostringstream out, err;  // of the last command

 private:
  // Request IDs must differ.
  class CountingEntropy : public env::Entropy {
   public:
    void Fill(std::span<uint8_t> bytes) override {
      static Random random(1);
      for (uint8_t& byte : bytes) byte = static_cast<uint8_t>(random.Next());
    }
  };

  std::shared_ptr<grpc::Channel> Connect() const {
    grpc::ChannelArguments arguments;
    arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    return grpc::CreateCustomChannel(absl::StrCat("127.0.0.1:", port_),
                                     grpc::InsecureChannelCredentials(), arguments);
  }

  metadata::FakeCluster& cluster_;
  env::PosixReactor reactor_;
  rpc::AdminService service_;
  rpc::BackupService backups_;
  std::unique_ptr<grpc::Server> server_;
  int port_ = 0;
  CountingEntropy entropy_;
};

}  // namespace storpool::cli
