#include "lib/env/etcd/etcd_links.h"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <iterator>
#include <ranges>

namespace storpool::env {
namespace {

constexpr size_t kMetricsBytesMax = 8 << 20;
constexpr long kMetricsSecondsMax = 2;

// What is in both rounds. `last` becomes `now`.
template <typename Set>
Set Confirmed(Set now, Set& last) {
  Set both;
  std::ranges::set_intersection(now, last, std::inserter(both, both.end()));
  last = std::move(now);
  return both;
}

}  // namespace

// etcd_network_active_peers{Local="8e9e05c52164694d",Remote="91bc3c398fb3c146"} 1
std::set<uint64_t> ActivePeersIn(std::string_view metrics) {
  constexpr std::string_view kRemote = "Remote=\"";
  std::set<uint64_t> peers;
  for (const auto part : std::views::split(metrics, '\n')) {
    std::string_view line(part);
    const size_t at = line.find(kRemote);
    if (!line.starts_with("etcd_network_active_peers{") || at == std::string_view::npos ||
        line.ends_with(" 0")) {
      continue;
    }
    line.remove_prefix(at + kRemote.size());
    uint64_t id = 0;
    if (std::from_chars(line.begin(), line.end(), id, 16).ec == std::errc()) peers.insert(id);
  }
  return peers;
}

EtcdLinks::EtcdLinks(const EtcdOptions& options)
    : scheme_(options.authority_path.empty() ? "http://" : "https://"),
      http_({.ca_file = options.authority_path,
             .proxy = "",
             .answer_bytes_max = kMetricsBytesMax,
             .seconds_max = kMetricsSecondsMax,
             .certificate_file = options.certificate_path,
             .key_file = options.key_path}) {}

EtcdLinks::ActivePeers EtcdLinks::Ask(const std::string& address) {
  const auto answer = http_.Send({.method = "GET", .url = scheme_ + address + "/metrics"});
  if (!answer.ok() || !answer->body.contains("\netcd_server_id{")) return std::nullopt;
  return ActivePeersIn(answer->body);
}

void EtcdLinks::Poll(const std::map<uint64_t, std::string>& addresses) {
  for (const auto& [id, answer] : round_) {
    if (answer.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
  }
  active_.clear();
  std::set<uint64_t> silent;
  for (auto& [id, answer] : std::exchange(round_, {})) {
    if (ActivePeers peers = answer.get()) {
      active_[id] = *std::move(peers);
    } else {
      silent.insert(id);
    }
  }
  Links missing;
  for (const auto& [from, peers] : active_) {
    for (const uint64_t to : std::views::keys(active_)) {
      if (to != from && !peers.contains(to)) missing.emplace(from, to);
    }
  }
  broken_ = Confirmed(std::move(missing), missing_);
  unknown_ = Confirmed(std::move(silent), silent_);
  for (const auto& [id, address] : addresses)
    round_[id] = std::async(std::launch::async, &EtcdLinks::Ask, this, address);
}

}  // namespace storpool::env
