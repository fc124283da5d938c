#include "lib/frontends/nbd/server.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"

namespace storpool::nbd {

Server::Server(env::Reactor& reactor, env::LogSink& log, ExportDirectory& exports)
    : reactor_(reactor), log_(log), exports_(exports) {}

Server::~Server() { reactor_.Unschedule(this); }

absl::Status Server::Listen(env::Network& network, std::string_view address, bool needs_tls) {
  needs_tls_ = needs_tls;
  auto listener = network.Listen(
      address, [this](std::unique_ptr<env::Stream> stream) { return Accept(std::move(stream)); });
  if (!listener.ok()) return listener.status();
  listener_ = *std::move(listener);
  address_ = listener_->address();
  return absl::OkStatus();
}

void Server::Join(Router& router, std::string address) {
  router_ = &router;
  address_ = std::move(address);
}

bool Server::HasSpaceFor(const std::string& peer) {
  if (sessions_.size() < kNbdConnectionsMax) return true;
  log_.Log(
      env::LogLevel::kWarning, "nbd",
      absl::StrCat("refused ", peer, ": ", kNbdConnectionsMax, " connections are open already"));
  return false;
}

void Server::Adopt(Handover handover) {
  if (address_.empty() || !HasSpaceFor("a connection")) return;
  Keep(std::make_unique<Session>(*this, std::move(handover)));
}

env::StreamHandler* Server::Accept(std::unique_ptr<env::Stream> stream) {
  if (!HasSpaceFor(stream->peer_address())) return nullptr;
  return Keep(std::make_unique<Session>(*this, std::move(stream)));
}

Session* Server::Keep(std::unique_ptr<Session> session) {
  ++counters_.connections;
  ++counters_.connections_open;
  sessions_.push_back(std::move(session));
  return sessions_.back().get();
}

env::StreamHandler* Server::Serve(std::unique_ptr<env::Stream> stream, block::BlockDevice& device,
                                  absl::AnyInvocable<void()> over) {
  Session* session = Keep(std::make_unique<Session>(*this, std::move(stream), device));
  closing_.push_back({{session}, std::move(over)});
  return session;
}

std::vector<Session*> Server::SessionsOf(const block::BlockDevice& device) const {
  std::vector<Session*> sessions;
  for (const auto& session : sessions_) {
    if (session->Uses(device)) sessions.push_back(session.get());
  }
  return sessions;
}

void Server::Cut(const block::BlockDevice& device) {
  for (Session* session : SessionsOf(device)) session->Abandon();
}

std::vector<std::string> Server::ClientsOf(const block::BlockDevice& device) const {
  std::vector<std::string> clients;
  for (const Session* session : SessionsOf(device)) clients.push_back(session->peer());
  return clients;
}

void Server::CloseDevice(const block::BlockDevice& device, absl::AnyInvocable<void()> done) {
  CloseSessions(SessionsOf(device), std::move(done));
}

void Server::Stop(absl::AnyInvocable<void()> done) {
  listener_ = nullptr;
  address_.clear();
  std::vector<Session*> sessions;
  for (const auto& session : sessions_) sessions.push_back(session.get());
  CloseSessions(std::move(sessions), std::move(done));
}

void Server::CloseSessions(std::vector<Session*> sessions, absl::AnyInvocable<void()> done) {
  closing_.push_back({sessions, std::move(done)});
  for (Session* session : sessions) session->Drain();
  reactor_.Schedule(env::Phase::kReport, this);
}

void Server::OnSessionOver(Session* session) {
  over_.push_back(session);
  reactor_.Schedule(env::Phase::kReport, this);
}

void Server::OnPhase(env::Phase) {
  for (Session* session : std::exchange(over_, {})) {
    --counters_.connections_open;
    for (Closing& closing : closing_) std::erase(closing.sessions, session);
    std::erase_if(sessions_, [&](const auto& owned) { return owned.get() == session; });
  }
  std::vector<absl::AnyInvocable<void()>> done;
  std::erase_if(closing_, [&](Closing& closing) {
    if (!closing.sessions.empty()) return false;
    done.push_back(std::move(closing.done));
    return true;
  });
  for (auto& callback : done) callback();  // The last one may destroy the server.
}

}  // namespace storpool::nbd
