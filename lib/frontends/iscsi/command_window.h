// The numbers of a session's commands, over all of its connections (RFC 7143, 4.2.2.1). Pure.
//
// Always holds: the window never goes back, and admits no more than kSize commands at a time.
#pragma once

#include <algorithm>
#include <bitset>
#include <cstdint>

namespace storpool::iscsi {

// Numbers go round.
inline bool IsBefore(uint32_t one, uint32_t other) { return static_cast<int32_t>(other - one) > 0; }

class CommandWindow {
 public:
  static constexpr uint32_t kSize = 128;

  void BeginAt(uint32_t cmd_sn) { expected_ = cmd_sn; }

  // Whether a command of this number is to be served; then it counts as come.
  bool Admit(uint32_t cmd_sn) {
    const uint32_t ahead = cmd_sn - expected_;
    if (ahead >= room_ || early_[ahead]) return false;
    early_.set(ahead);
    for (; early_[0]; early_ >>= 1) {
      ++expected_;
      --room_;
    }
    return true;
  }
  // All before this one count as come, and are not served if they do.
  void SkipTo(uint32_t cmd_sn) {
    while (cmd_sn - expected_ - 1 < room_) Admit(expected_);
  }

  // So many commands are not answered yet.
  void set_held(size_t held) { held_ = static_cast<uint32_t>(held); }
  // The window was last announced as closed, and is open now.
  bool has_news() const { return room_ == 0 && held_ < kSize; }
  // ExpCmdSN: all before it have come.
  uint32_t expected() const { return expected_; }
  // MaxCmdSN, for a message that leaves.
  uint32_t Open() {
    room_ = std::max(room_, kSize - std::min(held_, kSize));
    return expected_ + room_ - 1;
  }

 private:
  uint32_t expected_ = 0;
  uint32_t room_ = 0;  // how many numbers from there on were announced
  uint32_t held_ = 0;
  std::bitset<kSize> early_;  // of these, those that have come
};

}  // namespace storpool::iscsi
