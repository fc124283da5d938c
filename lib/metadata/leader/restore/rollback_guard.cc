#include "lib/metadata/leader/restore/rollback_guard.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/live/sections.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

// Nodes of all releases report these.
std::string EvidenceOnDisk(const State& state, const DiskHere& disk) {
  const ClusterRecord& cluster = state.cluster();
  if (disk.highest_lineage() >= cluster.next_lineage() ||
      disk.highest_volume() >= cluster.next_volume()) {
    return "has a volume that metadata has not created";
  }
  for (const ChainHere& here : disk.chains()) {
    const Table* table = state.FindTable(here.chain() >> 16);
    if (table != nullptr && here.table_chains() > table->chains()) {
      return absl::StrCat("has split table ", table->id(), ", which metadata has not");
    }
    const ChainRecord* chain = state.FindChain(here.chain());
    const bool is_ahead =
        chain == nullptr
            ? here.chain() >> 16 >= cluster.next_table()
            : here.epoch() > std::max(chain->epoch_floor(), chain->config().named().epoch());
    if (!is_ahead || here.epoch() > kEpochMax) continue;
    return absl::StrCat("has epoch ", here.epoch(), " of chain ",
                        ToString(ChainId::FromRaw(here.chain())),
                        ", which metadata has not issued");
  }
  return "";
}

// Records only that the peer's program was upgraded, so that a halted leader can raise the level.
std::optional<Command> UpgradeOf(const State& state, const PeerState& peer) {
  Command command;
  if (peer.kind == PeerKind::kNode) {
    const Node* known = state.FindNode(peer.id);
    const NodeHere& here = peer.hello.node();
    if (known == nullptr || known->cluster_level_max() >= here.cluster_level_max()) return {};
    (*command.mutable_node_joined()->mutable_node() = here).clear_disks();
    command.mutable_node_joined()->set_process(peer.process);
    return command;
  }
  const ClientRecord* known = state.FindClient(peer.id);
  const ClientHere& here = peer.hello.client();
  if (known == nullptr || known->cluster_level_max() >= here.cluster_level_max()) return {};
  *command.mutable_client_joined()->mutable_client() = here;
  command.mutable_client_joined()->set_process(known->process());  // so that no session begins
  return command;
}

}  // namespace

std::optional<Refused> RollbackGuard::RefusalOf(const PeerState& peer) {
  if (!peer.is_restricted() || state_.applied() < start_index_) return std::nullopt;
  const std::string evidence = EvidenceOf(peer);
  if (evidence.empty()) return std::nullopt;
  Refused refused;
  refused.set_reason(absl::StrCat(
      "restricted host ", peer.hello.host(), " ", evidence,
      "; if metadata was rolled back, run 'metadata rescan force yes', else revoke the host"));
  if (suspected_by_.insert(peer.id).second) context_.AddAlarm("metadata", refused.reason());
  return refused;
}

bool RollbackGuard::Admit(const PeerState& peer) {
  if (state_.applied() < start_index_) {  // The log is being replayed: every peer looks ahead.
    disconnects_ = true;
    return false;
  }
  if (const std::string evidence = EvidenceOf(peer); !evidence.empty()) Halt(peer, evidence);
  if (halt_) {
    if (peer.is_restricted()) return false;
    if (auto upgrade = UpgradeOf(state_, peer)) context_.propose(*upgrade, [](const auto&) {});
    return false;
  }
  admitted_peers_.insert({peer.kind, peer.id});
  for (const DiskHere& disk : peer.hello.node().disks()) admitted_disks_.insert(disk.id());
  return true;
}

std::string RollbackGuard::EvidenceOf(const PeerState& peer) const {
  const bool restoring = state_.cluster().restoring();
  bool was_admitted = admitted_peers_.contains({peer.kind, peer.id});
  for (const DiskHere& disk : peer.hello.node().disks()) {
    was_admitted = was_admitted || admitted_disks_.contains(disk.id());
    std::string evidence = restoring ? "" : EvidenceOnDisk(state_, disk);
    if (!evidence.empty()) return evidence;
  }
  // Below level 4 two restores of one backup reuse versions, and a disk may keep a metadata copy
  // of the abandoned history for ever.
  if (state_.cluster_level() < model::kRecoveryLevel && !state_.cluster().lost_lineages().empty()) {
    return "";
  }
  // Commands of this leader must not hide the gap by counting up to the same number.
  const uint64_t own = was_admitted ? state_.version() : StartVersion();
  if (peer.hello.seen_version() <= own) return "";
  return absl::StrCat("has seen version ", peer.hello.seen_version(), " of metadata, which was at ",
                      own);
}

void RollbackGuard::OnSubscribe(const PeerState& peer, const Subscribe& message) {
  if (state_.cluster().restoring() || peer.is_restricted()) return;
  for (const SectionVersion& known : message.sections()) {
    const Line* line = state_.FindLine(LineageOfSection(known.section()));
    if (line == nullptr || line->dropped() || known.version() <= line->version()) continue;
    if (known.version() >= UINT32_MAX) continue;  // "Deleted": no restore gets above that.
    return Halt(peer, absl::StrCat("has a newer list of the layers of volume ", line->volume()));
  }
}

void RollbackGuard::Halt(const PeerState& peer, const std::string& evidence) {
  if (halt_) return;
  BeginRestore& begin = halt_.emplace();
  begin.set_own_version(StartVersion());
  begin.set_seen_version(peer.hello.seen_version());
  begin.mutable_rollback()->set_detected_seconds(context_.reactor.clock().WallSeconds());
  begin.mutable_rollback()->set_evidence(absl::StrCat(NameOf(peer), " ", evidence));
  if (!state_.cluster().restoring()) {
    context_.AddAlarm("metadata", absl::StrCat("was rolled back to an older state: ",
                                               begin.rollback().evidence(), "; see 'explain'"));
  }
  disconnects_ = true;
  BeginRestoreIfPossible();
  context_.changed();
}

// A deposed leader also meets peers that are ahead, but its command never reaches the log.
void RollbackGuard::BeginRestoreIfPossible() {
  if (!halt_ || is_proposing_ || state_.cluster_level() < model::kRecoveryLevel) return;
  Command command;
  *command.mutable_begin_restore() = *halt_;
  // The same state was restored before: it only has to jump further.
  if (state_.cluster().restoring()) command.mutable_begin_restore()->clear_rollback();
  is_proposing_ = true;
  context_.propose(std::move(command), [this](const auto&) { is_proposing_ = false; });
}

void RollbackGuard::OnApplied(const Command& command, const Outcome& outcome) {
  if (!outcome.status.ok() || state_.applied() <= start_index_) return;
  if (command.has_begin_restore()) {
    halt_.reset();
    admitted_peers_.clear();
    admitted_disks_.clear();
    disconnects_ = true;
  }
  // Nodes that have reported below level 4 have left out their chains and the metadata copy.
  if (command.has_raise_cluster_level() && outcome.result.changed() &&
      state_.cluster().restoring()) {
    Command again;
    again.mutable_begin_restore();
    context_.propose(std::move(again), [](const auto&) {});
  }
  if (command.node_joined().node().disks().empty()) return;
  is_verified_ = true;
  for (Deferred& one : std::exchange(deferred_, {})) {
    context_.propose(std::move(one.command), std::move(one.done));
  }
}

void RollbackGuard::Tick(Instant now) {
  BeginRestoreIfPossible();
  while (!deferred_.empty() && deferred_.front().until <= now) {
    ProposalDone done = std::move(deferred_.front().done);
    deferred_.pop_front();
    done(remedy::Advise(
        BusyForNow("no node has registered since metadata started, so it cannot verify that its "
                   "state is current"),
        remedy::Make("start a node, and try again", {{remedy::Do::START, {remedy::kNode}}})));
  }
}

bool RollbackGuard::TakeDisconnect() {
  return state_.applied() >= start_index_ && std::exchange(disconnects_, false);
}

absl::Status RollbackGuard::Check(const Command& command) const {
  const bool leads_to_restore = command.has_begin_restore() || command.has_raise_cluster_level() ||
                                command.has_forget_service() || command.has_node_joined() ||
                                command.has_client_joined() || command.has_update_history();
  if (!halt_ || leads_to_restore) return absl::OkStatus();
  return BusyForNow(
      "metadata was rolled back to an older state, and accepts no change; see 'explain'");
}

bool RollbackGuard::MustDefer(const Command& command) const {
  if (is_verified_ || halt_ || state_.disks().empty() || state_.cluster().restoring()) return false;
  return ChangesLines(command.what_case()) || command.has_create_template() ||
         command.has_delete_template();
}

void RollbackGuard::Defer(Command command, ProposalDone done) {
  deferred_.push_back(
      {std::move(command), std::move(done), context_.Now() + context_.options.ejection});
}

}  // namespace storpool::metadata
