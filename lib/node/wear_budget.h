// How much a disk may still write to defragment itself (design 4.9). It earns a share of its size
// each day, saves up to twice its size, and starts with that. A pure object.
//
// Invariant: work is paid before it is done, a hundredth of the size at a time, so a crash can only
// cost budget. Time earns only while the node runs, so the time of day plays no part.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "lib/base/types.h"

namespace storpool::node {

class WearBudget {
 public:
  // `debt_bytes`: as last stored.
  WearBudget(uint64_t size_bytes, uint64_t debt_bytes)
      : size_(static_cast<double>(size_bytes)),
        debt_(std::min(static_cast<double>(debt_bytes), kDebtMax * size_)) {}

  void Earn(Duration time, uint32_t percent_per_day) {
    const double days = static_cast<double>(time.nanos()) / 86400e9;
    debt_ = std::max(debt_ - size_ * days * percent_per_day / 100, prepaid_);
  }
  // False if the savings do not cover it. Otherwise the debt must be stored before more is spent.
  [[nodiscard]] bool Prepay() {
    if (!CanPrepay()) return false;
    debt_ += size_ / 100;
    prepaid_ += size_ / 100;
    return true;
  }
  // A step may cost more than was prepaid: the garbage collection that follows it counts, too.
  void Spend(uint64_t bytes) {
    prepaid_ -= static_cast<double>(bytes);
    if (prepaid_ < 1) debt_ -= std::exchange(prepaid_, 0);
  }
  // Before a clean stop.
  void Refund() { debt_ -= std::exchange(prepaid_, 0); }

  bool is_spent() const { return prepaid_ == 0 && !CanPrepay(); }
  uint64_t prepaid_bytes() const { return static_cast<uint64_t>(prepaid_); }
  uint64_t debt_bytes() const { return static_cast<uint64_t>(debt_); }
  uint64_t max_bytes() const { return static_cast<uint64_t>(kSavingsMax * size_); }
  uint64_t left_bytes() const {
    return static_cast<uint64_t>(std::max(kSavingsMax * size_ - debt_ + prepaid_, 0.0));
  }

 private:
  // In drive writes.
  static constexpr double kSavingsMax = 2;
  static constexpr double kDebtMax = 3;  // bounds what a damaged note can say

  bool CanPrepay() const { return debt_ + size_ / 100 <= kSavingsMax * size_; }

  double size_;
  double debt_;  // by which the savings are below their maximum; it includes `prepaid_`
  double prepaid_ = 0;
};

}  // namespace storpool::node
