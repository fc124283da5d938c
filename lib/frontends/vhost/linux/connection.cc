#include "lib/frontends/vhost/linux/connection.h"

#include <fcntl.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/descriptor_budget.h"
#include "lib/frontends/vhost/linux/file_mapping.h"

namespace storpool::vhost {
namespace {

bool SendWhole(int fd, std::span<const uint8_t> bytes) {
  return send(fd, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL) == std::ssize(bytes);
}

class ReceivedFile final : public PassedFile, private env::FdHandler {
 public:
  ReceivedFile(env::PosixReactor& reactor, int fd) : reactor_(reactor), file_(fd) {}
  ~ReceivedFile() override {
    if (on_signal_ != nullptr) reactor_.Unwatch(file_.fd(), this);
  }

  absl::StatusOr<std::unique_ptr<SharedMemory>> Map(uint64_t offset_bytes,
                                                    uint64_t size_bytes) override {
    return MapFile(file_.fd(), offset_bytes, size_bytes);
  }

  // Other kinds of file can block a write, raise SIGPIPE, or be refused by epoll.
  absl::Status UseAsEvent(absl::AnyInvocable<void()> on_signal) override {
    std::error_code error;
    const auto kind =
        std::filesystem::read_symlink(absl::StrCat("/proc/self/fd/", file_.fd()), error);
    if (error) return absl::ErrnoToStatus(error.value(), "cannot read /proc/self/fd");
    if (kind != "anon_inode:[eventfd]" || fcntl(file_.fd(), F_SETFL, O_NONBLOCK) != 0) {
      return absl::InvalidArgumentError("a queue's notifier is not an eventfd");
    }
    on_signal_ = std::move(on_signal);
    // Edge-triggered, so that a kick costs no read.
    if (on_signal_ != nullptr) reactor_.Watch(file_.fd(), EPOLLIN | EPOLLET, this);
    return absl::OkStatus();
  }

  void Signal() override { eventfd_write(file_.fd(), 1); }
  void Send(std::span<const uint8_t> bytes) override { SendWhole(file_.fd(), bytes); }

 private:
  void OnEvents(uint32_t) override { on_signal_(); }

  env::PosixReactor& reactor_;
  env::Descriptor file_;
  absl::AnyInvocable<void()> on_signal_;
};

pid_t PeerProcess(int fd) {
  ucred peer = {};
  socklen_t size = sizeof peer;
  getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size);
  return peer.pid;
}

}  // namespace

Connection::Connection(env::PosixReactor& reactor, env::LogSink& log, Disk& disk, int fd,
                       const std::string& path, absl::AnyInvocable<void()> on_closed)
    : reactor_(reactor),
      log_(log),
      socket_(fd),
      peer_(absl::StrCat("process ", PeerProcess(fd), " at ", path)),
      on_closed_(std::move(on_closed)),
      session_(reactor, disk, *this) {
  reactor_.Watch(fd, EPOLLIN, this);
}

Connection::~Connection() {
  if (!session_.closed()) reactor_.Unwatch(socket_.fd(), this);
}

bool Connection::Send(std::span<const uint8_t> bytes) { return SendWhole(socket_.fd(), bytes); }

void Connection::Warn(std::string_view text) {
  log_.Log(env::LogLevel::kWarning, "vhost", absl::StrCat(peer_, ": ", std::string(text)));
}

void Connection::OnClosed(const absl::Status& reason) {
  if (!reason.ok()) Warn(absl::StrCat("disconnected: ", reason.message()));
  reactor_.Unwatch(socket_.fd(), this);
  socket_.Close();
  on_closed_();
}

// One read a turn: messages are rare, and a flood of them must not delay other guests.
void Connection::OnEvents(uint32_t) {
  const std::span<uint8_t> buffer = session_.receive_buffer();
  iovec data = {buffer.data(), buffer.size()};
  // One more than allowed, so that the session sees the excess.
  alignas(cmsghdr) char control[CMSG_SPACE((kFilesPerMessageMax + 1) * sizeof(int))];
  msghdr message = {};
  message.msg_iov = &data;
  message.msg_iovlen = 1;
  message.msg_control = control;
  message.msg_controllen = sizeof control;
  const ssize_t received = recvmsg(socket_.fd(), &message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
  if (received < 0 && (errno == EAGAIN || errno == EINTR)) return;
  if (received <= 0) return session_.Close(absl::OkStatus());

  PassedFiles files;
  bool over_budget = false;
  const cmsghdr* rights = CMSG_FIRSTHDR(&message);
  if (rights != nullptr && rights->cmsg_type == SCM_RIGHTS) {
    for (size_t at = 0; CMSG_LEN(at) < rights->cmsg_len; at += sizeof(int)) {
      int fd = -1;
      std::memcpy(&fd, CMSG_DATA(rights) + at, sizeof fd);
      files.push_back(std::make_unique<ReceivedFile>(reactor_, fd));
      over_budget |= env::IsReservedDescriptor(fd);
    }
  }
  if (over_budget) return session_.Close(absl::ResourceExhaustedError(env::kOutOfDescriptors));
  session_.OnReceived(static_cast<size_t>(received), std::move(files));
}

}  // namespace storpool::vhost
