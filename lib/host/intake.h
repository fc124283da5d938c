// One drive on its way into a host's node: the steps that growth.h puts in order. Blocks.
//
// Invariants: the Plan and Check methods change nothing. The disk's id is reserved in metadata
// before the drive is formatted, which is how a repeated call recognizes its own work.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/host/growth.h"
#include "lib/host/plan.h"

namespace storpool::host {

// False if `one` is empty.
bool IsSamePlace(const std::string& one, const std::string& other);
// By its path; nullptr if there is none.
const DiskInfo* FindServingDisk(const DiskListAnswer& list, uint32_t node, const std::string& path);

class Intake {
 public:
  // All three outlive it.
  Intake(const HostLayout& layout, rpc::AdminClient& admin, const DriveOptions& options)
      : layout_(layout), admin_(admin), options_(options) {}

  // `old`, if given, is to be replaced. `is_held`: the node has this drive open as that disk, so
  // plan again when it is released.
  absl::Status Plan(const HostConfig& config, const DiskListAnswer& list, const DiskInfo* old,
                    bool is_held = false);
  absl::Status PlanJournal(const DiskListAnswer& list, const DiskInfo* old);
  absl::Status CheckKey(HostDaemons& daemons) const;
  // Whether the daemons would start with what Format and WriteSettings set.
  absl::Status CheckSettings(const DiskListAnswer& list) const;

  uint32_t id() const { return plan_.disk_ids.front(); }
  const HostDisk& disk() const { return plan_.disks.front(); }
  bool encrypts() const {
    return disk().id == id() ? disk().keys.has_value() : !plan_.config.disk_key.empty();
  }
  bool needs_key() const { return needs_key_; }  // The host has none yet; Format creates it.
  const std::string& journal() const { return journal_; }  // that the disk is yet to get
  std::string DescribeFormatting() const;

  absl::Status Format();
  absl::Status AddJournal() const;
  // The settings let the node open it without metadata, or start with it.
  absl::Status WriteSettings(const DiskListAnswer& list) const;
  absl::Status AskNode() const;

 private:
  absl::Status Inspect(const DiskListAnswer& list, const DiskInfo* old);
  absl::Status CheckJournalIsFree(const DiskListAnswer& list);
  absl::Status Enroll(bool dry_run);
  server::Settings SettingsForDrive(const DiskListAnswer& list) const;  // those that change

  const HostLayout& layout_;
  rpc::AdminClient& admin_;
  const DriveOptions& options_;
  HostPlan plan_;
  std::string journal_;
  uint32_t given_up_ = 0;  // the old disk, if it is out
  bool is_held_ = false;
  bool is_known_ = false;  // to the cluster, as another disk than the old one
  bool needs_key_ = false;
};

}  // namespace storpool::host
