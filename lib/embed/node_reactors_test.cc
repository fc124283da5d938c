// Nodes with several reactors, on real threads, sockets and files.
#include <gtest/gtest.h>
#include <sys/socket.h>

#include <atomic>
#include <chrono>
#include <filesystem>
#include <functional>
#include <map>
#include <thread>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/base/reactor_address.h"
#include "lib/embed/client_server.h"
#include "lib/embed/disks/disk_init.h"
#include "lib/embed/drive_assignment.h"
#include "lib/embed/metadata_server.h"
#include "lib/embed/metadata_store.h"
#include "lib/embed/node_server.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/socket_address.h"

namespace storpool::embed {
namespace {

// The reactor of each drive, one digit for each.
std::string Dealt(DriveAssignment assignment, int drives) {
  std::string reactors;
  for (int i = 0; i < drives; ++i) {
    absl::StrAppend(&reactors, assignment.Assign(absl::StrCat(i), absl::StrCat(i), true));
  }
  return reactors;
}

TEST(DriveAssignmentTest, FollowsDrivesAndCores) {
  EXPECT_EQ(Dealt({0, 3}, 4), "0000");
  EXPECT_EQ(Dealt({0, 8}, 12), "001122330123");
  EXPECT_EQ(Dealt({0, 128}, 18), "001122334455667701");
  EXPECT_EQ(Dealt({0, 128, 1 << 30}, 6), "001101");
  EXPECT_EQ(Dealt({3, 1}, 5), "01201");
}

TEST(DriveAssignmentTest, ADriveKeepsItsReactor) {
  DriveAssignment assignment(4, 1);
  EXPECT_EQ(assignment.Assign("a", "a", false), 0u);
  EXPECT_EQ(assignment.Assign("b", "b", false), 0u);
  EXPECT_EQ(assignment.Assign("b", "b", true), 0u);
  EXPECT_EQ(assignment.Assign("link", "c", true), 1u);
  EXPECT_EQ(assignment.Assign("c@0+1T", "c", true), 1u);
  EXPECT_EQ(assignment.Assign("link", "d", true), 1u);
}

TEST(ReactorAddressTest, OnlyAValidSuffixNamesAReactor) {
  EXPECT_EQ(ReactorAddress::Parse("[::1]:7#15").node, "[::1]:7");
  EXPECT_EQ(ReactorAddress::Parse("[::1]:7#15").reactor, 15u);
  for (const char* text : {"", "a:7", "a:7#", "a:7#0", "a:7#16", "a:7#1x", "unix:/a#1"}) {
    EXPECT_EQ(ReactorAddress::Parse(text).node, text);
  }
}

class NodeReactorsTest : public testing::Test {
 protected:
  using Reactors = std::map<uint32_t, uint32_t>;  // of the disks that are up
  static constexpr uint64_t kChunks = 24;

  void SetUp() override {
    folder_ = testing::TempDir() + testing::UnitTest::GetInstance()->current_test_info()->name();
    std::filesystem::create_directories(folder_ + "/watched");
    metadata_options_.folder = folder_ + "/metadata";
    metadata_options_.listen = "127.0.0.1:0";
    metadata_options_.log = options_.log = log_.get();
    options_.cluster = InitMetadata(metadata_options_.folder, "test.a", entropy_).value();
    metadata_ = MetadataServer::Start(metadata_options_).value();
    metadata_options_.listen = metadata_->address();
    options_.metadata = {metadata_->address()};
    options_.reactors = 3;
    options_.encryption = "strict";
  }
  std::string MakeDisk(uint16_t id, const std::string& name = "disk") {
    DiskInitOptions disk;
    disk.path = absl::StrCat(folder_, "/", name, id);
    disk.disk = DiskId(id);
    disk.cluster = options_.cluster.uuid;
    disk.size_bytes = 256 << 20;
    disk.sparse = true;
    EXPECT_EQ(InitDisk(disk, entropy_).status(), absl::OkStatus());
    return disk.path;
  }
  absl::Status Start(uint16_t id, const std::vector<std::string>& disks) {
    nodes_.erase(id);
    options_.id = NodeId(id);
    options_.disks = disks;
    auto node = NodeServer::Start(options_);
    if (!node.ok()) return node.status();
    nodes_[id] = *std::move(node);
    return absl::OkStatus();
  }
  static bool Eventually(const std::function<bool()>& holds) {
    for (int tries = 0; tries < 6000; ++tries) {
      if (holds()) return true;
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    return false;
  }
  void AwaitDisks(const Reactors& wanted) {
    Reactors found;
    Eventually([&] {
      found.clear();
      const auto list = metadata_->Call<DiskListAnswer>(DiskListRequest()).value();
      for (const DiskInfo& info : list.disks()) {
        if (info.disk().state() == Disk::UP) found[info.disk().id()] = info.disk().reactor();
      }
      return found == wanted;
    });
    EXPECT_EQ(found, wanted);
  }
  ClientServer::Volume MakeVolume(uint32_t disks, uint32_t copies) {
    PlacementGroupUpdateRequest group;
    group.set_name("default");
    for (uint32_t disk = 1; disk <= disks; ++disk) group.add_add_disks(disk);
    EXPECT_EQ(metadata_->Call<ChangeAnswer>(group).status(), absl::OkStatus());
    TemplateCreateRequest kind;
    kind.set_name("t");
    kind.set_replication(copies);
    kind.set_size_bytes(kChunks * kChunkBytes);
    EXPECT_EQ(metadata_->Call<ChangeAnswer>(kind).status(), absl::OkStatus());
    VolumeCreateRequest create;
    create.set_name("v");
    create.set_template_name("t");
    EXPECT_EQ(metadata_->Call<VolumeCreateAnswer>(create).status(), absl::OkStatus());
    ClientServerOptions client;
    client.id = ClientId(1);
    client.cluster = options_.cluster;
    client.metadata = options_.metadata;
    client.encryption = options_.encryption;
    client.log = log_.get();
    client_ = ClientServer::Start(client).value();
    EXPECT_EQ(client_->AwaitRegistered(Duration::Seconds(60)), absl::OkStatus());
    AttachRequest attach;
    attach.set_volume("v");
    attach.set_client(1);
    EXPECT_EQ(metadata_->Call<AttachAnswer>(attach).status(), absl::OkStatus());
    return client_->Open("v").value();
  }
  // Checks and increments one block of each chunk.
  static void Increment(ClientServer::Volume& volume, uint8_t from) {
    for (uint64_t chunk = 0; chunk < kChunks; ++chunk) {
      std::vector<uint8_t> block(kBlockBytes);
      EXPECT_EQ(volume.Read(chunk * kChunkBytes, block), absl::OkStatus());
      EXPECT_EQ(block, std::vector<uint8_t>(kBlockBytes, from));
      block.assign(kBlockBytes, static_cast<uint8_t>(from + 1));
      EXPECT_EQ(volume.Write(chunk * kChunkBytes, block), absl::OkStatus());
    }
  }
  absl::Status AddDisk(const std::string& path) {
    DiskAddRequest add;
    add.set_node(1);
    add.set_path(path);
    return metadata_->Call<DiskAddAnswer>(add).status();
  }

  env::PosixEntropy entropy_;
  const std::unique_ptr<env::LogSink> log_ = env::FileLog::ToStderr(env::LogLevel::kError);
  std::string folder_;
  MetadataServerOptions metadata_options_;
  std::unique_ptr<MetadataServer> metadata_;
  NodeServerOptions options_;
  std::map<uint16_t, std::unique_ptr<NodeServer>> nodes_;
  std::unique_ptr<ClientServer> client_;
};

TEST_F(NodeReactorsTest, TheCountChangesUnderLoad) {
  const std::vector<std::string> disks = {MakeDisk(1), MakeDisk(2), MakeDisk(3)};
  ASSERT_EQ(Start(1, disks), absl::OkStatus());
  ASSERT_EQ(Start(2, {MakeDisk(4), MakeDisk(5)}), absl::OkStatus());
  AwaitDisks({{1, 0}, {2, 1}, {3, 2}, {4, 0}, {5, 1}});
  ClientServer::Volume volume = MakeVolume(5, 2);
  std::atomic<uint32_t> rounds = 0;
  const std::jthread load([&](const std::stop_token& stop) {
    while (!stop.stop_requested()) Increment(volume, static_cast<uint8_t>(rounds++));
  });
  for (const uint32_t count : {1u, 2u}) {
    options_.reactors = count;
    ASSERT_EQ(Start(1, disks), absl::OkStatus());
    AwaitDisks({{1, 0}, {2, 1 % count}, {3, 0}, {4, 0}, {5, 1}});
    EXPECT_EQ(nodes_[1]->Figures().disks_size(), 3);
    EXPECT_TRUE(
        Eventually([&] { return metadata_->Call<StatusAnswer>(StatusRequest())->healthy(); }));
    EXPECT_TRUE(Eventually([&, goal = rounds + 2] { return rounds >= goal; }));
  }
}

TEST_F(NodeReactorsTest, QueriesCoverAllReactorsAndAStartNeedsNoMetadata) {
  const std::vector<std::string> disks = {MakeDisk(1), MakeDisk(2), MakeDisk(3)};
  ASSERT_EQ(Start(1, disks), absl::OkStatus());
  AwaitDisks({{1, 0}, {2, 1}, {3, 2}});
  ClientServer::Volume volume = MakeVolume(3, 1);
  Increment(volume, 0);
  EXPECT_EQ(metadata_->Call<SpaceListAnswer>(SpaceListRequest()).value().all(0).stored_bytes(),
            kChunks * kBlockBytes);
  SnapshotCreateRequest snapshot;
  snapshot.add_volumes()->set_volume("v");
  snapshot.mutable_volumes(0)->set_name("s");
  ASSERT_EQ(metadata_->Call<SnapshotCreateAnswer>(snapshot).status(), absl::OkStatus());
  SnapshotChangesRequest changes;
  changes.set_snapshot("s");
  uint64_t ranges = 0;
  while (changes.offset_bytes() < kChunks * kChunkBytes) {
    const auto page = metadata_->Call<SnapshotChangesAnswer>(changes).value();
    ranges += page.ranges_size();
    changes.set_offset_bytes(page.next_offset_bytes());
  }
  EXPECT_EQ(ranges, kChunks);

  metadata_.reset();
  ASSERT_EQ(Start(1, {disks[2], disks[0], disks[1]}), absl::OkStatus());
  metadata_ = MetadataServer::Start(metadata_options_).value();
  AwaitDisks({{1, 1}, {2, 2}, {3, 0}});
  Increment(volume, 1);
}

TEST_F(NodeReactorsTest, DrivesComeAndGoOnAnyReactor) {
  options_.disk_folder = folder_ + "/watched";
  ASSERT_EQ(Start(1, {}), absl::OkStatus());
  ASSERT_TRUE(metadata_->WaitForServices({.nodes = 1, .clients = 0}).ok());
  ASSERT_EQ(AddDisk(MakeDisk(1)), absl::OkStatus());
  ASSERT_EQ(AddDisk(MakeDisk(2)), absl::OkStatus());
  const std::string twin = MakeDisk(2, "twin");
  EXPECT_TRUE(absl::StrContains(AddDisk(twin).message(), "it is disk 2, and so is"));
  AwaitDisks({{1, 0}, {2, 1}});
  DiskRemoveRequest remove;
  remove.set_disk(2);
  ASSERT_EQ(metadata_->Call<ChangeAnswer>(remove).status(), absl::OkStatus());
  ASSERT_EQ(AddDisk(twin), absl::OkStatus());
  MakeDisk(3, "watched/");
  const std::string last = MakeDisk(4, "watched/");
  AwaitDisks({{1, 0}, {2, 2}, {3, 0}, {4, 1}});
  std::filesystem::remove(last);
  AwaitDisks({{1, 0}, {2, 2}, {3, 0}});
  ASSERT_EQ(Start(1, {}), absl::OkStatus());
  AwaitDisks({{1, 1}, {2, 2}, {3, 0}});
}

TEST_F(NodeReactorsTest, AStartFailsAsWithOneReactor) {
  const std::string disk = MakeDisk(1), absent = folder_ + "/absent";
  EXPECT_TRUE(absl::StrContains(Start(1, {disk, MakeDisk(1, "twin")}).message(), "is a copy"));
  EXPECT_TRUE(absl::StrContains(Start(1, {absent, absent + "2"}).message(), absent));
  AwaitDisks({});
  ASSERT_EQ(Start(1, {absent, disk}), absl::OkStatus());
  options_.listen = nodes_[1]->address();
  EXPECT_TRUE(absl::StrContains(Start(2, {MakeDisk(2), MakeDisk(3)}).message(), "already in use"));
  options_.reactors = kNodeReactorsMax + 1;
  EXPECT_TRUE(absl::IsInvalidArgument(Start(2, {})));
  AwaitDisks({{1, 1}});
}

TEST_F(NodeReactorsTest, AConnectionForNoReactorIsClosed) {
  ASSERT_EQ(Start(1, {}), absl::OkStatus());
  const auto address = env::SocketAddress::Parse(nodes_[1]->address()).value();
  for (const std::string_view first : {"\x83", "\xff", ""}) {
    const env::Descriptor peer(socket(AF_INET, SOCK_STREAM, 0));
    ASSERT_EQ(connect(peer.fd(), address.raw(), address.size_bytes), 0);
    ASSERT_EQ(send(peer.fd(), first.data(), first.size(), 0), std::ssize(first));
    char byte = 0;
    EXPECT_EQ(recv(peer.fd(), &byte, 1, 0), 0);
  }
}

}  // namespace
}  // namespace storpool::embed
