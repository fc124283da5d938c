#include <unistd.h>

#include <cstdlib>
#include <iostream>
#include <numeric>

#include "lib/base/check.h"
#include "lib/env/checked_device.h"
#include "lib/env/checked_stream.h"
#include "lib/env/conformance/world.h"
#include "lib/env/encrypted_device.h"
#include "lib/env/memory/manual_reactor.h"
#include "lib/env/memory/memory_device.h"
#include "lib/env/memory/memory_network.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/nvme/nvme_device.h"
#include "lib/env/nvme/testing/fake_channel.h"
#include "lib/env/nvme/testing/one_io.h"
#include "lib/env/posix/disk_file.h"
#include "lib/env/posix/posix_device.h"
#include "lib/env/posix/posix_network.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/env/tls/xts_cipher.h"

namespace storpool::env {
namespace {

class MemoryWorld : public World {
 public:
  Reactor& reactor() override { return reactor_; }
  bool RunUntil(const std::function<bool()>& done) override {
    for (int turn = 0; turn < 1'000'000; ++turn) {
      if (done()) return true;
      if (reactor_.RunTurn()) continue;
      if (reactor_.next_timer() == Instant::Max()) return false;
      reactor_.AdvanceTo(reactor_.next_timer());
    }
    return false;
  }
  void RunFor(Duration time) override { reactor_.AdvanceBy(time); }
  std::unique_ptr<Device> OpenDevice() override {
    return std::make_unique<CheckedDevice>(std::make_unique<MemoryDevice>(reactor_, &disk_));
  }
  Network& network() override { return checked_; }
  std::string listen_address() override { return "a:0"; }

 private:
  ManualReactor reactor_;
  MemoryDisk disk_{DeviceInfo{.size_bytes = kDiskBytes, .can_discard = true}};
  MemoryNetwork hub_;
  std::unique_ptr<Network> network_ = hub_.Attach(reactor_, "a");
  CheckedNetwork checked_{*network_};
};

class PosixWorld : public World {
 public:
  PosixWorld(bool unix_sockets, PosixDevice::FlushBy flush_by, bool uses_io_uring = false)
      : unix_sockets_(unix_sockets) {
    device_options_.uses_io_uring = uses_io_uring;
    device_options_.flush_by = flush_by;
    device_options_.disk.discard_file = !unix_sockets;
    // On a real file system where there is one: O_DIRECT and flushes as in production.
    std::string pattern = testing::TempDir() + "/world.XXXXXX";
    SP_CHECK(mkdtemp(pattern.data()) != nullptr);
    folder_ = pattern;
    // The path of a socket must be short.
    std::string short_pattern = "/tmp/world.XXXXXX";
    SP_CHECK(mkdtemp(short_pattern.data()) != nullptr);
    socket_folder_ = short_pattern;
  }
  ~PosixWorld() override {
    unlink(disk_path().c_str());
    rmdir(folder_.c_str());
    rmdir(socket_folder_.c_str());
  }
  Reactor& reactor() override { return reactor_; }
  bool RunUntil(const std::function<bool()>& done) override {
    return reactor_.RunUntil(done, Duration::Seconds(10));
  }
  void RunFor(Duration time) override {
    reactor_.RunUntil([] { return false; }, time);
  }
  std::unique_ptr<Device> OpenDevice() override { return OpenFile(kDiskBytes); }
  std::unique_ptr<Device> OpenFile(uint64_t size_bytes) {
    if (access(disk_path().c_str(), F_OK) != 0) {
      SP_CHECK(CreateDiskFile(disk_path(), size_bytes, /*sparse=*/false).ok());
    }
    auto device = PosixDevice::Open(reactor_, disk_path(), device_options_);
    SP_CHECK(device.ok());
    return std::make_unique<CheckedDevice>(*std::move(device));
  }
  Network& network() override { return checked_; }
  std::string listen_address() override {
    return unix_sockets_ ? "unix:" + socket_folder_ + "/socket" : "127.0.0.1:0";
  }

 protected:
  PosixReactor reactor_;

 private:
  std::string disk_path() const { return folder_ + "/disk"; }

  const bool unix_sockets_;
  PosixDevice::Options device_options_;
  std::string folder_;
  std::string socket_folder_;
  PosixNetwork network_{reactor_};
  CheckedNetwork checked_{network_};
};

// A drive in memory; or the disk `place`, which is overwritten.
class NvmeWorld : public PosixWorld {
 public:
  explicit NvmeWorld(std::string place) : PosixWorld(false, {}), place_(std::move(place)) {
    nvme::OneIo zeroes(DeviceIo::Op::kWrite, 0, kDiskBytes);
    SP_CHECK(zeroes.Run(reactor_, *Open()).ok());
  }
  std::unique_ptr<Device> OpenDevice() override { return std::make_unique<CheckedDevice>(Open()); }

 private:
  std::unique_ptr<Device> Open() {
    if (!place_.empty()) return nvme::OpenAnyDevice(reactor_, place_).value();
    nvme::NvmeDevice::Options options;
    options.identity.info = {.size_bytes = kDiskBytes, .can_discard = true};
    options.identity.transfer_bytes_max = nvme::kSlotBytes;
    return std::make_unique<nvme::NvmeDevice>(reactor_, options,
                                              std::make_unique<nvme::FakeChannel>(drive_));
  }

  const std::string place_;
  nvme::FakeDrive drive_ = {std::vector<uint8_t>(kDiskBytes)};
};

class EncryptedWorld : public PosixWorld {
 public:
  EncryptedWorld() : PosixWorld(false, PosixDevice::FlushBy::kDsyncWrite) {
    nvme::OneIo zeroes(DeviceIo::Op::kWrite, 0, kDiskBytes);
    SP_CHECK(zeroes.Run(reactor_, *Open()).ok());
  }
  std::unique_ptr<Device> OpenDevice() override { return std::make_unique<CheckedDevice>(Open()); }

 private:
  std::unique_ptr<Device> Open() {
    file_ = nullptr;
    file_ = OpenFile(kKeyAreaBytes + kDiskBytes);
    XtsKey key;
    std::iota(key.begin(), key.end(), 0);
    return std::make_unique<EncryptedDevice>(*file_, MakeXtsCipher(key), reactor_.pool());
  }

  std::unique_ptr<Device> file_;
};

}  // namespace

std::vector<WorldKind> AllDeviceWorlds() {
  if (const char* place = std::getenv("OVERWRITE_DISK")) {
    return {{"Named", [place] { return std::make_unique<NvmeWorld>(place); }}};
  }
  using FlushBy = PosixDevice::FlushBy;
  std::vector<WorldKind> worlds = AllWorlds();
  worlds.push_back({"Nvme", [] { return std::make_unique<NvmeWorld>(""); }});
  worlds.push_back({"Encrypted", [] { return std::make_unique<EncryptedWorld>(); }});
  if (const absl::Status ring = IoRing::Open(1).status(); !ring.ok()) {
    std::cerr << "The worlds of io_uring are left out: " << ring << "\n";
    return worlds;
  }
  worlds.push_back(
      {"IoUring", [] { return std::make_unique<PosixWorld>(false, FlushBy::kDsyncWrite, true); }});
  worlds.push_back(
      {"IoUringFdsync", [] { return std::make_unique<PosixWorld>(true, FlushBy::kFdsync, true); }});
  return worlds;
}

std::vector<WorldKind> AllWorlds() {
  using FlushBy = PosixDevice::FlushBy;
  return {
      {"Memory", [] { return std::make_unique<MemoryWorld>(); }},
      {"PosixTcp", [] { return std::make_unique<PosixWorld>(false, FlushBy::kDsyncWrite); }},
      {"PosixUnix", [] { return std::make_unique<PosixWorld>(true, FlushBy::kFdsync); }},
  };
}

}  // namespace storpool::env
