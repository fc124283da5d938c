#include "lib/frontends/kernel/linux/linux_ublk.h"

#include <fcntl.h>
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
#include "lib/env/posix/io_ring.h"
#include "lib/frontends/kernel/linux/privileges.h"
#include "lib/frontends/kernel/linux/sysfs.h"

namespace storpool::kernel {
namespace {

namespace fs = std::filesystem;

constexpr char kControl[] = "/dev/ublk-control";
constexpr char kCharacter[] = "/sys/class/ublk-char";
constexpr uint32_t kAnyNumber = UINT32_MAX;
// How often the kernel looks whether the process that has a request still lives.
constexpr char kLookAtServerMs[] = "1000";
// So long the kernel may take to let go of a process that has died.
constexpr std::chrono::milliseconds kRecoveryPatience(10'000);
constexpr std::chrono::milliseconds kRecoveryLookEvery(10);

std::string UblkNodeOf(uint32_t number) { return absl::StrCat("ublkb", number); }

struct Call {
  uint32_t operation = 0;
  uint32_t number = 0;
  void* body = nullptr;
  uint16_t body_bytes = 0;
  uint64_t value = 0;
};

// 0, or an errno.
int Do(const Call& call) {
  const env::Descriptor control(open(kControl, O_RDWR | O_CLOEXEC));
  if (control.fd() < 0) return errno;
  const auto ring = env::IoRing::Open(1);
  if (!ring.ok()) return EPERM;
  UblkControl command = {};
  command.dev_id = call.number;
  command.queue_id = UINT16_MAX;  // the device, no queue of it
  command.len = call.body_bytes;
  command.addr = reinterpret_cast<uint64_t>(call.body);
  command.data[0] = call.value;
  (*ring)->Queue(control.fd(), call.operation, command, 0);
  env::IoRing::Answer answer;
  do {
    (*ring)->Enter(1);
  } while (!(*ring)->Take(answer));
  return answer.result < 0 ? -answer.result : 0;
}

absl::Status Done(int error, std::string_view what, uint32_t number) {
  if (error == 0) return absl::OkStatus();
  return absl::ErrnoToStatus(error,
                             absl::StrCat("/dev/", UblkNodeOf(number), " ", std::string(what)));
}

uint64_t SizeOf(const std::string& node) {
  std::string line;
  std::getline(std::ifstream(kBlock + node + "/size"), line);
  uint64_t sectors = 0;
  return absl::SimpleAtoi(line, &sectors) ? sectors * kSectorBytes : 0;
}

bool IsReadOnly(const std::string& node) {
  std::string line;
  std::getline(std::ifstream(kBlock + node + "/ro"), line);
  return line == "1";
}

// FNV-1a: the kernel keeps it over releases of this program.
uint32_t HashOf(std::string_view text) {
  uint32_t hash = 2166136261;
  for (const char c : text) hash = (hash ^ static_cast<uint8_t>(c)) * 16777619;
  return hash;
}

ublk_params ParamsFor(const DeviceOrder& order) {
  ublk_params params = {};
  params.len = sizeof params;
  params.types = UBLK_PARAM_TYPE_BASIC | UBLK_PARAM_TYPE_DISCARD;
  // No volatile cache: a write that is answered is durable.
  params.basic.attrs = order.read_only ? UBLK_ATTR_READ_ONLY : 0;
  params.basic.logical_bs_shift = 9;
  params.basic.physical_bs_shift = 12;
  params.basic.io_min_shift = 12;
  params.basic.io_opt_shift = 17;
  params.basic.max_sectors = kUblkRequestBytesMax / kSectorBytes;
  params.basic.dev_sectors = order.size_bytes / kSectorBytes;
  params.discard.discard_granularity = kBlockBytes;
  params.discard.max_discard_sectors = 1 << 21;
  params.discard.max_write_zeroes_sectors = 1 << 21;
  params.discard.max_discard_segments = 1;
  return params;
}

}  // namespace

absl::StatusOr<std::unique_ptr<LinuxUblk>> LinuxUblk::Open(std::string owner) {
  SP_RETURN_IF_ERROR(PrepareToServeDevices());
  SP_RETURN_IF_ERROR(env::IoRing::Open(1).status());
  uint64_t features = 0;
  const int error =
      Do({.operation = kUblkGetFeatures, .body = &features, .body_bytes = sizeof features});
  if (error == ENOENT) {
    return absl::NotFoundError(
        "the kernel has no ublk driver here; load it by 'modprobe ublk_drv' (Linux 6.5 or later), "
        "then start this client again");
  }
  if (error != 0) return absl::ErrnoToStatus(error, kControl);
  constexpr uint64_t kNeeded = UBLK_F_USER_RECOVERY | UBLK_F_USER_RECOVERY_REISSUE | kUblkUserCopy;
  if ((features & kNeeded) != kNeeded) {
    return absl::UnimplementedError(
        "the kernel's ublk driver is too old: Linux 6.5 or later is required");
  }
  return std::unique_ptr<LinuxUblk>(new LinuxUblk(std::move(owner), features));
}

uint64_t LinuxUblk::MarkOf(const std::string& global_id) const {
  return uint64_t{HashOf(owner_)} << 32 | HashOf(global_id);
}

std::map<std::string, LinuxUblk::Device> LinuxUblk::Find() {
  std::map<std::string, Device> found;
  std::error_code none;
  for (const auto& entry : fs::directory_iterator(kCharacter, none)) {
    const std::string name = entry.path().filename().string();
    uint32_t number = 0;
    if (!name.starts_with("ublkc") || !absl::SimpleAtoi(name.substr(5), &number)) continue;
    ublksrv_ctrl_dev_info info = {};
    if (Do({kUblkGetInfo, number, &info, sizeof info}) != 0) continue;
    if (info.ublksrv_flags >> 32 != HashOf(owner_)) continue;
    const std::string node = UblkNodeOf(number);
    const std::string global_id = links_.GlobalIdOf(node);
    if (info.state == UBLK_S_DEV_DEAD) {
      Remove(number).IgnoreError();  // it is in nobody's way
    } else if (info.ublksrv_flags == MarkOf(global_id)) {
      found[global_id] = {.number = number,
                          .state = {.file_name = links_.FileNameOf(node),
                                    .position = links_.PositionOf(node),
                                    .size_bytes = SizeOf(node),
                                    .read_only = IsReadOnly(node),
                                    .served = false,
                                    .first_generation = links_.FirstGenerationOf(node)}};
    }
  }
  return found;
}

absl::StatusOr<uint32_t> LinuxUblk::Add(const DeviceOrder& order) {
  ublksrv_ctrl_dev_info info = {};
  info.nr_hw_queues = 1;
  info.queue_depth = kUblkDepth;
  info.max_io_buf_bytes = kUblkRequestBytesMax;
  info.dev_id = kAnyNumber;
  info.flags = UBLK_F_USER_RECOVERY | UBLK_F_USER_RECOVERY_REISSUE | kUblkUserCopy;
  info.ublksrv_flags = MarkOf(order.global_id);
  const int error = Do({kUblkAdd, kAnyNumber, &info, sizeof info});
  if (error != 0) return absl::ErrnoToStatus(error, "the kernel cannot create a ublk device");
  ublk_params params = ParamsFor(order);
  absl::Status status = Done(Do({kUblkSetParams, info.dev_id, &params, sizeof params}),
                             "rejects its parameters", info.dev_id);
  // udev looks as soon as the device is there.
  if (status.ok()) status = links_.Announce(UblkNodeOf(info.dev_id), order);
  if (status.ok()) return info.dev_id;
  Remove(info.dev_id).IgnoreError();  // the first error says more
  return status;
}

absl::Status LinuxUblk::Start(uint32_t number) {
  SP_RETURN_IF_ERROR(Done(
      Do({.operation = kUblkStart, .number = number, .value = static_cast<uint64_t>(getpid())}),
      "cannot be started", number));
  std::ofstream(kBlock + UblkNodeOf(number) + "/queue/io_timeout") << kLookAtServerMs;
  return absl::OkStatus();
}

absl::Status LinuxUblk::CheckIsOurs(uint32_t number, const std::string& global_id) const {
  ublksrv_ctrl_dev_info info = {};
  const int error = Do({kUblkGetInfo, number, &info, sizeof info});
  if (error == 0 && info.ublksrv_flags == MarkOf(global_id) && info.state != UBLK_S_DEV_DEAD) {
    return absl::OkStatus();
  }
  if (error != 0 && error != ENODEV) return Done(error, "cannot be queried", number);
  return absl::NotFoundError(absl::StrCat("/dev/", UblkNodeOf(number), " was ended"));
}

absl::Status LinuxUblk::BeginRecovery(uint32_t number, const std::string& global_id) {
  SP_RETURN_IF_ERROR(CheckIsOurs(number, global_id));
  const auto end = std::chrono::steady_clock::now() + kRecoveryPatience;
  int error = EBUSY;
  while (error == EBUSY && std::chrono::steady_clock::now() < end) {
    error = Do({.operation = kUblkStartRecovery, .number = number});
    if (error == EBUSY) std::this_thread::sleep_for(kRecoveryLookEvery);
  }
  // Invalid: one before us died between this step and the next, which is taken now.
  return error == EINVAL ? absl::OkStatus() : Done(error, "cannot be served again", number);
}

absl::Status LinuxUblk::EndRecovery(uint32_t number) {
  return Done(Do({.operation = kUblkEndRecovery,
                  .number = number,
                  .value = static_cast<uint64_t>(getpid())}),
              "cannot be served again", number);
}

absl::Status LinuxUblk::Resize(uint32_t number, const DeviceOrder& order) {
  if (!resizes()) {
    return absl::UnimplementedError(
        absl::StrCat("/dev/", UblkNodeOf(number), " keeps its size of ", SizeOf(UblkNodeOf(number)),
                     " bytes: ublk resizes devices from Linux 6.16 on. Reattach the volume; with "
                     "--devices=nbd devices grow online"));
  }
  return Done(Do({.operation = kUblkUpdateSize,
                  .number = number,
                  .value = order.size_bytes / kSectorBytes}),
              "cannot be resized", number);
}

absl::Status LinuxUblk::Rename(uint32_t number, const DeviceOrder& order) {
  return links_.Name(UblkNodeOf(number), order);
}

absl::Status LinuxUblk::Stop(uint32_t number, const std::string& global_id, bool force) {
  SP_RETURN_IF_ERROR(CheckIsOurs(number, global_id));
  if (!force) SP_RETURN_IF_ERROR(Flush(number));
  return Done(Do({.operation = kUblkStop, .number = number}), "cannot be ended", number);
}

// What the kernel still has in memory would be lost with the device.
absl::Status LinuxUblk::Flush(uint32_t number) const {
  const std::string path = absl::StrCat("/dev/", UblkNodeOf(number));
  const env::Descriptor device(open(path.c_str(), O_RDONLY | O_EXCL | O_CLOEXEC));
  if (device.fd() < 0 && errno == EBUSY) {
    return absl::FailedPreconditionError(absl::StrCat(path, " is mounted, or open"));
  }
  if (device.fd() < 0 || fsync(device.fd()) != 0) return absl::ErrnoToStatus(errno, path);
  return absl::OkStatus();
}

absl::Status LinuxUblk::Remove(uint32_t number) {
  links_.Forget(UblkNodeOf(number));  // the next device of this number may be anybody's
  return Done(Do({.operation = kUblkDelete, .number = number}), "cannot be removed", number);
}

}  // namespace storpool::kernel
