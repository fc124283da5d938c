#include "lib/sim/recurring_stalls.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

constexpr int kStallsMax = 7;
// From the end of a wait: a heartbeat, and the leader's patience for those of the others.
constexpr Duration kNamedWithin = Duration::Seconds(3);
constexpr Duration kLookAtFindings = Duration::Millis(500);
constexpr Duration kFindingsEndWithin = Duration::Seconds(75);

bool IsAboutDelays(const Finding& finding) {
  return finding.kind().ends_with("-stalls") || finding.kind() == "link-slow" ||
         finding.kind() == "link-loses-packets";
}

class StallScene {
 public:
  StallScene(Cluster& cluster, StallCause cause, Random& random)
      : cluster_(cluster),
        cause_(cause),
        random_(random),
        // The last node has no journal, and is the other end of links.
        node_(*cluster.nodes()[random.Below(cluster.nodes().size() - IsAmongFirst())]),
        disk_(node_.disks()[random.Below(node_.disks().size())].id),
        dice_(random.Below(6)) {}

  absl::Status Run();

 private:
  using enum StallCause;

  bool IsAmongFirst() const {
    return cause_ == kJournal || cause_ == kNodeLink || cause_ == kLateNodeLink;
  }
  Duration Between(int64_t low_ms, uint64_t more_ms) {
    return Duration::Millis(low_ms + static_cast<int64_t>(random_.Below(more_ms)));
  }
  // Since the last call. It knows nothing of earlier waits.
  bool HasNewLeader() {
    const uint64_t life = cluster_.metadata().life();
    return std::exchange(leader_, life) != life || !cluster_.metadata().running();
  }
  // Zero ends the stall.
  void Inject(Duration length);
  void StallLink(const std::string& one, const std::string& other, bool stalled);
  bool NamesCause(const Finding& finding) const;
  Duration OldestWait();
  // Returns whether a guest has waited over a second.
  bool Pass(Duration time);
  void LookAtFindings();
  absl::Status AwaitEnd();

  Cluster& cluster_;
  const StallCause cause_;
  Random& random_;
  SimNode& node_;
  const DiskId disk_;
  const uint64_t dice_;  // which reactor, or which directions
  Instant next_look_;
  uint64_t leader_ = cluster_.metadata().life();
  bool is_named_ = false;  // at the last look
  absl::Status verdict_;
};

void StallScene::StallLink(const std::string& one, const std::string& other, bool stalled) {
  if (dice_ % 3 != 0) cluster_.site().network.Stall(one, other, stalled);
  if (dice_ % 3 != 1) cluster_.site().network.Stall(other, one, stalled);
}

void StallScene::Inject(Duration length) {
  const bool on = length > Duration();
  const std::string& last = cluster_.nodes().back()->host();
  SimClient& client = cluster_.client();
  switch (cause_) {
    case kNode:
      for (size_t i = 0; i < node_.reactors(); ++i) node_.Stall(i, length);
      return;
    case kReactor:
      return node_.Stall(dice_ % node_.reactors(), length);
    case kPausedNode:
      return node_.StandStill(on);
    case kNodeNetwork:
      return cluster_.Silence(node_.host(), on);
    case kDisk:
    case kJournal:
      cluster_.site().disks[cause_ == kDisk ? disk_ : JournalOf(disk_)].silent = on;
      return;
    case kNodeLink:
      return StallLink(node_.host(), last, on);
    case kLateNodeLink:
      return dice_ % 2 == 0 ? cluster_.SetLateness(node_.host(), last, length)
                            : cluster_.SetLateness(last, node_.host(), length);
    case kClientLink:
      return StallLink(client.host(), node_.host(), on);
    case kClient:
      for (size_t i = 0; i < cluster_.options().client_reactors; ++i) client.Stall(i, length);
      return;
    case kClientNetwork:
      return cluster_.Silence(client.host(), on);
    case kCount:
      return;
  }
}

bool StallScene::NamesCause(const Finding& finding) const {
  const auto is = [&finding](const char* kind, const char* what, uint32_t id) {
    return finding.kind() == kind && finding.subject() == absl::StrCat(what, " ", id);
  };
  const auto is_link = [&finding](const auto&... ends) {
    return finding.kind() == "link-stalls" &&
           absl::StartsWith(finding.cause(), absl::StrCat(ends..., " "));
  };
  const uint32_t node = node_.id().value();
  switch (cause_) {
    case kDisk:
    case kJournal:
      return is("disk-stalls", "disk", disk_.value()) &&
             absl::StrContains(finding.text(), "journal") == (cause_ == kJournal);
    case kNodeLink:
    case kLateNodeLink:
      return is_link("nodes ", node, " and ", cluster_.nodes().back()->id().value());
    case kClientLink:
      return is_link("client 1 and node ", node);
    case kClient:
    case kClientNetwork:
      return is("client-stalls", "client", 1);
    default:
      return is("node-stalls", "node", node);
  }
}

void StallScene::LookAtFindings() {
  if (!cluster_.metadata().running()) return;
  is_named_ = false;
  const StatusAnswer status = StatusOf(cluster_);
  for (const Finding& finding : status.findings()) {
    if (NamesCause(finding)) {
      is_named_ = true;
    } else if (IsAboutDelays(finding)) {
      verdict_.Update(absl::InternalError("an innocent part is named: " + finding.text()));
    }
  }
}

Duration StallScene::OldestWait() {
  Duration oldest;
  for (const Workload* load : cluster_.loads()) oldest = std::max(oldest, load->OldestRequestAge());
  return oldest;
}

bool StallScene::Pass(Duration time) {
  bool has_waited = false;
  cluster_.Await(time, [&] {
    has_waited |= OldestWait() > Duration::Seconds(1);
    if (cluster_.world().now() >= next_look_) {
      next_look_ = cluster_.world().now() + kLookAtFindings;
      LookAtFindings();
    }
    return false;
  });
  return has_waited;
}

absl::Status StallScene::AwaitEnd() {
  for (Workload* load : cluster_.loads()) load->Run(false);  // It would add only run time.
  cluster_.PauseCommands(true);
  const Instant end = cluster_.world().now() + kFindingsEndWithin;
  while (is_named_ && cluster_.world().now() < end) Pass(kLookAtFindings);
  if (is_named_) return absl::InternalError("the finding does not end");
  SP_RETURN_IF_ERROR(verdict_);
  SP_RETURN_IF_ERROR(AwaitHealthyStatus(cluster_));
  cluster_.PauseCommands(false);
  for (Workload* load : cluster_.loads()) load->Run(true);
  return absl::OkStatus();
}

absl::Status StallScene::Run() {
  cluster_.site().log.Add("stalls", absl::StrCat("cause ", static_cast<int>(cause_), ", ",
                                                 node_.host(), ", disk ", disk_.value()));
  Pass(Duration::Seconds(2));  // The loads connect.
  const uint64_t longer_ms = random_.OneIn(1, 4) ? 3000 : 1000;
  const uint64_t rarer_ms = random_.OneIn(1, 6) ? 20'000 : 3000;
  std::vector<Instant> felt;
  for (int i = 0; i < kStallsMax && verdict_.ok(); ++i) {
    const Instant began = cluster_.world().now();
    const Duration length = Between(1050, longer_ms);
    Inject(length);
    // A load runs on its client's reactor, but a real guest would wait outside it.
    bool has_waited = Pass(length) || cause_ == kClient;
    Inject(Duration());
    // The period lasts until the requests that it has held up are through.
    for (int n = 0; n < 200 && OldestWait() > Duration::Millis(300); ++n) {
      has_waited |= Pass(Duration::Millis(50));
    }
    if (has_waited) felt.push_back(began);
    if (HasNewLeader()) felt.clear();
    if (felt.size() >= 3 && cluster_.world().now() - felt.end()[-3] <= Duration::Seconds(60)) {
      Pass(kNamedWithin);
      if (HasNewLeader()) {
        felt.clear();
        continue;
      }
      ++cluster_.site().work[Feature::kRecurringStalls];
      LookAtFindings();
      if (is_named_) break;
      verdict_.Update(
          absl::InternalError("guests have waited three times, and no finding names the cause"));
    }
    Pass(Between(500, rarer_ms));
  }
  SP_RETURN_IF_ERROR(verdict_);
  return AwaitEnd();
}

}  // namespace

StallCause DrawStallCause(const Cluster& cluster, Random& random) {
  const auto cause =
      static_cast<StallCause>(random.Below(static_cast<uint64_t>(StallCause::kCount)));
  if (cause == StallCause::kPausedNode && !cluster.options().guests) return StallCause::kNode;
  if (cause == StallCause::kJournal && cluster.options().journal_bytes == 0)
    return StallCause::kDisk;
  return cause;
}

absl::Status RunRecurringStalls(Cluster& cluster, StallCause cause, Random& random) {
  return StallScene(cluster, cause, random).Run();
}

}  // namespace storpool::sim
