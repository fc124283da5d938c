// What many runs of the simulator have exercised, feature by feature.
#pragma once

#include <cstdint>
#include <string>

#include "lib/sim/features.h"

namespace storpool::sim {

class WorkTable {
 public:
  void Add(Features features, const Work& work);
  // The features that have done their work in no run.
  Features Idle() const;
  std::string ToString() const;

 private:
  Work on_, worked_;  // in so many runs
  Work total_;
};

}  // namespace storpool::sim
