// The real drives of one reactor of a node: opens their devices beside the reactor, asks each for
// its health, and lights its lamp.
//
// Always holds: once the node has started no drive is opened or asked on the reactor; a device is
// destroyed only when the node has given it back, or has ended and says that it does not hang.
// Reactor thread only.
#pragma once

#include <atomic>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "lib/embed/disks/disk_key.h"
#include "lib/embed/node_server.h"
#include "lib/env/posix/background_call.h"
#include "lib/env/posix/drive_requests.h"
#include "lib/env/posix/io_choice.h"
#include "lib/node/node.h"

namespace storpool::embed {

// The file or device behind a disk's path; `path` itself if that cannot be found out in a moment.
std::string DriveOf(const std::string& path);

class NodeDrives : public node::DriveBay {
 public:
  // Both outlive it.
  NodeDrives(env::PosixReactor& reactor, const NodeServerOptions& options, env::IoWish io);

  // Those of the options and of the folder, for NodeOptions::disks. It waits a moment for each.
  std::vector<node::NodeDisk> OpenFirst(const std::vector<std::string>& named,
                                        const std::vector<std::string>& found);
  // The node has been started with those: it gets the rest of them, and what appears.
  void Serve(node::Node& node);
  // After Serve: an entry of the folder has appeared, or is gone.
  void OnFolderChange(const std::string& path, bool is_present);
  // The node is called no more. False: a drive hangs, so that the node must stay, too.
  bool End();

  void Open(const std::string& path, absl::AnyInvocable<void(node::NodeDisk)> done) override;
  void Release(env::Device& device) override;
  void Locate(env::Device& device, bool on, absl::AnyInvocable<void(absl::Status)> done) override;
  void Unlock(env::Device& device, const chunkstore::KeyArea& keys,
              absl::AnyInvocable<void(absl::StatusOr<env::DiskCiphers>)> done) override;
  std::optional<DiskKeys> KeysOf(DiskId disk) override;

 private:
  using DiskOpening = env::BackgroundCall<absl::StatusOr<env::DeviceMaker>>;
  struct Drive {
    std::string path;
    std::string kernel_name;  // empty: it is a file, or the kernel does not drive it
    std::unique_ptr<env::RealDevice> device;
    std::optional<DriveHealth> health;
    std::optional<env::DriveRequest> asked;  // for its health
    Instant ask_at;
    std::string why_unknown;  // as the log has said last
    std::optional<BackingSpace> space;
    std::optional<env::BackgroundCall<std::optional<env::FileSpace>>> measuring;
    Instant measure_at;
  };
  struct Opening {
    std::string path;
    DiskOpening disk;
    absl::AnyInvocable<void(node::NodeDisk)> done;
    std::optional<size_t> first_place = std::nullopt;  // until it is said to be missing
  };
  struct Unsealed {
    absl::StatusOr<env::XtsKey> key;
    Duration good_for;  // until its source is asked again
  };
  // An open disk's key is fetched again and again, so that its loss is known before it is needed.
  struct KeyWatch {
    chunkstore::KeyArea area;
    Instant check_at;
    std::string fault = {};
    std::optional<env::BackgroundCall<Unsealed>> checking = {};
  };
  struct Unlocking {
    chunkstore::KeyArea area;
    env::BackgroundCall<Unsealed> key;
    Instant deadline;
    absl::AnyInvocable<void(absl::StatusOr<env::DiskCiphers>)> done;
  };

  // If the disk is in use, sets `was_busy` and tries again for `busy_patience`.
  DiskOpening Begin(const std::string& path, Duration busy_patience,
                    const std::shared_ptr<std::atomic<bool>>& was_busy = nullptr) const;
  node::NodeDisk Take(const std::string& path, DiskOpening& opening);
  // Returns the last measurement, and starts the next one.
  std::optional<BackingSpace> SpaceOf(Drive& drive);
  // With a `path`, it also checks what the disk would grow over.
  env::BackgroundCall<Unsealed> Unseal(const chunkstore::KeyArea& area,
                                       const std::string& path = "") const;
  bool IsHeld(const std::string& path) const;
  void Look();
  void LookAtOpenings();
  void LookAtUnlockings();
  void LookAtHealth(Drive& drive);

  env::PosixReactor& reactor_;
  const NodeServerOptions& options_;
  const env::IoWish io_;
  node::Node* node_ = nullptr;
  std::list<Drive> drives_;
  std::list<Opening> openings_;
  std::list<Unlocking> unlockings_;
  std::map<DiskId, KeyWatch> key_watches_;
  std::list<std::pair<env::DriveRequest, absl::AnyInvocable<void(absl::Status)>>> lamps_;
  std::list<absl::AnyInvocable<void()>> refusals_;
  Instant missing_at_;
  env::Timer look_;
};

}  // namespace storpool::embed
