#include "lib/rpc/control_link.h"

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/rpc_method.h>
#include <grpcpp/support/client_callback.h>

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/control/outbox.h"
#include "lib/remedy/remedy.h"
#include "lib/rpc/headers.h"

namespace storpool::rpc {
namespace {

// A leader is lost after two of these without a word. Two, since this process may have stood still
// itself: then it hears between them what has come meanwhile.
constexpr Duration kPauseAfterRefusal = Duration::Seconds(1);
constexpr Duration kSilence = Duration::Seconds(1);
constexpr int kSilencesMax = 2;
// While the leader is in doubt, so many visits follow each other quickly.
constexpr int kQuickVisits = 12;
constexpr Duration kQuickVisitPause = Duration::Millis(250);
// Between two visits, and the time that the connection of one may take.
constexpr Duration kVisitPause = Duration::Seconds(2);

// Long enough for two lost packets.
constexpr Duration kFollowerAnswersWithin = Duration::Millis(3500);

ToMetadata ReportOfFollower(const std::string& address, bool is_blocked) {
  ToMetadata message;
  message.mutable_suspect()->set_address(address);
  message.mutable_suspect()->set_silent(is_blocked);
  return message;
}

std::optional<uint64_t> TermOf(const FromMetadata& message) {
  if (message.has_registered()) return message.registered().term();
  if (message.has_alive()) return message.alive().term();
  return std::nullopt;
}

}  // namespace

// One stream. Kept alive by `keep_` until gRPC is done with it.
class ControlLink::Call final : public grpc::ClientBidiReactor<ToMetadata, FromMetadata> {
 public:
  Call(env::Reactor& reactor, std::shared_ptr<ControlLink*> link, uint64_t number,
       std::shared_ptr<grpc::Channel> channel)
      : reactor_(reactor), link_(std::move(link)), number_(number), channel_(std::move(channel)) {}

  void Begin(std::shared_ptr<Call> self) {
    keep_ = std::move(self);
    context_->AddMetadata(kTimeHeader, TimeHere());
    const grpc::internal::RpcMethod method("/storpool.Control/Connect",
                                           grpc::internal::RpcMethod::BIDI_STREAMING);
    grpc::internal::ClientCallbackReaderWriterFactory<ToMetadata, FromMetadata>::Create(
        channel_.get(), method, context_.get(), this);
    AddHold();  // writes are started from the reactor's thread
    StartRead(&incoming_);
    StartCall();
  }

  void Send(const ToMetadata& message) {
    std::lock_guard lock(mutex_);
    if (stopped_) return;
    outbox_.Add(message);
    if (!writes_) WriteNext();
  }

  void Cancel() {
    std::shared_ptr<grpc::ClientContext> context;
    {
      std::lock_guard lock(mutex_);
      context = context_;
    }
    if (context != nullptr) context->TryCancel();  // may call back
    std::lock_guard lock(mutex_);
    StopOnce();
  }

  void WaitDone() {
    std::unique_lock lock(mutex_);
    all_done_.wait(lock, [this] { return done_; });
  }

  void OnReadInitialMetadataDone(bool ok) override {
    if (!ok) return;
    Post([number = number_, clock = ClockWarning("metadata", context_->GetServerInitialMetadata())](
             ControlLink& link) {
      link.Warn(clock);
      link.OnUp(number);
    });
  }

  void OnReadDone(bool ok) override {
    if (!ok) {
      std::lock_guard lock(mutex_);
      return StopOnce();
    }
    Post([number = number_, message = std::move(incoming_)](ControlLink& link) {
      link.OnMessage(number, message);
    });
    incoming_ = FromMetadata();
    StartRead(&incoming_);
  }

  void OnWriteDone(bool ok) override {
    std::lock_guard lock(mutex_);
    writes_ = false;
    if (!ok) return StopOnce();
    if (!stopped_ && !outbox_.empty()) WriteNext();
  }

  void OnDone(const grpc::Status& status) override {
    const absl::Status reason =
        absl::UnavailableError(status.ok() ? "metadata closed the stream" : status.error_message());
    std::shared_ptr<grpc::ClientContext> context;
    {
      std::lock_guard lock(mutex_);
      context = std::move(context_);
    }
    // What holds the channel goes on the reactor: the last channel of a process waits for gRPC's
    // threads, so it must not go on one of them.
    Post([number = number_, reason, context = std::move(context),
          channel = std::move(channel_)](ControlLink& link) { link.OnDown(number, reason); });
    const std::shared_ptr<Call> last = std::move(keep_);  // may delete this at the end
    std::lock_guard lock(mutex_);
    done_ = true;
    all_done_.notify_all();
  }

 private:
  template <class Fn>
  void Post(Fn fn) {
    reactor_.Post([link = link_, fn = std::move(fn)] {
      if (*link != nullptr) fn(**link);
    });
  }

  // With mutex_ held. Those that wait leave together.
  void WriteNext() {
    writes_ = true;
    outgoing_ = outbox_.Take();
    StartWrite(&outgoing_,
               outbox_.empty() ? grpc::WriteOptions() : grpc::WriteOptions().set_buffer_hint());
  }

  void StopOnce() {  // mutex_ is held
    if (!std::exchange(stopped_, true)) RemoveHold();
  }

  env::Reactor& reactor_;
  const std::shared_ptr<ControlLink*> link_;
  const uint64_t number_;
  std::shared_ptr<grpc::Channel> channel_;
  FromMetadata incoming_;
  std::shared_ptr<Call> keep_;
  std::mutex mutex_;  // guards what follows
  std::condition_variable all_done_;
  std::shared_ptr<grpc::ClientContext> context_ = std::make_shared<grpc::ClientContext>();
  control::Outbox outbox_;
  ToMetadata outgoing_;
  bool writes_ = false;  // that one
  bool stopped_ = false;
  bool done_ = false;
};

// A second link, which goes round other addresses, and tells whoever leads there what this host
// follows. Nobody is expected there, so its failures are not logged.
class ControlLink::Visitor final : private control::MetadataLink::Handler, private env::LogSink {
 public:
  Visitor(ControlLink& owner, const std::vector<std::string>& addresses)
      : owner_(owner), link_(owner.reactor_, *this, addresses, owner.key_) {
    link_.is_visitor_ = true;
    link_.quick_visits_ = owner.is_in_doubt_ ? kQuickVisits : 0;
    link_.Start(this);
  }
  void SetAddresses(std::vector<std::string> addresses) {
    link_.search_.SetAddresses(std::move(addresses));
  }

 private:
  void OnLinkUp() override {
    if (owner_.history_.has_leader()) link_.Send(owner_.history_.Visit());
    link_.silences_ = 0;  // A released leader does not answer.
    link_.silence_.StartIn(kSilence);
  }
  void OnLinkMessage(const FromMetadata& message) override {
    if (!message.has_side()) return;
    const auto report = owner_.history_.OnVisited(link_.next_.address, message.side());
    if (report) owner_.Send(*report);
    if (!report && owner_.is_in_doubt_ && owner_.up_ &&
        link_.next_.address != owner_.next_.address) {
      owner_.search_.OnNamed(link_.next_.address);
      owner_.Leave("another daemon leads");
    }
    link_.Leave("it has answered");
  }
  void OnLinkDown(const absl::Status&) override {}
  bool Enabled(env::LogLevel) const override { return false; }
  void Log(env::LogLevel, std::string_view, std::string_view) override {}

  ControlLink& owner_;
  ControlLink link_;
};

ControlLink::ControlLink(env::Reactor& reactor, env::LogSink& log,
                         std::vector<std::string> addresses, Key key, LinkOptions options)
    : reactor_(reactor),
      log_(log),
      key_(std::move(key)),
      options_(std::move(options)),
      configured_(std::move(addresses)),
      search_(control::MergeAddresses(options_.learned, configured_), reactor.Now()),
      retry_(reactor, [this] { Connect(/*in_clear=*/false); }),
      silence_(reactor, [this] { OnSilence(); }),
      self_(std::make_shared<ControlLink*>(this)) {}

ControlLink::~ControlLink() {
  *self_ = nullptr;
  if (call_ == nullptr) return;
  call_->Cancel();
  call_->WaitDone();
}

void ControlLink::Start(Handler* handler) {
  handler_ = handler;
  SearchOn();
}

// Signs of life wake both ends: they are asked for only where there is somebody else to go to.
void ControlLink::Send(const ToMetadata& message) {
  if (!up_) return;
  if (message.has_heartbeat() && options_.security_report) {
    ToMetadata beat = message;
    *beat.mutable_heartbeat()->mutable_security() = options_.security_report();
    return call_->Send(beat);
  }
  if (!message.has_register_()) return call_->Send(message);
  ToMetadata hello = message;
  Register& who = *hello.mutable_register_();
  if (search_.HasOthers()) who.set_knows_alive(true);
  who.set_host(options_.host);
  *who.mutable_runner() = remedy::RunnerOfProcess();
  who.set_takes_addresses(true);
  who.set_takes_stop_order(options_.on_stop != nullptr);
  who.set_takes_security_orders(options_.on_security_order != nullptr);
  who.set_takes_report_orders(options_.own_report != nullptr);
  history_.Complete(who);
  may_visit_ = !who.client().leased();                   // Those are many, and short-lived.
  if (who.client().leased()) return call_->Send(hello);  // It has no id to keep over a restart.
  if (!host_slot_) {
    host_slot_.emplace(absl::StrCat(who.cluster(), "/", who.node().id(), "/", who.client().id()));
  }
  who.set_host_slot(host_slot_->number());
  call_->Send(hello);
}

void ControlLink::SendVisitor() {
  if (!may_visit_) return;
  std::vector<std::string> addresses = history_.AddressesToVisit(configured_);
  if (is_in_doubt_) {
    addresses = control::MergeAddresses(std::move(addresses), search_.addresses());
    std::erase(addresses, next_.address);
  }
  if (addresses.empty()) return visitor_.reset();
  if (visitor_ != nullptr) return visitor_->SetAddresses(std::move(addresses));
  visitor_ = std::make_unique<Visitor>(*this, addresses);
}

void ControlLink::SearchOn() {
  next_ = search_.Next(reactor_.Now());
  if (is_visitor_) next_.pause = next_.connect_limit = kVisitPause;
  if (quick_visits_ > 0) {
    --quick_visits_;
    next_.pause = kQuickVisitPause;
    next_.connect_limit = kSilence;
  }
  const bool rests = std::exchange(was_refused_, false);
  retry_.StartIn(rests ? std::max(next_.pause, kPauseAfterRefusal) : next_.pause);
}

void ControlLink::Connect(bool in_clear) {
  leads_ = false;
  left_for_.clear();
  verdict_ = in_clear ? nullptr : std::make_shared<Verdict>();
  called_ = reactor_.Now();
  call_ = std::make_shared<Call>(
      reactor_, self_, ++call_number_,
      MakeChannel(next_.address, next_.connect_limit, in_clear ? Key() : key_, verdict_));
  call_->Begin(call_);
}

void ControlLink::Warn(const std::string& text) {
  if (text.empty() || std::exchange(warned_, text) == text) return;
  log_.Log(env::LogLevel::kWarning, "metadata link", text);
}

void ControlLink::OnCertificateRefused(const std::string& fault) {
  if (was_taken_in_) return Warn(fault);
  FromMetadata message;
  message.mutable_refused()->set_reason(fault);
  message.mutable_refused()->set_final(true);
  handler_->OnLinkMessage(message);
}

void ControlLink::Leave(std::string reason) {
  left_for_ = std::move(reason);
  silence_.Stop();
  call_->Cancel();
}

void ControlLink::OnSilence() {
  if (++silences_ < kSilencesMax) return silence_.StartIn(kSilence);
  Leave("it is silent");
}

void ControlLink::OnUp(uint64_t call) {
  if (call != call_number_ || up_) return;
  up_ = true;
  handler_->OnLinkUp();
}

void ControlLink::OnMessage(uint64_t call, const FromMetadata& message) {
  if (call != call_number_ || !left_for_.empty()) return;
  OnUp(call);  // gRPC may call for the first message, on another thread, before it says "up"
  if (message.has_not_leader()) {
    search_.OnNamed(message.not_leader().leader_address());
    return Leave("it does not lead");
  }
  if (is_visitor_) return handler_->OnLinkMessage(message);
  if (!history_.OnMessage(next_.address, message)) {
    Warn(absl::StrCat("the metadata at ", next_.address,
                      " was given up by a restore, and still runs: stop it"));
    was_refused_ = true;
    return Leave("it was given up");
  }
  if (message.has_side()) SendVisitor();
  if (const auto term = TermOf(message); term.has_value() && !search_.OnTerm(*term)) {
    log_.Log(env::LogLevel::kWarning, "metadata link",
             absl::StrCat("a former leader of metadata answered at ", next_.address));
    return Leave("it is no longer the leader");
  }
  if (message.has_alive() && message.alive().in_doubt() != is_in_doubt_) {
    is_in_doubt_ = !is_in_doubt_;
    visitor_.reset();
    SendVisitor();
  }
  if (message.has_registered()) {
    was_taken_in_ = true;
    if (verdict_ != nullptr) Warn(verdict_->Get().fault);
  }
  leads_ = leads_ || !message.refused().has_side();  // else the search goes on
  was_refused_ = message.has_refused();
  if (message.has_alive() || silence_.active()) {
    silences_ = 0;
    silence_.StartIn(kSilence);
  }
  if (message.has_addresses()) return OnAddresses(message.addresses());
  if (message.has_stop()) return OnStop(message.stop());
  if (message.has_report()) return OnReportOrder(message.report());
  if (message.has_security() && options_.on_security_order) {
    return options_.on_security_order(message.security());
  }
  if (!message.has_alive()) handler_->OnLinkMessage(message);
}

void ControlLink::OnAddresses(const MetadataAddresses& message) {
  const std::vector<std::string> learned = control::MergeAddresses(
      {next_.address}, {message.addresses().begin(), message.addresses().end()});
  search_.SetAddresses(control::MergeAddresses(learned, configured_));
  if (options_.on_learned) options_.on_learned(learned);
  history_.OnAddresses(learned);
  SendVisitor();
  if (!may_visit_) return;
  std::erase_if(followers_, [&](const auto& one) {
    const bool has_left = std::ranges::count(learned, one.first) == 0;
    // Another daemon may get its address.
    if (has_left && one.second.is_reported) Send(ReportOfFollower(one.first, /*is_blocked=*/false));
    return has_left;
  });
  for (const std::string& address : learned) {
    if (followers_.contains(address)) continue;
    followers_[address] = {
        .port = std::make_unique<env::PortProbe>(reactor_, address, kFollowerAnswersWithin),
        .packets = std::make_unique<PacketProbe>(address, key_, kFollowerAnswersWithin)};
  }
  if (!try_followers_.active()) try_followers_.StartIn(kVisitPause);
}

void ControlLink::TryFollowers() {
  if (followers_.size() > 1) try_followers_.StartIn(kVisitPause);
  for (auto& [address, follower] : followers_) {
    if (!up_ || address == next_.address) continue;
    follower.port->Try();
    follower.packets->Try(reactor_.Now());
    const bool is_blocked = follower.port->is_blocked() || follower.port->loses_packets() ||
                            follower.packets->is_blocked();
    // Again each time, because the leader ignores what precedes the end of a registration.
    if (std::exchange(follower.is_reported, is_blocked) || is_blocked) {
      Send(ReportOfFollower(address, is_blocked));
    }
  }
}

void ControlLink::OnStop(const StopOrder& order) {
  if (options_.on_stop && !std::exchange(is_stopping_, true)) options_.on_stop(order.reason());
}

void ControlLink::OnReportOrder(const ReportOrder& order) {
  if (!options_.own_report) return;
  ToMetadata answer;
  answer.mutable_report()->set_id(order.id());
  *answer.mutable_report()->mutable_report() = options_.own_report();
  Send(answer);
}

void ControlLink::OnDown(uint64_t call, const absl::Status& reason) {
  if (call != call_number_) return;
  const bool was_up = std::exchange(up_, false);
  call_.reset();
  silence_.Stop();
  const absl::Status why = left_for_.empty() ? reason : absl::UnavailableError(left_for_);
  history_.OnLinkDown();
  if (std::exchange(is_in_doubt_, false)) {
    visitor_.reset();
    SendVisitor();
  }
  if (leads_) {
    search_.OnLost(reactor_.Now());
    log_.Log(env::LogLevel::kWarning, "metadata link",
             absl::StrCat("lost metadata at ", next_.address,
                          ", connecting again: ", std::string(why.message())));
  }
  const Verdict::Found found = verdict_ == nullptr ? Verdict::Found() : verdict_->Get();
  if (verdict_ != nullptr &&
      TriesClear(key_, *verdict_, reactor_.Now() - called_, next_.connect_limit)) {
    Connect(/*in_clear=*/true);
  } else {
    SearchOn();
  }
  if (was_up) handler_->OnLinkDown(why);
  if (found.shown && !found.taken) OnCertificateRefused(found.fault);
}

}  // namespace storpool::rpc
