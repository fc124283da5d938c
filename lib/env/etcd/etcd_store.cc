#include "lib/env/etcd/etcd_store.h"

#include <grpcpp/client_context.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/rpc_method.h>
#include <grpcpp/support/client_callback.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "lib/env/etcd/callback_gate.h"
#include "lib/env/etcd/etcd_member.h"
#include "lib/env/etcd/etcd_watch.h"
#include "lib/env/etcd/messages.h"

namespace storpool::env {
namespace {

// Calls to one member that stay open past their timeout, to find out how long it needs.
constexpr int kLateCallsMax = 2;

}  // namespace

// One transaction at one member.
class EtcdStore::Call final : public grpc::ClientUnaryReactor {
 public:
  Call(EtcdStore& store, const Transaction& transaction, Done done)
      : store_(store),
        gate_(store.gate_),
        place_(store.member_),
        member_(store.members_[store.member_]),
        request_(ToRequest(transaction)),
        done_(std::move(done)),
        began_(store.reactor_.clock().Now()),
        allowed_(store.timeout_.value()),
        timer_(store.reactor_, [this] { OnTimer(); }) {}

  void Begin() {
    context_.set_deadline(std::chrono::system_clock::now() +
                          std::chrono::nanoseconds(RequestTimeout::kMax.nanos()));
    timer_.StartAt(began_ + allowed_);
    const grpc::internal::RpcMethod method("/etcdserverpb.KV/Txn",
                                           grpc::internal::RpcMethod::NORMAL_RPC);
    grpc::internal::ClientCallbackUnaryFactory::Create(member_.channel.get(), method, &context_,
                                                       &request_, &answer_, this);
    gate_->Begin();
    StartCall();
  }

  void Cancel() { context_.TryCancel(); }

  void OnDone(const grpc::Status& status) override {
    status_ = status;
    const std::shared_ptr<CallbackGate> gate = gate_;  // `this` may go before PostEnd returns
    gate->PostEnd([&store = store_, this] { store.OnAnswer(this); });
  }

  size_t place() const { return place_; }
  const EtcdMember& member() const { return member_; }
  bool is_late() const { return done_ == nullptr; }
  void ReportLatency() { store_.timeout_.OnAnswer(allowed_, store_.reactor_.Now() - began_); }
  Done TakeDone() { return std::exchange(done_, nullptr); }
  absl::StatusOr<Result> TakeResult() {
    if (!status_.ok()) return member_.Error(status_);
    absl::StatusOr<Result> result = ToResult(request_, answer_);
    if (result.ok()) return result;
    return member_.Error({grpc::StatusCode::INTERNAL, std::string(result.status().message())});
  }

 private:
  // Posted, so that an answer that arrived while the reactor was busy comes first.
  void OnTimer() {
    gate_->Post([this, alive = std::weak_ptr(alive_)] {
      if (!alive.expired()) store_.OnTimeout(*this);
    });
  }

  EtcdStore& store_;
  const std::shared_ptr<CallbackGate> gate_;
  const size_t place_;  // of the member in the store's list, as it was then
  const EtcdMember member_;
  const etcd::TxnRequest request_;
  Done done_;
  const Instant began_;
  const Duration allowed_;
  Timer timer_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
  grpc::ClientContext context_;
  etcd::TxnResponse answer_;
  grpc::Status status_;
};

absl::StatusOr<std::unique_ptr<EtcdStore>> EtcdStore::Make(Reactor& reactor,
                                                           const EtcdOptions& options) {
  auto members = MembersOf(options);
  if (!members.ok()) return members.status();
  return std::unique_ptr<EtcdStore>(new EtcdStore(reactor, options, *std::move(members)));
}

EtcdStore::EtcdStore(Reactor& reactor, EtcdOptions options, std::vector<EtcdMember> members)
    : reactor_(reactor),
      options_(std::move(options)),
      members_(std::move(members)),
      gate_(std::make_shared<CallbackGate>(reactor)) {}

EtcdStore::~EtcdStore() {
  for (const auto& [key, call] : calls_) call->Cancel();
  for (const auto& [prefix, watch] : watches_) watch->Cancel();
  gate_->Close();
}

void EtcdStore::UseMembers(std::vector<std::string> endpoints) {
  options_.endpoints = std::move(endpoints);
  auto members = MembersOf(options_);
  if (!members.ok()) return;  // its files could be used before: they are being made anew
  members_ = *std::move(members);
  member_ = 0;
}

void EtcdStore::Commit(const Transaction& transaction, Done done) {
  auto call = std::make_unique<Call>(*this, transaction, std::move(done));
  Call* const key = call.get();
  calls_.emplace(key, std::move(call));
  key->Begin();
}

void EtcdStore::OnAnswer(const Call* key) {
  const std::unique_ptr<Call> call = std::move(calls_.extract(key).mapped());
  absl::StatusOr<Result> result = call->TakeResult();
  if (result.ok()) call->ReportLatency();
  if (!call->is_late()) Finish(*call, std::move(result));
}

void EtcdStore::OnTimeout(Call& call) {
  const auto late = std::ranges::count_if(calls_, [&call](const auto& other) {
    return other.second->is_late() && other.second->place() == call.place();
  });
  if (late >= kLateCallsMax) call.Cancel();
  Finish(call, call.member().Error({grpc::StatusCode::DEADLINE_EXCEEDED, ""}));
}

void EtcdStore::Finish(Call& call, absl::StatusOr<Result> result) {
  if (!result.ok() && member_ == call.place()) {
    member_ = (member_ + 1) % members_.size();
  } else if (result.ok() && call.place() < members_.size()) {
    member_ = call.place();
  }
  call.TakeDone()(std::move(result));  // may delete the store
}

void EtcdStore::Watch(const std::string& prefix, absl::AnyInvocable<void()> on_ring) {
  std::unique_ptr<EtcdWatch>& watch = watches_[prefix];
  if (watch == nullptr) watch = std::make_unique<EtcdWatch>(reactor_, gate_, members_, prefix);
  watch->Wait(std::move(on_ring));
}

}  // namespace storpool::env
