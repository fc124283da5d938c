// Snapshots and moves of a volume that two clients write (design 9.3, 9.14), while one of them or
// metadata dies. They write in turn, each number when the one before was acknowledged: a snapshot
// holds all numbers up to one, and none behind it.

#include <gtest/gtest.h>

#include <array>
#include <map>
#include <memory>
#include <vector>

#include "lib/block/testing/test_io.h"
#include "lib/client/volume/volume.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/api_call.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {
namespace {

constexpr uint64_t kChunks = 4, kNumbersMax = kChunks * kBlocksPerChunk;

uint64_t PlaceOf(uint64_t number) {
  return number / 2 % kChunks * kChunkBytes + (number / 2 / kChunks * 2 + number % 2) * kBlockBytes;
}

struct User final : ClientUser {
  void OnVolume(client::Volume& given, env::Reactor&) override { volume = &given; }
  void OnDetach() override {}
  void OnVolumeGone() override {
    volume = nullptr;
    under_way = nullptr;
    ios.clear();  // Their buffers are the volume's.
  }
  block::TestIo* NewIo() { return under_way = ios.emplace_back(new block::TestIo).get(); }

  client::Volume* volume = nullptr;
  block::TestIo* under_way = nullptr;
  std::vector<std::unique_ptr<block::TestIo>> ios;
};

class TwoWriters {
 public:
  explicit TwoWriters(uint64_t seed) : seed_(seed), cluster_(OptionsOf(seed)) {}

  void SetUp(uint32_t level = model::kContainersLevel) {
    ASSERT_EQ(cluster_.SetUp(), absl::OkStatus());
    metadata::Command raise, create;
    raise.mutable_raise_cluster_level()->set_to(level);
    create.mutable_create_volume()->mutable_create()->set_name("shared");
    create.mutable_create_volume()->mutable_create()->set_template_name("t");
    create.mutable_create_volume()->mutable_create()->set_size_bytes(kChunks * kChunkBytes);
    for (const metadata::Command& command :
         {raise, create, Attach("shared", 11), Attach("shared", 12)}) {
      ASSERT_EQ(cluster_.metadata().Do(command).status(), absl::OkStatus());
    }
    ASSERT_TRUE(WriteUntil([this] { return written_ >= 10; }));
  }

  // Returns whether it was made.
  bool TakeAndCheck(const std::string& name, bool somebody_dies) {
    SnapshotCreateRequest request;
    request.add_volumes()->set_volume("shared");
    request.mutable_volumes(0)->set_name(name);
    const uint64_t before = written_;
    const auto answer = AskApi(cluster_.metadata(), events_, request);
    if (somebody_dies) Die();
    EXPECT_TRUE(WriteUntil([&] { return answer->came || answer->IsLost(cluster_.metadata()); }));
    EXPECT_TRUE(WriteUntil([&] {
      return cluster_.metadata().ready() && state().operations().empty() &&
             state().behind().empty();
    }));
    const uint64_t after = written_ + 1;
    EXPECT_TRUE(WriteUntil([&] { return written_ >= after + 4; })) << "the volume stands still";
    if (!state().FindVolume(name).ok()) return false;
    const std::vector<bool> held = Read(name);
    const auto first_missing = std::ranges::find(held, false);
    EXPECT_EQ(std::count(first_missing, held.end(), true), 0) << "it is of no one moment";
    EXPECT_GE(static_cast<uint64_t>(first_missing - held.begin()), before);
    EXPECT_LE(static_cast<uint64_t>(first_missing - held.begin()), after);
    EXPECT_EQ(cluster_.site().ledger.verdict(), absl::OkStatus());
    return true;
  }

  // To a placement with so many copies. Returns whether it has moved.
  bool Move(uint32_t replication, bool somebody_dies) {
    VolumeUpdateRequest request;
    request.set_name("shared");
    request.set_replication(replication);
    const uint64_t lineage = state().FindVolume("shared")->lineage();
    const auto answer = AskApi(cluster_.metadata(), events_, request);
    if (somebody_dies) Die();
    EXPECT_TRUE(WriteUntil([&] { return answer->came || answer->IsLost(cluster_.metadata()); }));
    EXPECT_TRUE(
        WriteUntil([&] { return cluster_.metadata().ready() && state().operations().empty(); }));
    const uint64_t after = written_;
    EXPECT_TRUE(WriteUntil([&] { return written_ >= after + 4; })) << "the volume stands still";
    return state().FindVolume("shared")->lineage() != lineage;
  }

 private:
  ClusterOptions OptionsOf(uint64_t seed) {
    ClusterOptions options{.seed = seed, .seams = {}};
    for (User& writer : writers_)
      options.more_clients.emplace_back([&writer](const std::string&) { return &writer; });
    options.more_clients.emplace_back([this](const std::string& name) { return &readers_[name]; });
    return options;
  }
  static metadata::Command Attach(const std::string& name, uint32_t client) {
    metadata::Command command;
    command.mutable_attach()->set_volume(name);
    command.mutable_attach()->set_client(client);
    return command;
  }
  const metadata::State& state() { return cluster_.metadata().leader().state(); }

  // After each step of the world: the next write begins at once.
  void GoOn() {
    User& writer = writers_[written_ % 2];
    if (writer.under_way != nullptr && writer.under_way->done > 0) {
      written_ += std::exchange(writer.under_way, nullptr)->status.ok();
    } else if (writer.volume != nullptr && writer.under_way == nullptr && written_ < kNumbersMax) {
      writer.volume->Start(
          PrepareWrite(writer.NewIo(), writer.volume->pool(), PlaceOf(written_), kBlockBytes, 1));
    }
  }
  bool WriteUntil(const std::function<bool()>& done, Duration limit = Duration::Seconds(60)) {
    cluster_.world().RunUntil(cluster_.world().now() + limit, [&] {
      GoOn();
      GoOn();
      return done();
    });
    return done();
  }

  void Die() {
    WriteUntil([] { return false; }, Duration::Micros(static_cast<int64_t>(seed_ * 700)));
    seed_ % 3 == 2 ? cluster_.metadata().Crash(false) : cluster_.more_clients()[seed_ % 3].Crash();
    cluster_.Heal();
  }

  std::vector<bool> Read(const std::string& name) {
    EXPECT_TRUE(cluster_.metadata().Do(Attach(name, 13)).ok());
    User& reader = readers_[name];
    std::vector<bool> held;
    if (!cluster_.Await(Duration::Seconds(10), [&] { return reader.volume != nullptr; }))
      return held;
    for (uint64_t number = 0; number <= written_; ++number) {
      reader.volume->Start(
          Prepare(reader.NewIo(), block::BlockOp::kRead, PlaceOf(number), kSectorBytes));
    }
    EXPECT_TRUE(cluster_.Await(Duration::Seconds(10), [&] {
      return std::ranges::all_of(reader.ios,
                                 [](const auto& io) { return io->done > 0 && io->status.ok(); });
    }));
    for (const auto& io : reader.ios) held.push_back(io->bytes[0] == 1);
    return held;
  }

  const uint64_t seed_;
  std::array<User, 2> writers_;
  std::map<std::string, User> readers_;
  EventOrder events_ = 0;
  uint64_t written_ = 0;
  Cluster cluster_;
};

TEST(TwoWritersTest, ASnapshotIsOfOneMoment) {
  int made_in_trouble = 0, refused = 0;
  for (uint64_t seed = 1; seed <= 30 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    TwoWriters story(seed);
    ASSERT_NO_FATAL_FAILURE(story.SetUp());
    EXPECT_TRUE(story.TakeAndCheck("calm", false));
    ++(story.TakeAndCheck("troubled", true) ? made_in_trouble : refused);
    EXPECT_TRUE(story.TakeAndCheck("afterwards", false));
  }
  EXPECT_GT(made_in_trouble, 0);
  EXPECT_GT(refused, 0);
}

TEST(TwoWritersTest, AMoveLosesNoWriteOfEither) {
  for (uint64_t seed = 1; seed <= 9 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    TwoWriters story(seed);
    ASSERT_NO_FATAL_FAILURE(story.SetUp(model::kRecoveryLevel));
    EXPECT_TRUE(story.Move(2, false));
    story.Move(3, true);
    EXPECT_TRUE(story.TakeAndCheck("afterwards", false));
  }
}

}  // namespace
}  // namespace storpool::sim
