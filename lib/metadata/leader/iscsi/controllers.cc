#include "lib/metadata/leader/iscsi/controllers.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/fullness.h"
#include "lib/base/reasons.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {

void Controllers::OnApplied(const Command& command) {
  if (command.has_change_iscsi() || command.has_move_addresses() ||
      command.reassign().for_iscsi()) {
    has_news_ = is_due_ = true;
  }
}

void Controllers::OnClientHere(uint32_t client) {
  if (state_.cluster_level() < model::kIscsiLevel) return;
  reports_.erase(client);
  told_.insert(client);
  has_news_ = is_due_ = true;
}

void Controllers::OnMessage(const PeerState& peer, const FromController& message) {
  if (message.has_keep()) return Keep(peer, message.keep());
  if (!message.has_report()) return;
  reports_[peer.id] = message.report();
  is_due_ = true;
  context_.changed();
}

void Controllers::Keep(const PeerState& peer, const KeepReservations& asked) {
  Command command;
  *command.mutable_keep_reservations() = asked;
  command.mutable_keep_reservations()->set_client(peer.id);
  // On a later link an answer could be taken for that to a later question.
  auto answer = [asker = context_.peers.StateOf(peer.link),
                 asked](const absl::StatusOr<CommandResult>& result) {
    // After other errors nobody knows: this leader ends, and the next one is asked.
    const bool is_decided = result.ok() || absl::IsFailedPrecondition(result.status()) ||
                            ErrorReason(result.status()) == reasons::kMetadataBudgetExceeded;
    if (asker->link == nullptr || !is_decided) return;
    FromMetadata message;
    ReservationsKept& kept = *message.mutable_controller()->mutable_kept();
    kept.set_volume(asked.volume());
    kept.set_generation(asked.generation());
    kept.set_error(std::string(result.status().message()));
    asker->link->Send(message);
  };
  context_.propose(std::move(command), std::move(answer));
}

void Controllers::Tick(Instant now) {
  const bool stood_still = now - std::exchange(ticked_at_, now) > context_.options.tick * 4;
  if (stood_still) hearing_since_ = now;
  is_due_ = true;
  if (!IscsiOf(state_).targets().empty()) ReviewSpace();
}

// A disk that is down keeps its last report, so a restart of its node repeats no warning.
void Controllers::ReviewSpace() {
  std::set<uint32_t> disks;
  for (const auto& [id, record] : state_.disks()) {
    const uint32_t disk = record.disk().id();
    const DiskRoom* const room = context_.live.room(disk);
    const uint32_t limit = low_disks_.contains(disk) ? kSpaceRecoveredPercent : kDiskFillingPercent;
    if (room == nullptr) continue;
    // Reserved space counts as used: otherwise a small disk would be full before the warning.
    const uint64_t usable = room->usable_bytes();
    const uint64_t taken = usable - std::min(room->free_bytes(), usable);
    if (storpool::UsedPercent(usable, taken, room->free_bytes()) >= limit) disks.insert(disk);
  }
  low_disks_ = std::move(disks);
  std::set<uint64_t> volumes;
  std::map<uint32_t, bool> table_is_low;
  for (const IscsiTarget& target : IscsiOf(state_).targets()) {
    if (low_disks_.empty()) break;
    const Line* const line = state_.FindLine(state_.FindVolume(target.volume())->lineage());
    if (line == nullptr) continue;
    const auto [table, is_new] = table_is_low.try_emplace(line->table());
    if (is_new) {
      table->second = std::ranges::any_of(state_.DisksOfTable(line->table()),
                                          [this](uint32_t id) { return low_disks_.contains(id); });
    }
    if (table->second) volumes.insert(target.volume());
  }
  if (volumes != low_volumes_) has_news_ = true;
  low_volumes_ = std::move(volumes);
}

IscsiSettings Controllers::Settings() const {
  IscsiSettings settings = ShownIscsi(state_);
  for (IscsiTarget& target : *settings.mutable_targets()) {
    target.set_space_is_low(low_volumes_.contains(target.volume()));
  }
  return settings;
}

bool Controllers::IsHeard(uint32_t client) const {
  const PeerFacts facts = context_.live.client(client);
  return facts.up && context_.Now() - facts.last_heard < kSilence;
}

// Silence counts up to the last tick only, which has shown that the leader was listening.
bool Controllers::IsGone(uint32_t client) const {
  const PeerFacts facts = context_.live.client(client);
  if (!facts.up && facts.down_since != Instant()) return true;
  return ticked_at_ - std::max(facts.last_heard, hearing_since_) >= kSilence;
}

const IscsiReport& Controllers::ReportOf(uint32_t client) const {
  const auto it = reports_.find(client);
  return it == reports_.end() || !IsHeard(client) ? IscsiReport::default_instance() : it->second;
}

bool Controllers::AllFollow() const {
  const auto is_tried = [](const auto& address) {
    return address.listens() || !address.trouble().empty();
  };
  return !has_news_ && !is_due_ && proposed_ == 0 && std::ranges::all_of(told_, [&](uint32_t id) {
    return !IsHeard(id) || (ReportOf(id).version() >= told_version_ &&
                            std::ranges::all_of(ReportOf(id).addresses(), is_tried));
  });
}

Fitnesses Controllers::Examine() {
  Fitnesses fitnesses;
  for (const uint32_t id : ControllersOf(IscsiOf(state_))) {
    const bool has_failed =
        failed_at_.contains(id) && context_.Now() - failed_at_[id] < kSteadyAfter;
    // One that has not found this leader yet keeps what it has, and gets nothing back.
    fitnesses[id] = IsGone(id)                   ? Fitness::kGone
                    : has_failed || !IsHeard(id) ? Fitness::kBack
                                                 : Fitness::kSteady;
    const ClientRecord* client = state_.FindClient(id);
    if (client != nullptr && IsWitness(state_, client->host()))  // It is far from the data.
      fitnesses[id] = std::min(fitnesses[id], Fitness::kTroubled);
  }
  for (const auto& [id, fitness] : fitnesses) {
    if (fitness == Fitness::kGone) failed_at_[id] = context_.Now();
  }
  return fitnesses;
}

const IscsiReport::Address& Controllers::SaidOf(const IscsiAddress& address) const {
  const auto& all =
      ReportOf(address.controller() != 0 ? address.controller() : address.home()).addresses();
  const auto said = std::ranges::find(all, address.ip(), &IscsiReport::Address::ip);
  return said == all.end() ? IscsiReport::Address::default_instance() : *said;
}

std::set<std::string> Controllers::ClosedPortals() const {
  std::set<std::string> closed;
  for (const IscsiPortalGroup& group : IscsiOf(state_).portal_groups()) {
    for (const IscsiAddress& one : group.addresses()) {
      if (one.home() != 0 && !SaidOf(one).trouble().empty()) closed.insert(one.ip());
    }
  }
  return closed;
}

void Controllers::Decide() {
  if (proposed_ > 0) return;
  if (std::exchange(has_news_, false)) Tell();
  if (!std::exchange(is_due_, false) || state_.records().iscsi.all().empty()) return;
  const Fitnesses fitnesses = Examine();
  ProposeAddresses(fitnesses);
  for (const TargetMove& move : PlaceTargets(state_, fitnesses, ClosedPortals())) {
    ProposeMove(move);
  }
}

// The settings have secrets, which only controllers get.
void Controllers::Tell() {
  FromMetadata message;
  IscsiSettings& settings = *message.mutable_controller()->mutable_settings();
  for (const uint32_t former : std::exchange(told_, ControllersOf(IscsiOf(state_)))) {
    if (!told_.contains(former)) context_.peers.Send(PeerKind::kClient, former, message);
  }
  settings = Settings();
  settings.set_version(told_version_ = state_.version());
  for (const uint32_t id : told_) context_.peers.Send(PeerKind::kClient, id, message);
}

void Controllers::ProposeAddresses(const Fitnesses& fitnesses) {
  Command command;
  for (const IscsiPortalGroup& group : IscsiOf(state_).portal_groups()) {
    for (const IscsiAddress& address : group.addresses()) {
      IscsiAddress next = address;
      const IscsiReport::Address& said = SaidOf(address);
      if (said.listens()) next.set_moves(said.moves());
      uint32_t to = PlaceAddress(group, next, fitnesses);
      // Nobody is sent to a portal until its controller listens there: it may be another machine's.
      const bool is_closed = address.controller() == 0
                                 ? !said.listens()
                                 : address.controller() == to && !said.trouble().empty();
      if (to == address.home() && is_closed) to = 0;
      if (to == 0 || IsHeard(to)) next.set_controller(to);
      if (next.controller() == address.controller() && next.moves() == address.moves()) continue;
      *command.mutable_move_addresses()->add_addresses() = next;
    }
  }
  if (!command.has_move_addresses()) return;
  ++proposed_;
  context_.propose(std::move(command), [this](const absl::StatusOr<CommandResult>&) {
    --proposed_;
    context_.changed();
  });
}

void Controllers::ProposeMove(const TargetMove& move) {
  if (move.to != 0 && !IsHeard(move.to)) return;
  const Volume& volume = *state_.FindVolume(move.volume);
  Command command;
  command.mutable_reassign()->set_for_iscsi(true);
  ReassignRequest::One& entry = *command.mutable_reassign()->add_entries();
  entry.set_volume("~" + volume.global_id());
  entry.set_force(true);
  if (move.from != 0) entry.add_detach(move.from);
  if (move.to != 0) entry.add_rw(move.to);
  ++proposed_;
  context_.propose(std::move(command),
                   [this, move, name = volume.name()](const absl::StatusOr<CommandResult>& result) {
                     --proposed_;
                     context_.changed();
                     if (!result.ok() || move.from == 0 || move.to == 0) return;
                     context_.sink.Log(env::LogLevel::kInfo, "iscsi",
                                       absl::StrCat("target ", name, " moves from controller ",
                                                    move.from, " to ", move.to));
                   });
}

}  // namespace storpool::metadata
