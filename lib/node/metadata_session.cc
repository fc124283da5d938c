#include "lib/node/metadata_session.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/chunkstore/copy_layout.h"
#include "lib/control/convert.h"
#include "lib/model/cluster_level.h"
#include "lib/node/chain_table.h"
#include "lib/node/changed_blocks.h"
#include "lib/node/clients.h"
#include "lib/node/disk_history.h"
#include "lib/node/disk_host.h"
#include "lib/node/drive_changes.h"
#include "lib/node/drives.h"
#include "lib/node/lines.h"
#include "lib/node/metadata_copy_orders.h"
#include "lib/node/peers.h"
#include "lib/node/restore_report.h"
#include "lib/node/revocations.h"
#include "lib/node/space.h"

namespace storpool::node {
namespace {

// Bases travel with every so many beats (design 6.6).
constexpr uint64_t kBeatsPerBases = 10;
constexpr uint32_t kHeartbeatMsMin = 20;
constexpr Duration kRegisterAgain = Duration::Millis(250);

// Rounded up: 0 means that it is not known.
uint32_t MicrosOf(Duration time) { return static_cast<uint32_t>((time.nanos() + 999) / 1000); }

std::string Text(std::span<const uint8_t> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

void ReportJournal(const Drives& drives, DiskHost& disk, DiskRoom& room) {
  const chunkstore::JournalUsage usage = disk.store().journal_usage();
  WatchedDevice* drive = drives.journal(disk.id());
  if (usage.size_bytes == 0 || drive == nullptr) return;
  DiskJournal& journal = *room.mutable_journal();
  journal.set_size_bytes(usage.size_bytes);
  journal.set_queued_bytes(usage.queued_bytes);
  journal.set_index_bytes(usage.index_bytes);
  journal.set_spilled_bytes(usage.spilled_bytes);
  journal.set_unreadable_bytes(usage.unreadable_bytes);
  disk.scrubber().OnJournalLoss(usage.unreadable_bytes);
  const WatchedDevice::Paces paces = drive->TakePaces();
  room.set_journal_read_us(MicrosOf(paces.read));
  room.set_journal_write_us(MicrosOf(paces.write));
  drives.ReportJournal(disk.id(), room);
}

void ReportRefusedSessions(const DiskHost& disk, DiskRoom& room) {
  constexpr size_t kSessionsMax = 64;
  std::set<Session> sessions;
  for (const auto& [chain, host] : disk.chains()) {
    for (const Session& session : host->replica().RefusedSessions()) {
      if (sessions.size() == kSessionsMax || !sessions.insert(session).second) continue;
      RefusedSession& refused = *room.add_refused_sessions();
      refused.set_volume(session.volume.value());
      refused.set_client(session.client.value());
    }
  }
}

DiskDevice DeviceOf(const NodeDisk& disk) {
  DiskDevice device;
  device.set_path(Legible(disk.name));
  device.set_model(disk.model);
  device.set_serial(disk.serial);
  device.set_added(disk.is_added);
  return device;
}

void ReportCopies(const DiskHost& disk, DiskRoom& room) {
  room.set_incarnation(disk.own().incarnation.value());
  for (const auto& [chain, host] : disk.chains()) {
    const std::optional<chain::CopyReport> report = host->replica().copy_report();
    if (!report) continue;
    ChainCopy& copy = *room.add_copies();
    copy.set_chain(chain.raw());
    copy.set_epoch(report->epoch.value());
    copy.set_complete_up_to(report->copy.complete_up_to.raw());
    copy.set_committed(report->committed.raw());
    copy.set_partial(report->copy.partial);
    copy.set_damaged(report->damaged);
    copy.set_proves_loss(report->kept_aside);
    *copy.mutable_recovery() = control::ToMessage(report->copy.recovery);
  }
}

void ReportStored(DiskHost& disk, StoredByChain& stored) {
  for (const auto& [chain, host] : disk.chains()) {
    const uint64_t blocks = disk.store().DataBlocksOf(chain);
    if (blocks == 0) continue;
    stored.add_chains(chain.raw());
    stored.add_blocks(blocks);
  }
}

}  // namespace

MetadataSession::MetadataSession(Services& services, NodeIdentity identity, env::Entropy& entropy,
                                 control::MetadataLink& link, directory::Directory& directory,
                                 Reports& reports, ChainTable& chains, Lines& lines, Space& space,
                                 ChangedBlocks& marks, Peers& peers, const Drives& drives,
                                 DriveChanges& changes, Revocations& revocations, Clients& clients)
    : services_(services),
      identity_(std::move(identity)),
      entropy_(entropy),
      link_(link),
      directory_(directory),
      reports_(reports),
      chains_(chains),
      lines_(lines),
      space_(space),
      changed_blocks_(marks),
      peers_(peers),
      drives_(drives),
      changes_(changes),
      revocations_(revocations),
      clients_(clients),
      beat_every_(Duration::Millis(kHeartbeatMs)),
      beat_(services.reactor, [this] { Beat(); }),
      register_again_(services.reactor, [this] { Register(); }) {}

void MetadataSession::Stop() {
  stopped_ = true;
  ToMetadata message;
  message.mutable_leaving();
  reports_.Send(message);
  reports_.set_registered(false);
  beat_.Stop();
  register_again_.Stop();
}

void MetadataSession::OnLinkUp() { Register(); }

void MetadataSession::Register() {
  if (stopped_) return;  // One that ends does not come back: metadata would wait for its disks.
  register_again_.Stop();
  ToMetadata message;
  storpool::Register& r = *message.mutable_register_();
  r.set_cluster(Text(identity_.cluster));
  std::array<uint8_t, 16> nonce;
  entropy_.Fill(nonce);
  r.set_nonce(Text(nonce));
  r.set_proof(Text(ProofOf(identity_.secret_key, r.nonce())));
  r.set_process(identity_.process.value());
  r.set_version(identity_.version);
  r.set_takes_drive_orders(true);
  r.set_seen_term(term_);
  r.set_seen_version(std::max(seen_version_, StoredMetadataVersion(chains_)));
  DescribeHistories(chains_, says_layers_, r);
  NodeHere& node = *r.mutable_node();
  node.set_id(services_.self.value());
  node.set_name(identity_.name);
  node.set_address(identity_.address);
  node.set_fault_set(identity_.fault_set);
  node.set_cluster_level_max(model::kClusterLevelMax);
  for (DiskHost* disk : chains_.disks()) {
    if (disk->failed()) continue;
    FillDisk(*disk, *node.add_disks());
    const StoredMetadataCopy copy = StoredCopyOf(*disk);
    if (copy.stream() != 0) *r.add_copies() = copy;
    r.set_seen_version(std::max(r.seen_version(), copy.head().newest().version()));
  }
  link_.Send(message);
}

void MetadataSession::FillDisk(DiskHost& disk, storpool::DiskHere& message) const {
  message.set_id(disk.id().value());
  message.set_store(disk.own().store.value());
  message.set_incarnation(disk.own().incarnation.value());
  message.set_size_bytes(disk.store().usage().usable_bytes);
  message.set_device_class(disk.given().device_class);
  *message.mutable_device() = DeviceOf(disk.given());
  message.mutable_device()->set_journal(Legible(disk.store().identity().journal));
  message.mutable_device()->set_encrypted(drives_.is_encrypted(disk.id()));
  message.set_damaged(disk.store().damaged());
  message.set_highest_lineage(lines_.highest_lineage());
  message.set_highest_volume(lines_.highest_volume());
  for (const auto& [chain, host] : disk.chains()) {
    const chain::ReplicaStatus status = host->replica().status();
    storpool::ChainHere& here = *message.add_chains();
    here.set_chain(chain.raw());
    here.set_epoch(status.epoch.value());
    here.set_committed(status.committed.raw());
    here.set_durable(status.durable.raw());
    here.set_table_chains(disk.SplitOf(chain.table()).chains);
    message.set_highest_client_fence(
        std::max(message.highest_client_fence(), host->replica().HighestClientFence().value()));
  }
}

void MetadataSession::OnLinkDown(const absl::Status& reason) {
  if (reports_.registered()) {
    services_.LogOnce(env::LogLevel::kWarning,
                      absl::StrCat("lost the connection to metadata: ",
                                   std::string(reason.message()), "; I/O continues"));
  }
  reports_.set_registered(false);
  beat_.Stop();
  register_again_.Stop();
}

void MetadataSession::OnLinkMessage(const FromMetadata& message) {
  if (stopped_) return;
  if (is_history_deferred_ && reports_.registered() && ChangesDisks(message)) {
    is_history_deferred_ = false;
    KeepHistory(registered_.side());
  }
  if (message.has_refused()) {
    OnRefused(message.refused());
  } else if (message.has_registered()) {
    OnRegistered(message.registered());
  } else if (!reports_.registered()) {
    return;  // of a leader that this node does not follow
  } else if (message.has_side()) {
    *registered_.mutable_side() = message.side();
    KeepHistory(message.side());
  } else if (message.has_names()) {
    OnNames(message.names());
  } else if (message.has_opened()) {
    OnOpened(message.opened());
  } else if (message.has_sections()) {
    OnSections(message.sections());
  } else if (message.has_raise()) {
    OnRaise(message.raise());
  } else if (message.has_drop()) {
    OnDrop(message.drop());
  } else if (message.has_horizons()) {
    OnHorizons(message.horizons());
  } else if (message.has_lines()) {
    lines_.OnOrder(message.lines());
  } else if (message.has_marks()) {
    changed_blocks_.OnOrder(message.marks());
  } else if (message.has_space()) {
    space_.OnOrder(message.space());
  } else if (message.has_slow_disk()) {
    OnSlowDisk(message.slow_disk());
  } else if (message.has_scrub()) {
    OnScrub(message.scrub());
  } else if (message.has_drive()) {
    changes_.OnOrder(message.drive());
  } else if (message.has_pace()) {
    services_.throttle.OnOrder(message.pace());
  } else if (message.has_readers()) {
    readers_ = message.readers();
  } else if (message.has_ark()) {
    metadata_copy_.OnPiece(message.ark());
  } else if (message.has_copy()) {
    FollowCopyOrder(message.copy(), chains_, reports_);
  }
  // Not needed here: NotLeader (the link follows it).
}

// A restore that is abandoned before it ends leaves no trace on the disks. Otherwise they would
// stop the metadata that it was meant to replace.
void MetadataSession::KeepHistory(const MetadataSide& side) {
  if (!is_history_deferred_) KeepHistoryOnDisks(chains_, side.history());
}

void MetadataSession::OnRefused(const Refused& refused) {
  reports_.set_registered(false);
  beat_.Stop();
  if (refused.wants_layers()) {
    says_layers_ = true;
    return Register();
  }
  if (std::exchange(refusal_, refused.reason()) != refused.reason()) {
    services_.LogOnce(env::LogLevel::kError,
                      absl::StrCat("metadata refuses node ", services_.self.value(), ": ",
                                   refused.reason(), refused.final() ? "" : "; retrying"));
  }
  if (!refused.final()) return register_again_.StartIn(kRegisterAgain);
  if (identity_.on_refused) identity_.on_refused(refused.reason());
}

void MetadataSession::OnRegistered(const Registered& registered) {
  if (registered.term() < term_) {
    services_.LogOnce(env::LogLevel::kWarning, "a former metadata leader answered; retrying");
    return register_again_.StartIn(kRegisterAgain);
  }
  term_ = registered.term();
  is_history_deferred_ = registered.restoring();
  KeepHistory(registered.side());
  reports_.set_registered(true);
  refusal_.clear();
  says_layers_ = false;
  services_.LogOnce(env::LogLevel::kInfo, absl::StrCat("registered with metadata of cluster ",
                                                       registered.cluster_name()));
  if (registered.heartbeat_ms() > 0) {
    beat_every_ = Duration::Millis(std::max(registered.heartbeat_ms(), kHeartbeatMsMin));
  }
  gone_chains_.clear();  // Ordered again, if they are still gone.
  registered_ = registered;
  lines_.KeepOnAll();
  revocations_.KeepOnAll();
  SayLinesIfDue();
  ToMetadata message;
  Subscribe& subscribe = *message.mutable_subscribe();
  const auto add = [&](const std::string& section) {
    const auto it = directory_.section_versions().find(section);
    SectionVersion& version = *subscribe.add_sections();
    version.set_section(section);
    version.set_version(it == directory_.section_versions().end() ? 0 : it->second);
  };
  add(kDisksSection);
  for (LineageId lineage : lines_.wanted()) add(Lines::SectionName(lineage));
  reports_.Send(message);
  reports_.Repeat();
  lines_.ReportAll();
  services_.link_figures.RepeatWaits();
  beat_.StartIn(beat_every_);  // Else the first one would seem late.
  Beat();
}

// With that metadata takes this node for heard (R22): a disk that is not open yet may know more.
void MetadataSession::SayLinesIfDue() {
  if (drives_.opening() || drives_.holds_up_restore() || !registered_.restoring()) return;
  registered_.clear_restoring();
  if (registered_.has_copy_above_version()) {
    ReportChainConfigs(chains_, reports_);
    ReportMetadataCopy(chains_, registered_.copy_above_version(), reports_);
  }
  lines_.SayHere();
}

NodeFigures MetadataSession::Figures() {
  NodeFigures figures = meter_.Figures();
  figures.set_registered(reports_.registered());
  return figures;
}

void MetadataSession::BeatNow() {
  if (reports_.registered()) Beat();
}

void MetadataSession::Beat() {
  SayLinesIfDue();
  ToMetadata message;
  Heartbeat& beat = *message.mutable_heartbeat();
  beat.set_number(++beats_);
  for (DiskHost* disk : chains_.disks()) {
    if (disk->failed()) continue;
    const chunkstore::StoreUsage usage = disk->store().usage();
    DiskRoom& room = *beat.add_disks();
    room.set_disk(disk->id().value());
    room.set_usable_bytes(usage.usable_bytes);
    room.set_stored_bytes(chunkstore::StoredVolumeBytes(disk->store()));
    room.set_free_bytes(usage.free_bytes);
    room.set_entries(usage.entries);
    room.set_metadata_copy_damaged(disk->metadata_copy().damaged());
    const DiskCounters& counters = disk->counters();
    room.set_reads(counters.reads);
    room.set_read_bytes(counters.read_bytes);
    room.set_writes(counters.writes);
    room.set_written_bytes(counters.written_bytes);
    const WatchedDevice::Paces paces = disk->drive().TakePaces();
    room.set_read_us(MicrosOf(paces.read));
    room.set_write_us(MicrosOf(paces.write));
    // Room comes in whole segments.
    const uint64_t grown_bytes = disk->given().grown_bytes();
    if (grown_bytes >= kSegmentBytes) room.set_grown_bytes(grown_bytes);
    disk->scrubber().CountDamageMet();
    disk->scrubber().Report(room);
    disk->defragmentation().OnHeartbeat(room);
    ReportCopies(*disk, room);
    ReportStored(*disk, *room.mutable_stored());
    if (const auto health = disk->given().health()) *room.mutable_health() = *health;
    if (const auto space = disk->given().backing_space()) *room.mutable_backing() = *space;
    ReportJournal(drives_, *disk, room);
    disk->scrubber().OnDamageFound(usage.damage_found);
    drives_.ReportKeys(disk->id(), room);
    ReportRefusedSessions(*disk, room);
  }
  if (services_.reactor_index == 0) beat.set_heard_nodes(peers_.HeardNodes());
  clients_.ReportHeard(beat);
  changes_.Report(beat);
  meter_.AddActivity(beat);
  meter_.AddDelays(drives_, services_.reactor.Now() - beat_.at(), *beat.mutable_delays());
  for (size_t place = 0; place < drives_.places(); ++place) {
    if (const LockedDisk* locked = drives_.locked(place)) *beat.add_locked() = *locked;
    if (const UnopenedDisk* unopened = drives_.unopened(place)) *beat.add_unopened() = *unopened;
  }
  for (const Drives::Progress& progress : drives_.progress()) {
    DiskOpening& opening = *beat.add_opening();
    opening.set_disk(progress.disk.value());
    opening.set_percent(progress.percent);
  }
  reports_.Send(message);
  if (beats_ % kBeatsPerBases == 0) SendBases();
  SendResyncs();
  lines_.ReportProgress();
  beat_.StartIn(beat_every_);
}

void MetadataSession::SendBases() {
  ToMetadata message;
  MemberBases& bases = *message.mutable_member_bases();
  for (DiskHost* disk : chains_.disks()) {
    if (disk->failed()) continue;
    for (const auto& [chain, host] : disk->chains()) {
      const chain::ReplicaStatus status = host->replica().status();
      if (status.role == chain::ReplicaStatus::Role::kNone) continue;
      MemberBase& base = *bases.add_bases();
      base.set_chain(chain.raw());
      base.set_epoch(status.epoch.value());
      base.set_disk(disk->id().value());
      // Only what a power loss would leave: where a hole was forgotten, nobody may fall behind.
      const Version serving = disk->store().DurableCommitted(chain);
      base.set_lowest_base(status.durable_base.value_or(serving).raw());
    }
  }
  if (bases.bases_size() > 0) reports_.Send(message);
}

void MetadataSession::SendResyncs() {
  ToMetadata message;
  for (const ChainHost* host : chains_.all()) {
    const chain::ReplicaStatus status = host->replica().status();
    if (!status.opened || !host->is_tail()) continue;
    for (const model::Member& member : host->replica().config().named.members) {
      if (member.role != model::Role::kSyncing) continue;
      ResyncLeft& left = *message.mutable_member_bases()->add_resyncs();
      left.set_chain(host->chain().raw());
      left.set_epoch(status.epoch.value());
      left.set_disk(member.disk.value());
      // Zeros tell metadata that there is no session, so it does not keep the last one's figures.
      const auto resync =
          std::ranges::find(status.resyncs, member.disk, &chain::ResyncStatus::target);
      if (resync == status.resyncs.end()) continue;
      left.set_done_bytes(resync->done_bytes);
      left.set_left_bytes(resync->left_bytes);
    }
  }
  if (message.has_member_bases()) reports_.Send(message);
}

}  // namespace storpool::node
