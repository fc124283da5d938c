// The client's talk with metadata (proto/storpool/v1/control.proto).
#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/base/digest.h"
#include "lib/client/client.h"
#include "lib/client/volume/times.h"
#include "lib/control/convert.h"
#include "lib/control/released_texts.h"
#include "lib/model/cluster_level.h"

namespace storpool::client {
namespace {

template <class Id>
void Add(const std::vector<Id>& more, std::vector<Id>& all) {
  all.insert(all.end(), more.begin(), more.end());
  std::sort(all.begin(), all.end());
  all.erase(std::unique(all.begin(), all.end()), all.end());
}

void Add(const directory::Changes& more, directory::Changes& all) {
  all.disks = all.disks || more.disks;
  Add(more.tables, all.tables);
  Add(more.chains, all.chains);
  Add(more.lines, all.lines);
  Add(more.incomplete, all.incomplete);
  Add(more.attachments, all.attachments);
  Add(more.incomplete_attachments, all.incomplete_attachments);
  Add(more.alarms, all.alarms);
}

}  // namespace

void Client::OnLinkUp() {
  link_up_ = true;
  Register();
}

void Client::Register() {
  if (lease_over_) return;
  registered_ = false;
  ToMetadata message;
  storpool::Register& hello = *message.mutable_register_();
  hello.set_cluster(options_.cluster.data(), options_.cluster.size());
  std::array<uint8_t, 16> nonce;
  entropy_.Fill(nonce);
  hello.set_nonce(nonce.data(), nonce.size());
  const Digest proof = ProofOf(local_.secret_key, hello.nonce());
  hello.set_proof(proof.data(), proof.size());
  hello.set_process(local_.self.process.value());
  hello.set_version(options_.version);
  hello.set_seen_term(term_);
  hello.set_seen_version(seen_version_);
  ClientHere& here = *hello.mutable_client();
  here.set_id(options_.id.value());
  here.set_name(options_.name);
  here.set_nbd_address(options_.nbd_address);
  if (const auto oldest = OldestOpenRequest()) *here.mutable_oldest_request() = *oldest;
  here.set_cluster_level_max(model::kClusterLevelMax);
  here.set_takes_attachment_changes(true);
  here.set_ends_connections(true);
  here.set_leased(options_.leased);
  here.set_takes_read_map(true);
  metadata_.Send(message);
}

// I/O goes on: nodes tell what changes (6.6).
void Client::OnLinkDown(const absl::Status& reason) {
  if (registered_ && is_first()) {
    log_.Log(env::LogLevel::kWarning, "client",
             absl::StrCat("metadata is not reachable, I/O continues: ", reason.message()));
  }
  link_up_ = registered_ = false;
  heartbeat_.Stop();
  register_again_.Stop();
}

void Client::OnLinkMessage(const FromMetadata& message) {
  switch (message.message_case()) {
    case FromMetadata::kRegistered:
      return OnRegistered(message.registered());
    case FromMetadata::kRefused:
      return OnRefused(message.refused());
    default:
      break;
  }
  if (!registered_) return;
  if (message.has_sections()) return OnSections(message.sections());
  if (message.has_opened()) return OnOpened(message.opened());
  if (message.has_snapshot_hold()) return OnSnapshotHold(message.snapshot_hold());
  if (message.has_snapshot_release()) {
    return EachVolume([&](Volume& volume) { volume.Release(message.snapshot_release().id()); });
  }
  if (message.has_snapshot_over()) return OnSnapshotOver(message.snapshot_over().id());
  if (message.has_controller() && controller_ != nullptr) {
    return controller_->OnMessage(message.controller());
  }
  if (message.has_host_key() && options_.on_host_key) {
    return options_.on_host_key(message.host_key());
  }
  if (message.has_grants()) return grants_.Take(options_.id, message.grants());
  if (message.has_readers()) readers_ = message.readers();
  if (message.has_read_map()) return mirrors_.Apply(message.read_map());
  if (message.has_writer_lease()) return OnWriterLease(message.writer_lease());
  if (message.has_fill()) return OnFillOrder(message.fill());
  if (message.has_end_connections()) {
    const auto it = volumes_.find(VolumeId(message.end_connections().volume()));
    if (it != volumes_.end()) events_.OnReconnect(*it->second.volume);
  }
}

void Client::OnRefused(const Refused& message) {
  registered_ = false;
  heartbeat_.Stop();
  std::string reason = message.reason();
  if (!message.final()) {
    register_again_.StartIn(kRegisterAgain);
  } else if (options_.leased) {
    if (control::LacksLeases(message)) {
      reason =
          "leased client ids need feature level 4; upgrade the cluster, or configure a client id";
    }
    lease_over_ = true;  // The id may have another holder: nothing more is sent under it.
  }
  // Nodes would go on serving the sessions of a metadata that was given up (6.20).
  if ((message.final() && options_.leased) || message.side().stopped()) {
    EndAll(absl::AbortedError(reason));
    for (auto& [id, fill] : fills_in_order_) {
      EndFill(fill, absl::AbortedError(reason));
      fill.over = true;
    }
  }
  if (is_first()) events_.OnRefused(reason, message.final());
}

void Client::ReturnLease() {
  ToMetadata message;
  message.mutable_leaving();
  metadata_.Send(message);
}

void Client::OnRegistered(const Registered& message) {
  if (message.term() < term_) {
    log_.Log(env::LogLevel::kWarning, "client", "a former metadata leader answered; retrying");
    return register_again_.StartIn(kRegisterAgain);
  }
  term_ = message.term();
  if (options_.leased && options_.id == ClientId()) {
    options_.id = local_.self.client = ClientId(static_cast<uint16_t>(message.leased_id()));
    events_.OnLeased(options_.id);
  }
  if (is_first()) followed_.insert(absl::StrCat("attachments/", options_.id.value()));
  cluster_name_ = message.cluster_name();
  registered_ = true;
  if (message.heartbeat_ms() > 0) heartbeat_every_ = Duration::Millis(message.heartbeat_ms());
  heartbeat_.StartIn(heartbeat_every_);
  link_figures_.RepeatWaits();
  repeats_waits_ = true;
  Subscribe(followed_);
  // It may have been lost with the link.
  for (const auto& [id, attached] : volumes_) {
    SendReady(attached, !attached.detached, absl::OkStatus());
  }
  RepeatSnapshots();
  for (const auto& [id, fill] : fills_in_order_) SayFilled(fill);
  events_.OnRegistered();
  if (controller_ != nullptr) controller_->OnRegistered();
}

bool Client::Send(const FromController& message) {
  if (!registered_) return false;
  ToMetadata whole;
  *whole.mutable_controller() = message;
  metadata_.Send(whole);
  return true;
}

// All that comes at once is taken at once: each volume looks at the map once, not for each section.
void Client::OnSections(const Sections& sections) {
  seen_version_ = sections.version();
  directory::Changes all;
  for (const Section& section : sections.sections()) {
    const absl::StatusOr<directory::Changes> changes = directory_.Apply(section);
    if (changes.ok()) {
      Add(*changes, all);
      if (!changes->attachments.empty()) MarkUnsettled(section.attachments());
    } else {
      Alarm(std::string(changes.status().message().data(), changes.status().message().size()));
    }
  }
  TakeChanges(all);
  if (all.attachments.empty()) return;
  const AttachmentsSection* own = directory_.AttachmentsOf(options_.id);
  if (options_.on_host_key && own != nullptr) {
    grants_.KeepFor(*own, [this](const Session& session) {
      return FindSession(session.volume, session.generation) != nullptr;
    });
  }
  replaced_at_.reset();
  SendHeartbeat();
}

void Client::OnOpened(const Opened& opened) {
  for (const ChainConfig& message : opened.configs()) {
    const absl::StatusOr<model::ChainConfig> config = control::ToModel(message);
    if (config.ok()) TakeChanges(directory_.Apply(*config));
  }
}

void Client::Follow(const std::string& section) {
  if (followed_.insert(section).second) Subscribe({section});
}

void Client::Subscribe(const std::set<std::string>& sections) {
  if (!registered_ || sections.empty()) return;
  ToMetadata message;
  for (const std::string& name : sections) {
    SectionVersion& wanted = *message.mutable_subscribe()->add_sections();
    wanted.set_section(name);
    const auto known = directory_.section_versions().find(name);
    if (known != directory_.section_versions().end()) wanted.set_version(known->second);
  }
  metadata_.Send(message);
}

bool Client::FollowLines(LineageId lineage, LayerId layer) {
  return FollowLines(lineage, AncestryOf(directory_, lineage, layer));
}

bool Client::FollowLines(LineageId lineage, const Ancestry& lines) {
  Follow(absl::StrCat("line/", lineage.value()));
  for (const Ancestor& line : lines.lines) {
    Follow(absl::StrCat("line/", line.lineage.value()));
    Follow(absl::StrCat("table/", line.table.value()));
  }
  if (lines.unknown_line != LineageId()) {
    Follow(absl::StrCat("line/", lines.unknown_line.value()));
  }
  if (lines.unknown_table != TableId()) {
    Follow(absl::StrCat("table/", lines.unknown_table.value()));
  }
  return lines.complete();
}

// Only what has changed came, and not since what is known here.
void Client::AskForWhole(const std::string& section) {
  if (!registered_) return;  // registering subscribes to all
  if (!is_first() && !followed_.contains(section)) return;
  ToMetadata message;
  message.mutable_subscribe()->add_sections()->set_section(section);
  metadata_.Send(message);
}

// A line that a member has and we do not, or the other way round: metadata knows.
void Client::OnLineNeeded(LineageId lineage) {
  const Instant now = reactor_.Now();
  Instant& asked = lines_asked_[lineage];
  if (asked != Instant() && now - asked < kRetryMax) return;
  asked = now;
  Subscribe({absl::StrCat("line/", lineage.value())});
}

void Client::SendHeartbeat() {
  if (!registered_) return;
  heartbeat_.StartIn(heartbeat_every_);
  ToMetadata message;
  Heartbeat& heartbeat = *message.mutable_heartbeat();
  heartbeat.set_number(++heartbeat_number_);
  // How new the attachments are that this client acts by: whoever waits for that is told.
  const std::string mine = absl::StrCat("attachments/", options_.id.value());
  const auto known = directory_.section_versions().find(mine);
  if (known != directory_.section_versions().end()) {
    SectionVersion& section = *heartbeat.add_sections();
    section.set_section(mine);
    section.set_version(known->second);
  }
  const auto needs_lease = [](const auto& one) {
    return IsSoleWriter(one.second) && !one.second.write_lock && !one.second.for_iscsi;
  };
  if (!options_.clock_may_stand_still && std::ranges::any_of(volumes_, needs_lease)) {
    heartbeat.set_writer_lease_from_ns(reactor_.Now().nanos());
  }
  AddActivity(heartbeat);
  AddDelays(*heartbeat.mutable_delays());
  if (options_.extend_heartbeat) options_.extend_heartbeat(heartbeat);
  if (const auto oldest = OldestOpenRequest()) *heartbeat.mutable_oldest_request() = *oldest;
  metadata_.Send(message);
  RepeatSnapshots();
  if (!volumes_.empty()) connections_.ProbeBadLinks(directory_);
}

void Client::SendReady(const Attached& attached, bool is_attached, const absl::Status& error) {
  if (!registered_ || (attached.place.empty() && error.ok())) return;
  const Session& session = attached.volume->session();
  ToMetadata message;
  AttachmentReady& ready = *message.mutable_attachment_ready();
  ready.set_volume(session.volume.value());
  ready.set_generation(session.generation.value());
  ready.set_attached(is_attached);
  ready.set_for_iscsi(attached.for_iscsi);
  ready.set_write_lock(attached.write_lock);
  if (is_attached) {
    ready.set_device(attached.place);
    ready.set_block_device(attached.block_device);
    ready.set_vhost_socket(attached.vhost_socket);
  }
  ready.set_rights(attached.volume->info().read_only ? READ_ONLY : READ_WRITE);
  if (!error.ok()) ready.set_error(std::string(error.message()));
  metadata_.Send(message);
}

// A detach was asked for, and nobody here has the volume: it went with a former life of this client
// or with its session. Without a word the detach would wait for ever.
void Client::SayDetached(const Attachment& attachment) {
  if (!registered_) return;
  ToMetadata message;
  AttachmentReady& ready = *message.mutable_attachment_ready();
  ready.set_volume(attachment.volume());
  ready.set_generation(attachment.generation());
  ready.set_attached(false);
  metadata_.Send(message);
}

}  // namespace storpool::client
