#include "lib/rpc/control_service.h"

#include <google/protobuf/wrappers.pb.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/codegen/server_callback_handlers.h>
#include <grpcpp/impl/rpc_service_method.h>
#include <grpcpp/support/server_callback.h>

#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/rpc/headers.h"
#include "lib/rpc/packet_probe.h"
#include "lib/rpc/probe.h"

namespace storpool::rpc {
namespace {

// A host token is not verified before the leader has its first message, and its holder is not
// trusted. So its stream is read a message at a time, and these are bounded.
constexpr size_t kHostMessageBytesMax = 2 << 20;
constexpr size_t kHostUnsentBytesMax = 64 << 20;

// One stream. gRPC owns its life until OnDone, the reactor from then on.
class PeerStream final : public grpc::ServerBidiReactor<grpc::ByteBuffer, FromMetadata>,
                         public control::Peer {
 public:
  PeerStream(env::Reactor& reactor, control::PeerHandler& handler,
             const ControlService::Access& access, grpc::CallbackServerContext& context)
      : reactor_(reactor),
        handler_(handler),
        access_(access),
        context_(context),
        visitor_(access.authenticator.Identify(context)),
        knows_tls_(context.client_metadata().contains(kTimeHeader)) {
    const std::string clock = ClockWarning(visitor_->from(), context.client_metadata());
    if (is_member() && !clock.empty())
      access_.refusals.Log(env::LogLevel::kWarning, "access", clock);
    context.AddInitialMetadata(kTimeHeader, TimeHere());
    reactor_.Post([this] { handler_.OnPeer(this); });
    StartSendInitialMetadata();  // tells the other end that it is connected
    StartRead(&incoming_);
  }

  // control::Peer, on the reactor.
  void Send(const FromMetadata& message) override {
    std::lock_guard lock(mutex_);
    if (closing_) return;
    if (is_host() && (unsent_bytes_ += message.ByteSizeLong()) > kHostUnsentBytesMax) {
      closing_ = true;
      return context_.TryCancel();
    }
    outgoing_.push_back(message);
    if (outgoing_.size() == 1) StartWrite(&outgoing_.front());
  }

  std::string remote_host() const override { return visitor_->from(); }
  bool is_authenticated() const override { return is_member(); }
  std::string host_token_digest() const override {
    return is_host() ? visitor_->token_digest() : "";
  }

  void Close() override {
    closed_ = true;
    std::lock_guard lock(mutex_);
    FinishAfterWrites();
  }

  // gRPC's threads.
  void OnReadDone(bool ok) override {
    if (!ok) {
      std::lock_guard lock(mutex_);
      return FinishAfterWrites();
    }
    if (is_host()) return reactor_.Post([this] { DeliverOfHost(); });
    if (is_member()) {
      reactor_.Post([this, message = Parse(incoming_)] { Deliver(message); });
    } else {  // Only the reactor knows whether its messages may be parsed.
      reactor_.Post([this, bytes = incoming_] {
        if (!closed_) access_.is_locked() ? TurnAway() : Deliver(Parse(bytes));
      });
    }
    incoming_.Clear();
    StartRead(&incoming_);
  }

  void OnWriteDone(bool ok) override {
    std::lock_guard lock(mutex_);
    if (is_host()) unsent_bytes_ -= outgoing_.front().ByteSizeLong();
    outgoing_.pop_front();
    if (!ok) {
      closing_ = true;
      outgoing_.clear();
    }
    if (!outgoing_.empty()) {
      StartWrite(&outgoing_.front());
    } else if (closing_) {
      FinishAfterWrites();
    }
  }

  void OnDone() override {
    std::unique_lock lock(mutex_);
    const std::string address = node_address_;
    lock.unlock();
    const bool refused = !address.empty() && ConnectionIsRefused(address);
    // Deleted with the posted function, also if the reactor stops before it runs.
    reactor_.Post([self = std::unique_ptr<PeerStream>(this), refused] {
      if (!self->closed_) self->handler_.OnPeerGone(self.get(), refused);
    });
  }

 private:
  bool is_member() const { return visitor_->key() == metadata::Visitor::SECRET; }
  bool is_host() const { return visitor_->key() == metadata::Visitor::HOST; }

  std::optional<ToMetadata> Parse(grpc::ByteBuffer bytes) {
    ToMetadata message;
    if (!grpc::SerializationTraits<ToMetadata>::Deserialize(&bytes, &message).ok()) return {};
    if (message.register_().has_node() && !is_host()) {
      std::lock_guard lock(mutex_);
      node_address_ = message.register_().node().address();
    }
    return message;
  }

  // On the reactor.
  void Deliver(const std::optional<ToMetadata>& message) {
    if (closed_) return;
    if (message.has_value()) return handler_.OnPeerMessage(this, *message);
    handler_.OnPeerGone(this, /*refused=*/false);
    Close();
  }

  // On the reactor.
  void DeliverOfHost() {
    Deliver(incoming_.Length() > kHostMessageBytesMax ? std::nullopt : Parse(incoming_));
    incoming_.Clear();
    std::lock_guard lock(mutex_);
    if (!finished_) StartRead(&incoming_);
  }

  // On the reactor. One that knows TLS came in the clear by chance, while this daemon took the
  // place of an older one: it only has to come again.
  void TurnAway() {
    const bool has_key = visitor_->key() != metadata::Visitor::NONE;
    if (has_key || !knows_tls_) {
      FromMetadata message;
      message.mutable_refused()->set_final(true);
      message.mutable_refused()->set_reason(
          has_key ? "it does not know the secret of this cluster; copy the cluster file to it"
                  : "the cluster is locked (authentication required), and this program does not "
                    "support TLS; install the release that the others run");
      access_.refusals.Log(env::LogLevel::kWarning, "access",
                           absl::StrCat("refused a node or client at ", visitor_->from(), ": ",
                                        message.refused().reason()));
      Send(message);
    }
    handler_.OnPeerGone(this, /*refused=*/false);
    Close();
  }

  // mutex_ is held. The write under way ends first; OnWriteDone comes back here.
  void FinishAfterWrites() {
    closing_ = true;
    if (!outgoing_.empty() || std::exchange(finished_, true)) return;
    Finish(grpc::Status::OK);
  }

  env::Reactor& reactor_;
  control::PeerHandler& handler_;
  const ControlService::Access& access_;
  grpc::CallbackServerContext& context_;  // until OnDone
  const std::shared_ptr<const metadata::Visitor> visitor_;
  const bool knows_tls_;
  bool closed_ = false;                // reactor only
  grpc::ByteBuffer incoming_;          // gRPC's reading thread, or DeliverOfHost
  std::mutex mutex_;                   // guards what follows
  std::string node_address_;           // from an admitted peer only, because it is probed
  std::deque<FromMetadata> outgoing_;  // the first one is being written
  size_t unsent_bytes_ = 0;            // of those, to a restricted host
  bool closing_ = false;
  bool finished_ = false;
};

}  // namespace

ControlService::ControlService(env::Reactor& reactor, control::PeerHandler& handler, Access access)
    : access_(std::move(access)) {
  using grpc::internal::RpcServiceMethod;
  // As the generated service does it, without its templates (unary_service.h).
  auto method = std::make_unique<RpcServiceMethod>(
      "/storpool.Control/Connect", grpc::internal::RpcMethod::BIDI_STREAMING, nullptr);
  method->SetServerApiType(RpcServiceMethod::ApiType::CALL_BACK);
  method->SetHandler(new grpc::internal::CallbackBidiHandler<grpc::ByteBuffer, FromMetadata>(
      [this, &reactor, &handler](grpc::CallbackServerContext* context) {
        return new PeerStream(reactor, handler, access_, *context);
      }));
  AddMethod(method.release());
  AddUnary(kPacketProbePath, [](UnaryCall& call) {
    google::protobuf::BytesValue answer;
    answer.mutable_value()->resize(kPacketProbeBytes);
    call.Answer(answer);
  });
}

}  // namespace storpool::rpc
