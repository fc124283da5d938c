#include "lib/rpc/leader_commands.h"

#include <google/protobuf/empty.pb.h>
#include <google/protobuf/message.h>
#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/rpc_method.h>
#include <grpcpp/support/client_callback.h>

#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/unanswered.h"
#include "lib/rpc/admin_call.h"
#include "lib/rpc/channel.h"
#include "lib/rpc/command_error.h"
#include "lib/rpc/forwarding.h"
#include "lib/rpc/headers.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::rpc {

using google::protobuf::Message;
using google::protobuf::MessageLite;
using grpc::internal::RpcMethod;

namespace {

constexpr Duration kReconnectEvery = Duration::Millis(500);
constexpr std::chrono::seconds kGreetingLimit(1);
constexpr Duration kLookEvery = Duration::Millis(100);

// The leader's own error, or what follows from gRPC's.
absl::Status OutcomeOf(const grpc::Status& status, const Message& request) {
  if (status.ok()) return absl::OkStatus();
  if (!status.error_details().empty()) return FromGrpc(status);
  if (status.error_code() == grpc::StatusCode::UNIMPLEMENTED) {
    return absl::UnimplementedError(
        absl::StrCat("the metadata leader runs an older release that cannot do this (",
                     request.GetDescriptor()->name(), "): update it"));
  }
  return api::LeaderLost(request);
}

}  // namespace

// A command on its way. gRPC has it until its end.
struct LeaderCommands::ForwardedCall {
  grpc::ClientContext context;
  std::unique_ptr<Message> request;
  std::shared_ptr<Message> answer;  // or, of a backup:
  std::shared_ptr<BackupPieces> pieces;
  metadata::Caller caller;
  Ended ended;
};

// Counts the calls that gRPC's threads have not let go of.
class LeaderCommands::UnderWay {
 public:
  void Begin() {
    const std::lock_guard lock(mutex_);
    ++calls_;
  }
  void End() {
    const std::lock_guard lock(mutex_);
    if (--calls_ == 0) none_.notify_all();
  }
  void WaitForNone() {
    std::unique_lock lock(mutex_);
    none_.wait(lock, [this] { return calls_ == 0; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable none_;
  size_t calls_ = 0;
};

// Takes the pieces of a backup. Deletes itself at the end.
class LeaderCommands::BackupReader final : public grpc::ClientReadReactor<MetadataBackupPiece> {
 public:
  BackupReader(BackupPieces& pieces, OnEnd end) : pieces_(pieces), end_(std::move(end)) {}

  void Start() {
    StartRead(&pieces_.emplace_back());
    StartCall();
  }
  void OnReadDone(bool ok) override {
    if (!ok) return pieces_.pop_back();
    StartRead(&pieces_.emplace_back());
  }
  void OnDone(const grpc::Status& status) override {
    end_(status);
    delete this;
  }

 private:
  BackupPieces& pieces_;
  const OnEnd end_;
};

LeaderCommands::LeaderCommands(env::Reactor& reactor, const std::string& address, const Key& key)
    : reactor_(reactor),
      channel_(address.empty() ? nullptr : MakeLastingChannel(address, kReconnectEvery, key)),
      look_(reactor, [this] { EndForGone(); }),
      under_way_(std::make_shared<UnderWay>()),
      self_(std::make_shared<LeaderCommands*>(this)) {}

LeaderCommands::~LeaderCommands() {
  *self_ = nullptr;
  for (const std::shared_ptr<ForwardedCall>& call : calls_) call->context.TryCancel();
  under_way_->WaitForNone();
}

void LeaderCommands::Run(const Message& request, std::shared_ptr<Message> answer,
                         metadata::Caller caller, Ended ended) {
  auto call = std::make_shared<ForwardedCall>();
  call->request.reset(request.New());
  call->request->CopyFrom(request);
  call->answer = std::move(answer);
  call->caller = std::move(caller);
  call->ended = std::move(ended);
  Pass(std::move(call));
}

void LeaderCommands::Backup(api::Done<BackupPieces> done) {
  auto call = std::make_shared<ForwardedCall>();
  call->request = std::make_unique<MetadataBackupRequest>();
  call->pieces = std::make_shared<BackupPieces>();
  call->caller = done.caller();
  call->ended = [pieces = call->pieces, done = std::move(done)](absl::Status status) mutable {
    status.ok() ? done(std::move(*pieces)) : done(std::move(status));
  };
  Pass(std::move(call));
}

void LeaderCommands::Pass(std::shared_ptr<ForwardedCall> call) {
  WhenConnected([this, call = std::move(call)](bool connected) {
    if (!connected || call->caller.gone()) return call->ended(api::NoLeader());
    MarkForwarded(call->context);
    if (const metadata::Visitor* visitor = call->caller.visitor()) {
      call->context.AddMetadata(kVisitorHeader, visitor->SerializeAsString());
    }
    if (const std::string& id = call->caller.request_id(); !id.empty()) {
      call->context.AddMetadata(kRequestIdHeader, id);
    }
    Send(call, PathOf(*call->request), [this, call](const grpc::Status& status) {
      generation_ = GenerationOf(call->context).value_or(generation_);
      call->ended(OutcomeOf(status, *call->request));
    });
  });
}

// What is sent into a connection that breaks may have been carried out; so a command waits until
// there is one. gRPC only says so of a call that was answered: this one changes nothing.
void LeaderCommands::WhenConnected(absl::AnyInvocable<void(bool connected)> then) {
  if (channel_ == nullptr) return then(false);
  if (channel_->GetState(false) == GRPC_CHANNEL_READY) return then(true);
  waiting_.push_back(std::move(then));
  if (waiting_.size() > 1) return;
  auto greeting = std::make_shared<ForwardedCall>();
  greeting->request = std::make_unique<google::protobuf::Empty>();
  greeting->answer = std::make_shared<google::protobuf::Empty>();
  greeting->context.set_deadline(std::chrono::system_clock::now() + kGreetingLimit);
  Send(greeting, "/grpc.health.v1.Health/Check", [this](const grpc::Status& status) {
    const bool connected = status.error_code() != grpc::StatusCode::UNAVAILABLE &&
                           status.error_code() != grpc::StatusCode::DEADLINE_EXCEEDED;
    for (auto& one : std::exchange(waiting_, {})) one(connected);
  });
}

void LeaderCommands::Send(const std::shared_ptr<ForwardedCall>& call, const std::string& path,
                          OnEnd on_end) {
  calls_.insert(call);
  if (!look_.active()) look_.StartIn(kLookEvery);
  under_way_->Begin();
  OnEnd end = [this, &reactor = reactor_, self = self_, under_way = under_way_, call = call,
               on_end = std::move(on_end)](const grpc::Status& status) mutable {
    // With it goes the call: the last channel of a process waits for gRPC's threads, so it must not
    // go on one of them.
    reactor.Post(
        [this, self = std::move(self), call = std::move(call), on_end = std::move(on_end), status] {
          if (*self == nullptr) return;
          calls_.erase(call);
          on_end(status);
        });
    under_way->End();
  };
  if (call->answer != nullptr) {
    const RpcMethod method(path.c_str(), RpcMethod::NORMAL_RPC);
    grpc::internal::CallbackUnaryCall<MessageLite, MessageLite>(channel_.get(), method,
                                                                &call->context, call->request.get(),
                                                                call->answer.get(), std::move(end));
    return;
  }
  const RpcMethod method(path.c_str(), RpcMethod::SERVER_STREAMING);
  auto* reader = new BackupReader(*call->pieces, std::move(end));
  grpc::internal::ClientCallbackReaderFactory<MetadataBackupPiece>::Create(
      channel_.get(), method, &call->context, call->request.get(), reader);
  reader->Start();
}

void LeaderCommands::EndForGone() {
  for (const std::shared_ptr<ForwardedCall>& call : calls_) {
    if (call->caller.gone()) call->context.TryCancel();
  }
  if (!calls_.empty()) look_.StartIn(kLookEvery);
}

}  // namespace storpool::rpc
