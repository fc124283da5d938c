#include "lib/node/clients.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/node/chain_table.h"
#include "lib/node/client_links.h"
#include "lib/node/leases.h"
#include "lib/node/lines.h"

namespace storpool::node {
namespace {

// Clients are not read while more memory than this holds data of their requests, or while answers
// of more than this wait for a slow reader.
constexpr uint64_t kBytesInUseMax = uint64_t{256} << 20;
constexpr uint64_t kBytesUnsentMax = uint64_t{32} << 20;
constexpr Duration kLookAgain = Duration::Millis(1);

}  // namespace

class Clients::Client : public link::Connection::Handler {
 public:
  Client(Clients& clients, chain::ClientRef ref, std::unique_ptr<link::Connection> connection)
      : clients_(clients), ref_(ref), connection_(std::move(connection)) {
    connection_->set_handler(*this);
  }
  ~Client() override = default;

  chain::ClientRef ref() const { return ref_; }
  link::Connection& connection() { return *connection_; }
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
    clients_.OnMessage(*this, std::move(message));
  }
  void OnClosed(link::Connection&, const absl::Status& reason) override {
    clients_.Forget(ref_, reason);
  }

  Clients& clients_;
  const chain::ClientRef ref_;
  std::unique_ptr<link::Connection> connection_;
  bool paused_ = false;
};

Clients::Clients(Services& services, ClientLinks& links, ChainTable& chains, Lines& lines,
                 Leases& leases)
    : services_(services),
      links_(links),
      chains_(chains),
      lines_(lines),
      leases_(leases),
      resume_(services.reactor, [this] { ResumeReading(); }) {}

Clients::~Clients() = default;

void Clients::Adopt(std::unique_ptr<link::Connection> connection) {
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
