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

}  // namespace

Session::Session(env::Reactor& reactor, Disk& disk, Host& host)
    : reactor_(reactor),
      disk_(disk),
      host_(host),
      drain_deadline_(reactor, [this] { Wake(); }),
      retry_(reactor, [this] { Wake(); }) {}

void Session::Close(const absl::Status& reason) {
  if (std::exchange(closed_, true)) return;
  reactor_.Unschedule(this);
  drain_deadline_.Stop();
  retry_.Stop();
  running_.clear();
  queues_.clear();
  host_.OnClosed(reason);
}

// ---- Messages -----------------------------------------------------------------------------------

void Session::OnReceived(size_t size_bytes, PassedFiles files) {
  absl::Status status = message_.Received(size_bytes, std::move(files));
  if (status.ok() && message_.missing().empty()) {
    status = Handle(message_);
    message_ = Message();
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
      return BeginStop(message.As<RingNumber>().queue);
    case MessageType::kSetLogBase:
      SP_RETURN_IF_ERROR(memory_.SetLog(message.As<LogArea>(), *message.files()[0]));
      return reply(0);
    default:
      SP_RETURN_IF_ERROR(Configure(message));
      return (message.header().flags & kNeedsReply) != 0 ? reply(0) : absl::OkStatus();
  }
}

absl::Status Session::Configure(Message& message) {
  PassedFiles& files = message.files();
  switch (message.header().type) {
    case MessageType::kSetOwner:
    case MessageType::kResetOwner:  // Deprecated; the specification allows ignoring it.
      return absl::OkStatus();
    case MessageType::kSetFeatures:
      features_ = message.As<uint64_t>();
      memory_.set_logging((features_ & kFeatureDirtyLog) != 0);
      // The volume may have become writable since the guest started.
      return CheckOffered(features_, disk_.Features() | kFeatureReadOnly);
    case MessageType::kSetProtocolFeatures:
      return CheckOffered(message.As<uint64_t>(), kProtocolFeatures);
    case MessageType::kSetBackendChannel:
      backend_channel_ = std::move(files[0]);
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
      setup.size = number.value;
      break;
    case MessageType::kSetRingAddresses:
      setup.addresses = message.As<RingAddresses>();
      break;
    case MessageType::kSetRingBase:  // Only echoed: a queue starts at the used index.
      setup.base = static_cast<uint16_t>(number.value);
      break;
    case MessageType::kSetRingEnable:
      setup.enabled = number.value != 0;
      break;
    case MessageType::kSetRingKick:
      setup.kick = std::move(message.files()[0]);
      if (setup.queue == nullptr) SP_RETURN_IF_ERROR(StartQueue(setup));
      setup.queue->Kick();
      return setup.kick->UseAsEvent([this, &queue = *setup.queue] {
        queue.Kick();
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
  const BlockConfig config = disk_.Config();
  window.bytes = {};
  if (window.offset < sizeof config) {
    std::ranges::copy(BytesOf(config).subspan(window.offset), window.bytes.begin());
  }
  if (window.offset == 0) known_sectors_ = config.sectors;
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

absl::Status Session::StartQueue(QueueSetup& setup) {
  if (!std::has_single_bit(setup.size) || setup.size > kRingSizeMax) {
    return absl::InvalidArgumentError(
        absl::StrCat("queue size ", setup.size, " is not a power of two up to ", kRingSizeMax));
  }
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
  if ((features_ & kFeatureProtocol) == 0) setup.enabled = true;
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

absl::Status Session::BeginStop(uint32_t index) {
  SP_RETURN_IF_ERROR(CheckQueueIndex(index));
  stopping_ = index;
  drain_deadline_.StartIn(drain_time_left_);
  return absl::OkStatus();
}

absl::Status Session::FinishStop() {
  if (!stopping_.has_value()) return absl::OkStatus();
  const uint32_t index = *stopping_;
  stopping_.reset();
  drain_time_left_ = std::max(drain_deadline_.at() - reactor_.Now(), Duration());
  drain_deadline_.Stop();
  QueueSetup& setup = queues_[index];
  if (setup.queue != nullptr) setup.base = setup.queue->ring().used_index();
  setup.kick.reset();
  setup.queue.reset();
  std::erase(running_, &setup);
  return Reply(MessageType::kGetRingBase, BytesOf(RingNumber{index, setup.base}));
}

// Once a turn, so that a batch of answers costs one interrupt.
void Session::OnPhase(env::Phase) {
  if (!memory_.awaits_log()) {
    for (QueueSetup* setup : running_) {
      if (setup->queue->Answer() && setup->call != nullptr) setup->call->Signal();
    }
    if (!stopping_.has_value() && !StartRequests()) retry_.StartIn(kRetryTime);
  }
  if (!memory_.ok()) return Close(absl::InvalidArgumentError(memory_.fault()));
  if (!stopping_.has_value()) return;
  const Queue* queue = queues_[*stopping_].queue.get();
  if (queue != nullptr && !queue->idle() && drain_deadline_.active()) return;
  if (const absl::Status status = FinishStop(); !status.ok()) return Close(status);
  Wake();  // The other queues go on.
}

// False: some requests must wait.
bool Session::StartRequests() {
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

}  // namespace storpool::vhost
