#include "lib/metadata/leader/registration.h"

#include <span>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/digest.h"
#include "lib/metadata/state/command_level.h"
#include "lib/metadata/state/errors.h"

namespace storpool::metadata {
namespace {

std::span<const uint8_t> Bytes(const std::string& text) {
  return {reinterpret_cast<const uint8_t*>(text.data()), text.size()};
}

}  // namespace

absl::Status Registration::CheckRegister(const Register& message) const {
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
  if (message.nonce().empty() || !EqualDigests(proof, Bytes(message.proof()))) {
    return absl::PermissionDeniedError(
        absl::StrCat("it does not know the secret of cluster ", cluster.name(),
                     "; copy the cluster file of this cluster to it"));
  }
  if (message.process() == 0 || message.who_case() == Register::WHO_NOT_SET) {
    return absl::InvalidArgumentError("an incomplete Register");
  }
  return absl::OkStatus();
}

void Registration::OnRegister(const std::shared_ptr<PeerState>& peer, const Register& message) {
  if (const absl::Status ok = CheckRegister(message); !ok.ok()) {
    Refuse(*peer, ok);
    return;
  }
  peer->registered = false;
  peer->process = message.process();
  peer->hello = message;
  peer->kind = message.has_node() ? PeerKind::kNode : PeerKind::kClient;
  peer->id = message.has_node() ? message.node().id() : message.client().id();
  if (const absl::Status alone = CheckAlone(*peer); !alone.ok()) return Refuse(*peer, alone);
  Command command;
  if (message.has_node()) {
    NodeJoined& joined = *command.mutable_node_joined();
    *joined.mutable_node() = message.node();
    if (state_.cluster_level() < kManyDrivesLevel) {
      for (DiskHere& disk : *joined.mutable_node()->mutable_disks()) disk.clear_device();
    }
    joined.set_process(message.process());
    joined.set_now_seconds(context_.reactor.clock().WallSeconds());
  } else {
    *command.mutable_client_joined()->mutable_client() = message.client();
    command.mutable_client_joined()->set_process(message.process());
  }
  const std::weak_ptr<PeerState> weak = peer;
  context_.propose(std::move(command), [this, weak](absl::StatusOr<CommandResult> result) {
    const std::shared_ptr<PeerState> joined = weak.lock();
    if (joined == nullptr || joined->link == nullptr) return;
    if (result.ok()) {
      Welcome(*joined);
    } else {
      Refuse(*joined, result.status());
    }
  });
}

// Two processes of one id would take the cluster from each other for ever. The second one has to
// wait: until the link of the first breaks, or it has been silent for so long that it is dead.
absl::Status Registration::CheckAlone(const PeerState& peer) const {
  for (const auto& [arrival, other] : context_.peers.all()) {
    if (!other->Is(peer.kind, peer.id) || other->process == peer.process) continue;
    const bool node = peer.kind == PeerKind::kNode;
    const PeerFacts facts = node ? context_.live.node(peer.id) : context_.live.client(peer.id);
    if (context_.Now() - facts.last_heard >= context_.options.ejection) continue;
    return BusyForNow(
        absl::StrCat("another process is ", NameOf(peer), " already",
                     facts.address.empty() ? "" : absl::StrCat(", at ", facts.address),
                     "; stop that one, or give this one another --id"));
  }
  return absl::OkStatus();
}

// What is busy may become free, as when a process is replaced; not after so long, when whoever is
// in the way has been heard of again and again. A cluster may yet be made. All else stays as it is.
void Registration::Refuse(PeerState& peer, const absl::Status& why) {
  bool final = !absl::IsFailedPrecondition(why);
  if (absl::IsUnavailable(why)) {
    Waiting& waiting = refused_[{peer.kind, peer.id}];
    if (waiting.process != peer.process) waiting = {peer.process, context_.Now()};
    final = context_.Now() - waiting.since >= context_.options.ejection * 2;
  }
  if (peer.kind != PeerKind::kUnknown || final) {
    context_.sink.Log(env::LogLevel::kWarning, "metadata",
                      absl::StrCat("refused ", NameOf(peer), ": ", std::string(why.message())));
  }
  FromMetadata message;
  message.mutable_refused()->set_reason(std::string(why.message()));
  message.mutable_refused()->set_final(final);
  peer.link->Send(message);
}

void Registration::Welcome(PeerState& peer) {
  // A newer link or process of the same one takes over; the older is heard no more.
  context_.peers.CloseOther(peer.kind, peer.id, &peer);
  peer.registered = true;
  if (peer.hello.client().takes_attachment_changes()) {
    peer.sections.takes_changes = TakesChanges::kYes;
  }
  refused_.erase({peer.kind, peer.id});
  PeerFacts& facts = peer.kind == PeerKind::kNode ? context_.live.FactsOfNode(peer.id)
                                                  : context_.live.FactsOfClient(peer.id);
  context_.live.SetUp(facts, true);
  facts.stopped = false;
  facts.last_heard = context_.Now();
  facts.up_since_seconds = context_.reactor.clock().WallSeconds();
  facts.version = peer.hello.version();
  facts.address = peer.kind == PeerKind::kNode ? peer.hello.node().address()
                                               : peer.hello.client().nbd_address();
  for (const DiskHere& disk : peer.hello.node().disks()) context_.live.SetHere(disk);
  FromMetadata message;
  message.mutable_registered()->set_term(context_.options.term);
  message.mutable_registered()->set_heartbeat_ms(
      static_cast<uint32_t>(context_.options.heartbeat.millis()));
  message.mutable_registered()->set_cluster_name(state_.cluster().name());
  message.mutable_registered()->set_restoring(peer.kind == PeerKind::kNode &&
                                              state_.cluster().restoring());
  peer.link->Send(message);
  joined_(peer);
}

}  // namespace storpool::metadata
