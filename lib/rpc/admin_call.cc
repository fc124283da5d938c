#include "lib/rpc/admin_call.h"

#include <google/protobuf/message.h>
#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/impl/client_unary_call.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/rpc_method.h>
#include <grpcpp/support/sync_stream.h>

#include <memory>
#include <string_view>

#include "lib/base/check.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::rpc {

std::string PathOf(const google::protobuf::Message& request) {
  constexpr std::string_view kEnd = "Request";
  const std::string& name = request.GetDescriptor()->name();
  SP_CHECK(name.ends_with(kEnd));
  // The requests of Admin are in files without a service.
  const google::protobuf::FileDescriptor& file = *request.GetDescriptor()->file();
  const std::string service =
      file.service_count() == 0 ? "storpool.Admin" : file.service(0)->full_name();
  return "/" + service + "/" + name.substr(0, name.size() - kEnd.size());
}

// Both do what the generated stub does: its classes would cost each build more than these lines.

grpc::Status CallAdmin(grpc::Channel& channel, grpc::ClientContext& context,
                       const google::protobuf::Message& request,
                       google::protobuf::Message& answer) {
  return CallMethod(channel, context, PathOf(request), request, answer);
}

grpc::Status CallMethod(grpc::Channel& channel, grpc::ClientContext& context,
                        const std::string& path, const google::protobuf::Message& request,
                        google::protobuf::Message& answer) {
  using google::protobuf::MessageLite;
  const grpc::internal::RpcMethod method(path.c_str(), grpc::internal::RpcMethod::NORMAL_RPC);
  return grpc::internal::BlockingUnaryCall<MessageLite, MessageLite>(&channel, method, &context,
                                                                     request, &answer);
}

grpc::Status ReadBackup(grpc::Channel& channel, grpc::ClientContext& context,
                        const std::function<bool(const std::string& piece)>& on_piece) {
  const MetadataBackupRequest request;
  const std::string path = PathOf(request);
  const grpc::internal::RpcMethod method(path.c_str(), grpc::internal::RpcMethod::SERVER_STREAMING);
  const std::unique_ptr<grpc::ClientReader<MetadataBackupPiece>> reader(
      grpc::internal::ClientReaderFactory<MetadataBackupPiece>::Create(&channel, method, &context,
                                                                       request));
  MetadataBackupPiece piece;
  while (reader->Read(&piece)) {
    if (on_piece(piece.data())) continue;
    context.TryCancel();
    break;
  }
  return reader->Finish();
}

}  // namespace storpool::rpc
