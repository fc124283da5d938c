#include "lib/env/etcd/etcd_questions.h"

#include <grpcpp/client_context.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/rpc_method.h>
#include <grpcpp/support/client_callback.h>

#include <chrono>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/env/etcd/callback_gate.h"
#include "lib/env/etcd/etcd_member.h"

namespace storpool::env {

class EtcdQuestions::Question final : public grpc::ClientUnaryReactor {
 public:
  Question(EtcdQuestions& questions, const char* method, std::unique_ptr<Message> request,
           std::unique_ptr<Message> answer, Take take)
      : questions_(questions),
        gate_(questions.gate_),
        path_(absl::StrCat("/etcdserverpb.", method)),
        request_(std::move(request)),
        answer_(std::move(answer)),
        take_(std::move(take)) {}

  void Begin(grpc::Channel& channel) {
    context_.set_deadline(std::chrono::system_clock::now() +
                          std::chrono::nanoseconds(questions_.timeout_.nanos()));
    const grpc::internal::RpcMethod method(path_.c_str(), grpc::internal::RpcMethod::NORMAL_RPC);
    grpc::internal::ClientCallbackUnaryFactory::Create<Message, Message>(
        &channel, method, &context_, request_.get(), answer_.get(), this);
    gate_->Begin();
    StartCall();
  }
  void Cancel() { context_.TryCancel(); }

  void OnDone(const grpc::Status& status) override {
    const std::shared_ptr<CallbackGate> gate = gate_;  // `this` may go before PostEnd returns
    gate->PostEnd([this, status] {
      const std::unique_ptr<Question> self =
          std::move(questions_.questions_.extract(this).mapped());
      take_(status, *answer_);  // may delete the questions
    });
  }

 private:
  EtcdQuestions& questions_;
  const std::shared_ptr<CallbackGate> gate_;
  const std::string path_;
  const std::unique_ptr<Message> request_, answer_;
  Take take_;
  grpc::ClientContext context_;
};

EtcdQuestions::EtcdQuestions(Reactor& reactor, Duration timeout)
    : timeout_(timeout), gate_(std::make_shared<CallbackGate>(reactor)) {}

EtcdQuestions::~EtcdQuestions() {
  for (const auto& [key, question] : questions_) question->Cancel();
  gate_->Close();
}

void EtcdQuestions::Send(const EtcdMember& member, const char* method,
                         std::unique_ptr<Message> request, std::unique_ptr<Message> answer,
                         Take take) {
  auto question = std::make_unique<Question>(*this, method, std::move(request), std::move(answer),
                                             std::move(take));
  Question* const key = question.get();
  questions_.emplace(key, std::move(question));
  key->Begin(*member.channel);
}

}  // namespace storpool::env
