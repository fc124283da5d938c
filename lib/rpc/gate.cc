#include "lib/rpc/gate.h"

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/descriptor_budget.h"
#include "lib/env/posix/host.h"
#include "lib/env/tls/tls_stream.h"

namespace storpool::rpc {
namespace {

constexpr size_t kUnsentBytesMax = 1 << 20;
// For the first word of a connection, and for the last ones to leave.
constexpr Duration kPatience = Duration::Seconds(10);

// Without the port, and IPv4 as itself also where it came to a socket of IPv6.
std::string MachineOf(const std::string& peer) {
  constexpr std::string_view kMapped = "::ffff:";
  const std::string host = env::HostOf(peer);
  return host.starts_with(kMapped) ? host.substr(kMapped.size()) : host;
}

}  // namespace

// One connection: its two streams, each of which gets what the other brings.
class Gate::Passage {
 public:
  Passage(Gate& gate, std::unique_ptr<env::Stream> accepted)
      : gate_(gate),
        from_(MachineOf(accepted->peer_address())),
        outer_(
            std::move(accepted), [&gate] { return gate.credentials_; },
            env::TlsStream::Begins::kIfPeerDoes),
        patience_(gate.reactor_, [this] { End(); }) {
    outside_.stream = &outer_;
    outer_.SetHandler(&outside_);
    patience_.StartIn(kPatience);
  }

  env::StreamHandler* handler() { return &outer_; }

 private:
  struct Side final : env::StreamHandler {
    explicit Side(Passage& of) : passage(of) {}
    Side& other() { return this == &passage.outside_ ? passage.inside_ : passage.outside_; }

    void OnBytes(std::span<const uint8_t> bytes) override {
      if (other().stream == nullptr && !passage.LetIn()) return passage.End();
      other().stream->Send(bytes);
      if (other().stream->unsent_bytes() > kUnsentBytesMax) stream->PauseReading();
    }
    void OnDrained() override {
      if (other().is_closed) return passage.End();
      if (other().stream != nullptr) other().stream->ResumeReading();
    }
    void OnClosed(const absl::Status& reason) override {
      is_closed = true;
      if (other().stream == nullptr) return passage.OnLeftUnheard(reason);
      if (other().stream->unsent_bytes() == 0) return passage.End();
      passage.patience_.StartIn(kPatience);
    }

    Passage& passage;
    env::Stream* stream = nullptr;
    bool is_closed = false;
  };

  bool LetIn() {
    if (gate_.listeners_.empty()) return false;
    std::array<int, 2> ends;
    const bool paired =
        socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) == 0;
    if (!paired || env::IsReservedDescriptor(ends[1])) {
      if (paired) {
        for (const int end : ends) close(end);
      }
      Complain(absl::StrCat("cannot be served: ", env::kOutOfDescriptors));
      return false;
    }
    env::Network::Acceptor take = [this](std::unique_ptr<env::Stream> stream) {
      inner_ = std::move(stream);
      inside_.stream = inner_.get();
      return &inside_;
    };
    gate_.network_.Adopt(ends[0], "gRPC", take);
    gate_.serve_(ends[1], {from_, outer_.has_begun()});
    patience_.Stop();
    return true;
  }

  // Most clients do not say what they have against a certificate.
  void OnLeftUnheard(const absl::Status& reason) {
    if (outer_.has_begun()) {
      Complain(absl::StrCat(
          "disconnected during the TLS handshake",
          absl::IsUnauthenticated(reason) ? absl::StrCat(" (", reason.message(), ")") : "",
          ", probably rejecting this daemon's certificate (", gate_.certificate_->Describe(),
          "): check its cluster file or CA, the host name that it connects to, and its clock"));
    }
    End();
  }

  void Complain(const std::string& text) {
    gate_.refusals_.Log(env::LogLevel::kWarning, "access", absl::StrCat(from_, " ", text));
  }

  void End() {
    patience_.Stop();
    outer_.Close();
    if (inner_ != nullptr) inner_->Close();
    gate_.ended_.push_back(this);
    if (!gate_.sweep_.active()) gate_.sweep_.StartIn(Duration());
  }

  Gate& gate_;
  const std::string from_;
  Side outside_{*this}, inside_{*this};
  env::TlsStream outer_;
  std::unique_ptr<env::Stream> inner_;
  env::Timer patience_;
};

Gate::Gate(env::PosixReactor& reactor, std::shared_ptr<env::ServerCertificate> certificate,
           env::LogSink& refusals, Serve serve)
    : reactor_(reactor),
      network_(reactor, &refusals),
      certificate_(std::move(certificate)),
      credentials_(env::TlsCredentials::Showing(certificate_, "")),
      refusals_(refusals),
      serve_(std::move(serve)),
      sweep_(reactor, [this] {
        for (Passage* passage : std::exchange(ended_, {})) passages_.erase(passage);
      }) {}

Gate::~Gate() = default;

bool Gate::ListenAt(const std::string& address) {
  auto listener = network_.Listen(address, [this](std::unique_ptr<env::Stream> stream) {
    auto made = std::make_unique<Passage>(*this, std::move(stream));
    Passage* const passage = made.get();
    passages_[passage] = std::move(made);
    return passage->handler();
  });
  if (!listener.ok()) return false;
  listeners_.push_back(*std::move(listener));
  return true;
}

absl::StatusOr<std::string> Gate::Listen(const std::string& address) {
  const size_t colon = address.rfind(':');
  if (address.starts_with("unix:")) {
    if (ListenAt(address)) return address;
  } else if (colon != std::string::npos) {
    const std::string host = env::HostOf(address);
    // Either word for "everywhere" means both families; where one socket has both, the second
    // fails.
    const std::vector<std::string> hosts = host == "0.0.0.0" || host == "::"
                                               ? std::vector<std::string>{"[::]", "0.0.0.0"}
                                               : env::LookUp(host);
    std::string port = address.substr(colon);
    for (const std::string& one : hosts) {
      if (!ListenAt(one + port)) continue;
      const std::string& taken = listeners_.back()->address();
      port = taken.substr(taken.rfind(':'));
    }
    if (!listeners_.empty()) return address.substr(0, colon) + port;
  }
  return absl::UnavailableError(
      absl::StrCat("cannot listen on ", address,
                   ": the port is in use or the address is not local; choose another --listen, or "
                   "stop the process that holds it"));
}

void Gate::Shut() { listeners_.clear(); }

void Gate::CloseConnections() {
  ended_.clear();
  passages_.clear();
}

}  // namespace storpool::rpc
