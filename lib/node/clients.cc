#include "lib/node/clients.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/host_keys.h"
#include "lib/control/convert.h"
#include "lib/model/seals.h"
#include "lib/node/chain_table.h"
#include "lib/node/client_links.h"
#include "lib/node/granted_requests.h"
#include "lib/node/leases.h"
#include "lib/node/lines.h"
#include "lib/node/reports.h"
#include "lib/node/revocations.h"

namespace storpool::node {
namespace {

// Clients are not read while more memory than this holds data of their requests, or while answers
// of more than this wait for a slow reader.
constexpr uint64_t kBytesInUseMax = uint64_t{256} << 20;
constexpr uint64_t kBytesUnsentMax = uint64_t{32} << 20;
constexpr Duration kLookAgain = Duration::Millis(1);
// Between two alarms about one restricted host, so that it cannot push out those of others.
constexpr Duration kAlarmPause = Duration::Seconds(60);

}  // namespace

class Clients::Client : public link::Connection::Handler {
 public:
  Client(Clients& clients, chain::ClientRef ref, std::unique_ptr<link::Connection> connection)
      : clients_(clients), ref_(ref), connection_(std::move(connection)) {
    connection_->set_handler(*this);
    if (connection_->peer().serial != 0) granted_.emplace(connection_->peer_host());
  }
  ~Client() override = default;

  chain::ClientRef ref() const { return ref_; }
  link::Connection& connection() { return *connection_; }
  // Of a restricted host only.
  GrantedRequests& granted() { return *granted_; }  // NOLINT(bugprone-unchecked-optional-access)
  bool paused() const { return paused_; }
  void Pause() {
    if (!std::exchange(paused_, true)) connection_->PauseReading();
  }
  void Resume() {
    if (std::exchange(paused_, false)) connection_->ResumeReading();
  }

 private:
  void OnReady(link::Connection&) override {}
  void OnMessage(link::Connection&, wire::Message&& message) override {
    if (granted_) return clients_.OnRestrictedMessage(*this, std::move(message));
    clients_.OnMessage(*this, std::move(message));
  }
  void OnClosed(link::Connection&, const absl::Status& reason) override {
    clients_.Forget(ref_, reason);
  }

  Clients& clients_;
  const chain::ClientRef ref_;
  std::unique_ptr<link::Connection> connection_;
  std::optional<GrantedRequests> granted_;
  bool paused_ = false;
};

Clients::Clients(Services& services, ClientLinks& links, ChainTable& chains, Lines& lines,
                 Leases& leases, Reports& reports, const Revocations& revocations)
    : services_(services),
      links_(links),
      chains_(chains),
      lines_(lines),
      leases_(leases),
      reports_(reports),
      revocations_(revocations),
      resume_(services.reactor, [this] { ResumeReading(); }) {}

Clients::~Clients() = default;

void Clients::Adopt(std::unique_ptr<link::Connection> connection) {
  if (revocations_.Refuses(connection->peer_host())) {
    services_.Log(env::LogLevel::kWarning,
                  absl::StrCat("refused ", connection->peer_name(), ": its host key is revoked"));
    connection->Close();
    return services_.graveyard.Bury(std::move(connection));
  }
  const chain::ClientRef ref = ++last_ref_;
  services_.Log(env::LogLevel::kInfo, absl::StrCat(connection->peer_name(), " has connected"));
  // 5.8: nothing more is taken from the older one, not even what has arrived already.
  for (const chain::ClientRef older : links_.ReplacedBy(connection->peer())) {
    Forget(older, absl::UnavailableError("it has connected again"));
  }
  links_.Add(ref, *connection);
  connection->set_pool(services_.request_pool);
  auto client = std::make_shared<Client>(*this, ref, std::move(connection));
  if (reading_stopped_) client->Pause();
  clients_[ref] = std::move(client);
}

void Clients::Forget(chain::ClientRef ref, const absl::Status& reason) {
  const auto it = clients_.find(ref);
  if (it == clients_.end()) return;
  std::shared_ptr<Client> client = std::move(it->second);
  clients_.erase(it);
  links_.Remove(ref);
  services_.Log(
      reason.code() == absl::StatusCode::kDataLoss ? env::LogLevel::kWarning : env::LogLevel::kInfo,
      absl::StrCat("connection with ", client->connection().peer_name(),
                   " ended: ", std::string(reason.message())));
  client->connection().Close();
  services_.graveyard.Bury(std::move(client));
  chains_.StepAll([ref](chain::Replica& r, Instant now, chain::Effects& out) {
    r.OnClientLost(ref, now, out);
  });
}

void Clients::CloseRevoked() {
  std::vector<chain::ClientRef> revoked;
  for (const auto& [ref, client] : clients_) {
    if (revocations_.Refuses(client->connection().peer_host())) revoked.push_back(ref);
  }
  for (const chain::ClientRef ref : revoked) {
    Forget(ref, absl::PermissionDeniedError("its host key is revoked"));
  }
}

void Clients::ReportHeard(Heartbeat& beat) const {
  for (const auto& [ref, client] : clients_) {
    const link::Connection& connection = client->connection();
    if (connection.is_heard()) beat.add_heard_clients(connection.peer().client.value());
  }
}

void Clients::StopReading() {
  reading_stopped_ = true;
  for (auto& [ref, client] : clients_) client->Pause();
}

void Clients::Stop() {
  resume_.Stop();
  for (auto& [ref, client] : clients_) client->connection().Close();
}

void Clients::OnMessage(Client& client, wire::Message&& message) {
  if (auto* write = std::get_if<wire::WriteRequest>(&message)) {
    OnWrite(client, std::move(*write));
    CheckFlow(client);
  } else if (auto* compare = std::get_if<wire::CompareRequest>(&message)) {
    OnWrite(client, std::move(compare->write));
    CheckFlow(client);
  } else if (const auto* read = std::get_if<wire::ReadRequest>(&message)) {
    OnRead(client, *read);
    CheckFlow(client);
  } else if (const auto* direct = std::get_if<wire::DirectRead>(&message)) {
    OnDirectRead(client, *direct);
    CheckFlow(client);
  } else if (const auto* claim = std::get_if<wire::WriteClaim>(&message)) {
    for (ChainHost* host : {chains_.HeadOf(claim->chain), chains_.TailOf(claim->chain)}) {
      if (host == nullptr) continue;
      host->Step([claim](chain::Replica& r, Instant, chain::Effects&) { r.OnClaim(*claim); });
    }
  } else if (const auto* hint = std::get_if<wire::LineHint>(&message)) {
    lines_.Learn(hint->line);
  } else {
    Forget(client.ref(),
           absl::DataLossError(absl::StrCat("it sent a ", wire::TypeName(wire::TypeOf(message)),
                                            ", which clients may not send")));
  }
}

absl::Status Clients::LearnSealed(const wire::SealedLine& sealed, const ClusterKeys& keys) {
  const std::string bytes(sealed.line.begin(), sealed.line.end());
  const auto has_sealed = [&](const ClusterKey& key) {
    return IsSameSeal(sealed.seal, model::SealOfLine(key, bytes));
  };
  Line message;
  if (std::ranges::none_of(keys.accepted(), has_sealed) || !message.ParseFromString(bytes)) {
    return absl::PermissionDeniedError("showed a line that metadata has not sealed");
  }
  if (const absl::StatusOr<model::Line> line = control::ToModel(message); line.ok()) {
    lines_.Learn(*line);
  }
  return absl::OkStatus();
}

absl::Status Clients::Screen(Client& client, const wire::Message& message) {
  GrantedRequests& granted = client.granted();
  const auto* write = std::get_if<wire::WriteRequest>(&message);
  if (const auto* compare = std::get_if<wire::CompareRequest>(&message)) write = &compare->write;
  if (write != nullptr) {
    const ChainHost* head = chains_.HeadOf(write->chain);
    return granted.Check(*write, head == nullptr ? nullptr : &head->replica().config().named);
  }
  if (const auto* read = std::get_if<wire::ReadRequest>(&message)) return granted.Check(*read);
  if (const auto* direct = std::get_if<wire::DirectRead>(&message)) {
    return granted.Check(direct->read);
  }
  if (const auto* claim = std::get_if<wire::WriteClaim>(&message)) return granted.Check(*claim);
  if (const auto* grant = std::get_if<wire::Grant>(&message)) {
    return granted.Add(*grant, client.connection().keys());
  }
  if (const auto* line = std::get_if<wire::SealedLine>(&message)) {
    return LearnSealed(*line, client.connection().keys());
  }
  return absl::PermissionDeniedError(
      absl::StrCat("sent a ", wire::TypeName(wire::TypeOf(message))));
}

void Clients::OnRestrictedMessage(Client& client, wire::Message&& message) {
  const absl::Status allowed = Screen(client, message);
  if (allowed.ok()) {
    if (!std::holds_alternative<wire::Grant>(message) &&
        !std::holds_alternative<wire::SealedLine>(message)) {
      OnMessage(client, std::move(message));
    }
    return;
  }
  Instant& alarm_from = alarms_allowed_from_[client.connection().peer_host().client];
  if (absl::IsPermissionDenied(allowed) && services_.reactor.Now() >= alarm_from) {
    alarm_from = services_.reactor.Now() + kAlarmPause;
    reports_.Alarm(absl::StrCat("restricted ", client.connection().peer_name(), " ",
                                allowed.message(), ", and was disconnected; if its host may be ",
                                "compromised, run 'host NAME revoke'"));
  }
  Forget(client.ref(), {allowed.code(), absl::StrCat("it ", allowed.message())});
}

wire::Result Clients::FindLine(LineageId lineage, LineVersion version, const model::Line** line) {
  *line = lines_.Find(lineage);
  if (*line == nullptr) {
    // The client teaches it, or metadata does (9.3).
    lines_.Want(lineage);
    return wire::Result::kStaleLine;
  }
  if ((*line)->dropped) return wire::Result::kGone;
  if ((*line)->version < version) lines_.Want(lineage);
  return wire::Result::kOk;
}

void Clients::OnWrite(Client& client, wire::WriteRequest&& request) {
  links_.OnRequest(client.ref(), client.connection().peer(), request.session);
  const model::Line* line = nullptr;
  wire::Result result = FindLine(request.lineage, request.line_version, &line);
  ChainHost* host = chains_.HeadOf(request.chain);
  if (host == nullptr) result = wire::Result::kNotServing;
  if (result != wire::Result::kOk) {
    client.connection().Send(
        wire::WriteAnswer{request.chain, request.session, request.number, result, request.attempt});
    return;
  }
  host->Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
    r.OnWrite(std::move(request), client.ref(), *line, now, out);
  });
}

const model::Line* Clients::AdmitRead(Client& client, const wire::ReadRequest& request,
                                      const ChainHost* host, DiskId asked) {
  links_.OnRequest(client.ref(), client.connection().peer(), request.session);
  const model::Line* line = nullptr;
  wire::Result result = FindLine(request.lineage, request.line_version, &line);
  if (host == nullptr) result = wire::Result::kNotServing;
  if (result == wire::Result::kOk) return line;
  wire::ReadAnswer answer;
  answer.chain = request.chain;
  answer.number = request.number;
  answer.result = result;
  answer.from = asked;
  client.connection().Send(answer);
  return nullptr;
}

void Clients::OnRead(Client& client, const wire::ReadRequest& request) {
  ChainHost* host = chains_.TailOf(request.chain);
  const model::Line* line = AdmitRead(client, request, host, DiskId());
  if (line == nullptr) return;
  leases_.OnRead();
  host->Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
    r.OnRead(request, client.ref(), *line, now, out);
  });
}

void Clients::OnDirectRead(Client& client, const wire::DirectRead& request) {
  ChainHost* host = chains_.ReplicaOn(request.disk, request.read.chain);
  const model::Line* line = AdmitRead(client, request.read, host, request.disk);
  if (line == nullptr) return;
  host->Step([&](chain::Replica& r, Instant, chain::Effects& out) {
    r.OnDirectRead(request, client.ref(), *line, out);
  });
}

void Clients::CheckFlow(Client& client) {
  if (client.connection().closed()) return;
  if (services_.request_pool.bytes_in_use() <= kBytesInUseMax &&
      client.connection().unsent_bytes() <= kBytesUnsentMax) {
    return;
  }
  client.Pause();
  if (!resume_.active()) resume_.StartIn(kLookAgain);
}

void Clients::ResumeReading() {
  if (reading_stopped_) return;
  const bool room = services_.request_pool.bytes_in_use() <= kBytesInUseMax / 2;
  bool waiting = false;
  for (auto& [ref, client] : clients_) {
    if (!client->paused()) continue;
    if (room && client->connection().unsent_bytes() <= kBytesUnsentMax / 2) {
      client->Resume();
    } else {
      waiting = true;
    }
  }
  if (waiting) resume_.StartIn(kLookAgain);
}

}  // namespace storpool::node
