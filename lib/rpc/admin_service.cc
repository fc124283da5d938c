#include "lib/rpc/admin_service.h"

#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/codegen/server_callback_handlers.h>
#include <grpcpp/impl/rpc_service_method.h>

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "lib/api/unanswered.h"
#include "lib/rpc/command_error.h"
#include "lib/rpc/forwarding.h"
#include "lib/rpc/watch_stream.h"

namespace storpool::rpc {

using google::protobuf::Message;

namespace {

// Sends the pieces of a backup, one write at a time. Deletes itself when gRPC is done with it.
class BackupStream final : public grpc::ServerWriteReactor<MetadataBackupPiece> {
 public:
  void Start(absl::StatusOr<api::Commands::BackupPieces> pieces) {
    status_ = pieces.status();
    if (pieces.ok()) pieces_ = *std::move(pieces);
    Next();
  }
  void OnWriteDone(bool ok) override {
    pieces_.pop_front();
    if (!ok) pieces_.clear();
    Next();
  }
  void OnDone() override { delete this; }

 private:
  void Next() {
    if (pieces_.empty()) return Finish(ToGrpc(status_));
    StartWrite(&pieces_.front());
  }
  api::Commands::BackupPieces pieces_;
  absl::Status status_;
};

// A method that answers with a stream; `open` makes it, and it deletes itself.
template <class Request, class Piece>
std::unique_ptr<grpc::internal::RpcServiceMethod> StreamMethod(
    const char* path,
    std::function<grpc::ServerWriteReactor<Piece>*(grpc::CallbackServerContext* context,
                                                   const Request* request)>
        open) {
  using grpc::internal::RpcServiceMethod;
  auto method = std::make_unique<RpcServiceMethod>(
      path, grpc::internal::RpcMethod::SERVER_STREAMING, nullptr);
  method->SetServerApiType(RpcServiceMethod::ApiType::CALL_BACK);
  method->SetHandler(
      new grpc::internal::CallbackServerStreamingHandler<Request, Piece>(std::move(open)));
  return method;
}

}  // namespace

AdminService::AdminService(env::Reactor& reactor, api::Commands& commands,
                           const Authenticator& authenticator)
    : reactor_(reactor), commands_(commands), authenticator_(authenticator) {
  struct Method {
    const char* path;
    const Message& request;
    const Message& answer;
  };
  const Method methods[] = {
#define SP_ADMIN_METHOD(name, Request, Answer) \
  {"/storpool.Admin/" #name, Request::default_instance(), Answer::default_instance()},
#include "storpool/v1/admin_methods.inc"
#undef SP_ADMIN_METHOD
  };
  for (const Method& method : methods) {
    AddUnary(method.path, method.request, [this, &kind = method.answer](UnaryCall& call) {
      reactor_.Post([this, &kind, &call] { Run(call, std::shared_ptr<Message>(kind.New())); });
    });
  }
  AddBackup();
  AddWatch();
}

void AdminService::Run(UnaryCall& call, const std::shared_ptr<Message>& answer) {
  const bool passed = IsForwarded(call.context());
  if (passed && !commands_.runs_here()) return call.Finish(ToGrpc(api::NoLeader()));
  commands_.Run(call.request<Message>(), answer,
                metadata::Caller(call.present()).As(authenticator_.Identify(call.context())),
                [this, &call, answer, passed](const absl::Status& status) {
                  if (passed && !absl::IsUnauthenticated(status)) {
                    SetGeneration(call.context(), commands_.generation());
                  }
                  authenticator_.ShowWay(status, call.context());
                  status.ok() ? call.Answer(*answer) : call.Finish(ToGrpc(status));
                });
}

void AdminService::AddBackup() {
  auto open = [this](grpc::CallbackServerContext* context, const MetadataBackupRequest*) {
    auto* stream = new BackupStream;
    reactor_.Post([this, stream, context, passed = IsForwarded(*context)] {
      if (passed && !commands_.runs_here()) return stream->Start(api::NoLeader());
      auto take = [this, stream, context](absl::StatusOr<api::Commands::BackupPieces> pieces) {
        authenticator_.ShowWay(pieces.status(), *context);
        stream->Start(std::move(pieces));
      };
      commands_.Backup({take, metadata::Caller().As(authenticator_.Identify(*context))});
    });
    return stream;
  };
  AddMethod(StreamMethod<MetadataBackupRequest, MetadataBackupPiece>(
                "/storpool.Admin/MetadataBackup", std::move(open))
                .release());
}

void AdminService::AddWatch() {
  auto open = [this](grpc::CallbackServerContext* context, const ChangesRequest* request) {
    return new WatchStream(reactor_, commands_, *request, authenticator_.Identify(*context));
  };
  AddMethod(StreamMethod<ChangesRequest, ChangesAnswer>("/storpool.Admin/Watch", std::move(open))
                .release());
}

}  // namespace storpool::rpc
