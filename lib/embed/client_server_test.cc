// Clients with leased ids or several reactors, against real metadata and a real node.
#include "lib/embed/client_server.h"

#include <gtest/gtest.h>
#include <sys/socket.h>

#include <atomic>
#include <cstring>
#include <memory>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "lib/embed/client_reactors.h"
#include "lib/embed/disks/disk_init.h"
#include "lib/embed/metadata_server.h"
#include "lib/embed/metadata_store.h"
#include "lib/embed/node_server.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/socket_address.h"
#include "lib/frontends/nbd/testing/test_client.h"

namespace storpool::embed {
namespace {

class OneNodeTest : public testing::Test {
 protected:
  void SetUp() override {
    static int clusters = 0;
    const std::string prefix = testing::TempDir() + "/" + std::to_string(++clusters);
    MetadataServerOptions options;
    options.folder = prefix + ".metadata";
    options.listen = "127.0.0.1:0";
    options.log = node_options_.log = log_.get();
    node_options_.cluster = InitMetadata(options.folder, "test.a", entropy_).value();
    metadata_ = MetadataServer::Start(options).value();
    DiskInitOptions disk;
    disk.path = prefix + ".disk";
    disk.disk = DiskId(1);
    disk.cluster = node_options_.cluster.uuid;
    disk.size_bytes = 256 << 20;
    disk.sparse = true;
    ASSERT_TRUE(InitDisk(disk, entropy_).ok());
    node_options_.metadata = {metadata_->address()};
    node_options_.disks = {disk.path};
    RestartNode();
    PlacementGroupUpdateRequest group;
    group.set_name("default");
    group.add_add_disks(1);
    ASSERT_TRUE(metadata_->Call<ChangeAnswer>(group).ok());
    TemplateCreateRequest single;
    single.set_name("t");
    single.set_replication(1);
    single.set_size_bytes(1 << 20);
    ASSERT_TRUE(metadata_->Call<ChangeAnswer>(single).ok());
  }
  void RestartNode() {
    node_.reset();
    node_ = NodeServer::Start(node_options_).value();
    ASSERT_TRUE(metadata_->WaitForServices({.nodes = 1, .clients = 0}).ok());
  }
  std::unique_ptr<ClientServer> Connect() {
    ClientServerOptions options;
    options.leased = true;
    return Connect(options);
  }
  std::unique_ptr<ClientServer> Connect(ClientServerOptions options) {
    options.cluster = node_options_.cluster;
    options.metadata = node_options_.metadata;
    options.log = log_.get();
    std::unique_ptr<ClientServer> client = ClientServer::Start(options).value();
    EXPECT_TRUE(client->AwaitRegistered(Duration::Seconds(60)).ok());
    return client;
  }
  void Create(const std::string& name) {
    VolumeCreateRequest create;
    create.set_name(name);
    create.set_template_name("t");
    ASSERT_TRUE(metadata_->Call<VolumeCreateAnswer>(create).ok());
  }
  absl::StatusOr<ClientServer::Volume> OpenLocked(ClientServer& client, const std::string& name) {
    AttachRequest attach;
    attach.set_volume(name);
    attach.set_client(client.id().value());
    attach.set_lease(client.lease());
    attach.set_write_lock(true);
    const absl::Status attached = metadata_->Call<AttachAnswer>(attach).status();
    if (!attached.ok()) return attached;
    return client.Open(name);
  }

  env::PosixEntropy entropy_;
  const std::unique_ptr<env::LogSink> log_ = env::FileLog::ToStderr(env::LogLevel::kWarning);
  std::unique_ptr<MetadataServer> metadata_;
  NodeServerOptions node_options_;
  std::unique_ptr<NodeServer> node_;
};

using LeasedClientTest = OneNodeTest;

TEST_F(LeasedClientTest, TheNextHolderOfAnIdUsesOldAndNewVolumes) {
  Create("old");
  std::unique_ptr<ClientServer> first = Connect(), second = Connect();
  const ClientId id = first->id();
  EXPECT_NE(second->id(), id);
  const std::vector<uint8_t> written(4096, 7);
  ASSERT_TRUE(OpenLocked(*first, "old").value().Write(0, written).ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(OpenLocked(*second, "old").status()));
  first.reset();
  // The destructor's own wait is short.
  while (metadata_->Call<ClientStatusAnswer>(ClientStatusRequest()).value().clients_size() > 1) {
    std::this_thread::yield();
  }
  RestartNode();
  const std::unique_ptr<ClientServer> third = Connect();
  EXPECT_EQ(third->id(), id);
  std::vector<uint8_t> read(4096);
  EXPECT_TRUE(OpenLocked(*third, "old").value().Read(0, read).ok());
  EXPECT_EQ(read, written);
  Create("new");
  EXPECT_TRUE(OpenLocked(*third, "new").value().Write(0, written).ok());
}

TEST(ClientServerTest, ALeaseExcludesAConfiguredId) {
  ClientServerOptions options;
  options.leased = true;
  options.id = ClientId(1);
  EXPECT_TRUE(absl::IsInvalidArgument(ClientServer::Start(options).status()));
}

TEST(ClientServerTest, ReactorsFollowTheCoresOnlyOnRequest) {
  ClientServerOptions options;
  EXPECT_EQ(CountClientReactors(options, 64).value(), 1u);
  options.reactors = 0;
  EXPECT_EQ(CountClientReactors(options, 1).value(), 1u);
  EXPECT_EQ(CountClientReactors(options, 5).value(), 2u);
  EXPECT_EQ(CountClientReactors(options, 64).value(), 4u);
  options.iscsi = {"127.0.0.1:0"};
  EXPECT_EQ(CountClientReactors(options, 64).value(), 1u);
  options.reactors = 2;
  EXPECT_TRUE(absl::IsInvalidArgument(CountClientReactors(options, 64).status()));
}

// Three volumes on three threads. The first sector of each holds a counter.
class ClientReactorsTest : public OneNodeTest {
 protected:
  void SetUp() override {
    OneNodeTest::SetUp();
    RestartClient();
    std::set<std::thread::id> threads;
    for (const std::string& name : names_) {
      Create(name);
      std::jthread waiter([&] { threads.insert(AwaitThreadOf(name)); });
      Attach(name, READ_WRITE);
    }
    ASSERT_EQ(threads.size(), 3u);
  }
  void RestartClient() {
    client_.reset();
    ClientServerOptions options;
    options.id = ClientId(1);
    options.reactors = 3;
    client_ = Connect(options);
  }
  std::thread::id AwaitThreadOf(const std::string& name) {
    std::thread::id thread;
    const auto note = [&](const ClientServer::Device&) { thread = std::this_thread::get_id(); };
    EXPECT_EQ(client_->AwaitDevice(name, Duration::Seconds(60), note), absl::OkStatus());
    return thread;
  }
  void Attach(const std::string& name, Rights rights) {
    AttachRequest attach;
    attach.set_volume(name);
    attach.set_client(1);
    attach.set_rights(rights);
    EXPECT_EQ(metadata_->Call<AttachAnswer>(attach).status(), absl::OkStatus());
  }
  absl::Status Write(const std::string& name, uint64_t counter) {
    std::vector<uint8_t> sector(512);
    std::memcpy(sector.data(), &counter, sizeof counter);
    absl::StatusOr<ClientServer::Volume> volume = client_->Open(name);
    return volume.ok() ? volume->Write(0, sector) : volume.status();
  }
  uint64_t Read(const std::string& name) {
    std::vector<uint8_t> sector(512);
    EXPECT_EQ(client_->Open(name).value().Read(0, sector), absl::OkStatus());
    uint64_t counter = 0;
    std::memcpy(&counter, sector.data(), sizeof counter);
    return counter;
  }
  std::unique_ptr<env::Descriptor> SendToNbd(const std::string& bytes) {
    const auto address = env::SocketAddress::Parse(client_->nbd_address()).value();
    auto peer = std::make_unique<env::Descriptor>(socket(AF_INET, SOCK_STREAM, 0));
    EXPECT_EQ(connect(peer->fd(), address.raw(), address.size_bytes), 0);
    EXPECT_EQ(send(peer->fd(), bytes.data(), bytes.size(), 0), std::ssize(bytes));
    return peer;
  }
  // Client flags, and options that take the connection to each reactor so many times.
  std::string Tour(int rounds) const {
    std::string bytes = nbd::Big(uint32_t{nbd::kFlagFixedNewstyle});
    for (int i = 0; i < 3 * rounds; ++i) {
      bytes += nbd::OptionBytes(nbd::Option::kInfo, nbd::GoData(names_[i % 3]));
    }
    return bytes;
  }
  static std::string ReceiveAll(const env::Descriptor& peer) {
    std::string all;
    char piece[4096];
    for (ssize_t size; (size = recv(peer.fd(), piece, sizeof piece, 0)) > 0;) {
      all.append(piece, size);
    }
    return all;
  }

  const std::vector<std::string> names_ = {"a", "b", "c"};
  std::unique_ptr<ClientServer> client_;
};

TEST_F(ClientReactorsTest, AGroupSnapshotKeepsTheOrderOfDependentWrites) {
  std::atomic<uint64_t> counter = 1;
  const std::jthread writer([&](const std::stop_token& stop) {
    for (; !stop.stop_requested(); ++counter) {
      for (const std::string& name : names_) EXPECT_EQ(Write(name, counter), absl::OkStatus());
    }
  });
  for (char round = '0'; round < '5'; ++round) {
    const uint64_t before = counter;
    while (counter == before) std::this_thread::yield();
    SnapshotCreateRequest request;
    request.set_group(true);
    for (const std::string& name : names_) {
      auto& one = *request.add_volumes();
      one.set_volume(name);
      one.set_name(name + round);
    }
    ASSERT_EQ(metadata_->Call<SnapshotCreateAnswer>(request).status(), absl::OkStatus());
    std::vector<uint64_t> seen;
    for (const std::string& name : names_) {
      Attach(name + round, READ_ONLY);
      seen.push_back(Read(name + round));
    }
    EXPECT_TRUE(seen[0] >= seen[1] && seen[1] >= seen[2] && seen[2] + 1 >= seen[0] &&
                seen[2] >= before)
        << testing::PrintToString(seen);
  }
  EXPECT_EQ(client_->Figures().volumes_size(), 18);
}

TEST_F(ClientReactorsTest, AForcedDetachEndsOneVolumeAndARestartKeepsTheOthers) {
  std::jthread writer([&] {
    while (Write("a", 1).ok()) continue;
  });
  DetachRequest detach;
  detach.set_volume("a");
  detach.set_client(1);
  detach.set_force(true);
  EXPECT_EQ(metadata_->Call<ChangeAnswer>(detach).status(), absl::OkStatus());
  writer.join();
  RestartNode();
  EXPECT_EQ(Write("b", 2), absl::OkStatus());
  EXPECT_EQ(Write("c", 3), absl::OkStatus());
  RestartClient();
  EXPECT_NE(AwaitThreadOf("b"), AwaitThreadOf("c"));
  EXPECT_EQ(Read("b"), 2u);
  EXPECT_EQ(Read("c"), 3u);
}

TEST_F(ClientReactorsTest, PipelinedNbdInputMovesWithItsConnection) {
  for (const std::string& name : names_) {
    ASSERT_EQ(Write(name, name[0]), absl::OkStatus());
    const auto peer = SendToNbd(Tour(2) + nbd::OptionBytes(nbd::Option::kExportName, name) +
                                nbd::RequestBytes(nbd::Command::kRead, 1, 0, 512) +
                                nbd::RequestBytes(nbd::Command::kDisconnect, 2, 0, 0));
    EXPECT_TRUE(ReceiveAll(*peer).ends_with(name + std::string(511, '\0'))) << name;
  }
}

TEST_F(ClientReactorsTest, StoppingClosesConnectionsThatAreBetweenReactors) {
  std::vector<std::unique_ptr<env::Descriptor>> peers;
  while (peers.size() < 20) peers.push_back(SendToNbd(Tour(20)));
  client_.reset();
  for (const auto& peer : peers) ReceiveAll(*peer);  // Returns only once it is closed.
}

}  // namespace
}  // namespace storpool::embed
