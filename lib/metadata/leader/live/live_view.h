// The volatile facts: who is there now, how much room, how far a resync is. Known to the leader
// only, lost with it, and never input of State::Apply.
//
// Invariant: only the parts of the leader have it to change; everybody else sees it const.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/types.h"
#include "lib/metadata/leader/live/activities.h"
#include "lib/metadata/leader/live/alarms.h"
#include "lib/metadata/leader/live/bad_links.h"
#include "lib/metadata/leader/live/governor.h"
#include "lib/metadata/leader/live/growth.h"
#include "lib/metadata/leader/live/link_quality.h"
#include "lib/metadata/leader/live/stalls.h"
#include "lib/metadata/leader/live/transfers.h"
#include "storpool/v1/admin.pb.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

struct PeerFacts {
  bool up = false;             // registered, and its link stands
  bool stopped = false;        // of a node: it has said that it is being stopped
  bool is_restricted = false;  // of a client: it has registered without the cluster secret
  Instant last_heard;
  Instant registered_at;
  Instant back_at;               // when it was last heard after a silence
  Instant down_since;            // of a client that was up and is not any more
  int64_t up_since_seconds = 0;  // since 1970
  std::string version;
  std::string host;
  Runner runner;
  std::string address;  // of a client: where it exports volumes
  // Of a client: the version of its attachments that it has, and the cluster's generation when it
  // had the newest last.
  uint64_t map_version = 0;
  uint64_t generation = 0;
  uint64_t change = 0;                                  // the number of its last coming or going
  std::vector<GuestCertificate> expiring_certificates;  // of a client
  SecurityReport security;                              // of its last heartbeat
  // Of a node, as in its last heartbeat; none if its release does not say.
  std::optional<uint64_t> heard_nodes;
  std::set<std::string> unreached_daemons;  // their addresses

  void Hear(Instant now) {
    if (last_heard != Instant() && now - last_heard >= Duration::Seconds(2)) back_at = now;
    last_heard = now;
  }
};

// From a client's registration or last heartbeat.
struct RequestReport {
  OpenRequest oldest;  // empty if no request was open
  Instant at;
};

// The reports of a client that show a slow request, each soon after the one before.
struct SlowRequests {
  static constexpr Duration kSlow = Duration::Seconds(1);
  static constexpr Duration kGapMax = Duration::Seconds(3);
  Instant since;
  RequestReport last;
};

inline bool IsScrubbing(const DiskScrub& scrub) {
  return scrub.began_seconds() != 0 && scrub.paused_seconds() == 0;
}

inline bool IsDefragmenting(const DiskDefragmentation& disk) {
  return disk.state() == DiskDefragmentation::WORKING && disk.left_bytes() > 0;
}

// From this share of its space on, operators and iSCSI initiators are warned about a disk.
inline constexpr uint32_t kDiskFillingPercent = 85;

// It refuses some writes for lack of space.
bool IsFull(const DiskRoom& room);
// Of the space that clients may use; 100 if the disk is full, 0 if its size is not known.
uint32_t UsedPercent(const DiskRoom& room);

class LiveView {
 public:
  static constexpr size_t kOperationsMax = 4096;  // whose outcome is remembered

  // Facts of one that was never seen are all zero.
  PeerFacts node(uint32_t id) const { return Get(nodes_, id); }
  PeerFacts client(uint32_t id) const { return Get(clients_, id); }
  RequestReport requests(uint32_t client) const { return Get(requests_, client); }
  SlowRequests slow_requests(uint32_t client) const { return Get(slow_requests_, client); }
  // By the last heartbeats. Such a client runs and serves its guests, even if it is not up.
  bool IsHeardByNode(uint32_t client, Instant reported_since = {}) const;
  // nullptr if none was reported since this leader began.
  const DiskRoom* room(uint32_t disk) const { return Find(rooms_, disk); }
  // As its node registered it; nullptr if that was before this leader began.
  const DiskDevice* device(uint32_t disk) const { return Find(devices_, disk); }
  // How far its node is with opening it; none if that does not say so.
  std::optional<uint32_t> opened_percent(const Disk& disk) const;
  // Why its node cannot unlock it; nullptr if that does not say so.
  const std::string* locked(const Disk& disk) const;
  // Why it did not open there; nullptr if its node does not say.
  const UnopenedDisk* unopened(const Disk& disk) const;
  // Disks that their node is trying to open or unlock: why it cannot, by node and disk.
  std::map<std::pair<uint32_t, uint32_t>, std::string> ClosedDisks() const;
  const MemberBase* base(uint32_t chain, uint32_t disk) const {
    return Find(bases_, std::pair(chain, disk));
  }
  // Of the open epoch, from its source; nullptr if none was reported.
  const ResyncLeft* resync(uint32_t chain, uint32_t target) const {
    return Find(resyncs_, std::pair(chain, target));
  }
  // How long writes were held for a snapshot; zero if that is not known (any more).
  Duration pause(uint64_t snapshot) const { return Get(pauses_, snapshot); }
  // "/dev/storpool/NAME" of a volume on the machine of a client that has it; empty: there is none.
  std::string block_device(uint64_t volume, uint32_t client) const {
    return Get(local_paths_, std::pair(volume, client)).block_device;
  }
  // Likewise its vhost-user-blk socket.
  std::string vhost_socket(uint64_t volume, uint32_t client) const {
    return Get(local_paths_, std::pair(volume, client)).vhost_socket;
  }
  // Why an operation on snapshots was given up; empty if it was not, or too long ago.
  std::string failure(uint64_t operation) const { return Get(failed_operations_, operation); }
  const std::deque<RaisedAlarm>& alarms() const { return alarms_.all(); }  // oldest first
  uint64_t alarms_raised() const { return alarms_.raised(); }  // since this leader began
  uint64_t last_raised(const RaisedAlarm& alarm) const { return alarms_.LastRaised(alarm); }
  // Comings and goings of nodes and clients have numbers, from 1; this is the last one's.
  uint64_t last_change() const { return last_change_; }
  // Why the relocator cannot go on, or empty.
  const std::string& relocation_blocked() const { return relocation_blocked_; }
  const BadLinks& bad_links() const { return bad_links_; }
  // What restricted hosts complain of. It can only reorder mirrors.
  const BadLinks& doubted_links() const { return doubted_links_; }
  // Who serves together in spite of those links, as last decided.
  const ChainCompany& company() const { return company_; }
  const Activities& activities() const { return activities_; }
  const Governor& governor() const { return governor_; }
  const TransferWatch& transfers() const { return transfers_; }
  const Growth& growth() const { return growth_; }
  const Stalls& stalls() const { return stalls_; }
  const LinkQuality& link_quality() const { return link_quality_; }
  bool is_load_light() const { return governor_.IsLoadLight(activities_.disks().size()); }
  bool has_resyncs() const { return !resyncs_.empty(); }
  size_t rooms() const { return rooms_.size(); }
  int64_t started_seconds() const { return started_seconds_; }

  void Start(int64_t now_seconds) { started_seconds_ = now_seconds; }
  // It has come or gone.
  void SetUp(PeerFacts& facts, bool up) {
    facts.up = up;
    facts.change = ++last_change_;
  }
  PeerFacts& FactsOfNode(uint32_t id) { return nodes_[id]; }
  PeerFacts& FactsOfClient(uint32_t id) { return clients_[id]; }
  void SetRequests(uint32_t client, RequestReport report);
  void SetHeardClients(uint32_t node, const Heartbeat& beat);
  void SetRoom(const DiskRoom& room) { rooms_[room.disk()] = room; }
  void SetHere(const DiskHere& disk) { devices_[disk.id()] = disk.device(); }
  // What the heartbeat does not name is not being opened there, locked or unopened.
  void SetOpening(uint32_t node, const Heartbeat& beat);
  MemberBase& BaseOf(uint32_t chain, uint32_t disk) { return bases_[{chain, disk}]; }
  void ForgetBasesOfDisks(const std::set<uint32_t>& disks);
  // The chain has another epoch: what was said of its resyncs is void, and so are the bases of all
  // but these disks.
  void BeginEpoch(uint32_t chain, const std::set<uint32_t>& members);
  void SetResync(const ResyncLeft& left) { resyncs_[{left.chain(), left.disk()}] = left; }
  struct LocalPaths {  // empty: there is none
    std::string block_device;
    std::string vhost_socket;
  };
  void SetLocalPaths(uint64_t volume, uint32_t client, const LocalPaths& paths);
  void AddPause(uint64_t snapshot, Duration pause);
  void AddFailedOperation(uint64_t operation, std::string why);
  void AddAlarm(int64_t at_seconds, const std::string& from, const std::string& text) {
    alarms_.Add(at_seconds, from, text);
  }
  void SetObjectsOfLastAlarm(const Alarm& reported) { alarms_.SetObjectsOfLast(reported); }
  void ClearAlarms() { alarms_.Clear(); }
  // 0: all. False: there is no such alarm.
  bool Acknowledge(uint64_t alarm) { return alarms_.Acknowledge(alarm); }
  void SetRelocationBlocked(std::string why) { relocation_blocked_ = std::move(why); }
  BadLinks& bad_links() { return bad_links_; }
  BadLinks& doubted_links() { return doubted_links_; }
  void SetCompany(ChainCompany company) { company_ = std::move(company); }
  Activities& activities() { return activities_; }
  Governor& governor() { return governor_; }
  TransferWatch& transfers() { return transfers_; }
  Growth& growth() { return growth_; }
  Stalls& stalls() { return stalls_; }
  LinkQuality& link_quality() { return link_quality_; }

 private:
  template <class Map, class Key>
  static typename Map::mapped_type Get(const Map& map, const Key& key) {
    const auto it = map.find(key);
    return it == map.end() ? typename Map::mapped_type() : it->second;
  }
  template <class Map, class Key>
  static const typename Map::mapped_type* Find(const Map& map, const Key& key) {
    const auto it = map.find(key);
    return it == map.end() ? nullptr : &it->second;
  }

  std::map<uint32_t, PeerFacts> nodes_;
  std::map<uint32_t, PeerFacts> clients_;
  std::map<uint32_t, RequestReport> requests_;               // by client
  std::map<uint32_t, SlowRequests> slow_requests_;           // by client
  std::map<uint32_t, std::vector<uint32_t>> heard_clients_;  // by node; sorted
  std::map<uint32_t, DiskRoom> rooms_;
  std::map<uint32_t, DiskDevice> devices_;
  std::map<std::pair<uint32_t, uint32_t>, uint32_t> opened_percents_;  // node, disk
  std::map<std::pair<uint32_t, uint32_t>, std::string> locked_;        // node, disk
  std::map<std::pair<uint32_t, uint32_t>, UnopenedDisk> unopened_;     // node, disk
  std::map<std::pair<uint32_t, uint32_t>, MemberBase> bases_;          // chain, disk
  std::map<std::pair<uint32_t, uint32_t>, ResyncLeft> resyncs_;        // chain, target
  std::map<uint64_t, Duration> pauses_;                                // of the newest snapshots
  std::map<uint64_t, std::string> failed_operations_;                  // the newest
  std::map<std::pair<uint64_t, uint32_t>, LocalPaths> local_paths_;    // volume, client
  Alarms alarms_;
  uint64_t last_change_ = 0;
  std::string relocation_blocked_;
  BadLinks bad_links_, doubted_links_;
  ChainCompany company_;
  Activities activities_;
  Governor governor_;
  TransferWatch transfers_;
  Growth growth_;
  Stalls stalls_;
  LinkQuality link_quality_;
  int64_t started_seconds_ = 0;
};

}  // namespace storpool::metadata
