// A client of the cluster: registers with metadata, follows its own attachments and what of the map
// its volumes use (design 6.6), keeps connections to nodes, and gives a Volume for each attachment
// that metadata has granted.
//
// Invariants: every Client object is a new life of its client id: metadata grants new generations
// for it (5.8). A Volume lasts as long as one session; what comes after a fence is a new Volume.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "lib/base/buffer.h"
#include "lib/base/latencies.h"
#include "lib/block/limit_device.h"
#include "lib/client/controller_events.h"
#include "lib/client/volume/fill_session.h"
#include "lib/client/volume/node_connections.h"
#include "lib/client/volume/volume.h"
#include "lib/control/link.h"
#include "lib/directory/directory.h"
#include "lib/env/entropy.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/env/starvation.h"
#include "lib/env/stream.h"
#include "lib/link/connection.h"

namespace storpool::client {

// Of a Client that is one of several in a ReactorGroup.
struct GroupPlace {
  uint8_t reactor = 0;
  Incarnation process;
};

struct ClientOptions {
  ClientId id;       // 1..kClientIdMax; one process at a time
  std::string name;  // for people
  std::array<uint8_t, 16> cluster = {};
  std::string secret;       // of the cluster
  std::string nbd_address;  // where volumes are exported, for people and tools; may be empty
  std::string version;      // of the software
  bool leased = false;      // metadata assigns `id`
  std::optional<GroupPlace> group = std::nullopt;
  // Adds the owner's own reports to each heartbeat; called on the client's reactor.
  std::function<void(Heartbeat&)> extend_heartbeat = nullptr;
  const Keyring* keyring = nullptr;  // outlives the client; on connections it replaces `secret`
  // Then it asks for no lease, and reads a volume directly only under its write lock (5.13).
  bool clock_may_stand_still = true;
  // Set on a restricted host, whose `keyring` it must give the key. On the first reactor.
  std::function<void(const HostKey&)> on_host_key = nullptr;
};

// What the owner of a client hears. Called on the reactor; may call the client and its volumes.
class ClientEvents {
 public:
  virtual ~ClientEvents() = default;
  // Metadata has taken this client in: once for each time that the link came up.
  virtual void OnRegistered() {}
  // Before the first OnRegistered of a client with a leased id.
  virtual void OnLeased(ClientId id) { static_cast<void>(id); }
  // The volume can be used: through `device`, which holds it to its limits (9.1) and may be used
  // as long as it.
  virtual void OnAttached(Volume& volume, block::BlockDevice& device) = 0;
  // The volume has another name now, which no other volume here has; its session and its device
  // stay.
  virtual void OnRenamed(Volume& volume) = 0;
  // Where people find the volume ("nbd://host:port/NAME"), for metadata; asked when it is attached
  // and renamed. Empty: not there yet, asked again soon.
  virtual std::string PlaceOf(const Volume& volume) = 0;
  // Where the machine of this client has it as a block device ("/dev/storpool/NAME"), asked with
  // PlaceOf. Empty: it has not.
  virtual std::string BlockDeviceOf(const Volume& volume) {
    static_cast<void>(volume);
    return "";
  }
  // Likewise the path of its vhost-user-blk socket.
  virtual std::string VhostSocketOf(const Volume&) { return ""; }
  // Whoever uses the volume from elsewhere is to connect anew, and see how large it is now.
  virtual void OnReconnect(Volume& volume) { static_cast<void>(volume); }
  // A detach is asked for. OK: nothing new will be started, and the detach goes on once what is
  // under way has ended. An error says who holds the volume open; the volume stays. Nothing: that
  // is being found out, asked again soon.
  virtual std::optional<absl::Status> OnDetach(Volume& volume) = 0;
  // The global ids of what is attached to this client, granted or not, are these; volumes of before
  // may have another size.
  virtual void OnAttachments(const std::set<std::string>& global_ids) {
    static_cast<void>(global_ids);
  }
  // A former life of this client has left something of the volume that a detach must end.
  virtual bool IsLeft(const std::string& global_id) {
    static_cast<void>(global_id);
    return false;
  }
  // The session is over, all requests have ended. `volume` may be used until this returns.
  virtual void OnGone(Volume& volume, const absl::Status& reason) = 0;
  // Metadata does not take this client in; `final`: trying again will not help.
  virtual void OnRefused(std::string_view reason, bool final) = 0;
};

class Client final : private control::MetadataLink::Handler,
                     private NodeEvents,
                     private VolumeEvents {
 public:
  // All references outlive the client, and `metadata` is destroyed before the reactor runs again.
  // Destroying it drops requests under way without a word, as a
  // crash would; to end properly, let them end first.
  Client(ClientOptions options, env::Reactor& reactor, env::Network& network, env::Entropy& entropy,
         env::LogSink& log, BufferPool& pool, control::MetadataLink& metadata,
         ClientEvents& events);
  ~Client() override;

  // Before Start; it outlives the client.
  void set_controller(ControllerEvents* controller) { controller_ = controller; }
  // False: metadata is not there.
  bool Send(const FromController& message);

  void Start();
  // Ends all sessions here: what is under way fails with `reason`, which is not OK. For an end that
  // cannot wait for nodes; metadata gives no session of this life again.
  void EndAll(const absl::Status& reason);
  // Gives a leased id back. A final OnRefused follows once metadata has detached everything.
  void ReturnLease();

  // nullptr unless a volume of this name is attached here and can be used. Valid until OnGone.
  Volume* FindVolume(std::string_view name);
  std::vector<Volume*> Volumes();

  // A leased id is known from the first OnRegistered on, and never changes.
  ClientId id() const { return options_.id; }
  // Identifies this holder of a leased id; 0 with a configured id.
  uint64_t lease() const { return options_.leased ? local_.self.process.value() : 0; }
  bool registered() const { return registered_; }
  // "location.cluster", once registered.
  const std::string& cluster_name() const { return cluster_name_; }
  const std::string& site() const { return mirrors_.own_site(); }  // of its host; empty: none
  ClientFigures Figures() const;
  // None: metadata has not said.
  const std::optional<Readers>& readers() const { return readers_; }

 private:
  struct Attached {
    std::unique_ptr<Volume> volume;
    std::unique_ptr<block::LimitDevice> limits;
    std::string place;         // empty: the owner does not know it yet
    std::string block_device;  // of this machine; empty: there is none
    std::string vhost_socket;  // likewise
    bool for_iscsi = false;    // only the controller knows of it
    bool write_lock = false;
    bool detach_asked = false;  // the owner does not know yet whether it may go
    bool detaching = false;     // the owner agreed; waits for requests to end
    bool detached = false;      // and metadata was told
    Traffic reported = {};      // of the volume's, what heartbeats have said
  };

  // A snapshot that asks for a session which is granted, and not open here yet.
  struct EarlyHold {
    uint64_t id = 0;
    LayerId layer;
    Instant until;
  };
  using SessionKey = std::pair<VolumeId, Generation>;
  struct Fill {
    FillOrder order;
    std::unique_ptr<FillSession> session;   // once its lines are known
    bool over = false;                      // it was fenced: a session never begins twice
    std::optional<FillReport> last_report;  // of a fenced session; metadata may have missed it
  };

  // control::MetadataLink::Handler
  void OnLinkUp() override;
  void OnLinkMessage(const FromMetadata& message) override;
  void OnLinkDown(const absl::Status& reason) override;
  // NodeEvents
  void OnConnectionReady(NodeConnection& connection) override;
  void OnConnectionLost(NodeConnection& connection, bool was_ready,
                        const absl::Status& reason) override;
  void OnNodeMessage(NodeConnection& connection, wire::Message& message) override;
  // VolumeEvents
  void OnLineNeeded(LineageId lineage) override;
  void OnHeld(const Session& session, uint64_t id) override;
  void OnReleased(const Session& session, uint64_t id, const HoldEnd& end) override;

  // The first Client of a group subscribes and reports for the process as a whole.
  bool is_first() const { return !options_.group || options_.group->reactor == 0; }
  void Register();
  void OnRegistered(const Registered& message);
  void OnRefused(const Refused& message);
  void OnSections(const Sections& sections);
  void OnOpened(const Opened& opened);
  void TakeChanges(const directory::Changes& changes);
  void AskForWhole(const std::string& section);
  void Alarm(const std::string& text);
  void ReportBadLink(const std::string& address, const absl::Status& reason);

  // Snapshots (client_snapshots.cc).
  void OnSnapshotHold(const SnapshotHold& hold);
  void HoldOpened(Volume& volume);
  void ReleaseAlone();
  void OnSnapshotOver(uint64_t id);
  void RepeatSnapshots();
  Volume* FindSession(VolumeId volume, Generation generation);

  // Fills (client_fills.cc).
  void OnFillOrder(const FillOrder& order);
  void TakeLine(const Line& proto);
  void StopFill(const FillOrder& order);
  void StartFills();
  void SayFilled(const Fill& fill);
  void EndFill(Fill& fill, const absl::Status& reason);

  // A call may end a session, but volumes are taken out in a turn of their own.
  void EachVolume(const auto& fn) {
    for (auto& [id, attached] : volumes_) fn(*attached.volume);
    for (auto& [id, fill] : fills_in_order_) {
      if (fill.session != nullptr) fn(fill.session->volume());
    }
  }
  void Follow(const std::string& section);
  // Whether all that a volume of this lineage needs of the map is known; it is followed.
  bool FollowLines(LineageId lineage, LayerId layer);
  bool FollowLines(LineageId lineage, const Ancestry& lines);
  void Subscribe(const std::set<std::string>& sections);
  void SendHeartbeat();
  void AddActivity(Heartbeat& heartbeat);  // client_figures.cc
  void AddDelays(Delays& delays);
  std::optional<OpenRequest> OldestOpenRequest() const;
  void SendReady(const Attached& attached, bool is_attached, const absl::Status& error);
  void SayDetached(const Attachment& attachment);

  void MarkUnsettled(const AttachmentsSection& news);
  // Brings the unsettled volumes to what their attachments say.
  void Reconcile();
  void CloseEndedSessions(const AttachmentsSection& section);
  // None while its lines or tables are unknown.
  std::optional<VolumeIdentity> IdentityOf(const Attachment& attachment,
                                           const storpool::Volume& description);
  void Open(const Attachment& attachment, const storpool::Volume& description);
  // A paused volume goes on in the attachment's new session. False: not yet.
  bool Continue(Attached& attached, const Attachment& attachment,
                const storpool::Volume& description);
  void TakeSettings(Attached& attached, const Attachment& attachment);
  // For direct reads (5.13).
  static bool IsSoleWriter(const Attached& attached);
  void UpdateSoleWriter(Attached& attached) const;
  void OnWriterLease(const WriterLease& lease);
  void TakeNames(const AttachmentsSection& section);
  void TakeGlobalIds(const AttachmentsSection& section);
  void TakeLimits(const AttachmentsSection& section);
  void TakePlace(Attached& attached);
  std::optional<absl::Status> AskToDetach(Volume& volume);
  void TakeDetach(Attached& attached);
  void Close(std::map<VolumeId, Attached>::iterator it, const absl::Status& reason);
  void Tick();

  ClientOptions options_;
  env::Reactor& reactor_;
  env::Entropy& entropy_;
  env::LogSink& log_;
  control::MetadataLink& metadata_;
  ClientEvents& events_;
  ControllerEvents* controller_ = nullptr;
  std::optional<Instant> replaced_at_;  // as a controller, by the word of a node alone
  link::FiguresByNode link_figures_;
  link::Local local_;  // this life, for nodes and metadata

  directory::Directory directory_;
  NodeConnections connections_;
  Pool<Call> calls_;
  Pool<Request> requests_;
  Pool<ParentRead> parent_reads_;
  Pool<BaseFill> fills_;
  ReadIds read_ids_;
  Turns turns_{reactor_};
  Mirrors mirrors_{reactor_, directory_, connections_, read_ids_,
                   [](Request* read) { read->volume->OnLateRead(read); }};
  HeldGrants grants_;
  VolumeContext context_;
  std::map<VolumeId, Attached> volumes_;
  std::map<LineageId, Instant> lines_asked_;  // again, when that was last
  std::map<VolumeId, Generation> over_;       // the newest session of each that has ended here
  std::vector<Attached> ended_;               // to be deleted in a turn of their own

  // Volumes whose attachment has changed, waits for the map, or is being detached.
  std::set<uint64_t> unsettled_;
  std::map<uint64_t, std::string> global_id_of_;  // of all attachments, by volume
  std::set<std::string> global_ids_;              // the same, without those for iSCSI

  std::map<SessionKey, EarlyHold> early_holds_;
  // Groups of this client only: all are released as soon as all are held, in a turn of its own.
  std::map<uint64_t, std::vector<SessionKey>> alone_;
  // Kept until metadata says that the snapshot is over.
  std::map<std::pair<uint64_t, SessionKey>, SnapshotReleased> released_;
  std::map<VolumeId, Fill> fills_in_order_;
  std::deque<std::pair<VolumeId, uint32_t>> stopped_fills_;  // with their generations
  std::vector<std::unique_ptr<FillSession>> ended_fills_;  // as ended_

  std::set<std::string> followed_;  // names of sections
  bool link_up_ = false;
  bool lease_over_ = false;
  bool registered_ = false;
  uint64_t term_ = 0;          // the highest seen
  uint64_t seen_version_ = 0;  // of metadata's state, the last seen
  Instant writer_lease_until_;
  uint64_t heartbeat_number_ = 0;
  Duration heartbeat_every_;
  std::string cluster_name_;
  Traffic of_ended_;  // volumes
  Instant reported_at_;
  std::deque<std::pair<Instant, OpenRequest>> reported_waits_;  // the last few
  bool repeats_waits_ = false;                                  // A new leader has not heard them.
  Duration longest_stall_;  // of this reactor, since the last heartbeat
  env::Starvation starvation_{reactor_.clock(), log_};
  std::optional<Readers> readers_;
  env::Timer heartbeat_;
  env::Timer register_again_;
  env::Timer tick_;
  env::Timer release_alone_;
  env::Timer reap_;
};

}  // namespace storpool::client
