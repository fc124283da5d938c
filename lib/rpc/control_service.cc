#include "lib/rpc/control_service.h"

#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/codegen/server_callback_handlers.h>
#include <grpcpp/impl/rpc_service_method.h>
#include <grpcpp/support/server_callback.h>

#include <atomic>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/rpc/headers.h"
#include "lib/rpc/probe.h"

namespace storpool::rpc {
namespace {

// One stream. gRPC owns its life until OnDone, the reactor from then on.
class PeerStream final : public grpc::ServerBidiReactor<ToMetadata, FromMetadata>,
                         public control::Peer {
 public:
  PeerStream(env::Reactor& reactor, control::PeerHandler& handler,
             const ControlService::Access& access, grpc::CallbackServerContext& context)
      : reactor_(reactor),
        handler_(handler),
        access_(access),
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
    outgoing_.push_back(message);
    if (outgoing_.size() == 1) StartWrite(&outgoing_.front());
  }

  std::string remote_host() const override { return visitor_->from(); }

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
    if (incoming_.has_register_() && incoming_.register_().has_node()) {
      node_address_ = incoming_.register_().node().address();
    }
    reactor_.Post([this, message = std::move(incoming_)] {
      if (closed_) return;
      if (!is_member() && access_.is_locked()) return TurnAway();
      was_heard_ = true;
      handler_.OnPeerMessage(this, message);
    });
    incoming_ = ToMetadata();
    StartRead(&incoming_);
  }

  void OnWriteDone(bool ok) override {
    std::lock_guard lock(mutex_);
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
    const bool refused = was_heard_ && !node_address_.empty() && ConnectionIsRefused(node_address_);
    // Deleted with the posted function, also if the reactor stops before it runs.
    reactor_.Post([self = std::unique_ptr<PeerStream>(this), refused] {
      if (!self->closed_) self->handler_.OnPeerGone(self.get(), refused);
    });
  }

 private:
  bool is_member() const { return visitor_->key() == metadata::Visitor::SECRET; }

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
  const std::shared_ptr<const metadata::Visitor> visitor_;
  const bool knows_tls_;
  std::atomic<bool> was_heard_ = false;  // No address that a stranger names is probed.
  bool closed_ = false;                  // reactor only
  ToMetadata incoming_;                  // gRPC's reading thread only
  std::string node_address_;             // likewise, read after the last message
  std::mutex mutex_;                     // guards what follows
  std::deque<FromMetadata> outgoing_;    // the first one is being written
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
  method->SetHandler(new grpc::internal::CallbackBidiHandler<ToMetadata, FromMetadata>(
      [this, &reactor, &handler](grpc::CallbackServerContext* context) {
        return new PeerStream(reactor, handler, access_, *context);
      }));
  AddMethod(method.release());
}

}  // namespace storpool::rpc
