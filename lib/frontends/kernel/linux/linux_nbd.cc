#include "lib/frontends/kernel/linux/linux_nbd.h"

#include <fcntl.h>
#include <linux/nbd-netlink.h>
#include <linux/nbd.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <system_error>
#include <thread>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/env/posix/descriptor.h"
#include "lib/frontends/kernel/choice.h"
#include "lib/frontends/kernel/linux/privileges.h"
#include "lib/frontends/kernel/linux/sysfs.h"
#include "lib/frontends/nbd/constants.h"

namespace storpool::kernel {
namespace {

namespace fs = std::filesystem;

constexpr char kLock[] = "/run/storpool/devices.lock";
constexpr uint32_t kNumberMax = 32767;  // with 16 partitions each
// So long requests wait for a client daemon that is away; then they fail.
constexpr uint64_t kAwaySeconds = 86'400;
// How often the kernel looks whether the connection of a request still lives. Only after that it is
// sent again on the next one. Storage that answers late is no reason to end a connection: that
// takes NBD_ATTR_TIMEOUT, which is never given.
constexpr char kLookEveryMs[] = "1000";
// Programs that look at each new device, such as udev's, hold it for a moment.
constexpr std::chrono::milliseconds kClosePatience(1000);
constexpr std::chrono::milliseconds kCloseLookEvery(20);

std::string NbdNodeOf(uint32_t number) { return absl::StrCat("nbd", number); }

std::string LineOf(const std::string& path) {
  std::string line;
  std::getline(std::ifstream(path), line);
  return line;
}

bool IsConnected(const std::string& node) {
  std::error_code error;
  return fs::exists(kBlock + node + "/pid", error);
}

void AddSocket(env::NetlinkRequest& request, int socket) {
  const size_t list = request.Begin(NBD_ATTR_SOCKETS);
  const size_t item = request.Begin(NBD_SOCK_ITEM);
  request.Add(NBD_SOCK_FD, static_cast<uint32_t>(socket));
  request.End(item);
  request.End(list);
}

}  // namespace

absl::StatusOr<std::unique_ptr<LinuxNbd>> LinuxNbd::Open(std::string owner) {
  const absl::StatusOr<uint16_t> family = FindFamily(NBD_GENL_FAMILY_NAME);
  SP_RETURN_IF_ERROR(CheckNbd(family.ok()));
  SP_RETURN_IF_ERROR(PrepareToServeDevices());
  return std::unique_ptr<LinuxNbd>(new LinuxNbd(std::move(owner), *family));
}

std::map<std::string, NbdKernel::Device> LinuxNbd::Find() {
  std::map<std::string, Device> found;
  std::error_code none;
  for (const auto& entry : fs::directory_iterator(kBlock, none)) {
    const std::string node = entry.path().filename().string();
    uint32_t number = 0;
    if (!node.starts_with("nbd") || !absl::SimpleAtoi(node.substr(3), &number)) continue;
    const std::string backend = LineOf(entry.path() / "backend");
    if (!backend.starts_with(owner_)) continue;
    const std::string global_id = backend.substr(owner_.size());
    // One that was ended while somebody has it open keeps its text until that is closed.
    if (!SetEndsWhenClosed(number, global_id, false).ok()) continue;
    uint64_t sectors = 0;
    if (!absl::SimpleAtoi(LineOf(entry.path() / "size"), &sectors)) continue;
    found[global_id] = {.number = number,
                        .state = {.file_name = links_.FileNameOf(node),
                                  .position = links_.PositionOf(node),
                                  .size_bytes = sectors * kSectorBytes,
                                  .read_only = LineOf(entry.path() / "ro") == "1",
                                  .served = false,
                                  .first_generation = links_.FirstGenerationOf(node)}};
  }
  return found;
}

// The number is chosen here, since udev must know the device before it is one.
absl::StatusOr<uint32_t> LinuxNbd::Connect(const DeviceOrder& order, int socket) {
  std::error_code ignored;
  fs::create_directories(fs::path(kLock).parent_path(), ignored);
  const env::Descriptor lock(open(kLock, O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (lock.fd() < 0 || flock(lock.fd(), LOCK_EX) != 0) return absl::ErrnoToStatus(errno, kLock);
  for (uint32_t number = 0; number <= kNumberMax; ++number) {
    const std::string node = NbdNodeOf(number);
    if (IsConnected(node)) continue;
    SP_RETURN_IF_ERROR(links_.Announce(node, order));
    const absl::Status status = ConnectNumber(number, order, socket);
    if (status.ok()) {
      std::ofstream(kBlock + node + "/queue/io_timeout") << kLookEveryMs;
      return number;
    }
    links_.Forget(node);
    if (!absl::IsFailedPrecondition(status)) return status;  // else somebody has the node open
  }
  return absl::ResourceExhaustedError("all nbd devices of this machine are in use");
}

absl::Status LinuxNbd::ConnectNumber(uint32_t number, const DeviceOrder& order, int socket) const {
  // No word of flushes: a write that is answered is durable.
  const uint64_t flags =
      nbd::kHasFlags | (order.read_only ? nbd::kReadOnly : nbd::kSendTrim | nbd::kSendWriteZeroes);
  env::NetlinkRequest request = RequestAbout(NBD_CMD_CONNECT, number, order.global_id);
  request.Add(NBD_ATTR_SIZE_BYTES, order.size_bytes);
  request.Add(NBD_ATTR_BLOCK_SIZE_BYTES, uint64_t{kSectorBytes});
  request.Add(NBD_ATTR_SERVER_FLAGS, flags);
  request.Add(NBD_ATTR_DEAD_CONN_TIMEOUT, kAwaySeconds);
  AddSocket(request, socket);
  return Call(request, absl::StrCat("cannot make /dev/", NbdNodeOf(number)));
}

env::NetlinkRequest LinuxNbd::RequestAbout(uint8_t command, uint32_t number,
                                           const std::string& global_id) const {
  env::NetlinkRequest request = RequestTo(family_, command);
  request.Add(NBD_ATTR_INDEX, number);
  request.Add(NBD_ATTR_BACKEND_IDENTIFIER, owner_ + global_id);
  return request;
}

// The kernel has the same word for a device that was ended, and for one that is another's by now.
absl::Status LinuxNbd::CallAbout(uint32_t number, const env::NetlinkRequest& request,
                                 const std::string& failure) const {
  const absl::Status status = Call(request, absl::StrCat("/dev/", NbdNodeOf(number), " ", failure));
  return absl::IsInvalidArgument(status) ? Gone(number) : status;
}

// Its names go, too: the next device of this number may be anybody's.
absl::Status LinuxNbd::Gone(uint32_t number) const {
  if (!IsConnected(NbdNodeOf(number))) links_.Forget(NbdNodeOf(number));
  return absl::NotFoundError(absl::StrCat("/dev/", NbdNodeOf(number), " was ended"));
}

// Without a size: the kernel knows it, and would take an old one, too.
absl::Status LinuxNbd::Reconnect(uint32_t number, const DeviceOrder& order, int socket) {
  env::NetlinkRequest request = RequestAbout(NBD_CMD_RECONFIGURE, number, order.global_id);
  AddSocket(request, socket);
  return CallAbout(number, request, "cannot be served again");
}

absl::Status LinuxNbd::Resize(uint32_t number, const DeviceOrder& order) {
  env::NetlinkRequest request = RequestAbout(NBD_CMD_RECONFIGURE, number, order.global_id);
  request.Add(NBD_ATTR_SIZE_BYTES, order.size_bytes);
  return CallAbout(number, request, "cannot be resized");
}

absl::Status LinuxNbd::Rename(uint32_t number, const DeviceOrder& order) {
  return links_.Name(NbdNodeOf(number), order);
}

absl::Status LinuxNbd::End(uint32_t number, const std::string& global_id, bool force) {
  // To disconnect, the kernel compares no backend text.
  if (LineOf(kBlock + NbdNodeOf(number) + "/backend") != owner_ + global_id) return Gone(number);
  SP_RETURN_IF_ERROR(force ? Call(RequestAbout(NBD_CMD_DISCONNECT, number, global_id),
                                  absl::StrCat("cannot end /dev/", NbdNodeOf(number)))
                           : EndUnlessOpen(number, global_id));
  links_.Forget(NbdNodeOf(number));
  return absl::OkStatus();
}

// The kernel tells who mounts a device, but not who merely reads or writes it. So it is left to the
// kernel: the device ends when the last one closes it, and if that were not we, it does not.
absl::Status LinuxNbd::EndUnlessOpen(uint32_t number, const std::string& global_id) const {
  const std::string node = NbdNodeOf(number);
  const auto in_use = [&] {
    return absl::FailedPreconditionError(absl::StrCat("/dev/", node, " is mounted, or open"));
  };
  env::Descriptor device(open(("/dev/" + node).c_str(), O_RDONLY | O_EXCL | O_CLOEXEC));
  if (device.fd() < 0) {
    return errno == EBUSY ? in_use() : absl::ErrnoToStatus(errno, "/dev/" + node);
  }
  SP_RETURN_IF_ERROR(SetEndsWhenClosed(number, global_id, true));
  device.Close();
  const auto end = std::chrono::steady_clock::now() + kClosePatience;
  while (IsConnected(node)) {
    if (std::chrono::steady_clock::now() >= end) {
      const absl::Status kept = SetEndsWhenClosed(number, global_id, false);
      return absl::IsNotFound(kept) ? absl::OkStatus() : in_use();
    }
    std::this_thread::sleep_for(kCloseLookEvery);
  }
  return absl::OkStatus();
}

absl::Status LinuxNbd::SetEndsWhenClosed(uint32_t number, const std::string& global_id,
                                         bool ends) const {
  env::NetlinkRequest request = RequestAbout(NBD_CMD_RECONFIGURE, number, global_id);
  request.Add(NBD_ATTR_CLIENT_FLAGS, ends ? uint64_t{NBD_CFLAG_DISCONNECT_ON_CLOSE} : 0);
  return CallAbout(number, request, "cannot be told when to end");
}

}  // namespace storpool::kernel
