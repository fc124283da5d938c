#include "lib/metadata/leader/live/delay_log.h"

#include <algorithm>
#include <utility>

#include "lib/base/limits.h"
#include "lib/control/delays.h"

namespace storpool::metadata {
namespace {

constexpr Duration kBeat = Duration::Millis(kHeartbeatMs);
// Longer than a failover, so that the start of a long wait is still known at its end.
constexpr Duration kDelaysKept = Duration::Seconds(30);
// A daemon that is silent for longer is down, which explains no later wait.
constexpr Duration kSilenceCounted = Duration::Seconds(5);
// Two ticks of the leader.
constexpr Duration kLeaderStall = Duration::Millis(500);
// A timer may have been due only this long after its reactor stopped.
constexpr Duration kUnseenStall = Duration::Millis(750);

// The daemons that measure its delays.
std::vector<Part> ObserversOf(Part part) {
  switch (part.kind) {
    case Part::kDisk:
    case Part::kJournal:
      return {{Part::kNode, part.node}};
    case Part::kNodeLink:
      return {{Part::kNode, part.node}, {Part::kNode, part.id}};
    case Part::kClientLink:
      return {{Part::kNode, part.node}, {Part::kClient, part.id}};
    default:
      return {};
  }
}

bool IsLink(Part part) { return part.kind == Part::kNodeLink || part.kind == Part::kClientLink; }

}  // namespace

Part Part::Link(Part from, uint32_t node) {
  if (from.kind == kClient) return {kClientLink, from.id, node};
  return {kNodeLink, std::min(from.id, node), std::max(from.id, node)};
}

Duration ReportedTime(uint64_t ms) {
  return Duration::Millis(static_cast<int64_t>(std::min<uint64_t>(ms, 60'000)));
}

// Reports in quick succession share an entry, so a peer cannot make the log grow.
void DelayLog::Add(Log& log, Part part, Duration length, Instant now) {
  if (length < control::kDelayMin) return;
  std::deque<Delay>& delays = log[part];
  if (delays.empty() || now - delays.back().at >= control::kDelayMin) delays.push_back({now, {}});
  delays.back().length = std::max(delays.back().length, length);
}

Duration DelayLog::Longest(const Log& log, Part part, Span span) {
  Duration longest;
  const auto found = log.find(part);
  if (found == log.end()) return longest;
  const std::deque<Delay>& delays = found->second;
  for (auto delay = delays.rbegin(); delay != delays.rend() && delay->at >= span.from; ++delay) {
    if (delay->at - delay->length - kBeat <= span.to) longest = std::max(longest, delay->length);
  }
  return longest;
}

void DelayLog::ExcuseOwnStall(Instant now) {
  if (now - std::exchange(ran_at_, now) <= kLeaderStall) return;
  for (auto& [part, daemon] : daemons_) {
    if (now - daemon.heard_at < kDelaysKept) daemon.heard_at = now;
  }
}

void DelayLog::NoteSilence(Part part, const Daemon& daemon, Instant now) {
  const Duration overdue = now - daemon.heard_at - kBeat;
  if (overdue <= kSilenceCounted) Add(silences_, part, overdue, now);
}

void DelayLog::Heard(Part daemon, const std::string& host, const Delays& delays, Instant now) {
  ExcuseOwnStall(now);
  const auto [known, is_new] = daemons_.try_emplace(daemon);
  if (!is_new) NoteSilence(daemon, known->second, now);
  known->second = {host, now};
  for (const uint32_t ms : delays.stalls_ms()) Add(delays_, daemon, ReportedTime(ms), now);
  for (const Delays::OfDisk& disk : delays.disks()) {
    Add(delays_, {disk.of_journal() ? Part::kJournal : Part::kDisk, disk.disk(), daemon.id},
        ReportedTime(disk.longest_ms()), now);
  }
  for (const Delays::OfLink& link : delays.links()) {
    if (link.node() > kNodeIdMax) continue;
    const Part part = Part::Link(daemon, link.node());
    Add(delays_, part, ReportedTime(link.longest_ms()), now);
    if (link.round_trip_us() != 0) measured_at_[part] = now;
  }
}

void DelayLog::Tick(Instant now) {
  ExcuseOwnStall(now);
  const auto is_old = [now](Instant at) { return now - at > kDelaysKept; };
  std::erase_if(daemons_, [&](const auto& one) { return is_old(one.second.heard_at); });
  std::erase_if(measured_at_, [&](const auto& one) { return is_old(one.second); });
  for (const auto& [part, daemon] : daemons_) NoteSilence(part, daemon, now);
  for (Log* log : {&delays_, &silences_}) {
    for (auto& [part, delays] : *log) {
      while (!delays.empty() && is_old(delays.front().at)) delays.pop_front();
    }
    std::erase_if(*log, [](const auto& one) { return one.second.empty(); });
  }
}

std::vector<uint32_t> DelayLog::Nodes() const {
  std::vector<uint32_t> nodes;
  for (const auto& [part, daemon] : daemons_) {
    if (part.kind != Part::kNode) break;
    nodes.push_back(part.id);
  }
  return nodes;
}

// One that names no host has its own.
std::string DelayLog::HostOf(Part daemon) const {
  const auto found = daemons_.find(daemon);
  if (found != daemons_.end() && !found->second.host.empty()) return found->second.host;
  return (daemon.kind == Part::kNode ? "node " : "client ") + std::to_string(daemon.id);
}

DelayLog::Lengths DelayLog::Unexplained(uint32_t client, Span span) const {
  Lengths late;
  const auto consider = [&](Part part) {
    const Duration length = Longest(delays_, part, span);
    const auto explains = [&](Part daemon) {
      return late.contains(daemon) && late.at(daemon) + kUnseenStall >= length;
    };
    if (length > Duration() && std::ranges::none_of(ObserversOf(part), explains)) {
      late[part] = length;
    }
  };
  for (const auto& [part, delays] : delays_) {
    if (part.kind >= Part::kClient) break;
    consider(part);  // Nodes come first.
  }
  consider({Part::kClient, client});
  for (const uint32_t node : Nodes()) consider({Part::kClientLink, client, node});
  return late;
}

Duration DelayLog::CutOffFor(Part daemon, uint32_t client, const Lengths& late, Span span) const {
  std::vector<Part> others;
  for (const uint32_t node : Nodes()) others.push_back({Part::kNode, node});
  others.push_back({Part::kClient, client});
  const std::string own_host = HostOf(daemon);
  std::set<std::string> hosts;
  Duration longest;
  for (const Part other : others) {
    if (other == daemon) continue;
    const Part link =
        other.kind == Part::kNode ? Part::Link(daemon, other.id) : Part::Link(other, daemon.id);
    const auto measured = measured_at_.find(link);
    if (late.contains(link)) {
      hosts.insert(HostOf(other));
      longest = std::max(longest, late.at(link));
    } else if (HostOf(other) != own_host && measured != measured_at_.end() &&
               measured->second >= span.from && Longest(delays_, link, span) == Duration()) {
      return {};
    }
  }
  // One late link does not tell which end is at fault, unless heartbeats were missing too.
  const bool was_silent = Longest(silences_, daemon, span) > Duration();
  return hosts.size() + was_silent >= 2 ? longest : Duration();
}

void DelayLog::BlameHosts(uint32_t client, Span span, Lengths& late) const {
  if (std::ranges::none_of(late, IsLink, &Lengths::value_type::first)) return;
  const std::vector<uint32_t> nodes = Nodes();
  Lengths blamed;
  std::set<std::string> hosts;
  const auto consider = [&](Part daemon) {
    const Duration length = CutOffFor(daemon, client, late, span);
    if (length == Duration()) return;
    // A client on the host of a node adds nothing to that.
    if (hosts.insert(HostOf(daemon)).second || daemon.kind == Part::kNode) blamed[daemon] = length;
  };
  for (const uint32_t node : nodes) consider({Part::kNode, node});
  consider({Part::kClient, client});
  if (hosts.size() != 1) return;  // Several hosts: it is the network between them.
  std::erase_if(late, [&](const auto& one) {
    return IsLink(one.first) && std::ranges::any_of(ObserversOf(one.first), [&](Part end) {
             return hosts.contains(HostOf(end));
           });
  });
  late.merge(blamed);
}

// Older releases measure nothing, and a process that has died tells nothing.
std::set<Part> DelayLog::Silent(uint32_t client, Span span) const {
  std::set<Part> silent;
  const std::vector<uint32_t> nodes = Nodes();
  for (const uint32_t node : nodes) {
    if (Longest(silences_, {Part::kNode, node}, span) > Duration())
      silent.insert({Part::kNode, node});
  }
  if (silent.size() > 1 && silent.size() * 2 > nodes.size()) return {{Part::kMetadata}};
  const Part own{Part::kClient, client};
  if (silent.empty() && Longest(silences_, own, span) > Duration()) return {own};
  return silent;
}

std::set<Part> DelayLog::CausesOf(uint32_t client, Span span) const {
  Lengths late = Unexplained(client, span);
  BlameHosts(client, span, late);
  if (late.empty()) return Silent(client, span);
  // A busy machine has short delays all the time.
  const Duration longest = std::ranges::max_element(late, {}, &Lengths::value_type::second)->second;
  std::set<Part> causes;
  for (const auto& [part, length] : late) {
    if (length * 2 >= longest) causes.insert(part);
  }
  return causes;
}

bool DelayLog::StalledAlone(Part drive, Duration length, Span span) const {
  const Duration of_node = Longest(delays_, {Part::kNode, drive.node}, span);
  if (of_node > Duration() && of_node + kUnseenStall >= length) return false;
  return std::ranges::none_of(delays_, [&](const auto& one) {
    const Part other = one.first;
    return other.kind == drive.kind && other.node != drive.node &&
           Longest(delays_, other, span) * 2 >= length;
  });
}

}  // namespace storpool::metadata
