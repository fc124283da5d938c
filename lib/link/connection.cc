#include "lib/link/connection.h"

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/host_keys.h"
#include "lib/base/reactor_address.h"
#include "lib/model/client_ids.h"

namespace storpool::link {
namespace {

// Who has sent nothing in a tick sends a keep-alive; who has heard nothing in three closes. Most of
// what an idle node is woken for, so as seldom as may be.
constexpr int64_t kTickMs = 750;
constexpr Duration kTick = Duration::Millis(kTickMs);
constexpr int kSilentTicksMax = 3;
static_assert(kTickMs * kSilentTicksMax < kEjectionMs, "a dead link is seen before a name");

// A path with an MTU mismatch passes only small packets. A probe fills a jumbo frame, so on such a
// path the connection goes silent, and no new one becomes ready. Only nodes repeat it between
// themselves: they are few, and their verdict removes a node that metadata cannot reach either.
constexpr size_t kProbeBytes = 9216;
constexpr uint32_t kTicksPerProbe = 3;

// In a tick. A peer that only pings must not fill our send queue.
constexpr int kAnswersMax = 8;

// A hello lists the sender's disks and nothing longer.
constexpr uint32_t kHelloPayloadBytesMax = 4 + (kDiskIdMax + 1) * 18;

}  // namespace

Connection::Connection(const Local& local, env::Network& network, std::string_view address,
                       Handler& handler)
    : local_(local),
      handler_(&handler),
      accepted_(false),
      state_(State::kConnecting),
      reader_(local.pool, *this),
      tick_(local.reactor, [this] { OnTick(); }),
      meter_(kTick) {
  local_.entropy.Fill(nonce_);
  reader_.set_payload_bytes_max(kHelloPayloadBytesMax);
  stream_ = network.Connect(address, this);
  tick_.StartIn(kTick);
}

Connection::Connection(const Local& local, std::unique_ptr<env::Stream> stream, Handler& handler)
    : local_(local),
      handler_(&handler),
      accepted_(true),
      state_(State::kAwaitHello),
      reader_(local.pool, *this),
      tick_(local.reactor, [this] { OnTick(); }),
      meter_(kTick),
      stream_(std::move(stream)) {
  local_.entropy.Fill(nonce_);
  reader_.set_payload_bytes_max(kHelloPayloadBytesMax);
  tick_.StartIn(kTick);
}

Connection::~Connection() {
  NoteOpenWait();
  if (is_counted_) local_.keyring->CountUnencrypted(-1);
}

ClusterKeys Connection::keys() const {
  return local_.keyring == nullptr ? ClusterKeys{{local_.secret_key}} : local_.keyring->keys();
}

std::vector<ClusterKey> Connection::KeysForPeer() const {
  const ClusterKeys now = keys();
  std::vector<ClusterKey> all = {now.used};
  if (now.also_accepted) all.push_back(*now.also_accepted);
  if (peer_.serial == 0) return all;
  const auto named = std::ranges::find(all, peer_.secret_number, &ClusterKey::number);
  if (named == all.end()) return {};
  return {{HostKeyOf(*named, peer_host()), named->number}};
}

// Every connection from before a retirement closes, whichever secret its peer proved: a holder of
// the old one could be relaying it.
absl::Status Connection::CheckKeyring() const {
  if (local_.keyring == nullptr) return absl::OkStatus();
  const ClusterKeys now = keys();
  if (now.retirements != retirements_) {
    return absl::UnavailableError("reconnecting, because a cluster secret was retired");
  }
  const bool complies = accepted_ ? stream_->is_encrypted() || now.wire != WireMode::kRequired
                                  : stream_->is_encrypted() == (now.wire != WireMode::kOff);
  if (complies) return absl::OkStatus();
  return absl::UnavailableError("reconnecting, because encryption was switched");
}

void Connection::Close() {
  NoteOpenWait();
  state_ = State::kClosed;
  if (std::exchange(is_counted_, false)) local_.keyring->CountUnencrypted(-1);
  tick_.Stop();
  stream_->Close();
}

// The peer is told, or it would blame the network for its unanswered pings.
void Connection::PauseReading() {
  if (!std::exchange(is_paused_, true)) stream_->PauseReading();
  if (ready() && !std::exchange(has_told_pause_, true)) {
    SendKeepAlives(kFrameHeaderBytes, LinkMeter::kNotReading);
  }
}

void Connection::ResumeReading() {
  is_paused_ = false;
  stream_->ResumeReading();
}

void Connection::Fail(const absl::Status& reason) {
  if (state_ == State::kClosed) return;
  Close();
  handler_->OnClosed(*this, reason);
}

void Connection::OnConnected() {
  state_ = State::kAwaitHello;
  SendKeepAlives(kProbeBytes);
  SendHello(false);
}

void Connection::OnBytes(std::span<const uint8_t> bytes) {
  heard_ = true;
  const absl::Status status = reader_.OnBytes(bytes);
  if (!status.ok()) Fail(broken_.ok() ? status : broken_);
}

void Connection::OnFilled(size_t size_bytes) {
  heard_ = true;
  const absl::Status status = reader_.OnFilled(size_bytes);
  if (!status.ok()) Fail(broken_.ok() ? status : broken_);
}

void Connection::OnClosed(const absl::Status& reason) { Fail(reason); }

bool Connection::OnMessage(wire::Message&& message) {
  if (state_ == State::kReady && !std::holds_alternative<wire::Hello>(message)) {
    handler_->OnMessage(*this, std::move(message));
    return state_ != State::kClosed;
  }
  const auto* hello = std::get_if<wire::Hello>(&message);
  broken_ = hello == nullptr ? absl::DataLossError("a message came before the hello was complete")
            : state_ == State::kReady ? absl::DataLossError("a hello came twice")
                                      : OnHello(*hello);
  return broken_.ok() && state_ != State::kClosed;
}

void Connection::OnKeepAlive(uint64_t number) {
  if (!ready() || LinkMeter::IsPing(number) != accepted_) return;
  LinkFigures* const figures = Figures();
  if (!accepted_) {
    if (figures != nullptr) meter_.OnAnswer(number, local_.reactor.Now(), *figures);
    return;
  }
  if (figures != nullptr) meter_.OnPing(local_.reactor.Now(), *figures);
  if (answers_ == kAnswersMax) return;
  ++answers_;
  SendKeepAlives(kFrameHeaderBytes, number + 1);
}

LinkFigures* Connection::Figures() const {
  const bool is_own_node = !local_.self.is_client && peer_.node == local_.self.node;
  if (local_.figures == nullptr || peer_.is_client || is_own_node) return nullptr;
  return &local_.figures->Of(peer_.node);
}

// A connection is often given up because of a stall, before its next tick.
void Connection::NoteOpenWait() {
  LinkFigures* const figures = ready() ? Figures() : nullptr;
  if (figures != nullptr) meter_.NoteWait(local_.reactor.Now(), *figures);
}

// A ping and its answer take the place of the two keep-alives of an idle connection.
void Connection::Measure() {
  LinkFigures* const figures = Figures();
  if (figures == nullptr) return;
  meter_.OnTick(stream_->transport(), local_.reactor.Now(), *figures);
  if (!accepted_) SendKeepAlives(kFrameHeaderBytes, meter_.Ping(local_.reactor.Now()));
}

absl::Status Connection::CheckPeer(const wire::Hello& hello) const {
  if (hello.cluster != local_.self.cluster) {
    return absl::PermissionDeniedError("it belongs to another cluster");
  }
  if (hello.protocol_min > local_.self.protocol_max ||
      hello.protocol_max < local_.self.protocol_min) {
    return absl::FailedPreconditionError(absl::StrCat(
        "it speaks protocols ", hello.protocol_min, " to ", hello.protocol_max, ", we speak ",
        local_.self.protocol_min, " to ", local_.self.protocol_max, ": upgrade the older one"));
  }
  // Else a restricted host could relay the proof of another peer over its own TLS session.
  const std::string key_name = stream_->key_name();
  if (accepted_ && key_name.starts_with(kHostKeyNamePrefix) &&
      key_name != NameOfHostKey({hello.client.value(), hello.serial}, hello.secret_number)) {
    return absl::PermissionDeniedError("its hello is not that of the host whose TLS key it uses");
  }
  if (hello.serial != 0 && (!accepted_ || hello.node.value() > kNodeReactorsMax)) {
    return absl::PermissionDeniedError("a restricted host can only connect as a client");
  }
  const bool known =
      hello.is_client ? model::IsClientId(hello.client.value())
                      : hello.node.value() <= kNodeIdMax && hello.node_reactor() < kNodeReactorsMax;
  return known ? absl::OkStatus() : absl::DataLossError("its id is out of range");
}

// The connecting side: Hello, Hello with proof. The accepting side: one Hello, with proof.
absl::Status Connection::OnHello(const wire::Hello& hello) {
  SP_RETURN_IF_ERROR(CheckPeer(hello));
  if (accepted_ && state_ == State::kAwaitHello) {
    peer_ = hello;
    if (KeysForPeer().empty()) {
      return absl::PermissionDeniedError("its host key is of a secret that is not accepted");
    }
    SendKeepAlives(kProbeBytes);
    SendHello(true);
    state_ = State::kAwaitProof;
    return absl::OkStatus();
  }
  if (accepted_ && hello.nonce != peer_.nonce) return absl::DataLossError("its nonce changed");
  peer_ = hello;
  // Nobody else's proof, and not our own sent back.
  const auto is_proved = [&](const ClusterKey& key) {
    return EqualDigests(hello.proof, ProofOf(key, hello, !accepted_));
  };
  if (std::ranges::none_of(KeysForPeer(), is_proved)) {
    return absl::PermissionDeniedError(hello.serial == 0 ? "its cluster secret does not match"
                                                         : "its host key does not match");
  }
  if (!accepted_) SendHello(true);
  BecomeReady();
  return absl::OkStatus();
}

void Connection::BecomeReady() {
  state_ = State::kReady;
  protocol_ = std::min(local_.self.protocol_max, peer_.protocol_max);
  reader_.set_payload_bytes_max(wire::kFramePayloadBytesMax);
  is_counted_ = accepted_ && local_.keyring != nullptr && !stream_->is_encrypted();
  if (is_counted_) local_.keyring->CountUnencrypted(1);
  Measure();
  handler_->OnReady(*this);
}

Digest Connection::ProofOf(const ClusterKey& key, const wire::Hello& who, bool by_acceptor) const {
  std::string text;
  const auto add = [&text](const auto& bytes) { text.append(bytes.begin(), bytes.end()); };
  const auto add_number = [&text](uint64_t value) {
    for (int i = 0; i < 8; ++i) text.push_back(static_cast<char>(value >> (8 * i)));
  };
  add(std::string_view(by_acceptor ? "accept " : "connect"));
  add(accepted_ ? peer_.nonce : nonce_);
  add(accepted_ ? nonce_ : peer_.nonce);
  add(who.cluster);
  add_number(who.is_client ? 1 : 0);
  add_number(who.is_client ? who.client.value() : who.node.value() | who.node_reactor() << 16);
  add_number(who.process.value());
  return KeyedDigest(key.key, text);
}

void Connection::SendHello(bool with_proof) {
  wire::Hello hello = local_.self;
  hello.nonce = nonce_;
  hello.proof = {};
  if (const ClusterKeys now = keys(); now.host.serial != 0) {
    hello.serial = now.host.serial;
    hello.secret_number = now.used.number;
  }
  const std::vector<ClusterKey> usable = KeysForPeer();
  if (with_proof && !usable.empty()) hello.proof = ProofOf(usable.front(), hello, accepted_);
  uint8_t head[wire::kFrameHeadBytesMax];
  wire::Payload payload;
  const size_t head_bytes = wire::Encode(hello, local_.pool, head, payload);
  Queue({head, head_bytes}, payload);
}

// Keep-alive frames are padding that every release ignores.
void Connection::SendKeepAlives(size_t size_bytes, uint64_t number) {
  uint8_t frame[kFrameHeaderBytes];
  const size_t frame_bytes = wire::EncodeKeepAlive(frame, number);
  for (size_t sent = 0; sent < size_bytes; sent += frame_bytes) Queue({frame, frame_bytes}, {});
}

void Connection::Queue(std::span<const uint8_t> head, const wire::Payload& payload) {
  SP_CHECK(Takes(static_cast<wire::FrameType>(head[offsetof(wire::FrameHeader, type)])));
  sent_ = true;
  stream_->Send(head);
  for (const Buffer& part : payload) stream_->Send(part);
}

void Connection::OnTick() {
  silent_ticks_ = heard_ ? 0 : silent_ticks_ + 1;
  heard_ = false;
  answers_ = 0;
  has_told_pause_ = false;
  if (is_paused_) PauseReading();
  if (ready()) Measure();
  if (silent_ticks_ >= kSilentTicksMax) {
    const std::string what =
        state_ == State::kConnecting
            ? "cannot be reached (no answer)"
            : absl::StrCat("has not responded for ", kSilentTicksMax * kTickMs, " ms");
    return Fail(absl::DeadlineExceededError(what));
  }
  if (state_ == State::kReady) {
    if (const absl::Status allowed = CheckKeyring(); !allowed.ok()) return Fail(allowed);
    const bool between_nodes = !local_.self.is_client && !peer_.is_client;
    // The first probe exposes a path that breaks only after the handshake, even while it is unused.
    if (ticks_ == 0 || (between_nodes && ticks_ % kTicksPerProbe == 0)) SendKeepAlives(kProbeBytes);
    ++ticks_;
    if (!sent_) SendKeepAlives(kFrameHeaderBytes);
  }
  sent_ = false;
  tick_.StartIn(kTick);
}

std::string Connection::peer_name() const {
  const std::string at = stream_ != nullptr ? absl::StrCat(" at ", stream_->peer_address()) : "";
  if (peer_.cluster != local_.self.cluster) return absl::StrCat("peer", at);  // no hello has come
  return peer_.is_client ? absl::StrCat("client ", peer_.client.value(), at)
                         : absl::StrCat("node ", peer_.node.value(), at);
}

}  // namespace storpool::link
