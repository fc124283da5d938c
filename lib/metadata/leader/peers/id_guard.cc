#include "lib/metadata/leader/peers/id_guard.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster/enrollment.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

constexpr size_t kDuplicatesMax = 256;

IdGuard::Claimant KeyOfDuplicate(const Duplicate& duplicate) {
  return {duplicate.has_node() ? IdGuard::Id{PeerKind::kNode, duplicate.node()}
                               : IdGuard::Id{PeerKind::kClient, duplicate.client()},
          duplicate.host_slot()};
}

// A clone has the name of its original, so the connection's address is what identifies it.
Duplicate DuplicateOf(const PeerState& peer) {
  const bool is_node = peer.kind == PeerKind::kNode;
  Duplicate duplicate;
  is_node ? duplicate.set_node(peer.id) : duplicate.set_client(peer.id);
  duplicate.set_host_slot(peer.hello.host_slot());
  const std::string& name = is_node ? peer.hello.node().name() : peer.hello.client().name();
  const std::string host = peer.link->remote_host();
  duplicate.set_origin(host.empty() ? name : absl::StrCat(host, " (", name, ")"));
  return duplicate;
}

// Whether the id is held by a machine that `peer` has replaced under the same name, and that has
// started again. Unlike a clone, such a machine has no disk that serves a chain.
bool HasReplacedOwner(const Context& context, const PeerState& peer) {
  const State& state = context.state;
  const Host* host = FindHost(state.records(), peer.hello.host());
  const PeerState* owner = context.peers.Find(peer.kind, peer.id);
  if (state.cluster_level() < kReplacementLevel || host == nullptr || owner == nullptr ||
      host->enrollment().id() != peer.id) {
    return false;
  }
  const auto is_enrolled = [&address = host->enrollment().address()](const PeerState* one) {
    const std::string ip = one->link->remote_host();
    return address.starts_with(ip + ":") || address.starts_with("[" + ip + "]:");
  };
  if (!is_enrolled(&peer) || is_enrolled(owner)) return false;
  const PeerState* node = context.peers.Find(PeerKind::kNode, peer.id);
  if (node == nullptr || is_enrolled(node)) return true;
  const std::set<uint32_t> disks = DisksOfHost(state.records(), host->name());
  const auto serves_there = [&](const ChainMember& member) {
    if (member.role() != CHAIN_ROLE_SERVING || !disks.contains(member.disk())) return false;
    const Disk& disk = state.FindDisk(member.disk())->disk();
    return disk.state() == Disk::UP && disk.store() == member.store();
  };
  return std::ranges::none_of(state.chains(), [&](const auto& chain) {
    return std::ranges::any_of(LastOpened(chain.second).members(), serves_there);
  });
}

}  // namespace

// While this leader was stalled, the silence of an owner meant nothing.
void IdGuard::NoteStall(Instant now) {
  if (now - std::exchange(ran_at_, now) > context_.options.ejection / 2) listening_since_ = now;
}

IdGuard::Owner IdGuard::OwnerOf(const PeerState& peer) const {
  Owner owner;
  if (peer.kind == PeerKind::kNode) {
    const NodeHere& here = peer.hello.node();
    if (const Node* node = context_.state.FindNode(peer.id)) {
      owner = {.process = node->process(),
               .host_slot = node->host_slot(),
               .has_same_address = node->name() == here.name() && node->address() == here.address(),
               .is_ejected = !node->up(),
               .facts = context_.live.node(peer.id)};
    }
  } else if (const ClientRecord* client = context_.state.FindClient(peer.id)) {
    const ClientHere& here = peer.hello.client();
    owner = {.process = client->process(),
             .host_slot = client->host_slot(),
             .has_same_address =
                 client->name() == here.name() && client->nbd_address() == here.nbd_address(),
             .facts = context_.live.client(peer.id)};
  }
  const auto slot = host_slots_.find({peer.kind, peer.id});
  if (slot != host_slots_.end()) owner.host_slot = slot->second;
  return owner;
}

bool IdGuard::IsDuplicate(const Claimant& claimant) const {
  return claimant.second != 0 && std::ranges::count(Duplicates(), claimant, KeyOfDuplicate) > 0;
}

std::optional<Refused> IdGuard::Claim(const PeerState& peer) {
  const Instant now = context_.Now();
  NoteStall(now);
  const Claimant claimant = ClaimantOf(peer);
  const uint64_t slot = claimant.second;
  const Owner owner = OwnerOf(peer);
  const Duration grace = context_.options.ejection;
  const std::string taken =
      absl::StrCat("another process is ", NameOf(peer), " already",
                   owner.facts.address.empty() ? "" : ", at ", owner.facts.address);
  const auto is_rival = [&](const Claimant& other) {
    return other.first == claimant.first && other.second != slot;
  };
  if (std::ranges::any_of(joining_, is_rival)) return Refuse(peer, taken, /*may_be_final=*/false);
  if (owner.process != 0 && owner.process != peer.process && !HasReplacedOwner(context_, peer)) {
    if (context_.peers.Find(peer.kind, peer.id) != nullptr &&
        now - owner.facts.last_heard < grace) {
      return Refuse(peer, taken + "; stop that one, or give this one another --id",
                    /*may_be_final=*/true);
    }
    // Without slots, a link that this leader saw end or an unchanged address has to do. An owner
    // that has not registered since the level was raised has a slot, which only the log lacks.
    const bool is_known_duplicate =
        context_.state.cluster_level() >= model::kHostsLevel && IsDuplicate(claimant);
    const bool is_restart =
        slot != 0 && owner.host_slot != 0
            ? slot == owner.host_slot
            : !is_known_duplicate && (owner.facts.change != 0 || owner.has_same_address);
    if (!is_restart && IsDuplicate(claimant)) {
      return Refuse(
          peer,
          absl::StrCat(
              "this process is a duplicate of ", NameOf(peer),
              "; give it another --id, or, to replace the original, keep it stopped for a minute"),
          /*may_be_final=*/true);
    }
    if (!is_restart && !owner.is_ejected &&
        now - std::max(owner.facts.last_heard, listening_since_) < grace) {
      return Refuse(
          peer,
          absl::StrCat("the previous process of ", NameOf(peer), " has a few seconds to reconnect"),
          /*may_be_final=*/false);
    }
  }
  joining_.insert(claimant);
  return std::nullopt;
}

// A successor may overlap with its predecessor for a moment. After that it is a duplicate.
Refused IdGuard::Refuse(const PeerState& peer, std::string reason, bool may_be_final) {
  const Instant now = context_.Now();
  Attempts& attempts = refused_[ClaimantOf(peer)];
  if (std::exchange(attempts.process, peer.process) != peer.process) attempts.first = now;
  attempts.last = now;
  Refused refused;
  refused.set_reason(std::move(reason));
  refused.set_final(may_be_final && now - attempts.first >= context_.options.ejection * 2);
  if (refused.final()) attempts.duplicate = DuplicateOf(peer);
  return refused;
}

void IdGuard::OnJoinEnded(const Claimant& claimant, bool has_joined) {
  joining_.erase(joining_.find(claimant));
  if (!has_joined) return;
  host_slots_[claimant.first] = claimant.second;
  refused_.erase(claimant);
}

bool IdGuard::IsJoining(Id id) const {
  return std::ranges::count(joining_, id, &Claimant::first) > 0;
}

std::vector<Duplicate> IdGuard::Duplicates() const {
  std::map<Claimant, Duplicate> all;
  const bool is_new_leader = context_.Now() - started_ < kForgetAfter;
  for (const Duplicate& logged : context_.state.cluster().duplicates()) {
    const Claimant claimant = KeyOfDuplicate(logged);
    if (is_new_leader || refused_.contains(claimant)) all[claimant] = logged;
  }
  for (const auto& entry : refused_) {
    const std::optional<Duplicate>& duplicate = entry.second.duplicate;
    if (duplicate) all[entry.first] = *duplicate;
  }
  std::vector<Duplicate> list;
  for (const auto& entry : all) {
    if (list.size() < kDuplicatesMax) list.push_back(entry.second);
  }
  return list;
}

void IdGuard::Tick(Instant now) {
  NoteStall(now);
  std::erase_if(refused_, [now](const auto& one) { return now - one.second.last >= kForgetAfter; });
  if (is_logging_ || context_.state.cluster_level() < model::kHostsLevel) return;
  const std::vector<Duplicate> current = Duplicates();
  const auto& logged = context_.state.cluster().duplicates();
  if (std::ranges::equal(current, logged, {}, KeyOfDuplicate, KeyOfDuplicate)) return;
  Command command;
  command.mutable_set_duplicates()->mutable_duplicates()->Add(current.begin(), current.end());
  is_logging_ = true;
  context_.propose(std::move(command),
                   [this](const absl::StatusOr<CommandResult>&) { is_logging_ = false; });
}

}  // namespace storpool::metadata
