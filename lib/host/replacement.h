// The cluster's side of replacing a disk, for hosts and appliances alike. Blocks.
//
// Invariants: a disk that is up is released only when it is empty, and one that is out only if
// every chain has another copy up, or by force. It is forgotten last, so until then the cluster's
// state is all that a repeated call needs.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/rpc/admin_client.h"

namespace storpool::host {

struct DrainProgress {
  uint32_t chains_left = 0;
  uint64_t bytes_left = 0;
  std::string waits_for = {};  // empty while data can move
};

struct ReplacementOptions {
  bool force = false;  // gives up a disk that is out, even if no other copy of its data is up
  bool dry_run = false;
  // Told before each step, or instead of it in a dry run.
  std::function<void(const std::string& step)> on_step = [](const std::string&) {};
  // Told every second or so while the old disk drains. False ends the wait, but not the drain.
  std::function<bool(const DrainProgress&)> on_progress = [](const DrainProgress&) { return true; };
};

// Both: nullptr if there is none.
const DiskInfo* FindDisk(const DiskListAnswer& list, uint32_t id);
// The disk that is at `path` on this machine, whatever its name was.
const DiskInfo* FindDiskAt(const DiskListAnswer& list, const std::string& path);

// A rebuild of the `lost` disks would fill new drives that are too small, and writes would fail.
// `drive_bytes` is their total size.
absl::Status CheckRebuildFits(rpc::AdminClient& admin, const DiskListAnswer& list,
                              const std::vector<uint32_t>& lost, uint64_t drive_bytes);

class Replacement {
 public:
  // `admin` and `options` outlive it.
  Replacement(rpc::AdminClient& admin, DiskInfo old, const ReplacementOptions& options)
      : admin_(admin), old_(std::move(old)), options_(options) {}

  // These are called in this order.
  // Changes nothing. `drive_bytes` is the size of the new drive, or 0 if it is a disk already.
  absl::Status Check(const DiskListAnswer& list, uint64_t drive_bytes);
  // Lets the node close a disk that is out, whose path or journal the new one may need.
  absl::Status ReleaseIfOut();
  // `place` puts the new disk into the groups. Meanwhile the old one does not count as a place for
  // copies, or the automatic policy would ask for one more than the disks that stay can hold.
  absl::Status HandOver(const std::function<absl::Status()>& place) const;
  // `drop` keeps the old disk from returning when its node restarts.
  absl::Status Finish(uint32_t successor, const std::function<absl::Status()>& drop);

  const DiskInfo& old() const { return old_; }
  std::vector<std::string> groups() const {
    return {old_.placement_groups().begin(), old_.placement_groups().end()};
  }
  // The volumes and snapshots whose data `force` gives up.
  const std::vector<std::string>& given_up() const { return given_up_; }

 private:
  uint32_t id() const { return old_.disk().id(); }
  absl::Status Step(const std::string& text, const std::function<absl::Status()>& action) const;
  absl::Status CheckNothingIsLost(const DiskListAnswer& list);
  absl::Status CheckRelocatorIsOn(const RelocatorStatusAnswer& relocator) const;
  absl::Status CheckCanDrain(const DiskListAnswer& list, uint64_t drive_bytes) const;
  absl::Status Release() const;
  absl::Status SetSoftEject(Disk::SoftEject value) const;
  absl::Status Drain(uint32_t successor);
  // None: the old disk is empty, or has failed.
  absl::StatusOr<std::optional<DrainProgress>> Look(uint32_t successor, int& blocked_looks);

  rpc::AdminClient& admin_;
  DiskInfo old_;
  const ReplacementOptions& options_;
  std::vector<std::string> given_up_;
};

}  // namespace storpool::host
