#include "lib/metadata/leader/peers/restricted_peers.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/cluster/hosts.h"

namespace storpool::metadata {
namespace {

constexpr Duration kHostAlarmPause = Duration::Seconds(60);

}  // namespace

control::Peer* RestrictedPeers::Add(control::Peer* carrier) {
  if (carrier->host_token_digest().empty()) return carrier;
  links_[carrier] =
      std::make_unique<RestrictedLink>(context_, *carrier, [this, carrier] { Remove(carrier); });
  return LinkOf(carrier);
}

control::Peer* RestrictedPeers::LinkOf(control::Peer* carrier) const {
  const auto link = links_.find(carrier);
  return link == links_.end() ? carrier : link->second.get();
}

void RestrictedPeers::Remove(control::Peer* carrier) {
  if (auto link = links_.extract(carrier)) closed_.push_back(std::move(link.mapped()));
}

void RestrictedPeers::Dismiss(control::Peer& link, const Refused& refused) {
  FromMetadata message;
  *message.mutable_refused() = refused;
  link.Send(message);
  gone_(&link);
  link.Close();
}

bool RestrictedPeers::MayAlarm(uint32_t client, bool is_its_own) {
  Instant& from = alarms_allowed_from_[{client, is_its_own}];
  if (context_.Now() < from) return false;
  from = context_.Now() + kHostAlarmPause;
  return true;
}

std::optional<ToMetadata> RestrictedPeers::Screen(control::Peer* carrier,
                                                  const ToMetadata& message) {
  RestrictedLink& link = *links_.at(carrier);
  if (const std::optional<Refused> refused = link.Refusal()) {
    // The removal has erased its token, so only its own word tells which host it was.
    const absl::Status allowed = CheckHostNotRemoved(state_, message.register_().host());
    if (!allowed.ok() && message.register_().takes_stop_order()) {
      FromMetadata order;
      order.mutable_stop()->set_reason(std::string(allowed.message()));
      link.Send(order);
    }
    Dismiss(link, *refused);
    return std::nullopt;
  }
  const Host& host = *link.host();
  const uint32_t client = host.restriction().client();
  absl::StatusOr<ToMetadata> screened = link.Screen(message);
  if (screened.ok()) {
    if (message.has_alarm() && !MayAlarm(client, /*is_its_own=*/true)) return std::nullopt;
    return *std::move(screened);
  }
  Refused refused;
  refused.set_reason(absl::StrCat("restricted host ", host.name(), " ", screened.status().message(),
                                  ", and was disconnected"));
  if (MayAlarm(client, /*is_its_own=*/false)) {
    context_.AddAlarm("metadata",
                      absl::StrCat(refused.reason(), "; if it may be compromised, run 'host ",
                                   host.name(), " revoke'"));
  }
  Dismiss(link, refused);
  return std::nullopt;
}

// A section has all revocations, and serials rise, so the highest says how new a disk's are.
void RestrictedPeers::OnKept(const PeerState& node, const RevocationsKept& message) {
  if (!OwnsDisk(state_, node, message.disk())) return;
  uint64_t& highest = highest_kept_[message.disk()] = 0;
  for (const Revocation& kept : message.revocations()) {
    if (kept.client() > kClientIdMax) continue;
    if (kept.min_serial() <= MinSerialOf(state_, kept.client())) {
      highest = std::max(highest, kept.min_serial());
      continue;
    }
    Command command;  // The state was restored from before that revocation.
    *command.mutable_change_restriction()->mutable_found() = kept;
    context_.propose(std::move(command), [](const absl::StatusOr<CommandResult>&) {});
  }
  context_.changed();
}

bool RestrictedPeers::HasKept(uint32_t disk, uint64_t min_serial) const {
  const auto highest = highest_kept_.find(disk);
  return highest != highest_kept_.end() && highest->second >= min_serial;
}

void RestrictedPeers::OnApplied(const Command& command) {
  if (command.has_change_restriction() || command.has_change_host()) DismissRevoked();
}

// Also the process with the cluster secret of a host that is revoked while it is being converted.
void RestrictedPeers::DismissRevoked() {
  std::vector<std::pair<control::Peer*, Refused>> dismissed;
  for (const auto& [arrival, peer] : context_.peers.all()) {
    if (!peer->link->host_token_digest().empty()) {
      const auto refused = static_cast<RestrictedLink*>(peer->link)->Refusal();
      if (refused) dismissed.emplace_back(peer->link, *refused);
    } else if (peer->kind == PeerKind::kClient) {
      const absl::Status allowed = CheckNotRevoked(state_, peer->id);
      if (allowed.ok()) continue;
      Refused& refused = dismissed.emplace_back(peer->link, Refused()).second;
      refused.set_reason(std::string(allowed.message()));
      refused.set_final(true);
    }
  }
  for (const auto& [link, refused] : dismissed) Dismiss(*link, refused);
}

// Without a client record it holds up no rotation or upgrade, and is not reported as down.
void RestrictedPeers::CleanUpAfter(const Host& revoked) {
  const uint32_t client = revoked.restriction().client();
  const std::vector<uint64_t> volumes = AttachedVolumes(state_, client);
  const auto is_fenced = [&](uint64_t volume) { return state_.IsDetachFenced(volume, client); };
  Command command;
  if (volumes.empty()) {
    command.mutable_forget_service()->set_client(client);
  } else if (!std::ranges::all_of(volumes, is_fenced)) {
    command.mutable_change_restriction()->set_revoke(revoked.name());  // after a restore
  } else {
    return;
  }
  if (!proposing_.insert(client).second) return;
  context_.propose(std::move(command), [this, client](const absl::StatusOr<CommandResult>&) {
    proposing_.erase(client);
  });
}

void RestrictedPeers::Tick() {
  closed_.clear();
  if (state_.records().restricted_clients.empty() || state_.cluster().restoring()) return;
  const ClusterKeys keys = KeysOfLeader(context_);
  for (const auto& [arrival, peer] : context_.peers.all()) {
    if (peer->is_restricted()) static_cast<RestrictedLink*>(peer->link)->FollowKeys(keys);
  }
  for (const auto& [client, key] : state_.records().restricted_clients) {
    const Host& host = *RestrictedHostOfClient(state_, static_cast<uint32_t>(client));
    if (IsRevoked(state_, host) && state_.clients().contains(client)) CleanUpAfter(host);
  }
}

}  // namespace storpool::metadata
