#include "lib/server/membership/metadata_sharing.h"

#include <filesystem>
#include <fstream>
#include <map>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "lib/base/random.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/env/rocksdb/rocks_database.h"
#include "lib/metadata/state/restore/backup.h"
#include "lib/metadata/state/state.h"
#include "lib/server/metadata_store/metadata_folder.h"
#include "lib/server/metadata_store/metadata_store.h"

namespace storpool::server {
namespace {

const EtcdPlace kEtcd{{"127.0.0.1:1"}, "", "", ""};

class MetadataSharingTest : public testing::Test {
 protected:
  MetadataSharingTest() {
    std::filesystem::remove_all(root_);
    std::filesystem::create_directories(root_);
    cluster_ = *embed::InitMetadata(first_, "sofia.one", entropy_, embed::Doors::kUnlocked);
  }
  ~MetadataSharingTest() override { std::filesystem::remove_all(root_); }

  // What a daemon gives to another one.
  std::string BackupOf(const std::string& folder) {
    env::PosixReactor reactor;
    const auto store = embed::OpenMetadataStore(folder, reactor);
    EXPECT_TRUE(store.ok()) << store.status();
    std::string backup;
    EXPECT_TRUE(
        metadata::Backup((*store)->state(), [&](std::string_view piece) { backup += piece; }).ok());
    return backup;
  }
  env::ReplicatedLog::Position PositionOf(const std::string& folder) {
    env::PosixReactor reactor;
    const auto store = embed::OpenMetadataStore(folder, reactor);
    metadata::State state((*store)->state());
    EXPECT_TRUE(state.Load().ok());
    return {state.applied(), state.digest()};
  }

  static MetadataLogFile LogFileOf(const std::string& folder) {
    const auto file = LoadMetadataLogFile(folder);
    return file.ok() ? file->value_or(MetadataLogFile()) : MetadataLogFile();
  }
  static std::string Dump(const env::KeyValueStore& store) {
    std::string dump;
    EXPECT_TRUE(metadata::Backup(store, [&](std::string_view piece) { dump += piece; }).ok());
    return dump;
  }
  static void Flip(const std::string& path, uint64_t place, int bit) {
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    file.seekg(static_cast<std::streamoff>(place));
    const int byte = file.get();
    file.seekp(static_cast<std::streamoff>(place));
    file.put(static_cast<char>(byte ^ bit));
  }

  const std::string root_ = testing::TempDir() + "/sharing";
  const std::string first_ = root_ + "/first", second_ = root_ + "/second";
  env::PosixEntropy entropy_;
  embed::ClusterFile cluster_;
};

TEST_F(MetadataSharingTest, ASharedFolderKnowsAllAndIsRefusedByOldPrograms) {
  ASSERT_TRUE(ShareMetadata(first_, kEtcd, entropy_).ok());
  EXPECT_TRUE(LogFileOf(first_).begins);
  EXPECT_EQ(LogFileOf(first_).etcd, kEtcd);
  EXPECT_EQ(PositionOf(first_).index, 1u);
  EXPECT_EQ(PositionOf(first_).digest.size(), 16u);
  EXPECT_TRUE(absl::IsAlreadyExists(ShareMetadata(first_, kEtcd, entropy_)));
  using env::RocksDatabase;
  const absl::Status old =
      RocksDatabase::Open(embed::StorePath(first_), RocksDatabase::IfMissing::kFail, 1).status();
  EXPECT_TRUE(absl::IsFailedPrecondition(old)) << old;
}

// For an operator who decides against it.
TEST_F(MetadataSharingTest, OneWhoseDaemonHasNotRunSinceStaysAsItWas) {
  const auto log = env::FileLog::ToStderr(env::LogLevel::kWarning);
  EXPECT_TRUE(absl::IsFailedPrecondition(UnshareMetadata(first_, entropy_, *log)));
  ASSERT_TRUE(ShareMetadata(first_, kEtcd, entropy_).ok());
  const absl::Status unshared = UnshareMetadata(first_, entropy_, *log);
  ASSERT_TRUE(unshared.ok()) << unshared;
  env::PosixReactor reactor;
  const auto store = embed::OpenMetadataStore(first_, reactor);
  ASSERT_TRUE(store.ok()) << store.status();
  EXPECT_EQ((*store)->log().last_index(), 1u);
}

// It knows what another one did once, and might lead on from there.
TEST_F(MetadataSharingTest, OneThatHasOnlyJoinedTakesNoLogBack) {
  const auto log = env::FileLog::ToStderr(env::LogLevel::kWarning);
  ASSERT_TRUE(JoinMetadata(second_, cluster_, BackupOf(first_), kEtcd, entropy_).ok());
  const absl::Status refused = UnshareMetadata(second_, entropy_, *log);
  EXPECT_TRUE(absl::IsFailedPrecondition(refused));
  EXPECT_NE(refused.message().find("since it joined"), std::string::npos) << refused;
}

// The way out when etcd is lost.
TEST_F(MetadataSharingTest, ASharedFolderBecomesOneThatLeadsAlone) {
  const std::string alone = root_ + "/alone";
  ASSERT_TRUE(ShareMetadata(first_, kEtcd, entropy_).ok());
  const absl::Status restored = embed::RestoreMetadata(first_, alone);
  ASSERT_TRUE(restored.ok()) << restored;
  env::PosixReactor reactor;
  const auto store = embed::OpenMetadataStore(alone, reactor);
  ASSERT_TRUE(store.ok()) << store.status();
  metadata::State state((*store)->state());
  ASSERT_TRUE(state.Load().ok());
  EXPECT_EQ(state.cluster().name(), "sofia.one");
  EXPECT_EQ(state.digest(), "");
  EXPECT_EQ((*store)->log().last_index(), 0u);
}

TEST_F(MetadataSharingTest, AFurtherDaemonBeginsWhereTheOtherIs) {
  ASSERT_TRUE(ShareMetadata(first_, kEtcd, entropy_).ok());
  const absl::Status joined = JoinMetadata(second_, cluster_, BackupOf(first_), kEtcd, entropy_);
  ASSERT_TRUE(joined.ok()) << joined;
  EXPECT_EQ(PositionOf(second_), PositionOf(first_));
  EXPECT_FALSE(LogFileOf(second_).begins);
  EXPECT_NE(LogFileOf(second_).daemon, LogFileOf(first_).daemon);
  EXPECT_EQ(embed::LoadClusterFile(embed::ClusterFilePath(second_))->secret, cluster_.secret);
  EXPECT_TRUE(
      absl::IsAlreadyExists(JoinMetadata(second_, cluster_, BackupOf(first_), kEtcd, entropy_)));
}

// The daemon that runs on it takes the state of another one.
TEST_F(MetadataSharingTest, ADamagedStoreThatIsSharedBeginsAnew) {
  ASSERT_TRUE(ShareMetadata(first_, kEtcd, entropy_).ok());
  for (const auto& file : std::filesystem::directory_iterator(embed::StorePath(first_))) {
    if (file.path().extension() == ".sst") std::filesystem::resize_file(file.path(), 100);
  }
  env::PosixReactor reactor;
  {
    const auto store = embed::OpenMetadataStore(first_, reactor);
    ASSERT_TRUE(store.ok()) << store.status();
    EXPECT_TRUE(absl::IsDataLoss((*store)->damage())) << (*store)->damage();
    metadata::State state((*store)->state());
    ASSERT_TRUE(state.Load().ok());
    EXPECT_FALSE(state.initialized());
  }
  EXPECT_TRUE(std::filesystem::exists(first_ + "/store.damaged"));
  const auto again = embed::OpenMetadataStore(first_, reactor);
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_TRUE((*again)->damage().ok());
}

// Whatever is flipped, the daemon has a state that the log once made, from where it goes on, or
// none at all. (One that leads alone may lose the very last change: its log cannot tell that from a
// write that a power cut tore.)
TEST_F(MetadataSharingTest, AFlippedByteNeverMakesAStateThatNeverWas) {
  ASSERT_TRUE(ShareMetadata(first_, kEtcd, entropy_).ok());
  std::map<uint64_t, std::string> states = {{0, ""}};
  {
    env::PosixReactor reactor;
    const auto store = embed::OpenMetadataStore(first_, reactor);
    ASSERT_TRUE(store.ok()) << store.status();
    metadata::State state((*store)->state());
    ASSERT_TRUE(state.Load().ok());
    for (uint64_t index = 2; index <= 64; ++index) {
      metadata::Command command;
      KeyValueChangeRequest& change = *command.mutable_key_value();
      change.set_bucket(absl::StrCat("b", index % 8));
      if (index < 10) {
        change.set_what(KeyValueChangeRequest::CREATE);
      } else {
        Tag& tag = *change.add_set();
        tag.set_name(absl::StrCat("k", index));
        tag.set_value(std::string(100, static_cast<char>('a' + index % 26)));
      }
      ASSERT_TRUE(state.Apply(index, command, absl::StrCat("digest ", index)).status.ok());
      if (index % 16 == 0) {
        ASSERT_TRUE(state.Sync().ok());
      }
      states[index] = Dump((*store)->state());
    }
  }
  std::vector<std::pair<std::string, uint64_t>> files;
  uint64_t bytes = 0;
  for (const auto& file : std::filesystem::directory_iterator(embed::StorePath(first_))) {
    files.emplace_back(file.path().filename(), file.file_size());
    bytes += file.file_size();
  }
  Random random(20);
  int noticed = 0;
  for (int i = 0; i < 200; ++i) {
    std::filesystem::remove_all(second_);
    std::filesystem::copy(first_, second_, std::filesystem::copy_options::recursive);
    uint64_t place = random.Below(bytes);
    size_t file = 0;
    while (place >= files[file].second) place -= files[file++].second;
    Flip(embed::StorePath(second_) + "/" + files[file].first, place, 1 << random.Below(8));
    env::PosixReactor reactor;
    const auto store = embed::OpenMetadataStore(second_, reactor);
    if (!store.ok()) {
      ++noticed;
      continue;
    }
    noticed += !(*store)->damage().ok();
    metadata::State state((*store)->state());
    ASSERT_TRUE(state.Load().ok());
    EXPECT_EQ(state.applied() == 0 ? "" : Dump((*store)->state()), states[state.applied()])
        << files[file].first << " at " << place;
  }
  EXPECT_GT(noticed, 20);
}

TEST_F(MetadataSharingTest, OneOfAnotherClusterIsRefusedAndLeavesNoStore) {
  const std::string other = root_ + "/other";
  const auto another = embed::InitMetadata(other, "sofia.two", entropy_);
  ASSERT_TRUE(another.ok());
  const absl::Status joined = JoinMetadata(second_, *another, BackupOf(first_), kEtcd, entropy_);
  EXPECT_EQ(joined.message(), "the metadata there belongs to another cluster");
  EXPECT_FALSE(std::filesystem::exists(embed::StorePath(second_)));
}

}  // namespace
}  // namespace storpool::server
