// Short questions to single members of etcd: how one is, who they are. Always holds: each is
// answered once, on the reactor, within the timeout or with an error; not at all after the
// destructor, which waits for gRPC's threads to be done with it. Reactor thread only.
#pragma once

#include <google/protobuf/message_lite.h>

#include <map>
#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "lib/env/reactor.h"

namespace grpc {
class Status;
}  // namespace grpc

namespace storpool::env {

class CallbackGate;
struct EtcdMember;

class EtcdQuestions {
 public:
  EtcdQuestions(Reactor& reactor, Duration timeout);
  ~EtcdQuestions();

  // `method` as in "Cluster/MemberList".
  template <class Answer, class Request>
  void Ask(const EtcdMember& member, const char* method, Request request,
           absl::AnyInvocable<void(const grpc::Status&, const Answer&)> take) {
    Send(member, method, std::make_unique<Request>(std::move(request)), std::make_unique<Answer>(),
         [take = std::move(take)](const grpc::Status& status, const Message& answer) mutable {
           take(status, static_cast<const Answer&>(answer));
         });
  }

 private:
  class Question;
  using Message = google::protobuf::MessageLite;
  using Take = absl::AnyInvocable<void(const grpc::Status&, const Message& answer)>;
  void Send(const EtcdMember& member, const char* method, std::unique_ptr<Message> request,
            std::unique_ptr<Message> answer, Take take);

  const Duration timeout_;
  const std::shared_ptr<CallbackGate> gate_;
  std::map<const Question*, std::unique_ptr<Question>> questions_;
};

}  // namespace storpool::env
