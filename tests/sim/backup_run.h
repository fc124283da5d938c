// One random history of backups: a first site with a schedule, a second one that follows it, and
// perhaps a copy of the first, on one target.
//
// Invariant: everything follows from the seed, which also draws the kinds of faults.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "tests/sim/backup_ledger.h"

namespace storpool::sim {

// Each is planted between the bridge and the world.
enum class BackupBug {
  kNone,
  kForgetsDamagedBackups,
  kIgnoresHolds,
  kIgnoresRestores,
  kIgnoresOtherWriters,
  kOrdersByTime,
};

class BackupRun {
 public:
  // `is_verbose` prints what happens.
  BackupRun(uint64_t seed, BackupBug bug, bool is_verbose = false);

  // Returns the first violation, or an empty string.
  std::string Run();
  // How often each kind of fault and of work has happened.
  const std::map<std::string, int>& work() const { return work_; }

 private:
  // A cluster, and what its operator knows.
  struct Member {
    std::string name;
    std::unique_ptr<BackupSite> site = nullptr;
    std::map<std::string, Content> volumes = {};  // by global id
    std::map<uint64_t, Content> snapshots = {};   // taken for uploads, by number
    std::set<std::string> restores = {};          // the names of those that were not seen yet
    std::map<std::string, uint64_t> written_after = {};  // the last job before each volume's write
    bool is_in_step = false, has_image = false;
    bool is_unconfirmed = false;  // metadata went back, and nobody has resumed the location
    bool has_written = false;     // packs, since the cluster was copied
  };
  using Needs = std::set<std::pair<std::string, std::string>>;  // series and id

  // backup_run.cc: what happens.
  void SetUpFirst(Member& member, Objects& objects);
  void Connect(Member& member);
  void SetSchedule(Member& member, uint32_t keep_last);
  void Act();
  void Step(Member& member);
  void PassTime(Duration time);
  void Write(Member& member);
  void ChangeAndRevert(Member& member, const std::string& id);
  void Command(Member& member);
  void SendOrFailBack();
  void DamageOrHeal();
  void Fault();
  void RollBack(Member& member);
  void Resume(Member& member);
  BackupJob Finish(Member& member, const BackupJobCreateRequest& request);
  void Settle(Member& member);
  void End();
  bool Has(const std::string& fault) const { return faults_.contains(fault); }
  template <class Items>
  const auto& AnyOf(const Items& items) {
    return *std::next(items.begin(), static_cast<ptrdiff_t>(random_.Below(items.size())));
  }

  // backup_checks.cc: what must hold.
  void Trace(const Member& member, const std::string& text) const;
  void Violate(const std::string& text);
  backup::State StateOf(Member& member);
  void NoteSnapshots(Member& member);
  Needs CurrentNeeds();
  void OnPut(Member& member, const std::string& name, const std::string& bytes);
  void OnDelete(Member& member, const std::string& name);
  void OnRevert(Member& member, const VolumeRevertRequest& revert);
  void CheckRestores(Member& member);
  void CheckVolumes(Member& member);
  void CheckListed(bool is_healed);
  bool FailOver(bool may_force);

  const uint64_t seed_;
  const BackupBug bug_;
  const bool is_verbose_;
  Random random_;
  std::set<std::string> faults_;
  BackupTarget target_;
  BackupLedger ledger_{target_};
  Objects copys_past_;
  Member first_ = {"first"}, second_ = {"second"}, copy_ = {"copy"};
  Needs needs_before_step_;
  bool was_resumed_ = false;  // The original has taken the location over.
  int names_ = 0, steps_ = 0;
  std::map<std::string, int> work_;
  std::string violation_;
};

}  // namespace storpool::sim
