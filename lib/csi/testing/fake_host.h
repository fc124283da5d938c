// A machine with one volume, for the node service: it can die before any of its steps, and notes
// what was run and written.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/check.h"
#include "lib/csi/host.h"

namespace storpool::csi {

class FakeHost final : public Host {
 public:
  static constexpr char kId[] = "a.b.1";

  FakeHost() { Attach(1); }
  // With a new device.
  void Attach(uint32_t first_generation) {
    status.Clear();
    status.set_client(7);
    status.set_cluster_name("a.b");
    status.set_makes_devices(true);
    LocalDevice& device = *status.add_devices();
    device.set_global_id(kId);
    device.set_path(std::string(first_generation, 'd'));
    device.set_served(true);
    device.set_first_generation(first_generation);
  }

  absl::StatusOr<LocalStatusAnswer> AskClient() override {
    SP_RETURN_IF_ERROR(Step());
    return status;
  }
  absl::StatusOr<bool> AskIsBlank(const std::string&) override {
    SP_RETURN_IF_ERROR(Step());
    return first_block.empty() && rest.empty();
  }
  void Pause(Duration) override {}
  absl::StatusOr<uint64_t> NumberOf(const LocalDevice& device) override {
    return device.path().size();
  }
  absl::StatusOr<std::unique_ptr<HeldDevice>> Hold(uint32_t, const LocalDevice& device) override {
    SP_RETURN_IF_ERROR(Step());
    auto held = std::make_unique<Device>(*this, device.path());
    if (comes_back_when_held) Attach(std::exchange(comes_back_when_held, 0));
    return held;
  }
  absl::Status Forget(uint32_t, const std::string&) override { return Step(); }
  absl::StatusOr<Exit> Run(const std::vector<std::string>& words) override {
    SP_RETURN_IF_ERROR(Step());
    ran.push_back(words[0]);
    if (words[0] != "blkid") return Exit{codes[words[0]], ""};
    return first_block.starts_with("TYPE=") && is_readable ? Exit{0, first_block} : Exit{2, ""};
  }
  absl::StatusOr<std::vector<Mount>> Mounts() override { return mounts; }
  std::string RealPath(const std::string& path) override { return path; }
  absl::Status MountDevice(const std::string& device, const std::string& path,
                           const std::string& file_system,
                           const std::vector<std::string>& options) override {
    SP_RETURN_IF_ERROR(Step());
    if (rest != "inodes") return absl::DataLossError("a broken file system is mounted");
    if (needs_replay && std::ranges::count(options, "norecovery") == 0) {
      if (status.devices(0).read_only()) return absl::InternalError("Read-only file system");
      needs_replay = false;
    }
    mount_options = options;
    mounts.push_back({path, 7, kId, device.size(), false, false,
                      std::ranges::count(options, "ro") > 0, file_system});
    return absl::OkStatus();
  }
  absl::Status Bind(const std::string& from, const std::string& path, bool read_only) override {
    SP_RETURN_IF_ERROR(Step());
    const auto source = std::ranges::find(mounts, from, &Mount::path);
    Mount bound = source == mounts.end() ? Mount{"", 7, kId, from.size(), true} : *source;
    bound.path = path;
    bound.read_only = read_only;
    mounts.push_back(bound);
    return absl::OkStatus();
  }
  absl::Status Cover(const std::string& path) override {
    mounts.push_back({.path = path, .is_cover = true});
    return absl::OkStatus();
  }
  absl::Status Unmount(const std::string& path, bool lazily) override {
    SP_RETURN_IF_ERROR(Step());
    if (is_in_use && !lazily) return absl::InternalError("it is in use");
    const auto top = std::ranges::find(mounts.rbegin(), mounts.rend(), path, &Mount::path);
    mounts.erase(std::prev(top.base()));
    return absl::OkStatus();
  }
  absl::Status Remove(const std::string&) override { return Step(); }
  absl::StatusOr<NodeGetVolumeStatsResponse> UsageOf(const std::string&) override {
    return NodeGetVolumeStatsResponse();
  }

  LocalStatusAnswer status;
  std::string first_block, rest;  // of the volume; empty: holes
  bool is_readable = true;
  bool needs_replay = false;  // its journal
  bool is_in_use = false;
  uint32_t comes_back_when_held = 0;  // with this first generation
  std::map<std::string, int> codes;   // of programs
  std::vector<Mount> mounts;
  std::vector<std::string> ran, mount_options;
  int writes = 0;
  int steps_left = -1;  // 0: it is dead

 private:
  class Device final : public HeldDevice {
   public:
    Device(FakeHost& host, std::string path) : host_(host), path_(std::move(path)) {}
    const std::string& path() const override { return path_; }
    uint64_t number() const override { return path_.size(); }
    absl::StatusOr<std::string> ReadFirstBlock() override {
      if (!host_.is_readable) return absl::InternalError("cannot read");
      return host_.first_block;
    }
    absl::Status WriteFirstBlock(const std::string& bytes) override {
      return Write(host_.first_block, bytes);
    }
    absl::Status ClearRest() override { return Write(host_.rest, ""); }
    absl::StatusOr<std::string> WriteRest(const std::vector<std::string>& mkfs) override {
      SP_RETURN_IF_ERROR(Write(host_.rest, host_.rest + "ino"));
      SP_RETURN_IF_ERROR(Write(host_.rest, host_.rest + "des"));
      return mkfs[0] == "mke2fs" ? "TYPE=ext4\n" : "TYPE=xfs\n";
    }

   private:
    absl::Status Write(std::string& part, const std::string& bytes) {
      SP_RETURN_IF_ERROR(host_.Step());
      ++host_.writes;
      part = bytes;
      return absl::OkStatus();
    }
    FakeHost& host_;
    const std::string path_;
  };

  absl::Status Step() {
    if (steps_left > 0) --steps_left;
    return steps_left == 0 ? absl::UnavailableError("no power") : absl::OkStatus();
  }
};

}  // namespace storpool::csi
