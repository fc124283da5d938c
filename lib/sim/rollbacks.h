// The fault "one machine is reverted to an earlier image of its disks": metadata, a node or a
// client; and the restore of metadata from an earlier backup. It has its own random stream.
//
// Invariant: images are taken amid all other faults, and the recovery runs amid them. Only from the
// rollback until its detection is everything reachable, because a rollback that no witness survives
// cannot be detected. A node goes back only while other serving mirrors have all its data.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/sim/checkers.h"
#include "lib/sim/erasure_checker.h"
#include "lib/sim/restore_checker.h"
#include "lib/sim/rollback_operator.h"

namespace storpool::sim {

class Rollbacks {
 public:
  struct OtherFaults {
    std::function<void(Duration)> run_for;
    std::function<void()> heal;
    std::function<absl::Status()> end_rotations;
  };

  Rollbacks(Cluster& cluster, Watch& watch, ErasureChecker& erasures, uint64_t seed);

  // A token is replaced before the first image and each rollback, and only the latest may remain.
  void UseTokens() { has_tokens_ = true; }
  // Metadata is also restored from backups. In some runs the operator prefers them to the copy on
  // the disks, and has to repeat what they lack.
  void UseBackups();
  // The daemon that a restore has given up starts again when restore mode has ended. It must stop,
  // and no node may join it.
  void KeepFormerMetadata() { keeps_former_ = true; }
  bool may_restore_backup_only() const { return may_restore_backup_only_; }

  // Lets the other faults run for `time` in all, with rollbacks in between. Ends healed.
  absl::Status RunFor(Duration time, const OtherFaults& faults);
  // Between turns.
  void Look();
  const absl::Status& verdict() const { return verdict_.ok() ? restores_.verdict() : verdict_; }

 private:
  void TakeImages();
  absl::Status Strike();
  absl::Status RollBackMetadata(bool from_backup);
  void ChangeSomething();
  absl::Status ExpectNewestState();
  void ReturnInAnyOrder();
  absl::Status ChangeTokens();
  absl::Status CheckTokens();
  absl::Status RollBackNode();
  void RollBackClient();
  void LookAtFormer();
  absl::Status RetireFormer();
  absl::Status AwaitOperator();
  absl::Status AwaitWitnesses();

  Cluster& cluster_;
  Watch& watch_;
  ErasureChecker& erasures_;
  Random random_;
  SimNode& node_;
  std::vector<SimNode::DiskHere> node_image_;
  std::function<absl::Status()> end_rotations_;
  std::string backup_;
  bool is_image_given_up_ = false;  // Its log was replaced by a restore.
  RestoreChecker restores_{cluster_.metadata()};
  std::optional<RollbackOperator> operator_;
  enum class Former : uint8_t { kNone, kOff, kRunning } former_ = Former::kNone;
  absl::Status verdict_;
  uint64_t groups_made_ = 0;
  uint64_t tokens_made_ = 0;
  bool has_tokens_ = false, has_backups_ = false, may_restore_backup_only_ = false;
  bool keeps_former_ = false;
};

}  // namespace storpool::sim
