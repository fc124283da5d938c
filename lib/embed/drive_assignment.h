// Decides how many reactors a node has, and which of them gets each drive.
//
// Invariant: a drive keeps its reactor for the life of the process, under all its names and with
// all its ranges. So only that reactor needs to know whether the drive is held or was removed.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace storpool::embed {

class DriveAssignment {
 public:
  // `reactors` 0: half of the cores stay free for the network stack and the other daemons, and a
  // reactor gets two drives before the next one gets any, because small batches cost CPU.
  // `request_bytes` is the memory that the node may spend beside its caches.
  DriveAssignment(uint32_t reactors, uint32_t cores, uint64_t request_bytes = UINT64_MAX)
      : drives_(reactors != 0 ? reactors
                              : std::clamp<uint64_t>(
                                    std::min<uint64_t>(cores / 2, request_bytes / kBytesPerReactor),
                                    1, kAutomaticMax)),
        fill_(reactors != 0 ? 1 : 2) {}

  size_t reactors() const { return drives_.size(); }
  // Whether so many drives would use more than one reactor.
  bool Spreads(size_t drives) const { return reactors() > 1 && drives > fill_; }

  // `drive` is the file or device that `path` leads to. Unless `may_spread`, a new one goes to
  // reactor 0.
  size_t Assign(const std::string& path, const std::string& drive, bool may_spread) {
    if (const auto known = assigned_.find(path); known != assigned_.end()) {
      assigned_.try_emplace(drive, known->second);
      return known->second;
    }
    const auto [entry, is_new] = assigned_.try_emplace(drive, may_spread ? Next() : 0);
    if (is_new) ++drives_[entry->second];
    return assigned_[path] = entry->second;
  }

 private:
  static constexpr uint32_t kAutomaticMax = 8;
  static constexpr uint64_t kBytesPerReactor = uint64_t{512} << 20;

  size_t Next() const {
    auto next = std::ranges::find_if(drives_, [this](size_t count) { return count < fill_; });
    if (next == drives_.end()) next = std::ranges::min_element(drives_);
    return static_cast<size_t>(next - drives_.begin());
  }

  std::vector<size_t> drives_;  // by reactor
  size_t fill_;
  std::map<std::string, size_t> assigned_;
};

}  // namespace storpool::embed
