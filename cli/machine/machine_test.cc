// Advice and shares, for machines that are made up in a folder.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "absl/strings/str_cat.h"
#include "cli/machine/doctor.h"
#include "cli/machine/shares.h"

namespace storpool::cli {
namespace {

using testing::HasSubstr;

constexpr uint64_t kGib = 1u << 30;
const std::string kCpu = "sys/devices/system/cpu/";

// Four cores of two threads and 32 GiB, with nothing to be said about them.
class MachineTest : public testing::Test {
 protected:
  MachineTest() {
    std::filesystem::remove_all(machine.root());
    Put(kCpu + "online", "0-7");
    for (int i = 0; i < 8; ++i)
      Put(absl::StrCat(kCpu, "cpu", i, "/topology/thread_siblings_list"),
          absl::StrCat(i % 4, ",", i % 4 + 4));
    Put(kCpu + "cpu0/cpuidle/state1/latency", "2");
    Put(kCpu + "cpu0/cpufreq/scaling_governor", "performance");
    Put("proc/meminfo", "MemTotal:  33554432 kB\nMemAvailable:  9000000 kB");
    Put("proc/interrupts",
        "  CPU0 CPU1 CPU2\n 24: 50000 70000 0 PCI-MSI eth0\nLOC: 9999999 0 0 timer");
    Put("proc/sys/net/ipv4/ip_local_port_range", "32768\t60999");
    Put("drive/queue/write_cache", "write through");
    around.drives = {{101, "drive"}};
    around.daemons = {{"metadata", "10.0.0.1:7480", true, true},
                      {"node 2", "10.0.0.2:7481", false, false, 1,
                       PathProbe{.error = "", .tries = 20, .round_trip_us = 100}},
                      {"node 3", "10.0.0.3:7481", false, false, 0,
                       PathProbe{.error = "", .tries = 20, .round_trip_us = 300}}};
  }
  void Put(const std::string& path, const std::string& text) {
    std::filesystem::create_directories((machine.root() / path).parent_path());
    std::ofstream(machine.root() / path) << text << "\n";
  }
  // Exactly one piece of advice has come since the last call.
  void ExpectNew(const std::string& topic, const std::string& part) {
    const std::vector<Advice> all = Examine(machine, around);
    EXPECT_EQ(all.size(), ++count) << part;
    EXPECT_TRUE(std::ranges::any_of(all, [&](const Advice& advice) {
      return advice.topic == topic && advice.text.find(part) != std::string::npos &&
             !advice.remedy.empty();
    })) << part;
  }

  const Machine machine{testing::TempDir() + "/machine"};
  Surroundings around;
  size_t count = 0;
};

TEST_F(MachineTest, NothingIsSaidOfAGoodMachineOrOfOneThatSaysNothing) {
  EXPECT_TRUE(Examine(machine, around).empty());
  EXPECT_TRUE(Examine(Machine(machine.root() / "none"), around).empty());
}

TEST_F(MachineTest, AnOldOpensslIsNamedOnlyOnAProcessorThatANewOneWouldUseBetter) {
  around.openssl_version = {3, 0};
  around.encrypts = true;
  Put("proc/cpuinfo", "flags\t: aes avx2 vaes vpclmulqdq");
  EXPECT_TRUE(Examine(machine, around).empty());
  Put("proc/cpuinfo", "flags\t: aes avx512f avx512dq avx512bw avx512vl vaes vpclmulqdq\nbugs\t:");
  ExpectNew("encryption", "OpenSSL 3.0 does not use");
  around.encrypts = false;
  EXPECT_TRUE(Examine(machine, around).empty());
  around.encrypts = true;
  around.openssl_version = {3, 5};
  EXPECT_TRUE(Examine(machine, around).empty());
}

TEST_F(MachineTest, ClocksAndNetwork) {
  around.clock_is_kept = false;
  ExpectNew("clocks", "is not synchronised");
  Put("sys/devices/system/clocksource/clocksource0/current_clocksource", "hpet");
  ExpectNew("clocks", "hpet");
  around.daemons[1].clock_ahead_seconds = -90;
  ExpectNew("clocks", "node 2 is 1 min 30 s behind");
  around.daemons[1].path = PathProbe{.error = "", .tries = 20, .lost = 2, .round_trip_us = 100};
  ExpectNew("network", "2 of 20");
  around.daemons[2].path = PathProbe{.error = "", .tries = 20, .round_trip_us = 900};
  ExpectNew("network", "takes 900 us");
  around.bad_links = {"nodes 1 and 2"};
  ExpectNew("network", "nodes 1 and 2");
  Put("sys/class/net/eth0/statistics/rx_packets", "200000");
  Put("sys/class/net/eth0/statistics/rx_errors", "300");
  ExpectNew("network", "eth0 has had 300");
  around.daemons[0].address = "10.0.0.1:40000";
  ExpectNew("ports", "port 40000");
  Put("proc/sys/net/ipv4/ip_local_reserved_ports", "39000-40000");
  EXPECT_EQ(Examine(machine, around).size(), count - 1);
}

TEST_F(MachineTest, RoundTripsAboveTheLimitsOfSites) {
  around.daemons[2].is_in_other_site = true;
  const auto set_round_trip = [](auto& daemon, int us) {
    auto& path = daemon.path;
    if (path) path->round_trip_us = us;
  };
  set_round_trip(around.daemons[2], 4000);
  EXPECT_TRUE(Examine(machine, around).empty());
  around.daemons.pop_back();  // A pair has no nearer host to compare with.
  set_round_trip(around.daemons[1], 5500);
  ExpectNew("network", "takes 5.5 ms, above the limit of 5 ms");
  around.daemons.push_back({.name = "witness w",
                            .address = "10.0.0.9:7480",
                            .path = PathProbe{.error = "", .round_trip_us = 48'000},
                            .is_witness_link = true});
  EXPECT_EQ(Examine(machine, around).size(), count);
  set_round_trip(around.daemons.back(), 60'000);
  ExpectNew("network", "above the limit of 50 ms");
}

TEST_F(MachineTest, ProcessorsDrivesAndMemory) {
  Put(kCpu + "cpu3/cpuidle/state3/latency", "133");
  Put(kCpu + "cpu3/cpuidle/state3/name", "C6");
  ExpectNew("C-states", "C6, and take 133 us");
  Put(kCpu + "cpu3/cpufreq/scaling_governor", "ondemand");
  ExpectNew("C-states", "ondemand");
  Put("drive/device/scsi_disk/0:0:0:0/cache_type", "write back");
  ExpectNew("drive caches", "LOSES");
  Put("other/queue/write_cache", "write back");
  Put("other/part/partition", "1");
  around.drives.push_back({102, "other/part"});
  ExpectNew("drive caches", "disk 102 has a volatile cache: that is safe");
  Put("proc/interrupts", "  CPU0 CPU1 CPU2\n 24: 900000 70000 0 PCI-MSI eth0");
  ExpectNew("interrupts", "92 %");
  around.memory_needed_bytes = 40 * kGib;
  ExpectNew("memory", "may use 40 GiB");
  Put("proc/meminfo", "MemTotal: 33554432 kB\nMemAvailable: 1024 kB");
  ExpectNew("memory", "only 1 MiB");
  Put("proc/meminfo", "MemTotal: 33554432 kB\nSwapTotal: 1048576 kB");
  ExpectNew("memory", "1 GiB are swapped");
}

TEST_F(MachineTest, AShareHasWholeCoresByCpusetOrByAffinity) {
  const ShareWish wish{.memory_bytes = 4 * kGib};
  const MachineShare one = *PlanShare(machine, wish);
  EXPECT_THAT(one.files.at(kShareFiles[2]),
              HasSubstr("Slice=storpool.slice\nCPUAffinity=2-3,6-7\n"));
  EXPECT_THAT(one.files.at(kShareFiles[9]), HasSubstr("CPUAffinity=0-1,4-5\n"));
  ASSERT_TRUE(WriteShare(machine, one.files).ok());
  Put("sys/fs/cgroup/cgroup.controllers", "cpuset memory");
  ASSERT_TRUE(WriteShare(machine, PlanShare(machine, wish)->files).ok());
  EXPECT_THAT(machine.Text(kShareFiles[0]), HasSubstr("AllowedCPUs=2-3,6-7\n"));
  EXPECT_THAT(machine.Text(kShareFiles[5]),
              HasSubstr(absl::StrCat("AllowedCPUs=0-1,4-5\nMemoryMax=", 26 * kGib)));
  EXPECT_EQ(machine.Text(kShareFiles[9]), "");
}

TEST_F(MachineTest, OnlyADedicatedMachineGivesAll) {
  EXPECT_FALSE(PlanShare(machine, {.cores = 4}).ok());
  EXPECT_FALSE(PlanShare(machine, {.memory_bytes = 31 * kGib}).ok());
  const MachineShare all = *PlanShare(machine, {.is_converged = false});
  EXPECT_EQ(FormatCpus(all.ours), "0-7");
  EXPECT_EQ(all.memory_bytes, 30 * kGib);
  EXPECT_EQ(all.files.size(), 5u);
}

}  // namespace
}  // namespace storpool::cli
