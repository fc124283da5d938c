// Appliances that form a cluster, each on a loopback address of its own.
#include <future>
#include <optional>
#include <string>

#include "bindings/cpp/testing/appliance_fixture.h"

namespace storpool::inline v1 {
namespace {

class HostsTest : public ApplianceFixture {
 protected:
  static HostOptions Options(int number) {
    return {.hostname = "box" + std::to_string(number),
            .address = "127.58." + std::to_string(getpid() % 256) + "." + std::to_string(number),
            .exports = {.nbd = "127.0.0.1:0"}};
  }

  Result<Appliance> Start(int number) const {
    const HostOptions options = Options(number);
    const std::string& name = options.hostname;
    const std::vector<DiskPath> disks = {NewDisk(name + ".disk")};
    return number == 1 ? Appliance::CreateCluster(Path(name), disks, options)
                       : Appliance::JoinCluster(token_, Path(name), disks, options);
  }

  std::string token_;
};

TEST_F(HostsTest, ThreeSurviveTheFirstAndRestartWithTheSameCall) {
  {
    std::optional<Appliance> first = Start(1).value();
    first->cluster()
        .EnsureVolume("db", 64_MiB, "default")
        .value()
        .Open()
        .value()
        .Write(0, Block('a'))
        .value();
    EXPECT_THAT(Start(1), FailsWith(ErrorCode::kBusy, "in use"));
    token_ = first->CreateJoinToken().value();
    const Appliance second = Start(2).value(), third = Start(3).value();
    Await([&] { return third.cluster().ListTemplates().value().at(0).min_copies == 2; });
    first.reset();

    const Volume volume = second.cluster().GetVolume("db").value();
    volume.Open().value().Write(4_KiB, Block('b')).value();
    third.Export(volume).value();
  }
  auto starting = std::async(std::launch::async, [this] { return Start(2); });
  const Appliance third = Start(3).value(), second = starting.get().value();
  const Volume volume = third.cluster().GetVolume("db").value();
  EXPECT_EQ(ReadBlock(volume), Block('a'));
  EXPECT_EQ(ReadBlock(volume, 4_KiB), Block('b'));
}

TEST_F(HostsTest, TwoWithAWitnessSurviveTheFirst) {
  std::optional<Appliance> first = Start(1).value();
  token_ = first->CreateJoinToken().value();
  const Appliance second = Start(2).value();
  std::optional<Appliance> witness =
      Appliance::JoinAsWitness(token_, Path("w"), Options(3)).value();
  EXPECT_THAT(Appliance::JoinAsWitness(token_, Path("w2"), Options(4)),
              FailsWith(ErrorCode::kExists, "box3 is the cluster's witness"));
  witness.reset();
  witness = Appliance::JoinAsWitness(token_, Path("w"), Options(3)).value();
  EXPECT_EQ(second.cluster().ListTemplates().value().at(0).replication, 2u);
  Await([&] { return second.cluster().GetHealth().value().healthy; });
  first->cluster()
      .EnsureVolume("db", 64_MiB, "default")
      .value()
      .Open()
      .value()
      .Write(0, Block('a'))
      .value();
  Await([&] { return second.cluster().GetHealth().value().survives == "any one host"; });
  const std::vector<DiskStatus> disks = second.cluster().ListDiskStatus().value();
  const Part one = {Part::Kind::kHost, disks.front().host};
  EXPECT_TRUE(second.cluster().WhatIf({one}).value().survives);
  const LossOutcome without_quorum = second.cluster().WhatIf({one, {Part::Kind::kWitness}}).value();
  EXPECT_FALSE(without_quorum.metadata_continues);
  EXPECT_EQ(without_quorum.volumes.at(0).effect, LossOutcome::Effect::kStops);
  const LossOutcome both =
      second.cluster().WhatIf({one, {Part::Kind::kDisk, std::to_string(disks.back().id)}}).value();
  EXPECT_EQ(both.volumes.at(0).effect, LossOutcome::Effect::kLosesData);
  EXPECT_FALSE(second.cluster().WhatIf({{Part::Kind::kDisk, "sdb"}}));
  EXPECT_TRUE(second.cluster().AcceptRisk("default", Part::Kind::kSite));
  EXPECT_FALSE(second.cluster().AcceptRisk("default", Part::Kind::kRack));
  first.reset();

  const Volume volume = second.cluster().GetVolume("db").value();
  volume.Open().value().Write(4_KiB, Block('b')).value();
  EXPECT_EQ(ReadBlock(volume), Block('a'));
}

TEST_F(HostsTest, OneContinuesWithoutTheOtherAndTheWitness) {
  const auto go_on = [this](const std::vector<std::string>& lost) {
    return Appliance::ContinueCluster(Path("box2"), lost, Options(2));
  };
  {
    std::optional<Appliance> first = Start(1).value();
    token_ = first->CreateJoinToken().value();
    std::optional<Appliance> second = Start(2).value();
    const Appliance witness = Appliance::JoinAsWitness(token_, Path("w"), Options(3)).value();
    const Volume volume = second->cluster().EnsureVolume("db", 64_MiB, "default").value();
    volume.Open().value().Write(0, Block('a')).value();
    Await([&] { return second->cluster().GetHealth().value().survives == "any one host"; });
    EXPECT_THAT(go_on({"box1"}), FailsWith(ErrorCode::kBusy, "has a quorum"));
    first.reset();  // If it stopped last, it alone might have current data.
  }
  EXPECT_THAT(go_on({}), FailsWith(ErrorCode::kBusy, "stay off: box1, box3"));
  const Appliance second = go_on({"box1", "box3"}).value();
  const Volume volume = second.cluster().GetVolume("db").value();
  volume.Open().value().Write(4_KiB, Block('b')).value();
  EXPECT_EQ(ReadBlock(volume), Block('a'));
}

TEST_F(HostsTest, ThreeComeBackFromTheirDrives) {
  {
    const Appliance first = Start(1).value();
    token_ = first.CreateJoinToken().value();
    const Appliance second = Start(2).value(), third = Start(3).value();
    const Volume volume = first.cluster().EnsureVolume("db", 64_MiB, "default").value();
    volume.Open().value().Write(0, Block('a')).value();
    Await([&] { return second.cluster().GetHealth().value().survives == "any one host"; });
    std::this_thread::sleep_for(std::chrono::seconds(2));  // for the copy of metadata on the disks
  }
  for (const char* name : {"box1", "box2", "box3"}) std::filesystem::remove_all(Path(name));
  const auto rebuild = [this](const RebuildOptions& how) {
    return Appliance::RebuildCluster(Path("box1"), {Path("box1.disk")}, how, Options(1));
  };
  EXPECT_THAT(rebuild({}), FailsWith(ErrorCode::kBusy, "waits for the drives of box2, box3"));
  {
    std::future<Result<Appliance>> joins[2];
    const auto join = [&](const std::string& token, const std::string& hosts) {
      const int number = hosts == "box3" ? 3 : 2;  // The second waits for the third.
      if (!joins[0].valid()) token_ = token;
      if (!joins[number - 2].valid())
        joins[number - 2] = std::async(std::launch::async, [=, this] { return Start(number); });
      return true;
    };
    const Appliance first = rebuild({.on_wait = join}).value();
    const Appliance second = joins[0].get().value(), third = joins[1].get().value();
    const Volume volume = second.cluster().GetVolume("db").value();
    volume.Open().value().Write(4_KiB, Block('b')).value();
    Await([&] { return third.cluster().GetHealth().value().survives == "any one host"; });
  }
  auto two = std::async(std::launch::async, [this] { return Start(2); });
  auto three = std::async(std::launch::async, [this] { return Start(3); });
  const Appliance first = rebuild({}).value(), second = two.get().value(),
                  third = three.get().value();
  const Volume volume = first.cluster().GetVolume("db").value();
  EXPECT_EQ(ReadBlock(volume), Block('a'));
  EXPECT_EQ(ReadBlock(volume, 4_KiB), Block('b'));
}

TEST_F(HostsTest, ABadTokenChangesNothing) {
  EXPECT_THAT(Start(2).error().what(), testing::HasSubstr("token is invalid"));
  EXPECT_TRUE(std::filesystem::is_empty(Path("")));
}

}  // namespace
}  // namespace storpool::inline v1
