// Metadata of a simulated cluster: one daemon with a log of its own, or several that share one.
//
// Invariant: what is durable outlives the processes, all else goes with them.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/api/admin.h"
#include "lib/base/check.h"
#include "lib/metadata/leader/leader.h"
#include "lib/sim/site.h"
#include "lib/sim/store_service.h"

namespace storpool::dashboard {
class Dashboard;
}

namespace storpool::sim {

class SimMetadata {
 public:
  // `counts_votes`: each daemon runs a member of the store, which needs a quorum of them. With no
  // `daemons`, they all come by Join.
  SimMetadata(Site& site, int daemons, bool counts_votes);
  SimMetadata(const SimMetadata&) = delete;
  SimMetadata& operator=(const SimMetadata&) = delete;
  ~SimMetadata();

  // Those that do not run.
  void Start();
  void StartOne(const std::string& host);
  // A further daemon with a member of the store. It starts from the leader's state, if one leads.
  void Join(const std::string& host);
  // What each daemon does once a second. Those that were removed end.
  void Tick();
  // The directory of this daemon is restored, and begins a log of its own. All others are gone.
  void ContinueAlone(const std::string& host);
  // As a daemon that runs sees the others; none if none runs.
  std::optional<MetadataStatusAnswer> StatusWithoutLeader() const;
  bool has_daemon(const std::string& host) const { return Find(host) != nullptr; }
  // One of them, more often than not the one that leads.
  void Crash(bool power_lost);
  void CrashAll(bool power_lost);
  void CrashOne(const std::string& host);  // It loses power.
  // As Crash: the virtual machine of one is paused, and its clock with it; or all go on.
  void StandStill(bool still);
  // Of several: one is cut off from all others, from the store that they share, and from nodes and
  // clients; or none is.
  void CutOff(bool cut);
  // Of several: this one loses only the store, until it has it back or CutOff is called.
  void CutFromStore(const std::string& host, bool cut);
  // With a layout: the link between the hosts of two daemons, for their etcd members.
  void CutMembers(const std::string& one, const std::string& other, bool cut);
  void EndCutsOfMembers();
  // Of several: the store that they share takes so much longer.
  void SetStoreLatency(Duration latency);

  // A snapshot of the disks of all daemons, and of the store that they share.
  void TakeImage();
  // These stop daemons, and put the image back: of all, or of one among several.
  void RollBackAll();
  void RollBackOne();
  // As `metadata backup`, of the daemon that has applied most. It need not run.
  std::string Backup() const;
  // Stops all daemons, and restores the backup in place of their stores and their log.
  // `backup_only`: in spite of a newer copy on the disks.
  void Restore(const std::string& backup, bool backup_only = false);
  // Before any daemon writes to its store.
  using OnWrite = std::function<void(const env::KeyValueStore& store, const env::KeyValueBatch&)>;
  void set_on_write(OnWrite on_write) { on_write_ = std::move(on_write); }

  // The daemon that has applied most stops. Its directory is copied to the host kFormer, whose
  // address all know, and which can lead alone.
  static constexpr char kFormer[] = "metadata-former";
  void KeepAsFormer();
  // Of a single daemon: also a restore of `backup`, or else of that directory, takes its place.
  void GiveUp(const std::string& backup = "");
  void StartFormer();
  void StopFormer();
  // The directory at kFormer is restored too.
  void RestoreFormer();
  // The two exchange their roles here, but not their hosts: the others below mean the former.
  void SwapWithFormer();
  bool former_leads() const;
  metadata::Leader& former();  // while it leads

  // A daemon leads. Only then may the others below be asked.
  bool running() const;
  // It leads, and has applied all of its log: what its state says is so.
  bool ready() const;
  // The leader's machine is paused.
  bool paused() const;
  std::string leader_host() const;  // empty if none leads
  metadata::Leader& leader();
  // The commands of people and tools, as the daemon gives them; what was asked of a life that has
  // ended is not answered.
  api::Admin& admin();
  dashboard::Dashboard& dashboard();  // if the site has them
  // Grows whenever `leader` and `admin` are replaced, which a restore also does within a term.
  uint64_t life() const;

  // Of several: runs a fresh copy of one daemon on another host, in place of any earlier copy.
  void StartClone(size_t original);
  void StopClone();
  // OK while the copy waits, then why it was refused. kInternal: it took part in the log.
  absl::Status clone_status() const;

  // Proposes a command and runs the world until it was applied.
  absl::StatusOr<metadata::CommandResult> Do(metadata::Command command);

 private:
  class Daemon;
  StoreService& store() {  // of several
    SP_CHECK(store_.has_value());
    return *store_;
  }
  Daemon* Find(const std::string& host) const;
  Daemon& Newest() const;
  Daemon* Leading() const;
  Daemon& Choose();

  Site& site_;
  std::optional<StoreService> store_;  // of several
  StoreService::Content store_image_;
  uint64_t other_lives_ = 0;  // than the terms of the present log
  OnWrite on_write_;
  std::vector<std::unique_ptr<Daemon>> daemons_;
  std::unique_ptr<Daemon> clone_;
  std::unique_ptr<Daemon> former_;
};

}  // namespace storpool::sim
