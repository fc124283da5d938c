#include "lib/sim/loss_run.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/metadata/shared_log/roster.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/loss_check.h"

namespace storpool::sim {
namespace {

constexpr uint64_t kHostsMax = 7;
constexpr uint32_t kLossChains = 8;
constexpr int kLossRounds = 3;
constexpr uint64_t kExternalEtcdEvery = 4;  // seeds
// Then every daemon has said whom it reaches.
constexpr Duration kRenewedWithin = Duration::Seconds(6);
// Then the leader has read that. The manual allows 15 s.
constexpr Duration kReadWithin = kRenewedWithin + shared_log::Roster::kRenewEvery;

// Hosts take the sites in turn, so that the first three, which run metadata, are spread.
std::vector<HostPlan> DrawHosts(Random& random) {
  const uint64_t count = 1 + random.Below(kHostsMax);
  const bool has_witness = count > 2 && random.OneIn(2, 5);
  const uint64_t storage = count - has_witness;
  const uint64_t sites = std::min(storage, random.OneIn(1, 2) ? 1 : 2 + random.Below(2));
  const uint64_t racks = random.OneIn(1, 3) ? 2 + random.Below(2) : 0;
  const bool has_one_daemon = count < 3 || (!has_witness && random.OneIn(1, 10));
  std::vector<HostPlan> plans;
  for (uint64_t i = 0; i < storage; ++i) {
    const uint64_t site = i < 3 ? i % sites : random.Below(sites);
    const uint64_t daemons = has_one_daemon ? 1 : 3 - has_witness;
    plans.push_back({.site = sites > 1 ? absl::StrCat("s", site + 1) : "",
                     .rack = racks > 0 ? absl::StrCat("r", random.Below(racks) + 1) : "",
                     .has_daemon = (i < daemons),
                     .disks = static_cast<int>(1 + random.Below(2)),
                     .disk_bytes = (1 + random.Below(4)) << 30,
                     .has_hard_disks = i != 0 && random.OneIn(1, 4)});
  }
  if (has_witness) plans.push_back({.has_daemon = true, .is_witness = true});
  return plans;
}

class LossRun {
 public:
  LossRun(uint64_t seed, const Seams& seams, bool verbose)
      : random_(seed ^ 0x1055e5), hosts_(seed, DrawHosts(random_), seams, verbose) {
    // Only the built-in etcd has a witness.
    cluster().site().has_external_etcd =
        seed % kExternalEtcdEvery == kExternalEtcdEvery - 1 && !hosts_.plans().back().is_witness;
  }

  absl::StatusOr<LossCounts> Run() {
    SP_RETURN_IF_ERROR(hosts_.Start(0));
    metadata::Command policy;
    policy.mutable_advance_policy();
    SP_RETURN_IF_ERROR(cluster().metadata().Do(policy).status());
    SP_RETURN_IF_ERROR(Grow());
    SP_RETURN_IF_ERROR(AwaitThat(cluster(), "there is a default template", [this] {
      return cluster().metadata().leader().state().FindTemplate("default") != nullptr;
    }));
    SP_RETURN_IF_ERROR(AddVolume("default"));
    while (next_ < hosts_.plans().size() &&
           (hosts_.plans()[next_].has_daemon || random_.OneIn(2, 3))) {
      SP_RETURN_IF_ERROR(Grow());
    }
    SP_RETURN_IF_ERROR(AddTemplate());
    for (int round = 0; round < kLossRounds; ++round) {
      SP_RETURN_IF_ERROR(AwaitCalm());
      SP_RETURN_IF_ERROR(Change());
      SP_RETURN_IF_ERROR(hosts_.AwaitServed());
      SP_RETURN_IF_ERROR(Losses());
    }
    SP_RETURN_IF_ERROR(hosts_.AwaitServed());
    return counts_;
  }

 private:
  Cluster& cluster() { return hosts_.cluster(); }
  void PassUpTo(uint64_t millis) {
    hosts_.Pass(Duration::Millis(static_cast<int64_t>(random_.Below(millis))));
  }

  // Some hosts with hard disks stay out of the default group, and their site may get no copy.
  absl::Status Grow() {
    if (next_ == hosts_.plans().size() || hosts_.plans()[next_].is_witness) {
      next_ = hosts_.plans().size();
      return absl::OkStatus();
    }
    const bool stays_out = hosts_.plans()[next_].has_hard_disks && random_.OneIn(1, 2);
    return hosts_.Join(
        next_++, stays_out ? std::vector<std::string>() : std::vector<std::string>{"default"});
  }

  absl::Status AddVolume(const std::string& template_name) {
    std::set<size_t> on;
    for (size_t i = 0; i < next_; ++i) {
      if (!hosts_.plans()[i].is_witness && hosts_.has_joined(i) && i != spare_ &&
          (on.empty() || random_.OneIn(1, 2))) {
        on.insert(i);
      }
    }
    const auto chunks = static_cast<uint32_t>(random_.OneIn(1, 3) ? 1 + random_.Below(3) : 12);
    return hosts_.AddVolume(absl::StrCat("v", hosts_.volumes().size()), template_name, chunks, on);
  }

  // What the groups do not allow is refused, and left out.
  absl::Status AddTemplate() {
    const std::string name = absl::StrCat("t", templates_.size());
    const auto copies = static_cast<uint32_t>(1 + random_.Below(3));
    const char* group = random_.OneIn(1, 4) ? "hdd" : random_.OneIn(1, 2) ? "flash" : "default";
    const auto min_copies = static_cast<uint32_t>(random_.Below(copies + 1));
    const absl::Status added = hosts_.AddTemplate(name, group, copies, min_copies, kLossChains);
    if (!added.ok()) return absl::OkStatus();
    templates_.push_back(name);
    return AddVolume(name);
  }

  void ChangeTemplate() {
    TemplateUpdateRequest update;
    update.set_name(templates_.empty() || random_.OneIn(1, 4)
                        ? "default"
                        : templates_[random_.Below(templates_.size())]);
    update.set_replication(static_cast<uint32_t>(1 + random_.Below(3)));
    update.set_min_copies(static_cast<uint32_t>(random_.Below(update.replication() + 1)));
    update.set_propagate(true);
    RunCommand(cluster(), update).IgnoreError();  // as above
  }

  absl::Status Shrink() {
    if (spare_ >= next_ || !hosts_.has_joined(spare_) || hosts_.plans()[spare_].has_daemon) {
      return absl::OkStatus();
    }
    HostRemoveRequest request;
    request.set_name(hosts_.NameOf(spare_));
    if (!RunCommand(cluster(), request).ok()) return absl::OkStatus();  // Its data has no place.
    SP_RETURN_IF_ERROR(AwaitThat(cluster(), "the host is removed", [&] {
      cluster().metadata().admin().ContinueRemovals();
      hosts_.Pass(Duration::Millis(200));
      return metadata::StateOfHost(cluster().metadata().leader().state(), request.name()) ==
             Host::REMOVED;
    }));
    hosts_.Retire(spare_);
    return absl::OkStatus();
  }

  absl::Status Change() {
    const uint64_t dice = random_.Below(5);
    if (dice == 0) return Grow();
    if (dice == 1) return Shrink();
    if (dice == 2) return AddTemplate();
    if (dice == 3) ChangeTemplate();
    return absl::OkStatus();
  }

  // Until all that was repaired is known to be.
  absl::Status AwaitCalm() {
    SP_RETURN_IF_ERROR(hosts_.AwaitServed());
    hosts_.Pass(kRenewedWithin);
    const auto is_calm = [this] {
      hosts_.Pass(Duration::Millis(500));
      if (!cluster().metadata().ready()) return false;
      const StatusAnswer status = StatusOf(cluster());
      const MetadataStatusAnswer metadata = cluster().metadata().admin().StatusOfMetadata();
      const auto is_back = [](const auto& daemon) {
        return daemon.runs() && daemon.unreached().empty();
      };
      return status.chains_degraded() == 0 && status.disks_up() == status.disks() &&
             std::ranges::all_of(metadata.daemons(), is_back) &&
             std::ranges::count(status.findings(), "link-bad", &Finding::kind) == 0;
    };
    if (cluster().Await(Duration::Seconds(200), is_calm)) return absl::OkStatus();
    return absl::DeadlineExceededError("I8: it does not heal: " + StatusOf(cluster()).summary());
  }

  // The reports of daemons can come after the calm, although they are from before the last repair.
  bool HasOutdatedReport() {
    const MetadataStatusAnswer metadata = cluster().metadata().admin().StatusOfMetadata();
    return cluster().world().now() - healed_at_ < kReadWithin &&
           std::ranges::any_of(metadata.etcd(),
                               &MetadataStatusAnswer::EtcdMember::unreached_from_size);
  }

  // A further loss comes on top of the first, or while the cluster heals.
  absl::Status Losses() {
    PassUpTo(2000);
    SP_RETURN_IF_ERROR(AwaitThat(cluster(), "metadata has a leader", [] { return true; }));
    SP_RETURN_IF_ERROR(CheckLoss(hosts_, DrawLoss(hosts_, random_), !HasOutdatedReport(), counts_));
    const bool heals_first = random_.OneIn(1, 3);
    if (heals_first) hosts_.Heal();
    heals_first ? PassUpTo(10'000) : hosts_.Pass(kRenewedWithin);
    if (cluster().metadata().ready() &&
        !cluster().metadata().admin().StatusOfMetadata().stands_still()) {
      SP_RETURN_IF_ERROR(CheckLoss(hosts_, DrawLoss(hosts_, random_), !heals_first, counts_));
    }
    hosts_.Heal();
    healed_at_ = cluster().world().now();
    return absl::OkStatus();
  }

  Random random_;
  HostCluster hosts_;
  const size_t spare_ = 3;  // a host without guests, which may be removed
  size_t next_ = 0;         // to join
  std::vector<std::string> templates_;
  Instant healed_at_;
  LossCounts counts_;
};

}  // namespace

absl::StatusOr<LossCounts> RunLosses(uint64_t seed, const Seams& seams, bool verbose) {
  return LossRun(seed, seams, verbose).Run();
}

}  // namespace storpool::sim
