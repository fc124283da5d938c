#include "lib/metadata/leader/peers/registration.h"

#include <algorithm>
#include <span>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/digest.h"
#include "lib/metadata/leader/peers/host_orders.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/command_level.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/remedy.h"

namespace storpool::metadata {
namespace {

std::span<const uint8_t> Bytes(const std::string& text) {
  return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}

}  // namespace

absl::Status Registration::CheckMember(const PeerState& peer, const Register& message) const {
  if (!state_.initialized()) {
    return absl::FailedPreconditionError(
        "there is no cluster yet; create one with 'storpoolctl metadata init'");
  }
  const ClusterRecord& cluster = state_.cluster();
  if (message.cluster() != cluster.uuid()) {
    return absl::PermissionDeniedError(
        absl::StrCat("it belongs to another cluster than ", cluster.name(),
                     "; correct the metadata addresses in its configuration"));
  }
  const Digest proof = ProofOf(Bytes(cluster.secret()), message.nonce());
  // The state has only the first secret, which proves nothing once a rotation has begun.
  const bool is_proved = !cluster.security().order().has_rotation() && !message.nonce().empty() &&
                         EqualDigests(proof, Bytes(message.proof()));
  if (!is_proved && !peer.link->is_authenticated() && !peer.is_restricted()) {
    return absl::PermissionDeniedError(
        absl::StrCat("it does not know the secret of cluster ", cluster.name(),
                     "; copy the cluster file of this cluster to it"));
  }
  return absl::OkStatus();
}

void Registration::OnVisit(const PeerState& peer, const MetadataVisit& visit) {
  Register credentials;
  credentials.set_cluster(visit.cluster());
  credentials.set_proof(visit.proof());
  credentials.set_nonce(visit.nonce());
  if (CheckMember(peer, credentials).ok()) history_guard_.OnVisit(peer, visit.side());
}

absl::Status Registration::CheckRegister(const PeerState& peer, const Register& message) const {
  SP_RETURN_IF_ERROR(CheckMember(peer, message));
  if (message.process() == 0 || message.who_case() == Register::WHO_NOT_SET) {
    return absl::InvalidArgumentError("an incomplete Register");
  }
  if (!message.host().empty()) SP_RETURN_IF_ERROR(CheckHostName(message.host()));
  if (message.client().leased() && state_.cluster_level() < model::kRecoveryLevel) {
    return absl::InvalidArgumentError(
        absl::StrCat("leased client ids need feature level ", model::kRecoveryLevel,
                     ", and the cluster is at level ", state_.cluster_level(),
                     "; run 'storpoolctl metadata level raise', or configure a client id"));
  }
  return absl::OkStatus();
}

void Registration::OnRegister(const std::shared_ptr<PeerState>& peer, const Register& message) {
  // RestrictedLink has verified the token, and that the message is of its client.
  const Host* restricted = RestrictedHostOfToken(state_, peer->link->host_token_digest());
  peer->serial = restricted == nullptr ? 0 : restricted->restriction().serial();
  if (const absl::Status ok = CheckRegister(*peer, message); !ok.ok()) {
    Refuse(*peer, ok);
    return;
  }
  peer->registered = false;
  peer->process = message.process();
  peer->hello = message;
  const Runner runner =
      remedy::CheckedRunner(message.runner(), peer->is_restricted() ? message.host() : "");
  *peer->hello.mutable_runner() = runner;
  peer->kind = message.has_node() ? PeerKind::kNode : PeerKind::kClient;
  peer->id = message.has_node() ? message.node().id() : message.client().id();
  if (!history_guard_.Admit(*peer)) return;
  if (const auto refused = rollback_guard_.RefusalOf(*peer)) return Refuse(*peer, *refused);
  if (DismissIfRemoved(state_, *peer) || !rollback_guard_.Admit(*peer)) return;
  if (message.client().leased()) return JoinWithLease(peer);
  if (const auto refused = id_guard_.Claim(*peer)) return Refuse(*peer, *refused);
  const uint64_t host_slot =
      state_.cluster_level() >= model::kRecoveryLevel ? message.host_slot() : 0;
  const std::string host = state_.cluster_level() >= model::kRecoveryLevel ? message.host() : "";
  const bool stores_runner =
      state_.cluster_level() >= model::kRunnersLevel && runner.kind() != Runner::KIND_UNSPECIFIED;
  Command command;
  if (message.has_node()) {
    NodeJoined& joined = *command.mutable_node_joined();
    *joined.mutable_node() = message.node();
    if (state_.cluster_level() < kManyDrivesLevel) {
      for (DiskHere& disk : *joined.mutable_node()->mutable_disks()) disk.clear_device();
    }
    joined.set_process(message.process());
    joined.set_host_slot(host_slot);
    joined.set_host(host);
    if (stores_runner) *joined.mutable_runner() = runner;
    joined.set_now_seconds(context_.reactor.clock().WallSeconds());
  } else {
    *command.mutable_client_joined()->mutable_client() = message.client();
    command.mutable_client_joined()->set_process(message.process());
    command.mutable_client_joined()->set_host_slot(host_slot);
    command.mutable_client_joined()->set_host(host);
    command.mutable_client_joined()->set_serial(peer->serial);
    if (stores_runner) *command.mutable_client_joined()->mutable_runner() = runner;
  }
  const std::weak_ptr<PeerState> weak = peer;
  const IdGuard::Claimant claim = IdGuard::ClaimantOf(*peer);
  context_.propose(std::move(command), [this, weak, claim](absl::StatusOr<CommandResult> result) {
    id_guard_.OnJoinEnded(claim, result.ok());
    const std::shared_ptr<PeerState> joined = weak.lock();
    if (joined == nullptr || joined->link == nullptr) return;
    if (DismissIfRemoved(state_, *joined)) return;  // meanwhile
    if (result.ok()) {
      Welcome(*joined);
    } else {
      Refuse(*joined, result.status());
    }
  });
}

// The log decides who holds a leased id, so the id guard has no part in it.
void Registration::JoinWithLease(const std::shared_ptr<PeerState>& peer) {
  Command command;
  *command.mutable_client_joined()->mutable_client() = peer->hello.client();
  command.mutable_client_joined()->set_process(peer->process);
  const std::weak_ptr<PeerState> weak = peer;
  context_.propose(std::move(command), [this, weak](const absl::StatusOr<CommandResult>& result) {
    const std::shared_ptr<PeerState> joined = weak.lock();
    if (joined == nullptr || joined->link == nullptr) return;
    if (!result.ok()) return Refuse(*joined, result.status());
    joined->id = static_cast<uint32_t>(result->id());
    const absl::Status held = CheckLease(state_, joined->id, joined->process);
    if (!held.ok()) return Refuse(*joined, held);          // by a later command of the same batch
    if (rollback_guard_.Admit(*joined)) Welcome(*joined);  // The guard must know the new id.
  });
}

// What is busy may become free, as when a process is replaced; not after so long, when whoever is
// in the way has been heard of again and again. A cluster may yet be made. All else stays as it is.
void Registration::Refuse(PeerState& peer, const absl::Status& why) {
  bool final = !absl::IsFailedPrecondition(why) || ErrorReason(why) == reasons::kLeaseEnded;
  if (absl::IsUnavailable(why)) {
    Waiting& waiting = refused_[{peer.kind, peer.id}];
    if (waiting.process != peer.process) waiting = {peer.process, context_.Now()};
    final = context_.Now() - waiting.since >= context_.options.ejection * 2;
  }
  Refused refused;
  refused.set_reason(std::string(why.message()));
  refused.set_final(final);
  Refuse(peer, refused);
}

void Registration::Refuse(PeerState& peer, const Refused& refused) {
  if (peer.kind != PeerKind::kUnknown || refused.final()) {
    context_.sink.Log(env::LogLevel::kWarning, "metadata",
                      absl::StrCat("refused ", NameOf(peer), ": ", refused.reason()));
  }
  FromMetadata message;
  *message.mutable_refused() = refused;
  peer.link->Send(message);
}

void Registration::Welcome(PeerState& peer) {
  // A newer link or process of the same one takes over; the older is heard no more.
  context_.peers.CloseOther(peer.kind, peer.id, &peer);
  peer.registered = true;
  if (peer.hello.client().takes_attachment_changes()) {
    peer.sections.takes_changes = TakesChanges::kYes;
  }
  if (peer.is_restricted()) peer.sections.only_for_client = peer.id;
  refused_.erase({peer.kind, peer.id});
  PeerFacts& facts = peer.kind == PeerKind::kNode ? context_.live.FactsOfNode(peer.id)
                                                  : context_.live.FactsOfClient(peer.id);
  context_.live.SetUp(facts, true);
  facts.stopped = false;
  facts.unreached_daemons.clear();
  facts.registered_at = context_.Now();
  facts.Hear(facts.registered_at);
  facts.up_since_seconds = context_.reactor.clock().WallSeconds();
  facts.version = peer.hello.version();
  facts.host = peer.hello.host();
  facts.runner = peer.hello.runner();
  facts.is_restricted = peer.is_restricted();
  facts.address = peer.kind == PeerKind::kNode ? peer.hello.node().address()
                                               : peer.hello.client().nbd_address();
  for (const DiskHere& disk : peer.hello.node().disks()) context_.live.SetHere(disk);
  FromMetadata message;
  // The log has just accepted a command, so this leader is current. A higher term is from before a
  // rollback, and the peer would follow no lower one.
  peer.term = std::max(context_.options.term, peer.hello.seen_term());
  message.mutable_registered()->set_term(peer.term);
  message.mutable_registered()->set_heartbeat_ms(
      static_cast<uint32_t>(context_.options.heartbeat.millis()));
  if (peer.hello.client().leased()) message.mutable_registered()->set_leased_id(peer.id);
  message.mutable_registered()->set_cluster_name(state_.cluster().name());
  if (state_.cluster_level() >= model::kRecoveryLevel) {
    message.mutable_registered()->set_cluster_level(state_.cluster_level());
  }
  message.mutable_registered()->set_restoring(peer.kind == PeerKind::kNode &&
                                              state_.cluster().restoring());
  if (message.registered().restoring() && state_.cluster_level() >= model::kRecoveryLevel) {
    // Also an older one: it shows that the node keeps a copy, and that no change was missed.
    message.mutable_registered()->set_copy_above_version(0);
  }
  history_guard_.Complete(peer, *message.mutable_registered());
  peer.link->Send(message);
  joined_(peer);
}

}  // namespace storpool::metadata
