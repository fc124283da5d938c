#include "lib/metadata/leader/iscsi/iscsi_placing.h"

#include <algorithm>
#include <set>
#include <utility>

#include "lib/base/limits.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/model/ip_network.h"

namespace storpool::metadata {
namespace {

using Loads = std::map<uint64_t, uint32_t>;  // attachments, by client

uint32_t ChooseController(const std::set<uint32_t>& able, uint32_t present, uint32_t home,
                          const Fitnesses& fitnesses, Loads& loads) {
  if (able.empty()) return 0;
  const auto soundness = [&](uint32_t id) { return std::min(fitnesses.at(id), Fitness::kBack); };
  // Each move is a pause for hosts: none is made to a home that may fail again at once.
  if (able.contains(home) &&
      fitnesses.at(home) >= (present == 0 ? Fitness::kBack : Fitness::kSteady)) {
    return home;
  }
  const uint32_t best = std::ranges::max(
      able, {}, [&](uint32_t id) { return std::pair(soundness(id), -int64_t{loads[id]}); });
  if (able.contains(present) && soundness(present) == soundness(best)) return present;
  return soundness(best) == Fitness::kGone ? 0 : best;
}

Fitnesses FitnessesFor(const IscsiTarget& target, const IscsiSettings& settings,
                       Fitnesses fitnesses, const std::set<std::string>& closed) {
  if (closed.empty()) return fitnesses;
  for (const IscsiPortalGroup& group : settings.portal_groups()) {
    if (!IsExportedBy(target, group)) continue;
    std::set<uint32_t> troubled = ControllersOf(group);
    for (const IscsiAddress& one : group.addresses()) {
      if (!closed.contains(one.ip())) troubled.erase(one.home());
    }
    for (const uint32_t id : troubled) fitnesses[id] = std::min(fitnesses[id], Fitness::kTroubled);
  }
  return fitnesses;
}

}  // namespace

uint32_t PlaceAddress(const IscsiPortalGroup& group, const IscsiAddress& address,
                      const Fitnesses& fitnesses) {
  const uint32_t home = address.home();
  if (home != 0 && (!address.moves() || fitnesses.at(home) != Fitness::kGone)) return home;
  const model::IpNetwork network{address.ip(), address.prefix_bits()};
  std::set<uint32_t> neighbours;
  for (const IscsiAddress& other : group.addresses()) {
    if (other.home() != 0 && network.Has(other.ip())) neighbours.insert(other.home());
  }
  Loads none;
  return ChooseController(neighbours, address.controller(), 0, fitnesses, none);
}

std::vector<TargetMove> PlaceTargets(const Records& r, const Fitnesses& fitnesses,
                                     const std::set<std::string>& closed) {
  Loads loads;
  for (const auto& [client, volume] : r.attachments_by_client) ++loads[client];
  std::vector<TargetMove> moves;
  std::set<uint64_t> volumes;
  for (const IscsiTarget& target : IscsiOf(r).targets()) {
    volumes.insert(target.volume());
    const uint32_t from = ControllerOf(r, target.volume());
    std::set<uint32_t> able = ControllersFor(IscsiOf(r), target);
    std::erase_if(able, [&](uint32_t id) {
      return id != from && (r.attachments.contains({target.volume(), id}) ||
                            loads[id] >= kAttachmentsPerClientMax);
    });
    const uint32_t to = ChooseController(
        able, from, target.home(), FitnessesFor(target, IscsiOf(r), fitnesses, closed), loads);
    if (to == from) continue;
    ++loads[to];
    moves.push_back({target.volume(), from, to});
  }
  for (const auto& [volume, client] : r.targets_served) {
    if (!volumes.contains(volume)) moves.push_back({volume, static_cast<uint32_t>(client), 0});
  }
  return moves;
}

}  // namespace storpool::metadata
