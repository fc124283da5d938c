// A gRPC service that is told its methods when it is made. The classes that gRPC generates nest one
// template for each method and each way to serve it, which took more of a build than any other
// file; the bytes on the wire and what reflection lists are the same.
#pragma once

#include <grpcpp/impl/service_type.h>
#include <grpcpp/support/byte_buffer.h>
#include <grpcpp/support/server_callback.h>

#include <functional>
#include <memory>

namespace google::protobuf {
class MessageLite;
}  // namespace google::protobuf

namespace storpool::rpc {

// One call. Deletes itself when gRPC is done with it, which is after its end.
class UnaryCall final : public grpc::ServerUnaryReactor {
 public:
  // gRPC keeps all three until the end.
  UnaryCall(grpc::CallbackServerContext& context, const grpc::ByteBuffer& request,
            grpc::ByteBuffer& answer)
      : context_(context), request_(request), answer_(answer) {}

  // Not parsed, because the caller has yet to be authenticated.
  const grpc::ByteBuffer& request() const { return request_; }
  grpc::CallbackServerContext& context() const { return context_; }
  // Somebody owns what it points to until the caller goes or the server stops.
  std::weak_ptr<const void> present() const { return present_; }

  // Ends the call, as does Finish, which takes an error. Any thread. `charge` is held until
  // the answer has been sent.
  void Answer(const google::protobuf::MessageLite& answer, std::shared_ptr<const void> charge = {});

  void OnCancel() override { present_.reset(); }
  void OnDone() override { delete this; }

 private:
  grpc::CallbackServerContext& context_;
  const grpc::ByteBuffer& request_;
  grpc::ByteBuffer& answer_;
  std::shared_ptr<const void> charge_;
  std::shared_ptr<const bool> present_ = std::make_shared<const bool>(true);
};

class UnaryService : public grpc::Service {
 protected:
  // `path` is "/PACKAGE.SERVICE/METHOD", and lives as long as the service. `serve` runs on gRPC's
  // threads and sees to it that the call ends.
  void AddUnary(const char* path, std::function<void(UnaryCall& call)> serve);
};

}  // namespace storpool::rpc
