#include "lib/csi/linux/linux_host.h"

#include <fcntl.h>
#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <thread>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/check.h"
#include "lib/csi/linux/linux_device.h"
#include "lib/csi/linux/programs.h"
#include "lib/csi/mount_table.h"
#include "lib/env/posix/descriptor.h"
#include "lib/rpc/admin_call.h"
#include "lib/rpc/channel.h"

namespace storpool::csi {
namespace {

namespace fs = std::filesystem;

// The words of mount(8) that are flags to the kernel; all others are the file system's.
struct MountWords {
  unsigned long flags = 0;
  std::vector<std::string> others;
};

MountWords SortOut(const std::vector<std::string>& options) {
  struct Flag {
    unsigned long bit;
    const char *set, *clear;
  };
  static constexpr Flag kFlags[] = {{MS_RDONLY, "ro", "rw"},
                                    {MS_NOSUID, "nosuid", "suid"},
                                    {MS_NODEV, "nodev", "dev"},
                                    {MS_NOEXEC, "noexec", "exec"},
                                    {MS_SYNCHRONOUS, "sync", "async"},
                                    {MS_NOATIME, "noatime", "atime"},
                                    {MS_NODIRATIME, "nodiratime", "diratime"},
                                    {MS_RELATIME, "relatime", "norelatime"},
                                    {MS_STRICTATIME, "strictatime", "nostrictatime"},
                                    {MS_LAZYTIME, "lazytime", "nolazytime"},
                                    {0, "defaults", "_netdev"}};
  MountWords words;
  const std::string all = absl::StrJoin(options, ",");
  for (const absl::string_view word : absl::StrSplit(all, ',', absl::SkipEmpty())) {
    const Flag* flag = std::ranges::find_if(
        kFlags, [&](const Flag& one) { return word == one.set || word == one.clear; });
    if (flag == std::end(kFlags)) {
      words.others.emplace_back(word);
    } else {
      words.flags = word == flag->set ? words.flags | flag->bit : words.flags & ~flag->bit;
    }
  }
  return words;
}

absl::Status MakeFolder(const fs::path& path) {
  std::error_code error;
  fs::create_directories(path, error);
  return error ? HostError(error.value(), "cannot make " + path.string()) : absl::OkStatus();
}

class LinuxHost final : public Host {
 public:
  LinuxHost(const std::string& client_socket, std::string scratch)
      : socket_(client_socket),
        scratch_(std::move(scratch)),
        client_(rpc::MakeChannel("unix:" + client_socket, Duration::Seconds(1))) {}

  absl::StatusOr<LocalStatusAnswer> AskClient() override {
    LocalStatusAnswer answer;
    SP_RETURN_IF_ERROR(Ask("LocalStatus", LocalStatusRequest(), answer, std::chrono::seconds(10)));
    return answer;
  }

  absl::StatusOr<bool> AskIsBlank(const std::string& volume_id) override {
    LocalContentRequest request;
    request.set_global_id(volume_id);
    LocalContentAnswer answer;
    SP_RETURN_IF_ERROR(Ask("LocalContent", request, answer, std::chrono::hours(1)));
    return answer.blank();
  }

  void Pause(Duration time) override {
    std::this_thread::sleep_for(std::chrono::nanoseconds(time.nanos()));
  }

  absl::StatusOr<uint64_t> NumberOf(const LocalDevice& device) override {
    return DeviceNumberAt(device.path());
  }

  absl::StatusOr<std::unique_ptr<HeldDevice>> Hold(uint32_t client,
                                                   const LocalDevice& device) override {
    return HoldDevice(device.path(), DevicePathOf(client, device.global_id()), scratch_);
  }

  absl::Status Forget(uint32_t client, const std::string& volume_id) override {
    return Remove(DevicePathOf(client, volume_id));
  }

  absl::StatusOr<Exit> Run(const std::vector<std::string>& words) override {
    return RunProgram(words);
  }

  absl::StatusOr<std::vector<Mount>> Mounts() override {
    std::ifstream file("/proc/self/mountinfo");
    std::vector<Mount> mounts = ParseMounts({std::istreambuf_iterator<char>(file), {}});
    if (mounts.empty()) return absl::InternalError("cannot read /proc/self/mountinfo");
    // One whose path leads nowhere was unmounted just now, by a call about another volume.
    std::erase_if(mounts, [](Mount& mount) {
      if (!mount.is_raw) return false;
      mount.device_number = DeviceNumberAt(mount.path).value_or(0);
      return mount.device_number == 0;
    });
    return mounts;
  }

  // Its last part is not looked at: that may be a file system that does not answer.
  std::string RealPath(const std::string& path) override {
    fs::path normal = fs::path(path).lexically_normal();
    if (!normal.has_filename()) normal = normal.parent_path();
    std::error_code error;
    const fs::path folder = fs::canonical(normal.parent_path(), error);
    return error ? normal : folder / normal.filename();
  }

  absl::Status MountDevice(const std::string& device, const std::string& path,
                           const std::string& file_system,
                           const std::vector<std::string>& options) override {
    SP_RETURN_IF_ERROR(MakeFolder(path));
    const MountWords words = SortOut(options);
    if (mount(device.c_str(), path.c_str(), file_system.c_str(), words.flags,
              absl::StrJoin(words.others, ",").c_str()) == 0) {
      return absl::OkStatus();
    }
    return HostError(errno, absl::StrCat("cannot mount ", device, " as ", file_system,
                                         "; the kernel log says why"));
  }

  absl::Status Bind(const std::string& from, const std::string& path, bool read_only) override {
    std::error_code none;
    const bool is_raw = fs::is_block_file(from, none);
    SP_RETURN_IF_ERROR(MakeFolder(is_raw ? fs::path(path).parent_path() : fs::path(path)));
    if (is_raw && mknod(path.c_str(), S_IFREG | 0600, 0) != 0 && errno != EEXIST)
      return HostError(errno, "cannot make " + path);
    const env::Descriptor tree(
        open_tree(AT_FDCWD, from.c_str(), OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC));
    mount_attr attributes = {};
    attributes.attr_set = read_only ? MOUNT_ATTR_RDONLY : 0;
    if (tree.fd() >= 0 &&
        mount_setattr(tree.fd(), "", AT_EMPTY_PATH, &attributes, sizeof attributes) == 0 &&
        move_mount(tree.fd(), "", AT_FDCWD, path.c_str(), MOVE_MOUNT_F_EMPTY_PATH) == 0) {
      return absl::OkStatus();
    }
    return HostError(errno, absl::StrCat("cannot bind ", from, " to ", path));
  }

  absl::Status Cover(const std::string& path) override {
    if (mount(kCoverSource, path.c_str(), "tmpfs", MS_RDONLY, "size=4k,mode=555") == 0)
      return absl::OkStatus();
    return HostError(errno, "cannot cover " + path);
  }

  absl::Status Unmount(const std::string& path, bool lazily) override {
    if (umount2(path.c_str(), UMOUNT_NOFOLLOW | (lazily ? MNT_DETACH : 0)) == 0)
      return absl::OkStatus();
    return HostError(errno, "cannot unmount " + path);
  }

  absl::Status Remove(const std::string& path) override {
    std::error_code error;
    fs::remove(path, error);
    return error ? HostError(error.value(), "cannot remove " + path) : absl::OkStatus();
  }

  absl::StatusOr<NodeGetVolumeStatsResponse> UsageOf(const std::string& path) override {
    NodeGetVolumeStatsResponse stats;
    const auto add = [&stats](NodeGetVolumeStatsResponse::Unit unit, uint64_t total, uint64_t free,
                              uint64_t available) {
      NodeGetVolumeStatsResponse::Usage& usage = *stats.add_usage();
      usage.set_unit(unit);
      usage.set_total(static_cast<int64_t>(total));
      usage.set_used(static_cast<int64_t>(total - free));
      usage.set_available(static_cast<int64_t>(available));
    };
    if (std::error_code none; fs::is_block_file(path, none)) {
      const env::Descriptor device(open(path.c_str(), O_RDONLY | O_CLOEXEC));
      const off_t size = device.fd() < 0 ? -1 : lseek(device.fd(), 0, SEEK_END);
      if (size < 0) return HostError(errno, path);
      add(NodeGetVolumeStatsResponse::BYTES, size, size, 0);
      return stats;
    }
    struct statvfs found;
    if (statvfs(path.c_str(), &found) != 0) return HostError(errno, path);
    add(NodeGetVolumeStatsResponse::BYTES, found.f_blocks * found.f_frsize,
        found.f_bfree * found.f_frsize, found.f_bavail * found.f_frsize);
    add(NodeGetVolumeStatsResponse::INODES, found.f_files, found.f_ffree, found.f_favail);
    return stats;
  }

 private:
  absl::Status Ask(const std::string& method, const google::protobuf::Message& request,
                   google::protobuf::Message& answer, std::chrono::seconds limit) {
    // A client that is started again is back in a moment.
    client_->WaitForConnected(std::chrono::system_clock::now() + std::chrono::seconds(3));
    grpc::ClientContext context;
    context.set_deadline(std::chrono::system_clock::now() + limit);
    const grpc::Status status =
        rpc::CallMethod(*client_, context, "/storpool.Local/" + method, request, answer);
    if (status.ok()) return absl::OkStatus();
    return absl::UnavailableError(
        absl::StrCat("storpool_client must run on this machine with --socket=", socket_,
                     ", and answer: ", status.error_message()));
  }

  const std::string socket_;
  const std::string scratch_;
  const std::shared_ptr<grpc::Channel> client_;
};

}  // namespace

std::unique_ptr<Host> MakeLinuxHost(const std::string& client_socket, const std::string& scratch) {
  return std::make_unique<LinuxHost>(client_socket, scratch);
}

}  // namespace storpool::csi
