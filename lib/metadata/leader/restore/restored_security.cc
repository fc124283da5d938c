#include "lib/metadata/leader/restore/restored_security.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "lib/metadata/state/restore/restoring.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

constexpr char kUnverifiedKey[] = "security_unverified";

void AddTokenChanges(const std::vector<TokenRecord>& wanted, const Records& r,
                     std::vector<Command>& commands) {
  std::set<std::string> kept;
  for (const auto& [key, own] : r.tokens.all()) {
    if (std::ranges::count(wanted, own.digest(), &TokenRecord::digest) > 0) {
      kept.insert(own.digest());
    } else {
      commands.emplace_back().mutable_delete_token()->set_name(own.token().name());
    }
  }
  for (const TokenRecord& token : wanted) {
    if (!kept.contains(token.digest())) *commands.emplace_back().mutable_create_token() = token;
  }
}

// The state takes one phase at a time.
void AddRotationSteps(const SecretRotation& wanted, SecretRotation own,
                      std::vector<Command>& commands) {
  const auto add = [&commands](SecretRotation rotation, int phase) {
    rotation.set_phase(static_cast<SecretRotation::Phase>(phase));
    *commands.emplace_back().mutable_change_security()->mutable_rotation() = std::move(rotation);
  };
  if (wanted.fingerprint() != own.fingerprint()) {
    if (own.phase() == SecretRotation::SWITCH) add(own, SecretRotation::RETIRE);
    own.clear_phase();
  }
  const int last = std::min<int>(wanted.phase(), SecretRotation::RETIRE);
  for (int phase = own.phase() + 1; phase <= last; ++phase) add(wanted, phase);
}

std::vector<Command> CommandsToReach(const SecurityOfCopy& wanted, const State& state) {
  const SecurityRecord &own = state.cluster().security(), &found = wanted.security;
  std::vector<Command> commands;
  const auto change = [&commands] { return commands.emplace_back().mutable_change_security(); };
  if (wanted.locked && !state.cluster().locked()) commands.emplace_back().mutable_lock();
  if (state.cluster_level() >= model::kProjectsLevel) {
    commands.insert(commands.end(), wanted.tenant_changes.begin(), wanted.tenant_changes.end());
  }
  AddTokenChanges(wanted.tokens, state.records(), commands);
  if (found.initial_token_revoked()) change()->set_revoke_initial_token(true);
  AddRotationSteps(found.order().rotation(), own.order().rotation(), commands);
  if (found.encrypts()) change()->set_encrypts(true);
  // Members have followed these steps already.
  for (const WireEncryption step : {WIRE_ENCRYPTION_OUTGOING, WIRE_ENCRYPTION_REQUIRED}) {
    if (found.encrypts() && found.order().wire() >= step) change()->set_wire(step);
  }
  if (state.cluster_level() < model::kProtectionLevel) return commands;
  if (found.order().has_disks()) *change()->mutable_disks() = found.order().disks();
  return commands;
}

}  // namespace

RestoredSecurity::RestoredSecurity(const Context& context)
    : context_(context),
      is_unverified_(context.options.own_store != nullptr &&
                     context.options.own_store->Get(kUnverifiedKey).ok()) {}

void RestoredSecurity::OnRestoreBegins() {
  std::set<uint32_t> nodes;
  for (const auto& [id, record] : context_.state.disks()) nodes.insert(record.disk().node());
  nodes_ = nodes.size();
  with_copy_.clear();
}

void RestoredSecurity::Reach(SecurityOfCopy wanted) {
  wanted_ = std::move(wanted);
  Propose();
}

void RestoredSecurity::Propose() {
  if (proposed_ > 0 || !wanted_) return;
  std::vector<Command> commands = CommandsToReach(*wanted_, context_.state);
  wanted_.reset();
  proposed_ = commands.size();
  for (Command& command : commands) {
    context_.propose(std::move(command), [this](const absl::StatusOr<CommandResult>&) {
      --proposed_;
      Propose();
    });
  }
}

void RestoredSecurity::OnRestoreEnds() {
  const State& state = context_.state;
  if (state.cluster_level() >= model::kWholeCopyLevel) return;  // The state records it.
  if (!have_most_copies() && HasAccessRules(state)) SetUnverified(true);
}

bool RestoredSecurity::is_unverified() const {
  return is_unverified_ || context_.state.cluster().security_unverified();
}

// A store that cannot be written ends the daemon by itself.
void RestoredSecurity::SetUnverified(bool is) {
  if (std::exchange(is_unverified_, is) == is || context_.options.own_store == nullptr) return;
  env::KeyValueBatch batch;
  is ? batch.Put(kUnverifiedKey, "") : batch.Delete(kUnverifiedKey);
  context_.options.own_store->Write(batch, /*sync=*/true).IgnoreError();
}

}  // namespace storpool::metadata
