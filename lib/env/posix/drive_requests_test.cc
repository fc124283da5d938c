#include "lib/env/posix/drive_requests.h"

#include <gtest/gtest.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "lib/env/posix/descriptor.h"

namespace storpool::env {
namespace {

namespace fs = std::filesystem;

// A sysfs with three drives, and a smartctl that says what it was asked.
class DriveRequestsTest : public testing::Test {
 protected:
  DriveRequestsTest() {
    for (const char* lamp : {kScsiLamp, kNvmeLamp}) Put(lamp, "0");
    Put("vda/serial", "");
    Put("bin/smartctl", "#!/bin/sh\necho \"$@\"; exit 4\n");
    fs::permissions(root_ / "bin/smartctl", fs::perms::owner_all);
    setenv("PATH", (root_ / "bin").c_str(), 1);
  }
  ~DriveRequestsTest() override { fs::remove_all(root_); }

  void Put(const std::string& name, const std::string& content) {
    fs::create_directories((root_ / name).parent_path());
    std::ofstream(root_ / name) << content;
  }
  int FirstOf(const std::string& name) { return std::ifstream(root_ / name).get(); }
  // Through a socket, as a node asks.
  absl::StatusOr<std::string> Ask(const std::string& request) {
    const Descriptor listener(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    const sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = "drives.sock"};
    fs::current_path(root_);
    fs::remove(address.sun_path);
    EXPECT_EQ(bind(listener.fd(), reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
    EXPECT_EQ(listen(listener.fd(), 1), 0);
    DriveRequest asked(request, address.sun_path);
    Descriptor connection(accept4(listener.fd(), nullptr, nullptr, SOCK_CLOEXEC));
    ServeDriveConnection(connection.fd(), connection.fd(), root_);
    connection.Close();
    return asked.Take();
  }

  static constexpr const char* kScsiLamp = "sda/device/enclosure_device:Slot 03/locate";
  static constexpr const char* kNvmeLamp =
      "nvme0n1/device/device/leds/0000:02:05.0:enclosure:locate/brightness";
  const fs::path root_ = fs::path(testing::TempDir()) / "drive_requests";
};

TEST_F(DriveRequestsTest, HealthIsWhatSmartctlPrintsHoweverItEnds) {
  EXPECT_EQ(Ask("health sda").value_or(""),
            "--json=c --info --health --attributes --nocheck=standby --log=error /dev/sda\n");
  fs::remove(root_ / "bin/smartctl");
  EXPECT_EQ(Ask("health sda").status(), absl::NotFoundError("smartctl is not installed"));
}

TEST_F(DriveRequestsTest, LampsAreLitWhereThereAreSome) {
  EXPECT_TRUE(Ask("locate sda").ok());
  EXPECT_EQ(FirstOf(kScsiLamp), '1');
  EXPECT_EQ(FirstOf(kNvmeLamp), '0');
  EXPECT_TRUE(Ask("locate nvme0n1\n").ok());
  EXPECT_TRUE(Ask("locate_off sda").ok());
  EXPECT_EQ(FirstOf(kScsiLamp), '0');
  EXPECT_EQ(FirstOf(kNvmeLamp), '1');
  EXPECT_TRUE(absl::IsUnimplemented(Ask("locate vda").status()));
}

TEST_F(DriveRequestsTest, NothingButAVerbAndADriveIsTaken) {
  for (const char* request : {"", "health", "health sdz", "health .", "health vda/../sda",
                              "health sda --test=long", "locate sd*", "erase sda"}) {
    EXPECT_FALSE(Ask(request).ok()) << request;
  }
  EXPECT_EQ(FirstOf(kScsiLamp), '0');
}

}  // namespace
}  // namespace storpool::env
