// Messages that wait for their way to metadata, in order.
//
// Always holds: what each chain repeats until it is answered waits once, in its newest form. Else a
// node with many chains would repeat faster than a slow link carries, every word would be out of
// date when it arrives, and no chain would ever open.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <tuple>

#include "storpool/v1/control.pb.h"

namespace storpool::control {

class Outbox {
 public:
  void Add(const ToMetadata& message);
  bool empty() const { return waiting_.empty(); }
  ToMetadata Take();

 private:
  using Subject = std::tuple<ToMetadata::MessageCase, uint32_t, uint32_t>;  // chain, disk

  std::deque<ToMetadata> waiting_;
  std::map<Subject, ToMetadata*> repeated_;  // of those
};

}  // namespace storpool::control
