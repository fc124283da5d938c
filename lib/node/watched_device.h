// A disk's device that is not waited for for ever (design 4.3), and whose pace is known (6.7).
//
// Invariants: what was given to the device below is its caller's again only when that has answered,
// however late: until then the drive may read or write its memory, and its place on the disk. After
// `on_given_up`, which comes once, nothing new reaches the device: it is answered with the reason.
// Reads and writes are looked at apart: a frozen file system still answers reads. Nothing is
// allocated in steady state.
//
// It is also given up when a write finds no space. It is probed before it returns (drive_probe.h).
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "lib/base/latencies.h"
#include "lib/env/device.h"
#include "lib/env/reactor.h"
#include "lib/node/bad_ranges.h"
#include "lib/node/drive_probe.h"
#include "lib/node/pace.h"

namespace storpool::node {

class WatchedDevice final : public env::Device {
 public:
  using OnGivenUp = std::function<void(const absl::Status& why)>;

  // Of how many of its chains the disk holds the only serving copy.
  enum class LastCopies : uint8_t { kNone, kSome, kAll };

  // `device` and `bad` outlive it.
  WatchedDevice(env::Device& device, env::Reactor& reactor, BadRanges& bad, OnGivenUp on_given_up);
  ~WatchedDevice() override;

  const env::DeviceInfo& info() const override { return device_.info(); }
  env::Device::Counters counters() const override { return device_.counters(); }
  void Queue(env::DeviceIo* io) override;
  // It is a disk's journal, and its errors say so.
  void set_journal(std::string path) { journal_ = std::move(path); }
  // Not called after the device was given up.
  void set_last_copies(std::function<LastCopies()> ask) { last_copies_ = std::move(ask); }

  // It was given up, and has not answered everything since.
  bool hangs() const {
    return !given_up_.ok() &&
           (requests_.size() > spare_.size() || !refused_.empty() || probe_->busy());
  }

  // What one of its requests took since this was asked last; zero: it is not known.
  struct Paces {
    Duration read, write;
  };
  Paces TakePaces();
  // Since this was asked last: the longest time in which it answered nothing, or its longest
  // request if that took over a second. Shorter requests may just have been queued.
  struct Stall {
    Duration length;
    bool of_write = false;
  };
  Stall TakeStall();
  // Flushes count as writes.
  const Traffic& traffic() const { return traffic_; }

  // Gives it up, though it answers, until `test` takes no longer than `enough`.
  void GiveUp(const absl::Status& why, Duration enough,
              DriveProbe::Test test = DriveProbe::Test::kReads);
  // Continues the probe of a device that was given up.
  void Test() {
    if (probe_ != nullptr) probe_->Run();
  }
  void WaiveTest() {
    if (probe_ != nullptr) probe_->Waive();
  }
  LastCopies last_copies() const { return last_copies_(); }
  bool passes() const { return probe_ == nullptr || probe_->passes(); }
  bool is_out_for_stalls() const { return probe_ != nullptr && probe_->watches_for_stalls(); }
  bool lacked_space() const { return absl::IsResourceExhausted(given_up_); }

 private:
  struct Request;
  // Requests of one kind.
  struct Side {
    size_t under_way = 0;
    int looks = 0;  // since the last answer
    Pace pace;
    Instant silent_since;  // while a request is under way
  };
  void Done(Request* request, const absl::Status& status);
  void OnError(const Request& request, const absl::Status& status);
  void Look();
  void NoteStall(const Side& side, Duration length);
  void Refuse();
  absl::Status Named(const absl::Status& error) const;
  bool IsKnownBad(const env::DeviceIo& io) const;
  int LooksAllowed() const;

  env::Device& device_;
  env::Reactor& reactor_;
  BadRanges& bad_;
  const OnGivenUp on_given_up_;
  std::function<LastCopies()> last_copies_ = [] { return LastCopies::kNone; };
  std::optional<std::string> journal_;
  absl::Status given_up_;
  Traffic traffic_;
  Stall stall_;
  Side reads_, writes_, discards_;  // writes_: flushes too; discards may take long
  std::vector<std::unique_ptr<Request>> requests_;
  std::vector<Request*> spare_;
  std::vector<env::DeviceIo*> refused_;  // that came after given_up_, or are known to fail
  env::Timer look_, refuse_;
  std::unique_ptr<DriveProbe> probe_;  // once it is given up
};

}  // namespace storpool::node
