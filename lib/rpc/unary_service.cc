#include "lib/rpc/unary_service.h"

#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/codegen/server_callback_handlers.h>
#include <grpcpp/impl/rpc_service_method.h>

#include <utility>

namespace storpool::rpc {

using google::protobuf::MessageLite;

void UnaryCall::Answer(const MessageLite& answer, std::shared_ptr<const void> charge) {
  charge_ = std::move(charge);
  bool owned = false;
  Finish(grpc::GenericSerialize<grpc::ProtoBufferWriter, MessageLite>(answer, &answer_, &owned));
}

void UnaryService::AddUnary(const char* path, std::function<void(UnaryCall& call)> serve) {
  using grpc::internal::RpcServiceMethod;
  auto method =
      std::make_unique<RpcServiceMethod>(path, grpc::internal::RpcMethod::NORMAL_RPC, nullptr);
  method->SetServerApiType(RpcServiceMethod::ApiType::RAW_CALL_BACK);
  method->SetHandler(new grpc::internal::CallbackUnaryHandler<grpc::ByteBuffer, grpc::ByteBuffer>(
      [serve = std::move(serve)](grpc::CallbackServerContext* context,
                                 const grpc::ByteBuffer* bytes, grpc::ByteBuffer* answer) {
        auto* call = new UnaryCall(*context, *bytes, *answer);
        serve(*call);
        return call;
      }));
  AddMethod(method.release());
}

}  // namespace storpool::rpc
