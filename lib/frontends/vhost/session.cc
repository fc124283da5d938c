#include "lib/frontends/vhost/session.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"

namespace storpool::vhost {
namespace {

constexpr uint64_t kProtocolFeatures = kProtocolMultiqueue | kProtocolSharedLog |
                                       kProtocolReplyAck | kProtocolBackendChannel |
                                       kProtocolConfig | kProtocolRegions;
// For requests that wait for something outside their session, such as memory.
constexpr Duration kRetryTime = Duration::Millis(10);

absl::Status CheckOffered(uint64_t features, uint64_t offered) {
  if ((features & ~offered) == 0) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("features 0x", absl::Hex(features & ~offered), " were not offered"));
}

absl::Status CheckQueueIndex(uint32_t index) {
  if (index < kQueuesMax) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat("there is no queue ", index));
}

// Without the fields for logging, which change during a migration.
std::array<uint64_t, 3> Places(const RingAddresses& ring) {
  return {ring.descriptors, ring.available, ring.used};
}

}  // namespace

Session::Session(env::Reactor& reactor, Disk& disk, Host& host)
    : reactor_(reactor),
      disk_(disk),
      host_(host),
      drain_deadline_(reactor, [this] { Wake(); }),
      setup_deadline_(reactor, [this] { OnSetupDeadline(); }),
      retry_(reactor, [this] { Wake(); }) {}

Session::~Session() {
  reactor_.Unschedule(this);
  disk_.writer_lock().Forget(this);
}

void Session::Close(const absl::Status& reason) {
  if (std::exchange(closed_, true)) return;
  reactor_.Unschedule(this);
  drain_deadline_.Stop();
  setup_deadline_.Stop();
  retry_.Stop();
  running_.clear();
  queues_.clear();
  disk_.writer_lock().Forget(this);
  host_.OnClosed(reason);
}

// ---- Messages -----------------------------------------------------------------------------------

void Session::OnReceived(size_t size_bytes, PassedFiles files) {
  absl::Status status = message_.Received(size_bytes, std::move(files));
  if (status.ok() && message_.missing().empty()) {
    status = Handle(message_);
    message_ = Message();
    if (status.ok() && !StartQueues().ok()) setup_deadline_.StartIn(kSetupTime);
    Wake();
  }
  if (!status.ok()) Close(status);
}

absl::Status Session::Handle(Message& message) {
  SP_RETURN_IF_ERROR(FinishStop());  // Replies keep their order even if the peer does not wait.
  const MessageType type = message.header().type;
  const auto reply = [&](uint64_t value) { return Reply(type, BytesOf(value)); };
  switch (type) {
    case MessageType::kGetFeatures:
      return reply(disk_.Features());
    case MessageType::kGetProtocolFeatures:
      return reply(kProtocolFeatures);
    case MessageType::kGetQueueCount:
      return reply(kQueuesMax);
    case MessageType::kGetRegionsMax:
      return reply(GuestMemory::kRegionsMax);
    case MessageType::kGetConfig:
      return ReplyWithConfig(message.As<ConfigWindow>());
    case MessageType::kGetRingBase:
      return BeginStop(message);
    case MessageType::kSetLogBase:
      SP_RETURN_IF_ERROR(memory_.SetLog(message.As<LogArea>(), *message.files()[0]));
      // QEMU takes any reply. Cloud Hypervisor waits for this one.
      return Reply(type, BytesOf(message.As<LogArea>()));
    default:
      SP_RETURN_IF_ERROR(Configure(message));
      if ((message.header().flags & kNeedsReply) == 0) return absl::OkStatus();
      // Cloud Hypervisor pauses a guest this way, and copies its memory after the reply.
      if (type == MessageType::kSetRingEnable && message.As<RingNumber>().value == 0) {
        return BeginStop(message);
      }
      return reply(0);
  }
}

absl::Status Session::Configure(Message& message) {
  PassedFiles& files = message.files();
  switch (message.header().type) {
    case MessageType::kSetOwner:
      has_owner_ = true;
      return absl::OkStatus();
    case MessageType::kResetOwner:   // Deprecated; the specification allows ignoring it.
    case MessageType::kSetLogEvent:  // Signalling it is optional.
    case MessageType::kSetConfig:    // Only the cache mode is writable, and there is no cache.
      return absl::OkStatus();
    case MessageType::kSetFeatures:
      return SetFeatures(message.As<uint64_t>());
    case MessageType::kSetProtocolFeatures:
      return CheckOffered(message.As<uint64_t>(), kProtocolFeatures);
    case MessageType::kSetBackendChannel:
      backend_channel_ = std::move(files[0]);
      AnnounceSize();
      return absl::OkStatus();
    case MessageType::kSetMemoryTable:
      memory_.Clear();
      [[fallthrough]];
    case MessageType::kAddRegion:
      for (size_t i = 0; i < files.size(); ++i) {
        SP_RETURN_IF_ERROR(memory_.Add(message.As<MemoryTable>().regions[i], *files[i]));
      }
      return absl::OkStatus();
    case MessageType::kRemoveRegion:
      return memory_.Remove(message.As<MemoryTable>().regions[0]);
    default:
      return ConfigureQueue(message);
  }
}

absl::Status Session::SetFeatures(uint64_t features) {
  if (((std::exchange(features_, features) ^ features) & kFeatureEventIndex) != 0) {
    while (!running_.empty()) StopQueue(*running_.back());
  }
  memory_.set_logging((features & kFeatureDirtyLog) != 0);
  // The volume may have become writable since the guest started. QEMU offers legacy drivers any
  // layout without asking.
  return CheckOffered(features, disk_.Features() | kFeatureReadOnly | kFeatureAnyLayout);
}

absl::Status Session::ConfigureQueue(Message& message) {
  const MessageType type = message.header().type;
  auto number = message.As<RingNumber>();
  if (type == MessageType::kSetRingCall || type == MessageType::kSetRingError) {
    number.queue %= kQueuesMax;  // drops kWithoutFile
  }
  SP_RETURN_IF_ERROR(CheckQueueIndex(number.queue));
  QueueSetup& setup = queues_[number.queue];
  switch (type) {
    case MessageType::kSetRingSize:
      if (std::popcount(number.value) > 1 || number.value > kRingSizeMax) {
        return absl::InvalidArgumentError(absl::StrCat(
            "queue size ", number.value, " is not a power of two up to ", kRingSizeMax));
      }
      if (std::exchange(setup.size, number.value) != number.value) StopQueue(setup);
      break;
    case MessageType::kSetRingAddresses: {
      const RingAddresses former = std::exchange(setup.addresses, message.As<RingAddresses>());
      if (Places(former) != Places(setup.addresses)) StopQueue(setup);
      break;
    }
    case MessageType::kSetRingBase:  // Only echoed: a queue starts at the used index.
      StopQueue(setup);
      setup.base = static_cast<uint16_t>(number.value);
      break;
    case MessageType::kSetRingEnable:
      // A disabled queue stays until it has answered its requests, but the guest may have reset it.
      if (!std::exchange(setup.enabled, number.value != 0) && setup.enabled) StopQueue(setup);
      break;
    case MessageType::kSetRingKick:
      setup.kick = std::move(message.files()[0]);
      if ((features_ & kFeatureProtocol) == 0) setup.enabled = true;
      if (setup.queue != nullptr) setup.queue->Kick();
      return setup.kick->UseAsEvent([this, &setup] {
        if (setup.queue != nullptr) setup.queue->Kick();
        Wake();
      });
    case MessageType::kSetRingCall:
      setup.call = message.files().empty() ? nullptr : std::move(message.files()[0]);
      if (setup.call == nullptr) break;
      SP_RETURN_IF_ERROR(setup.call->UseAsEvent(nullptr));
      if (setup.queue != nullptr) setup.call->Signal();  // One may have gone to the former file.
      break;
    default:  // kSetRingError: errors close the connection instead.
      break;
  }
  return absl::OkStatus();
}

absl::Status Session::Reply(MessageType type, std::span<const uint8_t> payload) {
  const MessageHeader header{type, kVersion1 | kIsReply, static_cast<uint32_t>(payload.size())};
  std::array<uint8_t, sizeof header + kPayloadBytesMax> bytes;
  std::ranges::copy(payload, std::ranges::copy(BytesOf(header), bytes.begin()).out);
  if (host_.Send(std::span(bytes).first(sizeof header + payload.size()))) return absl::OkStatus();
  return absl::UnavailableError("the hypervisor does not read its replies");
}

// Fields of later virtio versions read as zero.
absl::Status Session::ReplyWithConfig(ConfigWindow window) {
  // An empty reply is the protocol's way to refuse.
  if (window.size_bytes > window.bytes.size()) return Reply(MessageType::kGetConfig, {});
  const BlockConfig config = disk_.Config();
  const uint32_t offset =
      window.offset - (window.offset < kConfigOffsetBias ? 0 : kConfigOffsetBias);
  window.bytes = {};
  if (offset < sizeof config) {
    std::ranges::copy(BytesOf(config).subspan(offset), window.bytes.begin());
  }
  if (offset == 0 && window.size_bytes >= sizeof config.sectors) known_sectors_ = config.sectors;
  return Reply(MessageType::kGetConfig,
               BytesOf(window).first(offsetof(ConfigWindow, bytes) + window.size_bytes));
}

// QEMU ignores this while the device is stopped, and does not read the size when it reconnects.
void Session::AnnounceSize() {
  if (running_.empty() || backend_channel_ == nullptr) return;
  if (known_sectors_ == disk_.Config().sectors) return;
  backend_channel_->Send(BytesOf(MessageHeader{.type = kConfigChanged}));
}

// ---- Queues -------------------------------------------------------------------------------------

// Fails if a queue that should run cannot start yet.
absl::Status Session::StartQueues() {
  absl::Status status;
  for (auto& [index, setup] : queues_) {
    if (setup.enabled && setup.kick != nullptr && setup.queue == nullptr) {
      status.Update(StartQueue(setup));
    }
  }
  return status;
}

void Session::OnSetupDeadline() {
  const absl::Status status = StartQueues();
  if (status.ok()) return;
  if (has_owner_) return Close(status);
  // Without kSetOwner, the hypervisor takes this connection for its former one. It must stay open:
  // QEMU would not notice its end either, and could then no longer migrate the guest.
  host_.Warn(
      "the hypervisor did not notice that it was disconnected: QEMU 7.2 does not send the guest's "
      "memory again if the client restarts while the guest is paused; migrate the guest or restart "
      "QEMU");
}

absl::Status Session::StartQueue(QueueSetup& setup) {
  if (setup.size == 0) return absl::InvalidArgumentError("a queue was started without a size");
  const auto descriptors = memory_.GuestAddress(setup.addresses.descriptors);
  const auto available = memory_.GuestAddress(setup.addresses.available);
  const auto used = memory_.GuestAddress(setup.addresses.used);
  if (!descriptors || !available || !used) {
    return absl::InvalidArgumentError(
        "a ring is outside shared memory; give the guest a memory backend with share=on");
  }
  setup.queue = std::make_unique<Queue>(static_cast<Queue::Owner&>(*this), disk_, memory_,
                                        RingLayout{setup.size, *descriptors, *available, *used},
                                        (features_ & kFeatureEventIndex) != 0);
  running_.push_back(&setup);
  drain_time_left_ = kDrainTime;
  for (ClientId writer : setup.queue->ring().FormerWriters()) {
    if (!disk_.IsOtherWriter(writer) || !former_writers_.insert(writer).second) continue;
    host_.Warn(absl::StrCat("the guest left unfinished writes at client ", writer.value(),
                            "; its I/O waits until the volume is detached there"));
  }
  // A former process may have died between its answer and the interrupt.
  if (setup.call != nullptr) setup.call->Signal();
  if (running_.size() == 1) AnnounceSize();
  return absl::OkStatus();
}

// Abandons the requests in flight. The queue's next start repeats them.
void Session::StopQueue(QueueSetup& setup) {
  if (setup.queue == nullptr) return;
  setup.base = setup.queue->ring().used_index();
  setup.queue.reset();
  std::erase(running_, &setup);
  if (!running_.empty()) return;
  // A guest that stops while its memory is being logged has migrated.
  if (memory_.logging()) return disk_.writer_lock().Forget(this);
  disk_.writer_lock().Release(this);
}

absl::Status Session::BeginStop(const Message& message) {
  const uint32_t index = message.As<RingNumber>().queue;
  SP_RETURN_IF_ERROR(CheckQueueIndex(index));
  stopping_ = Stop{message.header().type, index};
  drain_deadline_.StartIn(drain_time_left_);
  return absl::OkStatus();
}

absl::Status Session::FinishStop() {
  if (!stopping_.has_value()) return absl::OkStatus();
  const auto [type, index] = *stopping_;
  stopping_.reset();
  drain_time_left_ = std::max(drain_deadline_.at() - reactor_.Now(), Duration());
  drain_deadline_.Stop();
  QueueSetup& setup = queues_[index];
  StopQueue(setup);
  if (type == MessageType::kSetRingEnable) return Reply(type, BytesOf(uint64_t{0}));
  setup.kick.reset();
  return Reply(type, BytesOf(RingNumber{index, setup.base}));
}

// Once a turn, so that a batch of answers costs one interrupt.
void Session::OnPhase(env::Phase) {
  if (!memory_.awaits_log()) {
    for (QueueSetup* setup : running_) {
      if (setup->queue->Answer() && setup->call != nullptr) setup->call->Signal();
    }
    for (size_t i = running_.size(); i-- > 0;) {
      if (!running_[i]->enabled && running_[i]->queue->idle()) StopQueue(*running_[i]);
    }
    if (!stopping_.has_value() && !StartRequests()) retry_.StartIn(kRetryTime);
  }
  if (!memory_.ok()) return Close(absl::InvalidArgumentError(memory_.fault()));
  if (!stopping_.has_value()) return;
  const Queue* queue = queues_[stopping_->queue].queue.get();
  if (queue != nullptr && !queue->idle() && drain_deadline_.active()) return;
  if (const absl::Status status = FinishStop(); !status.ok()) return Close(status);
  Wake();  // The other queues go on.
}

// False: some requests must wait.
bool Session::StartRequests() {
  if (running_.empty()) return true;
  if (WaitsForAnotherGuest()) return false;
  std::erase_if(former_writers_, [this](ClientId id) { return !disk_.IsOtherWriter(id); });
  if (!former_writers_.empty()) return false;
  disk_.BeginTurn();
  bool all_started = true;
  for (QueueSetup* setup : running_) {
    if (setup->enabled && !setup->queue->Start()) all_started = false;
  }
  // Queues take turns at being first for what is scarce.
  if (!all_started) std::rotate(running_.begin(), running_.begin() + 1, running_.end());
  return all_started;
}

bool Session::WaitsForAnotherGuest() {
  const Session* other =
      disk_.device().info().read_only ? nullptr : disk_.writer_lock().Acquire(this);
  if (std::exchange(awaited_, other) != other && other != nullptr) {
    host_.Warn(absl::StrCat("another guest uses this disk; I/O waits until it disconnects: ",
                            other->host_.peer()));
  }
  return other != nullptr;
}

}  // namespace storpool::vhost
