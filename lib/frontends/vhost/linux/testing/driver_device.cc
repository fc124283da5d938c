#include "lib/frontends/vhost/linux/testing/driver_device.h"

#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include <bit>
#include <cerrno>
#include <cstring>
#include <utility>

#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/env/posix/socket_address.h"

namespace storpool::vhost {
namespace {

std::span<uint8_t> GrowAndMap(int fd, uint64_t size_bytes) {
  SP_CHECK(ftruncate(fd, static_cast<off_t>(size_bytes)) == 0);
  void* start = mmap(nullptr, size_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  SP_CHECK(start != MAP_FAILED);
  return {static_cast<uint8_t*>(start), size_bytes};
}

absl::Status HungUp() { return absl::UnavailableError("the vhost-user server has hung up"); }

}  // namespace

absl::StatusOr<std::unique_ptr<DriverDevice>> DriverDevice::Connect(env::PosixReactor& reactor,
                                                                    const std::string& socket,
                                                                    const Options& options) {
  SP_CHECK(options.depth > 0 && options.depth <= kDepthMax);
  std::unique_ptr<DriverDevice> device(new DriverDevice(reactor, options));
  SP_RETURN_IF_ERROR(device->Handshake(socket));
  return device;
}

DriverDevice::DriverDevice(env::PosixReactor& reactor, const Options& options)
    : reactor_(reactor),
      options_(options),
      socket_(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)),
      kick_(eventfd(0, EFD_CLOEXEC)),
      call_(eventfd(0, EFD_CLOEXEC)),
      memory_file_(memfd_create("guest", MFD_CLOEXEC)),
      memory_(GrowAndMap(memory_file_.fd(), DataOf(static_cast<uint16_t>(options.depth)))),
      ring_(memory_, 0, std::bit_ceil(options.depth)),
      in_slot_(options.depth) {
  for (uint32_t slot = 0; slot < options.depth; ++slot)
    free_slots_.push_back(static_cast<uint16_t>(slot));
  reactor_.Watch(call_.fd(), EPOLLIN | EPOLLET, this);
  reactor_.Watch(socket_.fd(), EPOLLRDHUP | EPOLLET, this);
}

DriverDevice::~DriverDevice() {
  reactor_.Unschedule(this);
  reactor_.Unwatch(call_.fd(), this);
  reactor_.Unwatch(socket_.fd(), this);
  munmap(memory_.data(), memory_.size());
}

absl::Status DriverDevice::Handshake(const std::string& socket) {
  const auto address = env::SocketAddress::Parse("unix:" + socket);
  if (!address.ok()) return address.status();
  if (connect(socket_.fd(), address->raw(), address->size_bytes) != 0)
    return absl::ErrnoToStatus(errno, socket);
  uint64_t features = 0;
  SP_RETURN_IF_ERROR(Ask(DriverMessage(MessageType::kGetFeatures), WritableBytesOf(features)));
  SP_RETURN_IF_ERROR(Tell(SetupMessages(memory_.size(), kDriverFeatures)));
  SP_RETURN_IF_ERROR(Tell(StartMessages(0, ring_.layout())));
  uint64_t sectors = 0;
  ConfigWindow window{.size_bytes = sizeof sectors};
  const auto used = WritableBytesOf(window).first(offsetof(ConfigWindow, bytes) + sizeof sectors);
  SP_RETURN_IF_ERROR(Ask(DriverMessage(MessageType::kGetConfig, used), used));
  std::memcpy(&sectors, window.bytes.data(), sizeof sectors);
  info_ = {.size_bytes = sectors * kSectorBytes, .read_only = (features & kFeatureReadOnly) != 0};
  return absl::OkStatus();
}

absl::Status DriverDevice::Send(const DriverMessage& message, int fd) {
  iovec data = {const_cast<char*>(message.bytes.data()), message.bytes.size()};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof fd)] = {};
  msghdr header = {};
  header.msg_iov = &data;
  header.msg_iovlen = 1;
  if (fd >= 0) {
    header.msg_control = control;
    header.msg_controllen = sizeof control;
    cmsghdr* rights = CMSG_FIRSTHDR(&header);
    rights->cmsg_len = CMSG_LEN(sizeof fd);
    rights->cmsg_level = SOL_SOCKET;
    rights->cmsg_type = SCM_RIGHTS;
    std::memcpy(CMSG_DATA(rights), &fd, sizeof fd);
  }
  return sendmsg(socket_.fd(), &header, MSG_NOSIGNAL) < 0 ? HungUp() : absl::OkStatus();
}

absl::Status DriverDevice::Tell(const std::vector<DriverMessage>& messages) {
  for (const DriverMessage& message : messages) {
    const int fd = message.file == FileRole::kMemory ? memory_file_.fd()
                   : message.file == FileRole::kKick ? kick_.fd()
                   : message.file == FileRole::kCall ? call_.fd()
                                                     : -1;
    SP_RETURN_IF_ERROR(Send(message, fd));
  }
  return absl::OkStatus();
}

absl::Status DriverDevice::Ask(const DriverMessage& message, std::span<uint8_t> reply) {
  SP_RETURN_IF_ERROR(Send(message, -1));
  MessageHeader header;
  for (const std::span<uint8_t> part : {WritableBytesOf(header), reply}) {
    if (recv(socket_.fd(), part.data(), part.size(), MSG_WAITALL) != std::ssize(part))
      return HungUp();
  }
  return absl::OkStatus();
}

void DriverDevice::Start(block::BlockIo* io) {
  SP_CHECK(io->op == block::BlockOp::kRead || io->op == block::BlockOp::kWrite);
  SP_CHECK(io->size_bytes <= options_.request_bytes_max);
  waiting_.Push(io);
  reactor_.Schedule(env::Phase::kForward, this);
}

void DriverDevice::OnPhase(env::Phase) {
  if (hung_up_) return FailAll();
  for (; !waiting_.empty() && !free_slots_.empty(); free_slots_.pop_back()) {
    const uint16_t slot = free_slots_.back();
    const block::BlockIo* io = in_slot_[slot] = waiting_.Pop();
    const bool writes = io->op == block::BlockOp::kWrite;
    if (writes) std::memcpy(&memory_[DataOf(slot)], io->payload.data(), io->size_bytes);
    ring_.Add(slot, writes ? RequestType::kWrite : RequestType::kRead,
              io->offset_bytes / kSectorBytes, DataOf(slot), static_cast<uint32_t>(io->size_bytes));
  }
  if (ring_.Publish()) eventfd_write(kick_.fd(), 1);
}

void DriverDevice::OnEvents(uint32_t events) {
  if ((events & EPOLLRDHUP) != 0) hung_up_ = true;
  reactor_.Schedule(env::Phase::kForward, this);
  while (const std::optional<UsedEntry> answer = ring_.TakeAnswer()) {
    const auto slot = static_cast<uint16_t>(answer->head);
    block::BlockIo* io = std::exchange(in_slot_[slot], nullptr);
    free_slots_.push_back(slot);
    const bool ok = ring_.At<RequestStatus>(ring_.StatusOf(slot)) == RequestStatus::kOk;
    if (ok && io->op == block::BlockOp::kRead)
      std::memcpy(io->target.data(), &memory_[DataOf(slot)], io->size_bytes);
    io->OnDone(ok ? absl::OkStatus() : absl::InternalError("the server reports an I/O error"));
  }
}

void DriverDevice::FailAll() {
  block::IoQueue failed;
  failed.Swap(waiting_);
  for (block::BlockIo*& io : in_slot_) {
    if (io != nullptr) failed.Push(std::exchange(io, nullptr));
  }
  while (!failed.empty()) failed.Pop()->OnDone(HungUp());
}

}  // namespace storpool::vhost
