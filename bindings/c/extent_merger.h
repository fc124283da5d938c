// Passes ascending extents to a caller's visitor, merging those that touch.
#pragma once

#include <cstdint>
#include <utility>

#include "bindings/c/storpool.h"

namespace storpool::capi {

class ExtentMerger {
 public:
  ExtentMerger(sp_extent_visitor visit, void* context) : visit_(visit), context_(context) {}

  // Both return the visitor's result, or 0 if it was not called.
  int Add(uint64_t offset, uint64_t size) {
    const int result = offset == offset_ + size_ ? 0 : Flush();
    if (size_ == 0) offset_ = offset;
    size_ += size;
    return result;
  }
  int Flush() { return size_ == 0 ? 0 : visit_(context_, offset_, std::exchange(size_, 0)); }

 private:
  const sp_extent_visitor visit_;
  void* const context_;
  uint64_t offset_ = 0;
  uint64_t size_ = 0;
};

}  // namespace storpool::capi
