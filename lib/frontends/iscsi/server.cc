#include "lib/frontends/iscsi/server.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"

namespace storpool::iscsi {
namespace {

using State = Connection::State;

// False if its target is here, or may come.
bool TurnAway(Connection& connection, const absl::StatusOr<Target>& target) {
  if (target.ok() ? target->elsewhere.empty() : absl::IsUnavailable(target.status())) return false;
  target.ok()
      ? connection.SendOn(target->elsewhere)
      : connection.Refuse(LoginStatus::kNoSuchTarget, std::string(target.status().message()));
  return true;
}

}  // namespace

absl::StatusOr<std::string> Server::Listen(env::Network& network, const Portal& portal) {
  const auto taken = std::make_shared<Portal>(portal);
  auto listener =
      network.Listen(portal.address, [this, taken](std::unique_ptr<env::Stream> stream) {
        auto connection = std::make_unique<Connection>(
            around_, static_cast<Connection::Host&>(*this), *taken, std::move(stream));
        MakeRoomFor(*connection);
        return connections_.emplace_back(std::move(connection)).get();
      });
  if (!listener.ok()) return listener.status();
  taken->address = (*listener)->address();
  listeners_[taken->address] = *std::move(listener);
  return taken->address;
}

void Server::StopListening(const std::string& address) {
  listeners_.erase(address);
  for (const auto& connection : connections_) {
    if (connection->visitor().portal.address == address) connection->Dismiss();
  }
}

void Server::MakeRoomFor(const Connection& connection) {
  size_t logins = 0;
  Connection *oldest = nullptr, *neighbour = nullptr;
  for (const auto& other : connections_) {
    if (other->state() != State::kLogin) continue;
    if (logins++ == 0) oldest = other.get();
    if (neighbour == nullptr && other->machine() == connection.machine()) neighbour = other.get();
  }
  if (logins < kLoginsMax) return;
  Connection& pushed_out = neighbour == nullptr ? *oldest : *neighbour;
  around_.refusals.Log(env::LogLevel::kWarning, "iscsi",
                       absl::StrCat(pushed_out.machine(), " is disconnected: ", kLoginsMax,
                                    " logins are in progress"));
  pushed_out.Close();
}

// For discovery there is no unit.
absl::StatusOr<Target> Server::TargetOf(const Connection& connection) const {
  SP_RETURN_IF_ERROR(around_.targets.AccountsOf(connection.visitor()).status());
  const std::string& name = connection.login().name().target;
  return name.empty() ? Target() : around_.targets.FindTarget(connection.visitor(), name);
}

void Server::OnProved(Connection& connection) {
  if (TurnAway(connection, TargetOf(connection))) return;
  const Login& login = connection.login();
  Connection* former = nullptr;  // of the same session; with the same id if one has it
  size_t others = 0;
  for (const auto& other : connections_) {
    if (other.get() == &connection || other->state() == State::kLogin) continue;
    ++others;
    // Sessions for discovery may share a name.
    if (other->state() <= State::kServing && !login.name().target.empty() &&
        other->login().name() == login.name() &&
        (former == nullptr || other->login().connection_id() == login.connection_id())) {
      former = other.get();
    }
  }
  if (login.session_handle() != 0) {
    if (former == nullptr || former->handle() != login.session_handle()) {
      return connection.Refuse(LoginStatus::kNoSuchSession,
                               "the requested session no longer exists");
    }
    if (former->login().connection_id() != login.connection_id()) {
      if (former->takes_sibling() && others < kConnectionsMax) return connection.Join(*former);
      return connection.Refuse(LoginStatus::kTooManyConnections,
                               "its session has reached the connection limit");
    }
  }
  if (former == nullptr && others >= kConnectionsMax) {
    return connection.Refuse(LoginStatus::kOutOfResources,
                             absl::StrCat("there are ", kConnectionsMax, " connections"));
  }
  if (former != nullptr) former->Close();
  BeginIfAlone(connection);
}

void Server::BeginIfAlone(Connection& connection) {
  const absl::StatusOr<Target> target = TargetOf(connection);
  if (TurnAway(connection, target) || !target.ok()) return;
  for (const auto& other : connections_) {
    if (other->unit() == target->unit.get() && other->state() > State::kServing &&
        !other->is_idle() &&
        other->login().name().initiator == connection.login().name().initiator) {
      return;
    }
  }
  const uint16_t named = connection.login().session_handle();
  connection.Begin(target->unit, named != 0 ? named : NextHandle());
}

// Only that of its former session has to differ: they count together with a session's name.
uint16_t Server::NextHandle() { return last_handle_ = last_handle_ % UINT16_MAX + 1; }

std::vector<const Connection*> Server::Serving() const {
  std::vector<const Connection*> all;
  for (const auto& one : connections_) {
    if (one->state() == State::kServing && one->tasks() != nullptr) all.push_back(one.get());
  }
  return all;
}

std::vector<Connection*> Server::SiblingsOf(const Connection& connection) {
  std::vector<Connection*> all;
  if (connection.tasks() == nullptr || connection.tasks()->connections() < 2) return all;
  for (const auto& one : connections_) {
    if (one.get() != &connection && one->tasks() == connection.tasks() &&
        one->state() == State::kServing) {
      all.push_back(one.get());
    }
  }
  return all;
}

scsi::Reach Server::ReachOf(const SessionName& by, const scsi::UnitName& name) {
  for (const Connection* one : Serving()) {
    const SessionName& its = one->login().name();
    if (its.initiator == by.initiator && its.portal_group == by.portal_group &&
        one->tasks()->unit()->identity().name == name) {
      return one->tasks()->reach();
    }
  }
  return {};
}

void Server::Review() {
  for (const auto& one : connections_) {
    if (one->state() != State::kServing) continue;
    const absl::StatusOr<Target> target = TargetOf(*one);
    if (!target.ok() || target->unit.get() != one->unit()) one->Dismiss();
  }
  around_.reactor.Schedule(env::Phase::kReport, this);
}

void Server::DismissFrom(const scsi::Unit& unit) {
  for (const auto& one : connections_) {
    if (one->unit() == &unit) one->Dismiss();
  }
}

void Server::Stop(absl::AnyInvocable<void()> done) {
  listeners_.clear();
  for (const auto& one : connections_) one->Dismiss();
  stopped_ = std::move(done);
  around_.reactor.Schedule(env::Phase::kReport, this);
}

void Server::OnPhase(env::Phase) {
  std::erase_if(connections_, [](const auto& one) { return one->is_over(); });
  for (const auto& one : connections_) {
    one->state() == State::kProved ? BeginIfAlone(*one) : one->GoOn();
  }
  if (stopped_ && connections_.empty()) std::exchange(stopped_, nullptr)();  // It may destroy this.
}

}  // namespace storpool::iscsi
