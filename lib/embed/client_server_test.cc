// Clients with leased ids, against real metadata and a real node.
#include "lib/embed/client_server.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "lib/embed/disk_init.h"
#include "lib/embed/metadata_server.h"
#include "lib/embed/metadata_store.h"
#include "lib/embed/node_server.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_entropy.h"

namespace storpool::embed {
namespace {

class LeasedClientTest : public testing::Test {
 protected:
  void SetUp() override {
    MetadataServerOptions options;
    options.folder = testing::TempDir() + "/metadata";
    options.listen = "127.0.0.1:0";
    options.log = node_options_.log = log_.get();
    node_options_.cluster = InitMetadata(options.folder, "test.a", entropy_).value();
    metadata_ = MetadataServer::Start(options).value();
    DiskInitOptions disk;
    disk.path = testing::TempDir() + "/disk";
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

}  // namespace
}  // namespace storpool::embed
