#include "lib/embed/node_server.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstring>
#include <mutex>
#include <thread>

#include "lib/chunkstore/chunk_store.h"
#include "lib/embed/disks/disk_init.h"
#include "lib/env/posix/disk_file.h"
#include "lib/env/posix/posix_clock.h"
#include "lib/env/posix/posix_entropy.h"

namespace storpool::embed {
namespace {

TEST(CheckListen, TakesWhatOthersCanBeTold) {
  for (const char* address : {"127.0.0.1:0", "10.0.0.2:7481", "localhost:7481", "[fe80::1]:7481"}) {
    EXPECT_TRUE(CheckListen(address).ok()) << address;
  }
}

TEST(CheckListen, RefusesAnAddressThatIsEveryMachines) {
  for (const char* address : {"0.0.0.0:7481", "[::]:7481", "[0:0::0]:0", ":7481"}) {
    const absl::Status status = CheckListen(address);
    EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument) << address;
    EXPECT_NE(status.message().find(address), absl::string_view::npos) << status;
    EXPECT_NE(status.message().find("--listen="), absl::string_view::npos) << status;
  }
  EXPECT_FALSE(CheckListen("nowhere").ok());
}

TEST(NodeServer, DoesNotStartWhereNobodyFindsIt) {
  NodeServerOptions options;
  options.listen = "0.0.0.0:0";
  EXPECT_EQ(NodeServer::Start(options).status().code(), absl::StatusCode::kInvalidArgument);
}

TEST(NodeServer, RefusesLessMemoryThanAStoreNeeds) {
  NodeServerOptions options;
  EXPECT_EQ(options.disk_memory_bytes, chunkstore::kBudgetBytesDefault);
  options.disk_memory_bytes = chunkstore::kBudgetBytesMin - (1 << 20);
  EXPECT_EQ(NodeServer::Start(options).status(),
            absl::InvalidArgumentError("63 MiB of memory are too little for a disk: --disk_memory "
                                       "must be at least 64 MiB"));
}

class KeptLog : public env::LogSink {
 public:
  bool Enabled(env::LogLevel) const override { return true; }
  void Log(env::LogLevel, std::string_view, std::string_view text) override {
    const std::lock_guard<std::mutex> lock(mutex_);
    text_.append(text).append("\n");
  }
  std::string text() const {
    const std::lock_guard<std::mutex> lock(mutex_);
    return text_;
  }

 private:
  mutable std::mutex mutex_;
  std::string text_;
};

void MakeDisk(const std::string& path, DiskId disk = DiskId(7)) {
  unlink(path.c_str());
  env::PosixEntropy entropy;
  const auto made = InitDisk({.path = path,
                              .disk = disk,
                              .cluster = {1},
                              .size_bytes = uint64_t{256} << 20,
                              .sparse = true},
                             entropy);
  ASSERT_TRUE(made.ok()) << made.status();
}

TEST(NodeServer, WaitsForADiskThatIsBusyForAMoment) {
  const std::string path = testing::TempDir() + "/busy";
  ASSERT_NO_FATAL_FAILURE(MakeDisk(path));
  KeptLog log;
  NodeServerOptions options;
  options.cluster.uuid = {1};
  options.metadata = {"unix:" + testing::TempDir() + "/nobody"};
  options.log = &log;
  options.disks = {path};
  const std::jthread holder([fd = env::OpenDisk(path, {}).value().fd] {
    usleep(500'000);
    close(fd);
  });
  EXPECT_EQ(NodeServer::Start(options).status(), absl::OkStatus());
}

TEST(NodeServer, StartsWithoutADriveThatIsGone) {
  const std::string here = testing::TempDir() + "/here", gone = testing::TempDir() + "/gone";
  ASSERT_NO_FATAL_FAILURE(MakeDisk(here));
  KeptLog log;
  NodeServerOptions options;
  options.cluster.uuid = {1};
  options.metadata = {"127.0.0.1:1"};  // nobody
  options.log = &log;
  options.disks = {gone, here};
  {
    const auto node = NodeServer::Start(options);
    ASSERT_TRUE(node.ok()) << node.status();
    EXPECT_NE(log.text().find(gone + ": No such file"), std::string::npos) << log.text();
  }
  options.disks = {here, here};
  const auto twice = NodeServer::Start(options);
  EXPECT_NE(twice.status().message().find("name it once"), absl::string_view::npos)
      << twice.status();
  options.disks = {gone};
  const auto none = NodeServer::Start(options);
  EXPECT_NE(none.status().message().find(gone), absl::string_view::npos) << none.status();
}

bool Says(const KeptLog& log, const std::string& text) {
  for (int look = 0; look < 3000; ++look, usleep(10'000)) {
    if (log.text().find(text) != std::string::npos) return true;
  }
  return false;
}

// A lease on a file keeps others waiting in open(2) until it is given up.
TEST(NodeServer, ADriveThatHangsWhenItIsOpenedKeepsNobodyWaitingAndJoinsLater) {
  const std::string here = testing::TempDir() + "/prompt", hangs = testing::TempDir() + "/hangs";
  ASSERT_NO_FATAL_FAILURE(MakeDisk(here));
  ASSERT_NO_FATAL_FAILURE(MakeDisk(hangs, DiskId(8)));
  std::signal(SIGIO, SIG_IGN);
  for (const bool is_given_up : {false, true}) {
    const int lease = open(hangs.c_str(), O_RDONLY | O_CLOEXEC);
    ASSERT_EQ(fcntl(lease, F_SETLEASE, F_WRLCK), 0) << std::strerror(errno);
    KeptLog log;
    NodeServerOptions options;
    options.cluster.uuid = {1};
    options.metadata = {"127.0.0.1:1"};  // nobody
    options.log = &log;
    options.disks = {hangs, here};
    const auto node = NodeServer::Start(options);
    ASSERT_TRUE(node.ok()) << node.status();
    EXPECT_TRUE(Says(log, "with 1 disks")) << log.text();
    if (is_given_up) {
      EXPECT_TRUE(Says(log, hangs + ": it does not answer while")) << log.text();
    }
    close(lease);
    EXPECT_TRUE(Says(log, hangs + (is_given_up ? " answers again" : " is open: it serves")))
        << log.text();
  }
}

// The log and the node's leases go by the same word.
TEST(NodeServer, ConfirmsReadsOnAVirtualMachineUnlessItIsNeverPaused) {
  const std::string disk = testing::TempDir() + "/confirms";
  ASSERT_NO_FATAL_FAILURE(MakeDisk(disk));
  for (const bool never_paused : {false, true}) {
    KeptLog log;
    NodeServerOptions options;
    options.cluster.uuid = {1};
    options.metadata = {"127.0.0.1:1"};  // nobody
    options.log = &log;
    options.disks = {disk};
    options.never_paused = never_paused;
    const auto node = NodeServer::Start(options);
    ASSERT_TRUE(node.ok()) << node.status();
    const bool confirms = log.text().find("each read is confirmed") != std::string::npos;
    EXPECT_EQ(confirms, !never_paused && env::PosixClock::MayStandStill()) << log.text();
  }
}

}  // namespace
}  // namespace storpool::embed
