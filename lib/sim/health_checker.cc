#include "lib/sim/health_checker.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/chain/state.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/placement/locate.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

constexpr Duration kHealthInterval = Duration::Millis(200);
constexpr Duration kOldRequestAge = Duration::Seconds(10);
constexpr Duration kStalledResyncAge = Duration::Seconds(30);
// The daemon that would report a symptom may fall silent just before its next heartbeat.
constexpr Duration kNoticeTime = Duration::Millis(kEjectionMs + 2 * kHeartbeatMs);

bool LiesOn(const metadata::State& state, const Volume& volume, const std::set<uint32_t>& chains) {
  for (const uint64_t lineage : metadata::LineagesRead(state.records(), volume)) {
    const Table& table = *state.FindTable(state.FindLine(lineage)->table());
    for (uint32_t i = 0; i < table.chains() && i * uint64_t{kChunkBytes} < volume.size_bytes();
         ++i) {
      const uint32_t index = placement::Locate(LineageId(lineage), ChunkIndex(i), table.chains());
      if (chains.contains(table.id() << 16 | index)) return true;
    }
  }
  return false;
}

}  // namespace

void HealthChecker::Look() {
  const Instant now = cluster_.world().now();
  // Metadata cannot know of a symptom before the messages that were sent earlier have reached it.
  if (cluster_.metadata().paused() || now < cluster_.site().control.late_until()) paused_at_ = now;
  if (now < next_look_ || !verdict_.ok()) return;
  next_look_ = now + kHealthInterval;
  const Chains chains = ReadChains();
  const std::string request = OldRequest();
  const std::string copy = MissingCopy(chains);
  const std::string resync = StalledResync(chains);
  const std::set<uint32_t> dead_chains = DeadChains(chains);
  const std::string symptoms = absl::StrCat(request, copy, resync);
  if (symptoms.empty() || !cluster_.metadata().ready() || now - paused_at_ < kNoticeTime) return;
  counts_.old_requests += !request.empty();
  counts_.missing_copies += !copy.empty();
  counts_.stalled_resyncs += !resync.empty();
  CheckVolumesOn(dead_chains);
  if (!StatusOf(cluster_).healthy()) return;
  verdict_ = absl::InternalError(
      absl::StrCat("health: status says healthy at ", (now - Instant()).millis(), " ms", symptoms));
}

std::set<uint32_t> HealthChecker::DeadChains(const Chains& chains) {
  const Instant now = cluster_.world().now();
  auto before = std::exchange(dead_since_, {});
  std::set<uint32_t> dead;
  for (const auto& [chain, mirrors] : chains) {
    if (mirrors.serving > 0) continue;
    const std::pair key(chain, mirrors.opened);
    const Instant since = dead_since_[key] = before.try_emplace(key, now).first->second;
    if (now - since > kNoticeTime) dead.insert(chain.raw());
  }
  return dead;
}

void HealthChecker::CheckVolumesOn(const std::set<uint32_t>& dead_chains) {
  if (dead_chains.empty()) return;
  std::map<std::string, std::string> words;  // by global id
  cluster_.metadata().admin().Call(VolumeStatusRequest(),
                                   [&](absl::StatusOr<VolumeStatusAnswer> all) {
                                     if (!all.ok()) return;
                                     for (const VolumeStatus& one : all->volumes())
                                       words[one.global_id()] = one.status();
                                   });
  const metadata::State& state = cluster_.metadata().leader().state();
  for (const auto& [id, volume] : state.volumes()) {
    if (!words.contains(volume.global_id()) || !LiesOn(state, volume, dead_chains)) continue;
    ++counts_.unreadable_volumes;
    if (words[volume.global_id()] != "up") continue;
    verdict_ = absl::InternalError(absl::StrCat("health: ", volume.name(), " is shown as up at ",
                                                (cluster_.world().now() - Instant()).millis(),
                                                " ms, but one of its chains is down"));
  }
}

HealthChecker::Chains HealthChecker::ReadChains() const {
  using ReplicaRole = chain::ReplicaStatus::Role;
  Chains chains;
  // Only metadata knows which chains should exist.
  if (cluster_.metadata().ready()) {
    for (const auto& [raw, record] : cluster_.metadata().leader().state().chains()) {
      chains[ChainId::FromRaw(raw)].opened = Epoch(record.config().last_opened().epoch());
    }
  } else {
    for (const auto& [key, since] : degraded_since_) chains[key.first].opened = key.second;
  }
  for (const auto& node : cluster_.nodes()) {
    for (const node::ChainHere& here : node->chains()) {
      const auto found = chains.find(here.chain);
      if (found == chains.end() || here.replica->state().store_failed) continue;
      Mirrors& mirrors = found->second;
      if (here.status.epoch < mirrors.epoch) continue;
      if (here.status.epoch > mirrors.epoch) mirrors = {mirrors.opened, here.status.epoch};
      mirrors.serving += here.status.role == ReplicaRole::kServing;
      mirrors.syncing += here.status.role == ReplicaRole::kSyncing;
    }
  }
  return chains;
}

std::string HealthChecker::OldRequest() {
  for (const Workload* load : cluster_.loads()) {
    const Duration age = load->OldestRequestAge();
    if (age <= kOldRequestAge + kNoticeTime) continue;
    return absl::StrCat("; a request is ", age.millis(), " ms old");
  }
  return "";
}

std::string HealthChecker::MissingCopy(const Chains& chains) {
  const Instant now = cluster_.world().now();
  const uint32_t wanted = cluster_.options().replication;
  auto before = std::exchange(degraded_since_, {});
  std::string text;
  for (const auto& [chain, mirrors] : chains) {
    if (mirrors.serving >= wanted) continue;
    const std::pair key(chain, std::max(mirrors.opened, mirrors.epoch));
    const Instant since = degraded_since_[key] = before.try_emplace(key, now).first->second;
    if (now - since <= kNoticeTime || !text.empty()) continue;
    text = absl::StrCat("; chain ", ToString(chain), " has ", mirrors.serving, " of ", wanted,
                        " copies for ", (now - since).millis(), " ms");
  }
  return text;
}

std::string HealthChecker::StalledResync(const Chains& chains) {
  const Instant now = cluster_.world().now();
  uint64_t syncing = 0;
  for (const auto& [chain, mirrors] : chains) syncing += mirrors.syncing;
  const uint64_t entries = cluster_.site().traffic.resync_entries;
  // Stuck moves let others start, so a further resync is no progress.
  if (syncing == 0 || syncing_ == 0 || syncing < syncing_ || entries != resync_entries_)
    progress_at_ = now;
  syncing_ = syncing;
  resync_entries_ = entries;
  if (now - progress_at_ <= kStalledResyncAge + kNoticeTime) return "";
  return absl::StrCat("; ", syncing, " resyncs make no progress");
}

}  // namespace storpool::sim
