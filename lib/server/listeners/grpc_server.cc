#include "lib/server/listeners/grpc_server.h"

#include <grpcpp/ext/proto_server_reflection_plugin.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/health_check_service_interface.h>
#include <grpcpp/server_posix.h>
#include <grpcpp/support/server_interceptor.h>

#include <chrono>
#include <mutex>
#include <utility>

#include "absl/strings/match.h"
#include "lib/base/check.h"

namespace storpool::server {
namespace {

// How long calls under way may take to end by themselves when a server stops.
constexpr auto kGrace = std::chrono::milliseconds(200);

// Sections of the cluster map are paged well below this (design 6.6).
constexpr int kMessageBytesMax = 64 << 20;
// Received bytes of all connections. Near it gRPC shrinks its windows, then cancels calls.
constexpr size_t kReceiveBudgetBytes = size_t{192} << 20;

void EnablePlugins() {
  static std::once_flag once;
  std::call_once(once, [] {
    grpc::EnableDefaultHealthCheckService(true);
    grpc::reflection::InitProtoReflectionServerBuilderPlugin();
  });
}

namespace hooks = grpc::experimental;

// gRPC serves reflection by itself: all that can be done to a stranger's call is to cancel it.
class ReflectionGuard final : public hooks::ServerInterceptorFactoryInterface {
 public:
  explicit ReflectionGuard(GrpcServer::Options options) : options_(std::move(options)) {}

  hooks::Interceptor* CreateServerInterceptor(hooks::ServerRpcInfo* call) override {
    if (!absl::StartsWith(call->method(), "/grpc.reflection.")) return nullptr;
    return new OfCall(options_, *call->server_context());
  }

 private:
  class OfCall final : public hooks::Interceptor {
   public:
    OfCall(const GrpcServer::Options& options, grpc::ServerContextBase& context)
        : options_(options), context_(context) {}

    void Intercept(hooks::InterceptorBatchMethods* batch) override {
      if (batch->QueryInterceptionHookPoint(
              hooks::InterceptionHookPoints::POST_RECV_INITIAL_METADATA) &&
          !options_.may_reflect(*options_.authenticator->Identify(context_))) {
        context_.TryCancel();
      }
      batch->Proceed();
    }

   private:
    const GrpcServer::Options& options_;
    grpc::ServerContextBase& context_;
  };

  const GrpcServer::Options options_;
};

std::unique_ptr<grpc::Server> Build(const GrpcServer::Options& options) {
  EnablePlugins();
  grpc::ServerBuilder builder;
  // The streams here carry small messages; probing their bandwidth would double the packets.
  builder.AddChannelArgument(GRPC_ARG_HTTP2_BDP_PROBE, 0);
  builder.SetMaxReceiveMessageSize(kMessageBytesMax);
  builder.SetResourceQuota(grpc::ResourceQuota().Resize(kReceiveBudgetBytes));
  std::vector<std::unique_ptr<hooks::ServerInterceptorFactoryInterface>> guards;
  guards.push_back(std::make_unique<ReflectionGuard>(options));
  builder.experimental().SetInterceptorCreators(std::move(guards));
  for (grpc::Service* service : options.services) builder.RegisterService(service);
  std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
  SP_CHECK(server != nullptr);  // It has no port of its own that could fail.
  return server;
}

}  // namespace

absl::StatusOr<std::unique_ptr<GrpcServer>> GrpcServer::Start(const Options& options) {
  std::unique_ptr<GrpcServer> made(new GrpcServer(Build(options)));
  const auto serve = [server = made->server_.get(), authenticator = options.authenticator](
                         int fd, const rpc::Authenticator::Connection& connection) {
    authenticator->OnConnection(fd, connection);
    grpc::AddInsecureChannelFromFd(server, fd);
  };
  absl::StatusOr<std::string> address;
  made->thread_.Run([&] {
    made->gate_ = std::make_unique<rpc::Gate>(made->thread_.reactor(), options.certificate,
                                              *options.refusals, serve);
    address = made->gate_->Listen(options.address);
  });
  if (!address.ok()) return address.status();
  made->address_ = *std::move(address);
  return made;
}

GrpcServer::GrpcServer(std::unique_ptr<grpc::Server> server) : server_(std::move(server)) {}

void GrpcServer::CloseConnections() {
  thread_.reactor().Post([this] { gate_->CloseConnections(); });
}

GrpcServer::~GrpcServer() {
  thread_.Run([this] { gate_->Shut(); });
  server_->Shutdown(std::chrono::system_clock::now() + kGrace);
  server_->Wait();
  thread_.Run([this] { gate_.reset(); });
}

}  // namespace storpool::server
