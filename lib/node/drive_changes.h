// Drives that come to a running node and leave it, by an order of metadata or because their device
// has appeared or gone (design 6.12); and the lamps of their bays.
//
// Always holds: nothing is written to a disk that metadata would refuse the node for; a device goes
// back to the bay only when it has answered all that it was given; every order with an id gets one
// answer.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lib/node/drives.h"
#include "lib/node/node_options.h"
#include "lib/node/reports.h"
#include "lib/node/services.h"

namespace storpool::node {

class DriveChanges {
 public:
  class Host {
   public:
    virtual ~Host() = default;
    // The disk of this place is open: it is to serve.
    virtual absl::Status Join(size_t place, std::unique_ptr<chunkstore::ChunkStore> store) = 0;
    // Nothing may be left that uses the place's device.
    virtual void Drop(size_t place) = 0;
    // Report has something new to say.
    virtual void OnAnswer() = 0;
  };

  // All outlive it; `bay` may be nullptr.
  DriveChanges(Services& services, Reports& reports, Drives& drives, DriveBay* bay, Host& host);

  void OnOrder(const DriveOrder& order);
  void OnDisks(const DisksSection& section) { known_ = section; }
  void OnAppeared(const std::string& path) { Add(kNoOrder, path, /*is_added=*/false); }
  void OnGone(const std::string& path);
  // Its store did not open. Unless it may return its device is let go, so that it can be made anew.
  void OnUnopened(size_t place);
  void Report(Heartbeat& beat);
  void Stop();
  bool is_leaving(size_t place) const { return leaving_.contains(place); }

 private:
  static constexpr uint64_t kNoOrder = 0;
  struct Leaving {
    int calm_looks = 0;
    std::vector<std::pair<uint64_t, absl::Status>> answers;  // to orders, when it has left
  };

  void Add(uint64_t order, const std::string& path, bool is_added);
  void OnDevice(uint64_t order, size_t place, NodeDisk disk);
  void Remove(const DriveOrder& order, std::optional<size_t> place);
  absl::Status Admit(size_t place, const chunkstore::StoreIdentity& identity);
  void Refuse(uint64_t order, const std::string& path, const absl::Status& why);
  void Locate(uint64_t order, size_t place, bool on);
  Leaving& Leave(size_t place, const std::string& why);
  void Look();
  void Answer(uint64_t order, const absl::Status& status, DiskId disk = {}, bool is_absent = false);

  Services& services_;
  Reports& reports_;
  Drives& drives_;
  DriveBay* const bay_;
  Host& host_;
  DisksSection known_;
  std::map<size_t, Leaving> leaving_;
  std::deque<std::pair<Instant, DriveAnswer>> answers_;  // since when
  bool stopped_ = false;
  env::Timer look_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace storpool::node
