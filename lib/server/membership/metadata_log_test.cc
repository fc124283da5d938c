#include "lib/server/membership/metadata_log.h"

#include <filesystem>
#include <memory>

#include "gtest/gtest.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/server/membership/metadata_sharing.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::server {
namespace {

class MetadataLogTest : public testing::Test {
 protected:
  MetadataLogTest() {
    std::filesystem::remove_all(folder_);
    EXPECT_TRUE(embed::InitMetadata(folder_, "sofia.one", entropy_).ok());
  }
  ~MetadataLogTest() override { std::filesystem::remove_all(folder_); }

  absl::Status Open(const std::string& address) {
    const auto store = embed::OpenMetadataStore(folder_, reactor_);
    if (!store.ok()) return store.status();
    return MetadataLog::Open(folder_, **store, address, reactor_, *log_,
                             std::make_shared<FixedKeyring>(Digest()), {})
        .status();
  }

  const std::string folder_ = testing::TempDir() + "/metadata_log";
  env::PosixEntropy entropy_;
  env::PosixReactor reactor_;
  const std::unique_ptr<env::LogSink> log_ = env::FileLog::ToStderr(env::LogLevel::kError);
};

TEST_F(MetadataLogTest, OneThatLeadsAloneMayListenAnywhere) { EXPECT_TRUE(Open("0.0.0.0:0").ok()); }

TEST_F(MetadataLogTest, OneThatSharesItsLogListensWhereOthersFindIt) {
  ASSERT_TRUE(ShareMetadata(folder_, {{"127.0.0.1:1"}, "", "", ""}, entropy_).ok());
  EXPECT_TRUE(Open("127.0.0.1:7480").ok());
  for (const char* address : {"0.0.0.0:7480", "[::]:7480", "127.0.0.1:0"}) {
    EXPECT_TRUE(absl::IsInvalidArgument(Open(address))) << address;
  }
}

TEST_F(MetadataLogTest, LoopbackIsNoAddressForOtherMachines) {
  ASSERT_TRUE(ShareMetadata(folder_, {{"192.0.2.1:2379"}, "", "", ""}, entropy_).ok());
  const absl::Status refused = Open("127.0.0.1:7480");
  EXPECT_TRUE(absl::IsInvalidArgument(refused));
  EXPECT_NE(refused.message().find("STORPOOL_METADATA_LISTEN"), std::string::npos) << refused;
}

TEST_F(MetadataLogTest, TheClusterFileOfAnotherClusterIsRefused) {
  ASSERT_TRUE(ShareMetadata(folder_, {{"127.0.0.1:1"}, "", "", ""}, entropy_).ok());
  std::filesystem::remove(embed::ClusterFilePath(folder_));
  ASSERT_TRUE(
      embed::CreateClusterFile(embed::ClusterFilePath(folder_), "sofia.one", entropy_).ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(Open("127.0.0.1:7480")));
}

}  // namespace
}  // namespace storpool::server
