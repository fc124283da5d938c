// Calls metadata's Admin service: the method is known by its request, METHODRequest. Who includes
// this does not read gRPC's headers, nor a stub.
#pragma once

#include <functional>
#include <string>

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace grpc {
class Channel;
class ClientContext;
class Status;
}  // namespace grpc

namespace storpool::rpc {

// The method of a request, as gRPC names it.
std::string PathOf(const google::protobuf::Message& request);

// Waits for the answer.
grpc::Status CallAdmin(grpc::Channel& channel, grpc::ClientContext& context,
                       const google::protobuf::Message& request, google::protobuf::Message& answer);

// The same for the method at `path`, of any service.
grpc::Status CallMethod(grpc::Channel& channel, grpc::ClientContext& context,
                        const std::string& path, const google::protobuf::Message& request,
                        google::protobuf::Message& answer);

// Gives the pieces of a backup in order. The first that is refused ends it, as cancelled.
grpc::Status ReadBackup(grpc::Channel& channel, grpc::ClientContext& context,
                        const std::function<bool(const std::string& piece)>& on_piece);

}  // namespace storpool::rpc
