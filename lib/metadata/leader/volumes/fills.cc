#include "lib/metadata/leader/volumes/fills.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/live/move_checks.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/line_changes.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/merges.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {
namespace {

constexpr uint32_t kFillStep = 64;  // chunks between two notes in the log
// After an error, before another session tries again: the client waits as long by itself.
constexpr Duration kFillRest = Duration::Seconds(5);
constexpr uint64_t kSecondsToFillDiskMin = 200;

// Those that serve what the fill reads and writes.
std::set<uint32_t> NodesOfFill(const State& state, const FillRecord& fill) {
  std::set<uint32_t> nodes;
  std::set<uint32_t> tables;
  for (const uint64_t lineage :
       LineagesRead(state.records(), fill.lineage(), fill.has_merge() ? 0 : UINT32_MAX)) {
    tables.insert(state.FindLine(lineage)->table());
  }
  for (const uint32_t table : tables) {
    for (const uint32_t chain : state.ChainsOfTable(table)) {
      for (const ChainMember& member : state.FindChain(chain)->config().named().members()) {
        const DiskRecord* disk = state.FindDisk(member.disk());
        if (disk != nullptr && member.role() == CHAIN_ROLE_SERVING)
          nodes.insert(disk->disk().node());
      }
    }
  }
  return nodes;
}

int64_t CountUnreached(const std::map<uint32_t, std::set<uint32_t>>& unreached_by_client,
                       uint32_t client, const std::set<uint32_t>& nodes) {
  const auto unreached = unreached_by_client.find(client);
  if (unreached == unreached_by_client.end()) return 0;
  return std::ranges::count_if(unreached->second, [&](uint32_t id) { return nodes.contains(id); });
}

bool HasLostBase(const State& state, const FillRecord& fill) {
  return fill.has_merge() && LayersToMerge(state.records(), fill.lineage(), fill.merge()).empty();
}

}  // namespace

bool MayRunFills(const State& state, const ClientRecord& client) {
  return RestrictedHostOfClient(state, client.id()) == nullptr && !IsWitness(state, client.host());
}

// Nobody watches a merge, so it also leaves a client that stands still.
bool Fills::IsAwake(uint32_t client, const FillRecord& fill) const {
  const PeerFacts facts = context_.live.client(client);
  return facts.up &&
         (!fill.has_merge() || context_.Now() - facts.last_heard < context_.options.ejection);
}

// 0 if there is none. Programs with leased ids come and go, so they are a last resort.
uint32_t Fills::BestClientFor(const FillRecord& fill) const {
  const std::set<uint32_t> nodes = NodesOfFill(state_, fill);
  const Sites sites(state_.records());
  std::set<std::string> data_hosts, data_sites;
  for (const uint32_t id : nodes) {
    if (const Node* node = state_.FindNode(id)) data_hosts.insert(node->host());
    data_sites.insert(sites.OfNode(id));
  }
  std::map<uint32_t, uint32_t> fills;
  for (const auto& [lineage, other] : Runnable()) ++fills[other->client()];
  const auto unreached = context_.live.bad_links().clients();
  const auto failed = failed_.find(fill.lineage());
  const auto cost = [&](const ClientRecord& client) {
    return std::tuple(CountUnreached(unreached, client.id(), nodes), client.lease() != 0,
                      failed != failed_.end() && failed->second.client == client.id(),
                      !data_sites.contains(sites.OfHost(client.host())),
                      !data_hosts.contains(client.host()), fills[client.id()]);
  };
  const ClientRecord* best = nullptr;
  for (const auto& [id, client] : state_.clients()) {
    if (!IsAwake(client.id(), fill) || client.lease_ended()) continue;
    if (!MayRunFills(state_, client)) continue;
    if (best == nullptr || cost(client) < cost(*best)) best = &client;
  }
  return best == nullptr ? 0 : best->id();
}

bool Fills::NeedsAnotherClient(const FillRecord& fill) const {
  const ClientRecord* client = state_.FindClient(fill.client());
  if (client != nullptr && !MayRunFills(state_, *client)) return true;
  const auto unreached = context_.live.bad_links().clients();
  if (!unreached.contains(fill.client())) return false;
  const uint32_t best = BestClientFor(fill);
  const std::set<uint32_t> nodes = NodesOfFill(state_, fill);
  return best != 0 &&
         CountUnreached(unreached, best, nodes) < CountUnreached(unreached, fill.client(), nodes);
}

std::map<uint64_t, const FillRecord*> Fills::Runnable() const {
  std::map<uint64_t, const FillRecord*> all;
  for (const auto& [lineage, fill] : state_.fills()) {
    if (!fill.done() && !HasLostVolume(state_, fill)) all[lineage] = &fill;
  }
  for (const auto& [lineage, fill] : state_.merges()) {
    if (!IsMergeHeldUp(state_.records(), lineage)) all[lineage] = &fill;
  }
  return all;
}

Fills::Order Fills::OrderFor(const FillRecord& fill, size_t count,
                             const std::set<uint32_t>& short_disks) const {
  Order order{fill.volume(), fill.client(), fill.generation(), 0, 0, state_.cluster_level()};
  order.lacks_mirrors = WaitsForMirrors(fill);
  // Any two of them may be copying to the same disk.
  const auto limit_to = [&](uint64_t bytes_per_second) {
    const uint64_t share = std::max<uint64_t>(bytes_per_second / count, 1);
    if (order.bytes_per_second == 0 || share < order.bytes_per_second)
      order.bytes_per_second = share;
  };
  const uint64_t limit = state_.cluster().settings().background_limit_bytes_per_second();
  if (limit != 0) limit_to(limit);
  // A return copies little, and frees the destination.
  if (fill.returns() || CopiesNothing(fill.merge())) return order;
  const uint32_t table = state_.FindLine(fill.lineage())->table();
  order.short_disk = fill.has_merge() ? DiskThatPausesMerges(state_, context_.live, table)
                                      : DiskOfTableAmong(state_, table, short_disks);
  if (!fill.has_merge() || state_.records().trash.empty()) return order;
  // The trash is purged sooner from a disk that fills quickly.
  for (const uint32_t disk : state_.DisksOfTable(table)) {
    const DiskRoom* room = context_.live.room(disk);
    if (room != nullptr && room->free_bytes() < room->usable_bytes() / 3) {
      limit_to(room->usable_bytes() / kSecondsToFillDiskMin);
    }
  }
  return order;
}

void Fills::Decide() {
  const std::map<uint64_t, const FillRecord*> runnable = Runnable();
  std::erase_if(failed_, [&](const auto& failed) { return !runnable.contains(failed.first); });
  std::erase_if(orders_, [&](const auto& order) {
    const auto fill = runnable.find(order.first);
    const bool over = fill == runnable.end() || fill->second->volume() != order.second.volume;
    if (over) SendStop(order.first, order.second.client, order.second.generation);
    return over;
  });
  for (const auto& [lineage, merge] : state_.merges()) {  // One that is held up gets a new session.
    const auto fill = runnable.find(lineage);
    const bool runs = fill != runnable.end() && fill->second == &merge;
    if (!runs && merge.client() != 0) Change(merge, 0, 0, 0, false);
  }
  std::set<uint32_t> short_disks;
  if (!state_.fills().empty()) short_disks = DisksShortOfSpace(state_, context_.live);
  for (const auto& [lineage, record] : runnable) {
    const FillRecord& fill = *record;
    const Order order = OrderFor(fill, runnable.size(), short_disks);
    if (HasLostBase(state_, fill)) {
      Change(fill, 0, 0, 0, false);  // That ends it.
    } else if (fill.client() == 0) {
      const auto failed = failed_.find(lineage);
      if (failed != failed_.end() && context_.Now() < failed->second.rests_until) continue;
      const uint32_t client = BestClientFor(fill);
      if (client != 0) Change(fill, client, 0, 0, false);
    } else if (NeedsAnotherClient(fill)) {
      if (!changing_.contains(lineage)) SendStop(lineage, fill.client(), fill.generation());
      orders_.erase(lineage);
      Change(fill, 0, 0, 0, false);
    } else if (!IsAwake(fill.client(), fill)) {
      if (context_.Now() - context_.live.client(fill.client()).last_heard >=
          context_.options.ejection) {
        if (fill.has_merge() && orders_.erase(lineage) > 0)
          SendStop(lineage, fill.client(), fill.generation());
        Change(fill, 0, 0, 0, false);
      }
    } else if (std::exchange(orders_[lineage], order) != order) {
      SendOrder(fill, order);
    }
  }
}

std::string Fills::ErrorOf(uint64_t lineage) const {
  const auto failed = failed_.find(lineage);
  return failed == failed_.end() ? "" : failed->second.error;
}

uint32_t Fills::ShortDiskOf(uint64_t lineage) const {
  const auto order = orders_.find(lineage);
  return order == orders_.end() ? 0 : order->second.short_disk;
}

bool Fills::WaitsForMirrors(const FillRecord& fill) const {
  return fill.has_merge() &&
         LacksMirrors(state_, context_.live, state_.FindLine(fill.lineage())->table());
}

void Fills::OnClientHere(uint32_t client) {
  std::erase_if(orders_, [&](const auto& order) { return order.second.client == client; });
}

void Fills::Change(const FillRecord& fill, uint32_t client, uint32_t generation, uint32_t next,
                   bool done) {
  if (!changing_.insert(fill.lineage()).second) return;
  Command command;
  FillChanged& change = *command.mutable_fill_changed();
  change.set_volume(fill.volume());
  if (fill.has_merge()) change.set_merged_lineage(fill.lineage());
  change.set_client(client);
  change.set_generation(generation);
  change.set_next(next);
  change.set_done(done);
  context_.propose(std::move(command),
                   [this, lineage = fill.lineage()](absl::StatusOr<CommandResult>) {
                     changing_.erase(lineage);
                     const auto late = late_reports_.extract(lineage);
                     if (!late.empty()) OnReport(late.mapped().first, late.mapped().second);
                     context_.changed();
                   });
}

void Fills::SendOrder(const FillRecord& fill, const Order& wanted) {
  FromMetadata message;
  FillOrder& order = *message.mutable_fill();
  order.set_volume(fill.volume());
  order.set_generation(fill.generation());
  *order.mutable_line() = state_.WholeLine(fill.lineage());
  for (uint64_t parent : state_.Ancestors(fill.lineage())) {
    *order.add_parents() = state_.WholeLine(parent);
  }
  order.set_first(fill.next());
  order.set_end(fill.end());
  if (fill.returns()) order.set_base_lineage(fill.source().lineage());
  if (fill.has_merge()) {
    order.set_merges(true);
    order.set_base_lineage(fill.merge().base_lineage());
    order.set_base_layer(fill.merge().base_layer());
  }
  order.set_bytes_per_second(wanted.bytes_per_second);
  // A rebase copies meanwhile, and only its end waits.
  order.set_waits(wanted.short_disk != 0 || (wanted.lacks_mirrors && IsAutomaticMerge(fill)));
  order.set_cluster_level(wanted.cluster_level);
  context_.peers.Send(PeerKind::kClient, fill.client(), message);
}

void Fills::SendStop(uint64_t lineage, uint32_t client, uint32_t generation) {
  const Line* line = state_.FindLine(lineage);
  FromMetadata message;
  if (line != nullptr) message.mutable_fill()->set_volume(line->volume());
  message.mutable_fill()->mutable_line()->set_lineage(lineage);
  message.mutable_fill()->set_generation(generation);
  message.mutable_fill()->set_stop(true);
  context_.peers.Send(PeerKind::kClient, client, message);
}

// No fence ends the session of a merge, so the nodes would keep its windows (5.8).
void Fills::EndSession(const FillRecord& merge) const {
  FromMetadata message;
  EndedSession& ended = *message.mutable_drop()->add_ended_sessions();
  ended.set_volume(merge.volume());
  ended.set_client(merge.client());
  ended.set_generation(merge.generation());
  context_.peers.SendToAllNodes(message);
}

void Fills::OnReport(uint32_t client, const FillReport& message) {
  for (const auto& [lineage, record] : Runnable()) {
    const FillRecord& fill = *record;
    if (fill.volume() != message.volume() || fill.client() != client) continue;
    if (fill.generation() != message.generation()) continue;
    if (changing_.contains(lineage)) {  // the newest one counts, once that is known
      late_reports_.insert_or_assign(lineage, std::pair(client, message));
      return;
    }
    if (!message.error().empty()) {
      Failed& failed = failed_[lineage];
      const Volume* volume = UserOfFill(state_.records(), fill);
      if (failed.error != message.error() && volume != nullptr) {
        context_.AddAlarm(
            absl::StrCat("client ", client),
            absl::StrCat("the copying for ", Called(*volume), " stopped: ", message.error(),
                         "; retrying in ", kFillRest.millis() / 1000, " s"));
      }
      failed = {message.error(), context_.Now() + kFillRest, client};
      return Change(fill, 0, 0, 0, false);
    }
    if (message.done() && WaitsForMirrors(fill)) {
      // When they are back the order changes, and the client reports again.
      if (const auto order = orders_.find(lineage); order != orders_.end())
        order->second.lacks_mirrors = true;
      return;
    }
    const uint32_t step = fill.has_merge() ? std::min(kFillStep, 1 + fill.end() / 16) : kFillStep;
    if (!message.done() && message.next() < fill.next() + step) return;
    failed_.erase(lineage);
    if (message.done() && fill.has_merge()) EndSession(fill);
    return Change(fill, fill.client(), fill.generation(), message.next(), message.done());
  }
}

}  // namespace storpool::metadata
