// The client's volumes and nodes. Its talk with metadata is in client_metadata.cc.
#include "lib/client/client.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/client/volume/times.h"
#include "lib/control/attachments.h"

namespace storpool::client {
namespace {

// Those in force, of a volume of its present size.
block::Limits LimitsOf(const storpool::Volume& volume) {
  constexpr uint64_t kGib = 1u << 30;
  const uint64_t gib = volume.limits().per_gib() ? (volume.size_bytes() + kGib - 1) / kGib : 1;
  const auto times = [gib](uint64_t limit) {
    return limit > UINT64_MAX / std::max<uint64_t>(gib, 1) ? UINT64_MAX : limit * gib;
  };
  return {.operations_per_second = times(volume.limits().iops()),
          .bytes_per_second = times(volume.limits().bandwidth_bytes())};
}

std::vector<ClientId> OtherWritersOf(const Attachment& attachment) {
  std::vector<ClientId> writers;
  for (uint32_t client : attachment.other_writers()) writers.emplace_back(client);
  return writers;
}

void AddFloors(const google::protobuf::RepeatedPtrField<Attachment::ChainFloor>& more,
               absl::btree_map<ChainId, Epoch>& floors) {
  for (const Attachment::ChainFloor& floor : more) {
    Epoch& epoch = floors[ChainId::FromRaw(floor.chain())];
    epoch = std::max(epoch, Epoch(floor.epoch()));
  }
}

// A volume that is paused for a move has no requests, so it can wait for the attachment's next
// session (9.14).
bool OutlivesSession(const Volume& volume, const Attachment& attachment) {
  return volume.paused_for() != 0 && volume.first_generation() == attachment.first_generation() &&
         (attachment.granted() || !attachment.detaching());
}

}  // namespace

Client::Client(ClientOptions options, env::Reactor& reactor, env::Network& network,
               env::Entropy& entropy, env::LogSink& log, BufferPool& pool,
               control::MetadataLink& metadata, ClientEvents& events)
    : options_(std::move(options)),
      reactor_(reactor),
      entropy_(entropy),
      log_(log),
      metadata_(metadata),
      events_(events),
      local_{.reactor = reactor,
             .pool = pool,
             .entropy = entropy,
             .secret_key = SecretKey(options_.secret),
             .self = {},
             .keyring = options_.keyring,
             .figures = &link_figures_},
      connections_(local_, network, *this),
      context_{reactor,       directory_, connections_, pool,   calls_,   requests_,
               parent_reads_, fills_,     read_ids_,    turns_, mirrors_, log},
      heartbeat_every_(Duration::Millis(kHeartbeatMs)),
      heartbeat_(reactor, [this] { SendHeartbeat(); }),
      register_again_(reactor, [this] { Register(); }),
      tick_(reactor, [this] { Tick(); }),
      release_alone_(reactor, [this] { ReleaseAlone(); }),
      reap_(reactor, [this] {
        ended_.clear();
        ended_fills_.clear();
      }) {
  if (options_.on_host_key) context_.grants = &grants_;
  local_.self.cluster = options_.cluster;
  local_.self.is_client = true;
  local_.self.client = options_.id;
  local_.self.process = options_.group ? options_.group->process : Incarnation(entropy.Next());
  if (options_.group) local_.self.node = NodeId(options_.group->reactor + 1);
}

Client::~Client() = default;

void Client::Start() {
  if (is_first()) followed_ = {"disks"};
  tick_.StartIn(kTick);
  reported_at_ = reactor_.Now();
  metadata_.Start(this);
}

void Client::EndAll(const absl::Status& reason) {
  while (!volumes_.empty()) Close(volumes_.begin(), reason);
}

Volume* Client::FindVolume(std::string_view name) {
  for (auto& [id, attached] : volumes_) {
    if (attached.volume->name() == name && !attached.detaching && attached.volume->ended().ok()) {
      return attached.volume.get();
    }
  }
  return nullptr;
}

std::vector<Volume*> Client::Volumes() {
  std::vector<Volume*> list;
  for (auto& [id, attached] : volumes_) list.push_back(attached.volume.get());
  return list;
}

void Client::OnConnectionReady(NodeConnection& connection) {
  log_.Log(env::LogLevel::kInfo, "client",
           absl::StrCat("connected to node ", connection.address()));
  EachVolume([&](Volume& volume) { volume.OnConnectionReady(connection); });
}

void Client::OnConnectionLost(NodeConnection& connection, bool was_ready,
                              const absl::Status& reason) {
  const bool is_news = connection.is_bad() ? connection.has_just_gone_bad() : was_ready;
  log_.Log(is_news ? env::LogLevel::kWarning : env::LogLevel::kDebug, "client",
           absl::StrCat("node ", connection.address(), ": ", reason.message()));
  if (connection.is_bad()) ReportBadLink(connection.address(), reason);
  EachVolume([&](Volume& volume) { volume.OnConnectionLost(connection, was_ready); });
}

void Client::OnNodeMessage(NodeConnection& connection, wire::Message& message) {
  if (const auto* answer = std::get_if<wire::WriteAnswer>(&message)) {
    Volume* volume = FindSession(answer->session.volume, answer->session.generation);
    if (volume != nullptr) volume->OnWriteAnswer(*answer);
  } else if (const auto* read = std::get_if<wire::ReadAnswer>(&message)) {
    if (read->number == Mirrors::kProbeId) return mirrors_.OnProbeAnswer(*read);
    Request* request = read_ids_.Find(read->number);
    if (request != nullptr) request->volume->OnReadAnswer(request, *read);
  } else if (const auto* config = std::get_if<wire::ConfigHint>(&message)) {
    if (config->config.Validate().ok()) TakeChanges(directory_.Apply(*config));
  } else if (const auto* line = std::get_if<wire::LineHint>(&message)) {
    if (!line->line.layers.empty()) TakeChanges(directory_.Apply(*line));
  } else {
    connection.Drop(absl::InternalError(
        absl::StrCat("node at ", connection.address(), " sent a message that is not for clients")));
  }
}

void Client::TakeChanges(const directory::Changes& changes) {
  for (const std::string& text : changes.alarms) Alarm(text);
  for (LineageId lineage : changes.incomplete) {
    AskForWhole(absl::StrCat("line/", lineage.value()));
  }
  for (uint32_t client : changes.incomplete_attachments) {
    AskForWhole(absl::StrCat("attachments/", client));
  }
  if (!changes.tables.empty()) EachVolume([](Volume& volume) { volume.OnTables(); });
  for (ChainId chain : changes.chains) {
    EachVolume([&](Volume& volume) { volume.OnChain(chain); });
  }
  if (changes.disks) mirrors_.OnAddresses();
  const bool map = changes.disks || !changes.lines.empty();
  if (map) {
    EachVolume([&](Volume& volume) {
      if (!changes.disks && !volume.Reads(changes.lines)) return;
      FollowLines(volume.lineage(), volume.snapshot());
      volume.OnMap();
    });
  }
  if (map || !changes.tables.empty() || !changes.attachments.empty()) {
    Reconcile();
    StartFills();
  }
}

void Client::MarkUnsettled(const AttachmentsSection& news) {
  for (const Attachment& attachment : news.attachments()) unsettled_.insert(attachment.volume());
  unsettled_.insert(news.gone().begin(), news.gone().end());
  if (news.since() != 0) return;
  for (const auto& [volume, global_id] : global_id_of_) unsettled_.insert(volume);
}

void Client::Reconcile() {
  const AttachmentsSection* all = directory_.AttachmentsOf(options_.id);
  if (all == nullptr || lease_over_) return;
  const AttachmentsSection section = control::Select(*all, std::exchange(unsettled_, {}));
  CloseEndedSessions(section);
  TakeNames(section);
  std::map<uint64_t, const storpool::Volume*> descriptions;
  for (const storpool::Volume& volume : section.volumes()) descriptions[volume.id()] = &volume;
  for (const Attachment& attachment : section.attachments()) {
    if (attachment.detaching()) unsettled_.insert(attachment.volume());
    if (!attachment.granted()) continue;
    const auto it = volumes_.find(VolumeId(attachment.volume()));
    const auto description = descriptions.find(attachment.volume());
    if (it != volumes_.end()) {
      const bool is_current =
          it->second.volume->session().generation.value() == attachment.generation() ||
          (description != descriptions.end() &&
           Continue(it->second, attachment, *description->second));
      if (!is_current) {
        unsettled_.insert(attachment.volume());
        continue;
      }
      TakeSettings(it->second, attachment);
      if (attachment.detaching()) TakeDetach(it->second);
      continue;
    }
    if (attachment.detaching() && !events_.IsLeft(attachment.global_id())) {
      SayDetached(attachment);
      continue;
    }
    // A session never begins twice: its numbers would (5.8).
    const auto over = over_.find(VolumeId(attachment.volume()));
    if (over != over_.end() && over->second >= Generation(attachment.generation())) continue;
    if (description != descriptions.end()) Open(attachment, *description->second);
    if (!volumes_.contains(VolumeId(attachment.volume()))) unsettled_.insert(attachment.volume());
  }
  TakeLimits(section);
  TakeGlobalIds(section);
}

void Client::TakeGlobalIds(const AttachmentsSection& section) {
  for (uint64_t volume : section.gone()) {
    if (const auto gone = global_id_of_.extract(volume)) global_ids_.erase(gone.mapped());
  }
  for (const Attachment& attachment : section.attachments()) {
    global_ids_.erase(std::exchange(global_id_of_[attachment.volume()], attachment.global_id()));
    if (!attachment.for_iscsi()) global_ids_.insert(attachment.global_id());
  }
  events_.OnAttachments(global_ids_);
  if (controller_ != nullptr) controller_->OnAttachments(global_ids_);
}

// Before the owner hears of any, and before others are opened: no name stands for two volumes.
void Client::TakeNames(const AttachmentsSection& section) {
  std::vector<Attached*> renamed;
  for (const Attachment& attachment : section.attachments()) {
    const auto it = volumes_.find(VolumeId(attachment.volume()));
    if (it == volumes_.end() || it->second.volume->name() == attachment.volume_name()) continue;
    log_.Log(env::LogLevel::kInfo, "client",
             absl::StrCat("volume ", it->second.volume->name(), " is named ",
                          attachment.volume_name(), " now"));
    it->second.volume->set_name(attachment.volume_name());
    if (!it->second.for_iscsi) renamed.push_back(&it->second);
  }
  for (Attached* attached : renamed) {
    events_.OnRenamed(*attached->volume);
    TakePlace(*attached);
  }
}

void Client::TakeLimits(const AttachmentsSection& section) {
  for (const storpool::Volume& description : section.volumes()) {
    const auto it = volumes_.find(VolumeId(description.id()));
    if (it == volumes_.end()) continue;
    const block::Limits limits = LimitsOf(description);
    if (limits == it->second.limits->limits()) continue;
    it->second.limits->SetLimits(limits);
    log_.Log(env::LogLevel::kInfo, "client",
             absl::StrCat("volume ", it->second.volume->name(), ": ", limits.operations_per_second,
                          " operations and ", limits.bytes_per_second,
                          " bytes per second, 0 means no limit"));
  }
}

void Client::CloseEndedSessions(const AttachmentsSection& section) {
  const auto close_unless = [this](uint64_t volume, Generation granted) {
    const auto it = volumes_.find(VolumeId(volume));
    if (it == volumes_.end() || it->second.volume->session().generation == granted) return;
    Close(it, absl::AbortedError(absl::StrCat("volume ", it->second.volume->name(),
                                              " was detached from this client")));
  };
  for (uint64_t volume : section.gone()) close_unless(volume, Generation());
  for (const Attachment& a : section.attachments()) {
    const auto it = volumes_.find(VolumeId(a.volume()));
    if (it != volumes_.end() && OutlivesSession(*it->second.volume, a)) continue;
    close_unless(a.volume(), Generation(a.granted() ? a.generation() : 0));
  }
}

std::optional<VolumeIdentity> Client::IdentityOf(const Attachment& attachment,
                                                 const storpool::Volume& description) {
  VolumeIdentity identity;
  identity.lineage = LineageId(description.lineage());
  if (attachment.snapshot()) {
    identity.snapshot = LayerId(description.layer());
  } else {
    identity.layer = LayerId(attachment.layer());
  }
  if (!FollowLines(identity.lineage, identity.snapshot)) return std::nullopt;

  identity.session = {VolumeId(attachment.volume()), options_.id,
                      Generation(attachment.generation())};
  identity.name = attachment.volume_name();
  identity.global_id = attachment.global_id();
  identity.position = attachment.pos();
  identity.first_generation = attachment.first_generation();
  identity.read_only = attachment.rights() == READ_ONLY || attachment.snapshot();
  AddFloors(attachment.floors(), identity.floors);
  AddFloors(directory_.AttachmentsOf(options_.id)->floors(), identity.floors);
  return identity;
}

void Client::TakeSettings(Attached& attached, const Attachment& attachment) {
  if (attachment.compares()) attached.volume->set_compares();
  if (attachment.seeks()) attached.volume->set_seeks();
  if (attachment.claims()) attached.volume->set_claims();
  attached.volume->SetMinCopies(attachment.min_copies());
  attached.volume->set_other_writers(OtherWritersOf(attachment));
  attached.volume->SetMove(attachment.move());
  attached.write_lock = attachment.write_lock();
  absl::btree_map<ChainId, Epoch> floors;
  AddFloors(attachment.floors(), floors);
  attached.volume->set_seed_floors(std::move(floors));
  UpdateSoleWriter(attached);
}

bool Client::IsSoleWriter(const Attached& attached) {
  return !attached.volume->info().read_only && attached.volume->other_writers().empty();
}

void Client::UpdateSoleWriter(Attached& attached) const {
  if (attached.volume->info().read_only) return;
  const Instant until = attached.write_lock ? Instant::Max() : writer_lease_until_;
  attached.volume->SetSoleWriterUntil(IsSoleWriter(attached) ? until : Instant());
}

void Client::OnWriterLease(const WriterLease& lease) {
  writer_lease_until_ = Instant::FromNanos(lease.from_ns()) + Duration::Millis(kWriterLeaseMs);
  for (auto& [id, attached] : volumes_) UpdateSoleWriter(attached);
}

bool Client::Continue(Attached& attached, const Attachment& attachment,
                      const storpool::Volume& description) {
  std::optional<VolumeIdentity> identity = IdentityOf(attachment, description);
  if (!identity) return false;
  Volume& volume = *attached.volume;
  over_[volume.session().volume] = volume.session().generation;
  volume.SetMinCopies(attachment.min_copies());
  volume.ContinueAs(*std::move(identity));
  log_.Log(
      env::LogLevel::kInfo, "client",
      absl::StrCat("volume ", volume.name(), " resumes, generation ", attachment.generation()));
  HoldOpened(volume);
  if (controller_ != nullptr) controller_->OnNewSession(attachment);
  SendReady(attached, !attached.detached, absl::OkStatus());
  return true;
}

void Client::Open(const Attachment& attachment, const storpool::Volume& description) {
  std::optional<VolumeIdentity> identity = IdentityOf(attachment, description);
  if (!identity) return;
  Attached& attached = volumes_[identity->session.volume];
  attached.volume =
      std::make_unique<Volume>(context_, *std::move(identity), static_cast<VolumeEvents&>(*this));
  attached.limits =
      std::make_unique<block::LimitDevice>(reactor_, *attached.volume, LimitsOf(description));
  log_.Log(
      env::LogLevel::kInfo, "client",
      absl::StrCat("volume ", attached.volume->name(), " is attached, generation ",
                   attachment.generation(),
                   options_.group ? absl::StrCat(", reactor ", +options_.group->reactor) : ""));
  HoldOpened(*attached.volume);
  TakeSettings(attached, attachment);
  attached.for_iscsi = attachment.for_iscsi() && controller_ != nullptr;
  if (controller_ != nullptr) controller_->OnAttached(attachment, *attached.limits);
  if (!attached.for_iscsi) events_.OnAttached(*attached.volume, *attached.limits);
  TakePlace(attached);
  if (attachment.detaching()) TakeDetach(attached);
}

void Client::TakePlace(Attached& attached) {
  attached.place = attached.for_iscsi ? "iSCSI" : events_.PlaceOf(*attached.volume);
  if (!attached.for_iscsi) attached.block_device = events_.BlockDeviceOf(*attached.volume);
  if (!attached.for_iscsi) attached.vhost_socket = events_.VhostSocketOf(*attached.volume);
  if (!attached.place.empty()) SendReady(attached, !attached.detached, absl::OkStatus());
}

std::optional<absl::Status> Client::AskToDetach(Volume& volume) {
  const std::string holders =
      controller_ == nullptr ? "" : controller_->HoldersOf(volume.session().volume);
  if (holders.empty()) return events_.OnDetach(volume);
  return absl::FailedPreconditionError(absl::StrCat("volume ", volume.name(), " is open at client ",
                                                    options_.id.value(), ": by ", holders,
                                                    "; close it there, or detach it with force"));
}

void Client::TakeDetach(Attached& attached) {
  if (attached.detaching) return;
  const std::optional<absl::Status> status = AskToDetach(*attached.volume);
  attached.detach_asked = !status.has_value();
  if (attached.detach_asked) return;
  if (!status->ok()) {
    log_.Log(
        env::LogLevel::kWarning, "client",
        absl::StrCat("volume ", attached.volume->name(), " is not detached: ", status->message()));
    return SendReady(attached, true, *status);
  }
  attached.detaching = true;
  if (controller_ != nullptr) controller_->OnGone(attached.volume->session().volume);
}

void Client::Close(std::map<VolumeId, Attached>::iterator it, const absl::Status& reason) {
  Volume& volume = *it->second.volume;
  if (controller_ != nullptr) controller_->OnGone(it->first);  // First: hosts hear of no error.
  volume.End(reason);
  it->second.limits->SetLimits({});
  volume.End(reason);  // for what has waited there
  log_.Log(env::LogLevel::kInfo, "client",
           absl::StrCat("volume ", volume.name(), ": ", volume.ended().message()));
  of_ended_ += volume.traffic();
  over_[volume.session().volume] = volume.session().generation;
  if (!it->second.for_iscsi) events_.OnGone(volume, volume.ended());
  ended_.push_back(std::move(it->second));
  volumes_.erase(it);
  reap_.StartIn(kTick);
}

// Also: volumes whose session a node has called fenced, what their owner did not know yet, and
// detaches whose requests have ended.
void Client::Tick() {
  longest_stall_ = std::max(longest_stall_, reactor_.Now() - tick_.at());
  tick_.StartIn(kTick);
  starvation_.Look();
  for (auto& [id, fill] : fills_in_order_) {
    if (fill.session == nullptr) continue;
    fill.session->volume().OnTick();
    if (!fill.session->volume().ended().ok()) EndFill(fill, fill.session->volume().ended());
  }
  for (auto it = volumes_.begin(); it != volumes_.end();) {
    const auto next = std::next(it);
    Attached& attached = it->second;
    attached.volume->OnTick();
    if (attached.place.empty()) TakePlace(attached);
    if (attached.detach_asked) TakeDetach(attached);
    if (!attached.volume->ended().ok()) {
      if (attached.for_iscsi && !replaced_at_) replaced_at_ = reactor_.Now();
      Close(it, attached.volume->ended());
    } else if (attached.detaching && !attached.detached && !attached.volume->busy() &&
               attached.limits->idle()) {
      attached.detached = true;
      SendReady(attached, false, absl::OkStatus());
    }
    it = next;
  }
  if (controller_ != nullptr)
    controller_->OnTick(replaced_at_ && reactor_.Now() - *replaced_at_ >= kPatience);
}

// Metadata may know better ways to the chains of that node.
void Client::ReportBadLink(const std::string& address, const absl::Status& reason) {
  if (!registered_) return;
  ToMetadata message;
  message.mutable_suspect()->set_address(address);
  message.mutable_suspect()->set_silent(absl::IsDeadlineExceeded(reason));
  message.mutable_suspect()->set_error(std::string(reason.message()));
  metadata_.Send(message);
}

void Client::Alarm(const std::string& text) {
  log_.Log(env::LogLevel::kError, "client", text);
  if (!registered_) return;
  ToMetadata message;
  message.mutable_alarm()->set_text(text);
  metadata_.Send(message);
}

}  // namespace storpool::client
