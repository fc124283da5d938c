// The node's talk with metadata (control.proto): registers with what its disks hold, beats, and
// hands metadata's orders to the parts that they are for.
//
// Invariant: everything is safe to repeat; after the link came up again the node registers anew.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "lib/base/digest.h"
#include "lib/control/link.h"
#include "lib/directory/directory.h"
#include "lib/env/entropy.h"
#include "lib/model/chain_config.h"
#include "lib/node/metadata_copy_writer.h"
#include "lib/node/meter.h"
#include "lib/node/reports.h"
#include "lib/node/services.h"

namespace storpool::node {

class ChainTable;
class Clients;
class DiskHost;
class DriveChanges;
class Drives;
class Lines;
class Peers;
class Revocations;
class ChangedBlocks;
class Space;

struct NodeIdentity {
  std::array<uint8_t, 16> cluster = {};
  Digest secret_key = {};
  Incarnation process;
  std::string name;
  std::string address;  // where its reactor listens
  std::string fault_set;
  std::string version;
  std::function<void(std::string_view reason)> on_refused;  // for good
};

class MetadataSession : private control::MetadataLink::Handler {
 public:
  MetadataSession(Services& services, NodeIdentity identity, env::Entropy& entropy,
                  control::MetadataLink& link, directory::Directory& directory, Reports& reports,
                  ChainTable& chains, Lines& lines, Space& space, ChangedBlocks& marks,
                  Peers& peers, const Drives& drives, DriveChanges& changes,
                  Revocations& revocations, Clients& clients);

  void SetProcess(Incarnation process) { identity_.process = process; }
  void SetAddress(std::string address) { identity_.address = std::move(address); }
  // The map as the disk kept it, unless metadata has sent one.
  void LoadFrom(DiskHost& disk);
  void Start() { link_.Start(this); }
  // Says who we are: when the link comes up, and when a disk has come back.
  void Register();
  // There is news that heartbeats carry.
  void BeatNow();
  void Stop();

  NodeFigures Figures();
  const std::optional<Readers>& readers() const { return readers_; }

 private:
  static constexpr char kDisksSection[] = "disks";

  void OnLinkUp() override;
  void OnLinkMessage(const FromMetadata& message) override;
  void OnLinkDown(const absl::Status& reason) override;

  void KeepHistory(const MetadataSide& side);
  void OnRefused(const Refused& refused);
  void OnRegistered(const Registered& registered);
  void OnNames(const Names& names);
  void OnName(const model::NamedConfig& config);
  void OnOpened(const Opened& opened);
  void OnSections(const Sections& sections);
  void OnRaise(const RaiseOrder& order);
  void OnDrop(const DropOrder& order);
  void DropChains(const DropOrder& order);
  void DropLineages(const DropOrder& order);
  void OnHorizons(const Horizons& horizons);
  void OnSlowDisk(const SlowDisk& order);
  void OnScrub(const ScrubOrder& order);
  void SayLinesIfDue();
  void Beat();
  void SendBases();
  void SendResyncs();
  void KeepDisks(const DisksSection& disks);
  void FillDisk(DiskHost& disk, storpool::DiskHere& message) const;

  Services& services_;
  NodeIdentity identity_;
  env::Entropy& entropy_;
  control::MetadataLink& link_;
  directory::Directory& directory_;
  Reports& reports_;
  ChainTable& chains_;
  Lines& lines_;
  Space& space_;
  ChangedBlocks& changed_blocks_;
  Peers& peers_;
  const Drives& drives_;
  DriveChanges& changes_;
  Revocations& revocations_;
  Clients& clients_;
  Meter meter_{services_, chains_};
  MetadataCopyWriter metadata_copy_{chains_};
  std::optional<Readers> readers_;
  uint64_t term_ = 0;
  uint64_t beats_ = 0;
  bool stopped_ = false;
  bool is_history_deferred_ = false;  // in restore mode
  Registered registered_;           // the last; `restoring` is cleared when the lines were reported
  uint64_t seen_version_ = 0;       // of metadata's state, the last seen
  std::set<uint32_t> gone_chains_;  // to be dropped once all lines on their table are deleted
  Duration beat_every_;
  env::Timer beat_;
  env::Timer register_again_;
  bool says_layers_ = false;  // when it registers
  std::string refusal_;       // the last one, until registered
};

}  // namespace storpool::node
