#include "lib/rpc/admin_service.h"

#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/codegen/server_callback_handlers.h>
#include <grpcpp/impl/rpc_service_method.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "lib/api/unanswered.h"
#include "lib/base/check.h"
#include "lib/metadata/state/core/requests.h"
#include "lib/rpc/command_error.h"
#include "lib/rpc/forwarding.h"
#include "lib/rpc/headers.h"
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
template <class Piece>
std::unique_ptr<grpc::internal::RpcServiceMethod> StreamMethod(
    const char* path,
    std::function<grpc::ServerWriteReactor<Piece>*(grpc::CallbackServerContext* context,
                                                   const grpc::ByteBuffer* request)>
        open) {
  using grpc::internal::RpcServiceMethod;
  auto method = std::make_unique<RpcServiceMethod>(
      path, grpc::internal::RpcMethod::SERVER_STREAMING, nullptr);
  method->SetServerApiType(RpcServiceMethod::ApiType::CALL_BACK);
  method->SetHandler(
      new grpc::internal::CallbackServerStreamingHandler<grpc::ByteBuffer, Piece>(std::move(open)));
  return method;
}

}  // namespace

metadata::Caller CallerOf(const UnaryCall& call, const Authenticator& authenticator) {
  std::string id = HeaderOf(call.context().client_metadata(), kRequestIdHeader);
  // gRPC aborts the process that forwards a header with other characters.
  std::erase_if(id, [](unsigned char c) { return !absl::ascii_isgraph(c); });
  id.resize(std::min(id.size(), metadata::kRequestIdBytesMax));
  return metadata::Caller(call.present())
      .As(authenticator.Identify(call.context()))
      .WithRequestId(std::move(id));
}

AdminService::AdminService(env::Reactor& reactor, api::Commands& commands,
                           const Authenticator& authenticator, Screen screen, Addresses addresses,
                           MayBeDeposed may_be_deposed)
    : reactor_(reactor),
      commands_(commands),
      authenticator_(authenticator),
      screen_(std::move(screen)),
      addresses_(std::move(addresses)),
      may_be_deposed_(std::move(may_be_deposed)) {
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
    AddUnary(method.path, [this, method](UnaryCall& call) {
      reactor_.Post([this, method, &call] {
        const std::unique_ptr<Message> request(method.request.New());
        Run(call, *request, std::shared_ptr<Message>(method.answer.New()));
      });
    });
  }
  AddBackup();
  AddWatch();
}

absl::StatusOr<CallBudget::Charge> AdminService::Parse(const grpc::ByteBuffer& bytes,
                                                       const metadata::Caller& caller,
                                                       Message& request) {
  if (screen_) SP_RETURN_IF_ERROR(screen_(request, caller));
  return budget_.Parse(bytes, request);
}

void AdminService::Run(UnaryCall& call, Message& request, const std::shared_ptr<Message>& answer) {
  const bool passed = IsForwarded(call.context());
  if (passed && !commands_.runs_here()) return call.Finish(ToGrpc(api::NoLeader()));
  const metadata::Caller caller = CallerOf(call, authenticator_);
  absl::StatusOr<CallBudget::Charge> charge = Parse(call.request(), caller, request);
  auto ended = [this, &call, answer, passed, charge](const absl::Status& status) {
    if (passed && !absl::IsUnauthenticated(status)) {
      SetGeneration(call.context(), commands_.generation());
    }
    authenticator_.ShowWay(status, call.context());
    if (may_be_deposed_ && may_be_deposed_())
      call.context().AddTrailingMetadata(kUnconfirmedHeader, "1");
    if (!status.ok()) return call.Finish(ToGrpc(status));
    const std::string addresses = addresses_ && !passed ? absl::StrJoin(addresses_(), " ") : "";
    if (!addresses.empty()) call.context().AddTrailingMetadata(kAddressesHeader, addresses);
    call.Answer(*answer, budget_.Add(answer->ByteSizeLong()));
  };
  charge.ok() ? commands_.Run(request, answer, caller, std::move(ended)) : ended(charge.status());
}

void AdminService::AddBackup() {
  auto open = [this](grpc::CallbackServerContext* context, const grpc::ByteBuffer*) {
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
  AddMethod(StreamMethod<MetadataBackupPiece>("/storpool.Admin/MetadataBackup", std::move(open))
                .release());
}

void AdminService::AddWatch() {
  auto open = [this](grpc::CallbackServerContext* context, const grpc::ByteBuffer* bytes) {
    return new WatchStream(reactor_, commands_, std::bind_front(&AdminService::Parse, this, *bytes),
                           authenticator_.Identify(*context));
  };
  AddMethod(StreamMethod<ChangesAnswer>("/storpool.Admin/Watch", std::move(open)).release());
}

}  // namespace storpool::rpc
