#include "lib/frontends/iscsi/server.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace storpool::iscsi {
namespace {

using State = Session::State;

bool Uses(const Session& session, const block::BlockDevice* device) {
  return device == nullptr || (session.unit() != nullptr && &session.unit()->device() == device);
}

}  // namespace

absl::Status Server::Listen(env::Network& network, std::string_view address) {
  const auto group = static_cast<uint16_t>(listeners_.size() + 1);
  auto listener = network.Listen(address, [this, group](std::unique_ptr<env::Stream> stream) {
    auto session = std::make_unique<Session>(around_, static_cast<Host&>(*this), PortalOf(group),
                                             std::move(stream));
    MakeRoomFor(*session);
    return sessions_.emplace_back(std::move(session)).get();
  });
  if (!listener.ok()) return listener.status();
  listeners_.push_back(*std::move(listener));
  return absl::OkStatus();
}

std::vector<std::string> Server::addresses() const {
  std::vector<std::string> all;
  all.reserve(listeners_.size());
  for (const auto& listener : listeners_) all.push_back(listener->address());
  return all;
}

// Only this one is told: each that he cannot reach would cost his login half a minute.
Portal Server::PortalOf(uint16_t group) const {
  const std::string& address = listeners_[group - 1]->address();
  const bool is_everywhere = address.starts_with("0.0.0.0:") || address.starts_with("[::]:");
  return {group, is_everywhere ? "" : absl::StrCat(address, ",", group)};
}

void Server::MakeRoomFor(const Session& session) {
  size_t logins = 0;
  Session *oldest = nullptr, *neighbour = nullptr;
  for (const auto& other : sessions_) {
    if (other->state() != State::kLogin) continue;
    if (logins++ == 0) oldest = other.get();
    if (neighbour == nullptr && other->machine() == session.machine()) neighbour = other.get();
  }
  if (logins < kLoginsMax) return;
  Session& pushed_out = neighbour == nullptr ? *oldest : *neighbour;
  around_.refusals.Log(
      env::LogLevel::kWarning, "iscsi",
      absl::StrCat(pushed_out.machine(), " is cut off: ", kLoginsMax, " logins are under way"));
  pushed_out.Close();
}

void Server::OnProved(Session& session) {
  const Login& login = session.login();
  Session* former = nullptr;
  size_t others = 0;
  for (const auto& other : sessions_) {
    if (other.get() == &session || other->state() == State::kLogin) continue;
    ++others;
    // Sessions for discovery may share a name.
    if (other->state() <= State::kServing && !login.name().target.empty() &&
        other->login().name() == login.name()) {
      former = other.get();
    }
  }
  if (login.session_handle() != 0) {
    if (former == nullptr || former->handle() != login.session_handle()) {
      return session.Refuse(LoginStatus::kNoSuchSession, "the session that it names is no more");
    }
    if (former->login().connection_id() != login.connection_id()) {
      return session.Refuse(LoginStatus::kTooManyConnections,
                            "a session has one connection: use multipath");
    }
  }
  if (former == nullptr && others >= kSessionsMax) {
    return session.Refuse(LoginStatus::kOutOfResources,
                          absl::StrCat("there are ", kSessionsMax, " sessions"));
  }
  if (former != nullptr) former->Close();
  BeginIfAlone(session);
}

void Server::BeginIfAlone(Session& session) {
  const SessionName& name = session.login().name();
  if (name.target.empty()) return session.Begin(nullptr, NextHandle());
  const absl::StatusOr<Target> target = around_.targets.FindTarget(name.target);
  if (!target.ok()) {
    return session.Refuse(absl::IsUnavailable(target.status()) ? LoginStatus::kUnavailable
                                                               : LoginStatus::kNoSuchTarget,
                          std::string(target.status().message()));
  }
  std::shared_ptr<scsi::Unit> unit;
  for (const auto& other : sessions_) {
    if (!Uses(*other, target->device)) continue;
    unit = other->unit();
    const bool has_ended = other->state() > State::kServing;
    if (has_ended && !other->is_idle() && other->login().name().initiator == name.initiator) return;
  }
  if (unit == nullptr) {
    unit = std::make_shared<scsi::Unit>(
        *target->device,
        scsi::Identity{target->unit, name.target, static_cast<uint16_t>(listeners_.size())});
  }
  const uint16_t named = session.login().session_handle();
  session.Begin(std::move(unit), named != 0 ? named : NextHandle());
}

// Only that of its former session has to differ: they count together with a session's name.
uint16_t Server::NextHandle() { return last_handle_ = last_handle_ % UINT16_MAX + 1; }

std::vector<std::string> Server::InitiatorsOf(const block::BlockDevice& device) const {
  std::vector<std::string> all;
  for (const auto& session : sessions_) {
    if (Uses(*session, &device) && !session->is_over()) all.push_back(session->Who());
  }
  return all;
}

void Server::CloseDevice(const block::BlockDevice& device, absl::AnyInvocable<void()> done) {
  Close({&device, std::move(done)});
}

void Server::Stop(absl::AnyInvocable<void()> done) {
  listeners_.clear();
  Close({nullptr, std::move(done)});
}

void Server::Close(Closing closing) {
  for (const auto& session : sessions_) {
    if (Uses(*session, closing.device)) session->Dismiss();
  }
  closings_.push_back(std::move(closing));
  around_.reactor.Schedule(env::Phase::kReport, this);
}

void Server::OnPhase(env::Phase) {
  std::erase_if(sessions_, [](const auto& session) { return session->is_over(); });
  for (const auto& session : sessions_) {
    if (session->state() == State::kProved) BeginIfAlone(*session);
  }
  std::vector<Closing> ended;
  for (Closing& closing : std::exchange(closings_, {})) {
    const auto uses = [&closing](const auto& session) { return Uses(*session, closing.device); };
    (std::ranges::any_of(sessions_, uses) ? closings_ : ended).push_back(std::move(closing));
  }
  for (Closing& closing : ended) closing.done();  // The last one may destroy the server.
}

}  // namespace storpool::iscsi
