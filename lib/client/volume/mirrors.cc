#include "lib/client/volume/mirrors.h"

#include <algorithm>

#include "absl/container/inlined_vector.h"
#include "lib/client/volume/times.h"

namespace storpool::client {
namespace {

constexpr uint32_t kUnitBlocks = 32;
// Strict preference would limit a busy client to the disks of one host.
constexpr uint32_t kRackDistance = 6, kRemoteDistance = 8;
constexpr int kSlowFactor = 4;
// Repeats add load when it hurts most, so only one read in twenty may have one.
constexpr uint32_t kRepeatCost = 20, kRepeatCreditMax = 64 * kRepeatCost;

uint32_t UnitsOf(const Request& read) {
  return (read.part.blocks().count + kUnitBlocks - 1) / kUnitBlocks;
}

Duration SlowAbove(Duration usual) { return std::max(usual * kSlowFactor, kSlowReadMin); }

}  // namespace

Mirrors::Mirrors(env::Reactor& reactor, const directory::Directory& directory,
                 NodeConnections& connections, const ReadIds& read_ids,
                 absl::AnyInvocable<void(Request*)> on_late)
    : reactor_(reactor),
      directory_(directory),
      connections_(connections),
      read_ids_(read_ids),
      on_late_(std::move(on_late)),
      repeat_credit_(kRepeatCreditMax),
      watch_(reactor, [this] { FindLateReads(); }) {}

void Mirrors::Apply(const ReadMap& map) {
  for (auto& [disk, mirror] : mirrors_) mirror.groups.clear();
  own_site_ = map.own_site();
  for (const ReadMap::Node& node : map.nodes()) {
    const bool is_local = !map.own_host().empty() && node.host() == map.own_host();
    const bool is_in_rack = !map.own_rack().empty() && node.rack() == map.own_rack();
    for (const uint32_t id : node.disks()) {
      const DiskId disk(static_cast<uint16_t>(id));
      Mirror& mirror = mirrors_[disk];
      mirror.disk = disk;
      mirror.is_in_own_site = !own_site_.empty() && node.site() == own_site_;
      mirror.distance = is_local ? 0 : is_in_rack ? kRackDistance : kRemoteDistance;
      if (mirror.node_load != nullptr) *mirror.node_load -= mirror.load;
      mirror.node_load = &node_loads_[node.id()];
      *mirror.node_load += mirror.load;
    }
  }
  groups_.clear();
  uint32_t index = 0;
  for (const ReadMap::Group& group : map.groups()) {
    for (const uint32_t table : group.tables())
      groups_[TableId(static_cast<uint16_t>(table))] = index;
    for (const uint32_t disk : group.disks()) {
      const auto mirror = mirrors_.find(DiskId(static_cast<uint16_t>(disk)));
      if (mirror != mirrors_.end()) mirror->second.groups.push_back(index);
    }
    ++index;
  }
}

void Mirrors::OnAddresses() {
  for (auto& [disk, mirror] : mirrors_) mirror.connection = nullptr;
}

bool Mirrors::IsReachable(Mirror& mirror) {
  if (mirror.connection == nullptr) {
    const std::string_view address = directory_.AddressOf(mirror.disk);
    if (address.empty()) return false;
    mirror.connection = &connections_.At(address);
  }
  if (mirror.connection->ready()) return mirror.connection->Takes(wire::FrameType::kDirectRead);
  mirror.connection->Want();
  return false;
}

bool Mirrors::HasNearerThanTail(const model::ChainConfig& config) {
  if (own_site_.empty()) return false;
  const size_t serving = config.serving_count();
  bool found = false;
  for (size_t i = serving; i-- > 0;) {
    const auto mirror = mirrors_.find(config.members[i].disk);
    if (mirror == mirrors_.end() || !mirror->second.is_in_own_site) continue;
    if (i + 1 == serving) return false;
    IsReachable(mirror->second);  // It connects meanwhile.
    found = true;
  }
  return found;
}

Mirrors::Choice Mirrors::Choose(const model::ChainConfig& config, Request& read) {
  const auto group = groups_.find(config.chain.table());
  if (group == groups_.end()) return {};
  // From the tail, which therefore wins a tie.
  absl::InlinedVector<Mirror*, kChainMembersMax> all;
  for (size_t i = config.serving_count(); i-- > 0;) {
    const auto found = mirrors_.find(config.members[i].disk);
    if (found != mirrors_.end()) all.push_back(&found->second);
  }
  const auto drop_if = [&all](auto is_unfit) {
    all.erase(std::remove_if(all.begin(), all.end(), is_unfit), all.end());
  };
  const auto is_outside = [&group](const Mirror* mirror) {
    return std::ranges::count(mirror->groups, group->second) == 0;
  };
  const auto is_far = [this](Mirror* mirror) {
    return !mirror->is_in_own_site || !IsReachable(*mirror);
  };
  if (!std::ranges::all_of(all, is_far)) drop_if(is_far);
  if (!std::ranges::all_of(all, is_outside)) drop_if(is_outside);
  drop_if([this](Mirror* mirror) { return !IsReachable(*mirror); });

  const auto fastest_but = [&all](const Mirror* except) {
    Duration fastest = kPatience;
    for (const Mirror* mirror : all) {
      if (mirror != except && !mirror->has_refused) fastest = std::min(fastest, mirror->latency);
    }
    return fastest;
  };
  const auto cost = [](const Mirror* mirror) { return *mirror->node_load + mirror->distance; };
  const Instant now = reactor_.Now();
  Choice choice;
  for (Mirror* mirror : all) {
    if (mirror->has_refused || mirror->latency > SlowAbove(fastest_but(mirror))) {
      if (now >= mirror->next_probe) choice.probe = mirror;
    } else if (choice.mirror == nullptr || cost(mirror) < cost(choice.mirror)) {
      choice.mirror = mirror;
    }
  }

  const uint32_t units = UnitsOf(read);
  if (choice.probe != nullptr) {
    choice.probe->probed_at = now;
    choice.probe->probe_units = units;
    choice.probe->next_probe = now + kPatience;
  }
  if (choice.mirror == nullptr) return choice;
  read.mirror = choice.mirror;
  read.patience = SlowAbove(fastest_but(choice.mirror)) * static_cast<int>(units);
  choice.mirror->load += units;
  *choice.mirror->node_load += units;
  repeat_credit_ = std::min(repeat_credit_ + 1, kRepeatCreditMax);
  if (!watch_.active()) watch_.StartIn(kSlowReadMin);
  return choice;
}

void Mirrors::Release(Request& read) {
  Mirror& mirror = *std::exchange(read.mirror, nullptr);
  mirror.load -= UnitsOf(read);
  *mirror.node_load -= UnitsOf(read);
}

void Mirrors::OnAnswer(const Request& read, wire::Result result) {
  Mirror& mirror = *read.mirror;
  if (result != wire::Result::kOk) {
    mirror.has_refused = true;
    return;
  }
  const Duration took = (reactor_.Now() - read.sent_at) / static_cast<int>(UnitsOf(read));
  mirror.latency = (mirror.latency * 7 + took) / 8;
  mirror.probe_pause = Duration();
}

// A mirror that stalled once is back with the next read. One that stays slow is rarely bothered.
void Mirrors::OnProbeAnswer(const wire::ReadAnswer& answer) {
  const auto found = mirrors_.find(answer.from);
  if (found == mirrors_.end()) return;
  Mirror& mirror = found->second;
  const Instant now = reactor_.Now();
  mirror.has_refused = answer.result != wire::Result::kOk;
  mirror.latency = (now - mirror.probed_at) / static_cast<int>(mirror.probe_units);
  mirror.next_probe = now + mirror.probe_pause;
  mirror.probe_pause = std::min(mirror.probe_pause * 2 + kRetryFirst, kPatience);
}

bool Mirrors::TakeRepeat() {
  if (repeat_credit_ < kRepeatCost) return false;
  repeat_credit_ -= kRepeatCost;
  return true;
}

// One timer for all reads, so that a read arms none.
void Mirrors::FindLateReads() {
  const Instant now = reactor_.Now();
  read_ids_.ForEach([&](Request* read) {
    if (read->mirror == nullptr) return;
    if (!watch_.active()) watch_.StartIn(kSlowReadMin);
    const Duration waited = now - read->sent_at;
    if (waited <= std::min(read->patience, kPatience)) return;
    read->mirror->latency =
        std::max(read->mirror->latency, waited / static_cast<int>(UnitsOf(*read)));
    on_late_(read);
  });
}

}  // namespace storpool::client
