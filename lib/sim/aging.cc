#include "lib/sim/aging.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "lib/base/check.h"
#include "lib/sim/admin_commands.h"
#include "lib/sim/checkers.h"
#include "lib/sim/disk_death.h"

namespace storpool::sim {
namespace {

constexpr char kScratchVolume[] = "aging";
constexpr char kScratchSnapshot[] = "aging-old";
constexpr uint64_t kWritesPerStep = 10;
constexpr Duration kCleanStopTime = Duration::Millis(300);

class Aging {
 public:
  explicit Aging(Cluster& cluster)
      : cluster_(cluster), watch_(cluster), load_(cluster.AddLoad(kScratchVolume)) {}

  void Look() {
    if (members_change_) watch_.ForgetMembers();
    watch_.Look();
  }

  absl::Status Run() {
    const uint32_t copies = cluster_.options().replication;
    SP_RETURN_IF_ERROR(cluster_.SetUp());
    SP_RETURN_IF_ERROR(CreateAttachedVolume(cluster_, kScratchVolume));
    SP_RETURN_IF_ERROR(Write());
    SP_RETURN_IF_ERROR(CreateSnapshot(cluster_, kScratchVolume, kScratchSnapshot));
    // Replacing a disk takes a second copy.
    if (copies > 1) SP_RETURN_IF_ERROR(SetReplication(copies - 1));
    SP_RETURN_IF_ERROR(SetReplication(std::max(copies, 2u)));
    for (const auto& node : cluster_.nodes()) SP_RETURN_IF_ERROR(Restart(*node));
    if (copies == 1) SP_RETURN_IF_ERROR(SetReplication(copies));
    SP_RETURN_IF_ERROR(RestartMetadataAndClients());
    SP_RETURN_IF_ERROR(ReclaimSpace());
    SP_RETURN_IF_ERROR(cluster_.site().ledger.verdict());
    SP_RETURN_IF_ERROR(watch_.verdict());
    return load_.verdict();
  }

 private:
  absl::Status Write() {
    const uint64_t goal = load_.counts().written + kWritesPerStep;
    return AwaitThat(cluster_, "the scratch volume is written", [this, goal] {
      load_.Run(load_.counts().written < goal);
      return load_.counts().written >= goal && load_.idle();
    });
  }

  absl::Status SetReplication(uint32_t copies) {
    members_change_ = true;
    TemplateUpdateRequest update;
    update.set_replication(copies);
    update.set_propagate(true);
    for (const std::string& name : cluster_.templates()) {
      update.set_name(name);
      absl::Status updated = RunCommand(cluster_, update);
      // With sites, the lead moves to where the only copies are (6.19).
      if (!updated.ok() && cluster_.options().layout != Layout::kNoSites) {
        updated = RunCommand(cluster_, update);
      }
      SP_RETURN_IF_ERROR(updated);
    }
    SP_RETURN_IF_ERROR(Write());
    return AwaitThat(cluster_, "the replication has changed",
                     [this, copies] { return cluster_.CheckServing(copies).ok(); });
  }

  // The first node stops cleanly, the others lose power, and the last gets an empty drive.
  absl::Status Restart(SimNode& node) {
    members_change_ = false;
    const bool is_clean = &node == cluster_.nodes().front().get();
    if (is_clean) {
      node.Stop();
      cluster_.Await(kCleanStopTime, [] { return false; });
    }
    node.Crash(/*power_lost=*/!is_clean);
    SP_RETURN_IF_ERROR(AwaitThat(cluster_, node.host() + " has left its chains",
                                 [this, &node] { return HasLeftChains(node); }));
    SP_RETURN_IF_ERROR(Write());
    if (&node == cluster_.nodes().back().get()) {
      SimNode::DiskHere& disk = node.disks().front();
      disk.disk = SpareDrive(cluster_, disk, StoreId(cluster_.world().random().Next()));
      disk.disk.set_latency([&cluster = cluster_, id = disk.id](const env::DeviceIo& io) {
        return cluster.DiskLatency(id, io);
      });
      watch_.Replaced(disk.id);
    }
    node.Start();
    return AwaitHealthyStatus(cluster_);
  }

  bool HasLeftChains(const SimNode& node) {
    const metadata::State& state = cluster_.metadata().leader().state();
    for (const auto& [id, record] : state.chains()) {
      if (!record.config().named().opened()) return false;
      for (const ChainMember& member : record.config().named().members()) {
        const bool is_here = state.FindDisk(member.disk())->disk().node() == node.id().value();
        if (is_here && member.role() == CHAIN_ROLE_SERVING) return false;
      }
    }
    return true;
  }

  absl::Status RestartMetadataAndClients() {
    cluster_.metadata().CrashAll(/*power_lost=*/false);
    cluster_.client().Crash();
    if (cluster_.snapshots() != nullptr) cluster_.reader().Crash();
    for (SimClient& client : cluster_.more_clients()) client.Crash();
    cluster_.Heal();
    SP_RETURN_IF_ERROR(AwaitThat(cluster_, "all volumes are attached again", [this] {
      return std::ranges::all_of(cluster_.loads(), &Workload::attached);
    }));
    return AwaitHealthyStatus(cluster_);
  }

  absl::Status ReclaimSpace() {
    load_.ReadEverything();
    SP_RETURN_IF_ERROR(Write());
    SP_RETURN_IF_ERROR(DeleteVolumeAndSnapshot(cluster_, kScratchVolume, kScratchSnapshot));
    return AwaitThat(cluster_, "the space is reclaimed", [this] {
      const metadata::Leader& leader = cluster_.metadata().leader();
      for (const auto& [id, record] : leader.state().disks()) {
        const DiskRoom* room = leader.live().room(record.disk().id());
        if (room == nullptr || room->stored_bytes() != 0) return false;
      }
      return true;
    });
  }

  Cluster& cluster_;
  Watch watch_;
  Workload& load_;
  bool members_change_ = false;
};

}  // namespace

absl::Status SetUpAged(Cluster& cluster) {
  Aging aging(cluster);
  // The caller's checkers would take the replaced disk for one that has lost data.
  std::function<void()> callers_look = cluster.set_look([&aging] { aging.Look(); });
  absl::Status status = aging.Run();
  cluster.set_look(std::move(callers_look));
  cluster.site().log.Add("aging", "has ended: " + status.ToString());
  return status;
}

}  // namespace storpool::sim
