// Examines a drive while its disk is out, when no client waits for it: finds the bad sectors within
// reads that have failed, and tests whether what was slow is fast again (design 4.3, 6.7).
//
// Invariants: one request is in flight at most. It writes only to a block that no store uses, or
// what it has just read there.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "lib/base/limits.h"
#include "lib/control/delays.h"
#include "lib/env/device.h"
#include "lib/env/reactor.h"
#include "lib/node/bad_ranges.h"
#include "lib/node/lag_meter.h"

namespace storpool::node {

class DriveProbe final : private env::DeviceIo {
 public:
  enum class Test : uint8_t { kNone, kReads, kWrites, kRewrites, kNodeLag };

  // The test is passed by taking no longer than `enough`. All references outlive the probe.
  DriveProbe(env::Device& device, env::Reactor& reactor, BadRanges& bad, Test test,
             Duration enough);

  void Suspect(BadRanges::Range range) { suspects_.push_back(range); }
  // From now on the test counts as passed.
  void Waive() {
    test_ = Test::kNone;
    enough_ = {};
  }
  // Starts the next step, unless one is in progress.
  void Run();
  bool busy() const { return step_ != Step::kIdle; }
  bool passes() const { return suspects_.empty() && (test_ == Test::kNone || passed_); }
  bool watches_for_stalls() const { return enough_ >= control::kStallProbeLimit; }

 private:
  enum class Step : uint8_t { kIdle, kSearch, kReadForRewrite, kTest };
  void Search();
  void Start(Step step, Op what, uint64_t at_bytes, uint64_t size_bytes);
  void OnDone(const absl::Status& status) override;

  env::Device& device_;
  env::Reactor& reactor_;
  BadRanges& bad_;
  Test test_;
  Duration enough_;
  LagMeter lag_;
  std::vector<BadRanges::Range> suspects_;
  int errors_ = 0;  // of the search
  Step step_ = Step::kIdle;
  Instant began_;
  uint64_t read_block_ = 0;
  bool passed_ = false;
  env::IoSlice slice_;
  alignas(kBlockBytes) std::array<uint8_t, kBlockBytes> memory_ = {};
};

}  // namespace storpool::node
