#include "lib/sim/pods.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/unanswered.h"
#include "lib/kubernetes/restart/restart.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

using google::protobuf::Message;

constexpr Duration kRestartsTime = Duration::Seconds(400);
constexpr Duration kCallTime = Duration::Seconds(5);
constexpr uint64_t kCheckMillis = 1000, kDownMillisMax = 8000;
constexpr int kMetadataKillsMax = 3;

bool Serves(const node::ChainHere& here) {
  return here.status.role == chain::ReplicaStatus::Role::kServing;
}

class Pods {
 public:
  Pods(Cluster& cluster, uint64_t seed) : cluster_(cluster), random_(seed ^ 0x706f6473) {
    for (const auto& node : cluster.nodes()) pods_.push_back({.node = node.get()});
  }

  absl::Status Run() {
    if (random_.OneIn(1, 2)) {
      Pod& failed = pods_[random_.Below(pods_.size())];
      failed.node->Crash(/*power_lost=*/false);
      cluster_.Await(Duration::Seconds(1), [] { return false; });
      failed.has_failed = true;
      MarkDown(failed);
    }
    const auto is_ready = [](const Pod& pod) { return pod.state == State::kReady; };
    const Instant end = now() + kRestartsTime;
    while (verdict_.ok() && !std::ranges::all_of(pods_, is_ready)) {
      if (now() > end) return absl::DeadlineExceededError("a pod waits for ever: " + last_wait_);
      cluster_.Await(Duration::Millis(50), [] { return false; });
      if (random_.OneIn(1, 20)) cluster_.metadata().Start();
      StepAny();
    }
    cluster_.metadata().Start();
    SP_RETURN_IF_ERROR(verdict_);
    return AwaitThat(cluster_, "no node is in maintenance", [this] {
      return cluster_.metadata().leader().state().cluster().maintenance().empty();
    });
  }

 private:
  enum class State { kDeleted, kDown, kStarted, kReady };
  struct Pod {
    SimNode* node = nullptr;
    State state = State::kDeleted;
    Instant next = {};
    bool has_failed = false, is_calling = false;
    kubernetes::Departure departure = {};
    kubernetes::Return arrival = {};
  };

  Instant now() const { return cluster_.world().now(); }
  Duration Below(uint64_t millis) {
    return Duration::Millis(static_cast<int64_t>(random_.Below(millis)));
  }

  void StepAny() {
    Pod& pod = pods_[random_.Below(pods_.size())];
    if (pod.is_calling || pod.state == State::kReady || now() < pod.next) return;
    pod.next = now() + Below(2 * kCheckMillis);
    pod.is_calling = true;
    Step(pod);
    pod.is_calling = false;
  }

  void Step(Pod& pod) {
    const kubernetes::PodHost host = {
        .name = pod.node->host(),
        .id = pod.node->id().value(),
        .address = pod.node->host() + ":7480",
        .call = [this](const Message& request, Message& answer) { return Call(request, answer); }};
    absl::Status waits;
    if (pod.state == State::kDown) {
      pod.node->Crash(/*power_lost=*/false);  // if its stop has not ended
      pod.node->Start();
      pod.state = State::kStarted;
    } else if (pod.state == State::kStarted) {
      if (waits = pod.arrival.Check(host); waits.ok()) pod.state = State::kReady;
    } else {
      const absl::StatusOr<std::string> warning = pod.departure.Check(host);
      if (waits = warning.status(); waits.ok()) Stop(pod, *warning);
    }
    if (!waits.ok()) last_wait_ = absl::StrCat(host.name, ": ", waits.ToString());
  }

  void Stop(Pod& pod, const std::string& warning) {
    cluster_.site().log.Add(pod.node->host(), "its pod stops. " + warning);
    const auto fail = [&](const std::string& how) {
      verdict_.Update(absl::InternalError(absl::StrCat(pod.node->host(), " stops ", how)));
    };
    if (const uint32_t copies = cluster_.options().replication; copies > 1) {
      if (!warning.empty()) fail("although " + warning);
      for (const Pod& other : pods_) {
        if (!other.node->started() && !other.has_failed) fail("beside " + other.node->host());
      }
      for (const node::ChainHere& here : pod.node->chains()) {
        if (!Serves(here) || !HasData(here.chain) || ServingCopies(here.chain) >= copies) continue;
        fail("while a copy of chain " + ToString(here.chain) + " is missing");
      }
    }
    pod.node->Stop();
    MarkDown(pod);
    ++cluster_.site().work[Feature::kPods];
  }

  bool HasData(ChainId chain) const {
    return cluster_.metadata().ready() &&
           cluster_.metadata().leader().state().records().lines_on.contains(chain.table().value());
  }

  uint32_t ServingCopies(ChainId chain) const {
    uint32_t copies = 0;
    for (const Pod& pod : pods_) {
      for (const node::ChainHere& here : pod.node->chains()) {
        copies += here.chain == chain && Serves(here);
      }
    }
    return copies;
  }

  void MarkDown(Pod& pod) {
    pod.state = State::kDown;
    pod.next = now() + Below(kDownMillisMax);
  }

  // Other pods act between two calls, and metadata may die before it has answered one.
  absl::Status Call(const Message& sent, Message& answer) {
    if (random_.OneIn(1, 2)) StepAny();
    SimMetadata& metadata = cluster_.metadata();
    if (!metadata.running()) return api::NoLeader();
    const std::unique_ptr<Message> request(sent.New());
    request->CopyFrom(sent);
    if (cluster_.site().seams.from_pod) cluster_.site().seams.from_pod(*request);
    const std::shared_ptr<Message> filled(answer.New());
    const auto outcome = std::make_shared<std::optional<absl::Status>>();
    api::Commands& commands = metadata.admin();
    commands.Run(*request, filled, {}, [outcome](absl::Status status) { *outcome = status; });
    if (kills_ < kMetadataKillsMax && random_.OneIn(1, outcome->has_value() ? 300 : 6)) {
      ++kills_;
      cluster_.Await(Below(20), [] { return false; });
      metadata.Crash(/*power_lost=*/false);
      return absl::DeadlineExceededError("the answer is lost");
    }
    cluster_.Await(kCallTime, [&outcome] { return outcome->has_value(); });
    answer.CopyFrom(*filled);
    return outcome->value_or(absl::DeadlineExceededError("no answer"));
  }

  Cluster& cluster_;
  Random random_;
  std::vector<Pod> pods_;
  int kills_ = 0;
  std::string last_wait_;
  absl::Status verdict_;
};

}  // namespace

absl::Status RestartPods(Cluster& cluster, uint64_t seed) { return Pods(cluster, seed).Run(); }

}  // namespace storpool::sim
