// What commands say and do while hosts are down or leave: space, rebuilds, and who copies.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>

#include "lib/api/testing/setup_fixture.h"
#include "lib/health/capacity.h"

namespace storpool::api {
namespace {

using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

class OutagesTest : public SetupTest {
 protected:
  static constexpr uint64_t kGib = uint64_t{1} << 30;

  void SetUp() override {
    SetupTest::SetUp();
    quorum_.Add("a").set_answers(true);
    quorum_.status.mutable_daemons(0)->set_runs(true);
    quorum_.status.mutable_daemons(0)->set_leads(true);
    Administer(&quorum_);
  }
  // Hosts a and b, a witness, and the volume "v". Returns the client of the witness.
  uint32_t MakePair(size_t disks_of_a = 1) {
    Join("a", disks_of_a);
    Join("b", 1);
    HostEnrollRequest request;
    request.set_name("w");
    request.set_address("w:7480");
    request.set_witness(true);
    const uint32_t id = Call<HostEnrollAnswer>(request).value().enrollment().id();
    cluster.AddClient(id, "w");
    Settle();
    EXPECT_TRUE(cluster.CreateVolume("v", "").ok());
    return id;
  }
  void Lose(uint32_t node) {
    cluster.node(node).Kill(/*refused=*/true);
    cluster.Run(Duration::Seconds(5));
  }
  void ChangeLeader() {
    admin.reset();
    cluster.RestartLeader();
    Administer(&quorum_);
    cluster.Run(Duration::Seconds(5));
  }
  TemplateInfo Offered() { return Call<TemplateListAnswer>(TemplateListRequest())->templates(0); }
  std::string Explained() { return Call<StatusAnswer>(StatusRequest())->DebugString(); }
  bool AnnouncesRebuild() {
    const DiskListAnswer list = Call<DiskListAnswer>(DiskListRequest()).value();
    return std::ranges::any_of(list.disks(), &DiskInfo::has_rebuild_in_seconds);
  }
  void BeginFill(const std::string& name) {
    VolumeCreateRequest create;
    create.set_name(name);
    create.set_base_on("v");
    ASSERT_EQ(Call<VolumeCreateAnswer>(create).status(), absl::OkStatus());
    metadata::Command rebase;
    rebase.mutable_rebase_volume()->mutable_rebase()->set_name(name);
    ASSERT_TRUE(cluster.Do(rebase).ok());
    cluster.Run(Duration::Seconds(1));
  }
  std::multiset<uint32_t> Copiers() {
    std::multiset<uint32_t> clients;
    for (const auto& [lineage, fill] : cluster.state().merges()) clients.insert(fill.client());
    return clients;
  }
  void Complain(uint32_t client, uint32_t node) {
    ToMetadata message;
    message.mutable_suspect()->set_address(cluster.state().FindNode(node)->address());
    message.mutable_suspect()->set_silent(true);
    cluster.client(client).Say(message);
    cluster.Run(Duration::Seconds(1));
  }

  Quorum quorum_;
};

TEST_F(OutagesTest, ASmallHostThatIsDownStillLimitsTheSpace) {
  MakePair(3);
  ASSERT_EQ(Offered().free_bytes(), 10 * kGib);
  Table unmade = *cluster.state().FindTable(Default().table());
  unmade.clear_id();
  const auto for_move = [&] {
    return health::AvailableForMove(unmade, cluster.state(), cluster.leader().live()).value();
  };
  const uint64_t movable = for_move();
  EXPECT_LE(movable, 10 * kGib);
  Lose(2);
  cluster.node(1).stored_bytes = kGib;  // on each of three disks
  for (int leader = 0; leader < 2; ++leader, ChangeLeader()) {
    cluster.Run(Duration::Seconds(1));
    EXPECT_EQ(Offered().capacity_bytes(), 10 * kGib);
    EXPECT_NEAR(Offered().free_bytes(), 7 * kGib, 1000);
    EXPECT_LT(for_move(), movable - 2 * kGib);
    EXPECT_THAT(Warnings(), HasSubstr("host b has too little space"));
  }
}

TEST_F(OutagesTest, ACopyLeavesTheSpaceThatAHostNeedsToCatchUp) {
  MakePair(3);
  cluster.AddClient(1, "a").fills = false;
  Lose(2);
  BeginFill("c");
  EXPECT_FALSE(cluster.client(1).fill_orders.back().waits());
  cluster.node(1).stored_bytes = 4 * kGib;
  cluster.Run(Duration::Seconds(2));
  EXPECT_TRUE(cluster.client(1).fill_orders.back().waits());
}

TEST_F(OutagesTest, NothingIsOfferedWhereNoCopyWasHeard) {
  MakePair();
  Lose(1);
  Lose(2);
  ChangeLeader();
  EXPECT_EQ(Offered().free_bytes(), 0u);
}

TEST_F(OutagesTest, ATemplateThatWasNotHeardTakesNoMoreFromOthersThanItsVolumes) {
  MakePair();
  PlacementGroupUpdateRequest group;
  group.set_name("g");
  group.add_add_disks(201);
  ASSERT_TRUE(Call<ChangeAnswer>(group).ok());
  TemplateCreateRequest single;
  single.set_name("single");
  single.set_replication(1);
  single.set_place_all("g");
  ASSERT_TRUE(Call<ChangeAnswer>(single).ok());
  ASSERT_TRUE(cluster.CreateVolume("w", "single", 2 * kGib).ok());
  Settle();
  Lose(2);
  ChangeLeader();
  cluster.Run(Duration::Seconds(1));
  EXPECT_NEAR(Offered().free_bytes(), 8 * kGib, 1000);
}

TEST_F(OutagesTest, APairIsListedAsTwoSitesAndIsPromisedNoRebuild) {
  MakePair(2);
  Lose(2);
  const Capacity capacity = Call<StatusAnswer>(StatusRequest())->capacity();
  ASSERT_EQ(capacity.sites_size(), 2);
  EXPECT_EQ(capacity.sites(0).name(), "a");
  EXPECT_EQ(capacity.sites(0).status(), SiteInfo::UP);
  EXPECT_EQ(capacity.sites(1).status(), SiteInfo::DOWN);
  EXPECT_THAT(Explained(), HasSubstr("cannot be rebuilt"));
  EXPECT_THAT(Explained(), Not(HasSubstr("will be rebuilt")));
  EXPECT_FALSE(AnnouncesRebuild());
}

TEST_F(OutagesTest, ARebuildIsPromisedOnlyWithAHostAndSpaceForIt) {
  for (const char* name : {"a", "b", "c", "d"}) Join(name, 1);
  ASSERT_TRUE(cluster.CreateVolume("v", "").ok());
  Lose(4);
  EXPECT_THAT(Explained(), HasSubstr("will be rebuilt"));
  EXPECT_TRUE(AnnouncesRebuild());
  for (const auto& [stored, said] :
       {std::pair(8 * kGib, "some of its chains, but not all"), {10 * kGib, "cannot be rebuilt"}}) {
    for (const uint32_t node : {1, 2, 3}) cluster.node(node).stored_bytes = stored;
    cluster.Run(Duration::Seconds(6));
    EXPECT_THAT(Explained(), HasSubstr(said));
  }
  for (const uint32_t node : {1, 2, 3}) cluster.node(node).stored_bytes = 0;
  Lose(3);
  EXPECT_THAT(Explained(), Not(HasSubstr("will be rebuilt")));
}

TEST_F(OutagesTest, GoingBackToAPairRaisesNoAlarm) {
  MakePair();
  Join("c", 1);
  ASSERT_EQ(Default().replication(), 3u);
  HostRemoveRequest request;
  request.set_name("c");
  request.set_force(true);
  admin->Call(request, [](const absl::StatusOr<ChangeAnswer>& done) { EXPECT_TRUE(done.ok()); });
  for (int step = 0; step < 100; ++step) {
    cluster.Run(Duration::Millis(20));
    admin->Call(HostListRequest(), [](const absl::StatusOr<HostListAnswer>& list) {
      for (const HostInfo& info : list.value().hosts())
        EXPECT_THAT(info.removal().obstacles(), IsEmpty());
    });
  }
  EXPECT_EQ(Default().replication(), 2u);
  EXPECT_THAT(Call<StatusAnswer>(StatusRequest())->alarms(), IsEmpty());
}

TEST_F(OutagesTest, FillsRunBesideTheDataAndNeverOnTheWitness) {
  const uint32_t witness = MakePair();
  BeginFill("c1");
  EXPECT_THAT(Warnings(), HasSubstr("only the witness"));
  cluster.AddClient(1, "a").fills = cluster.AddClient(2, "b").fills = false;
  cluster.AddClient(9, "diskless").fills = false;
  cluster.Run(Duration::Seconds(1));
  for (const char* name : {"c2", "c3", "c4"}) BeginFill(name);
  EXPECT_EQ(Copiers(), (std::multiset<uint32_t>{1, 1, 2, 2}));
  for (const uint32_t client : {1, 2}) cluster.client(client).Kill(/*refused=*/true);
  cluster.Run(Duration::Seconds(8));
  EXPECT_EQ(Copiers().count(9), 4u);
  EXPECT_THAT(cluster.client(witness).fill_orders, IsEmpty());
}

TEST_F(OutagesTest, AFillLeavesAClientThatReachesFewerNodesThanAnother) {
  MakePair();
  cluster.AddClient(1, "a").fills = false;
  BeginFill("c");
  Complain(1, 2);
  EXPECT_EQ(cluster.client(1).fill_orders.size(), 1u);
  cluster.AddClient(9, "diskless").fills = false;
  Complain(1, 2);
  EXPECT_TRUE(cluster.client(1).fill_orders.back().stop());
  cluster.Run(Duration::Seconds(20));
  EXPECT_EQ(Copiers(), std::multiset<uint32_t>{9});
}

TEST_F(OutagesTest, AFillThatFailsIsTriedByAnotherClient) {
  MakePair();
  cluster.AddClient(1, "a").fill_error = "broken";
  cluster.AddClient(2, "b");
  cluster.Run(Duration::Seconds(1));
  BeginFill("c");
  ASSERT_FALSE(cluster.client(1).fill_orders.empty());
  cluster.Run(Duration::Seconds(8));
  EXPECT_THAT(Copiers(), IsEmpty());
}

TEST_F(OutagesTest, AWitnessServesAnIscsiTargetOnlyAsTheLastController) {
  const uint32_t witness = MakePair();
  cluster.AddClient(99, "a");
  cluster.Run(Duration::Seconds(1));
  IscsiChangeRequest change;
  change.add_commands()->set_create_portal_group("san");
  auto& network = *change.add_commands()->mutable_add_group_network();
  network.set_of("san");
  network.set_net("10.0.0.100/24");
  for (const uint32_t id : {witness, 99u}) {
    auto& portal = *change.add_commands()->mutable_create_portal();
    portal.set_portal_group("san");
    portal.set_ip(absl::StrCat("10.0.0.", id));
    portal.set_controller(id);
  }
  change.add_commands()->mutable_create_initiator()->set_initiator("host");
  change.add_commands()->set_create_target("v");
  auto& exported = *change.add_commands()->mutable_create_export();
  exported.set_initiator("host");
  exported.set_portal_group("san");
  exported.set_volume("v");
  ASSERT_EQ(Call<ChangeAnswer>(change).status(), absl::OkStatus());
  const auto controller = [this] {
    cluster.Run(Duration::Seconds(10));
    return Call<IscsiListAnswer>(IscsiListRequest())->settings().targets(0).controller();
  };
  EXPECT_EQ(controller(), 99u);
  cluster.client(99).Kill(/*refused=*/true);
  EXPECT_EQ(controller(), witness);
}

}  // namespace
}  // namespace storpool::api
