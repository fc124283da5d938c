// A host on an exported volume while controllers, nodes and metadata fail (design 9.9): it sees no
// error, nothing that it has given up lands later, its pauses are short, and reservations stay.
#include "lib/metadata/state/iscsi/iscsi.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/sim/aging.h"
#include "lib/sim/nemesis.h"
#include "tests/sim/child_run.h"
#include "tests/sim/iscsi_host.h"

namespace storpool::sim {
namespace {

constexpr uint8_t kRegister = 0, kReserve = 1, kGood = 0, kConflict = 0x18;

void AddSettings(IscsiChangeRequest& change) {
  change.add_commands()->set_set_base_name("iqn.sim");
  change.add_commands()->set_create_portal_group("san");
  IscsiCommand::Network& network = *change.add_commands()->mutable_add_group_network();
  network.set_of("san");
  network.set_net("10.0.0.100/24");
  for (const uint32_t controller : {11, 12}) {
    IscsiCommand::Portal& portal = *change.add_commands()->mutable_create_portal();
    portal.set_portal_group("san");
    portal.set_ip(absl::StrCat("10.0.0.", controller));
    portal.set_controller(controller);
  }
  change.add_commands()->set_create_target("lun");
  for (const char* name : {"host", "rival"}) {
    change.add_commands()->mutable_create_initiator()->set_initiator(name);
    IscsiCommand::Export& to = *change.add_commands()->mutable_create_export();
    to.set_initiator(name);
    to.set_portal_group("san");
    to.set_volume("lun");
  }
}

class IscsiSimTest : public testing::Test {
 protected:
  void Begin(uint64_t seed, Seams seams = {}) {
    rival_.reset();
    host_.reset();
    ClusterOptions options{.seed = seed, .seams = std::move(seams)};
    options.more_clients.assign(2, [](const std::string&) { return nullptr; });
    options.metadata_daemons = seed % 4 == 3 ? 3 : 1;
    options.guests = true;
    cluster_ = std::make_unique<Cluster>(options);
    ASSERT_EQ(SetUpAged(*cluster_), absl::OkStatus()) << Log();
    metadata::Command raise, volume, change;
    raise.mutable_raise_cluster_level()->set_to(3);
    VolumeCreateRequest& create = *volume.mutable_create_volume()->mutable_create();
    create.set_name("lun");
    create.set_template_name("t");
    create.set_size_bytes(options.load.volume_bytes);
    AddSettings(*change.mutable_change_iscsi());
    for (const metadata::Command& command : {raise, volume, change}) {
      ASSERT_EQ(cluster_->metadata().Do(command).status(), absl::OkStatus());
    }
    host_ = HostCalled("host");
    host_->load().Run(true);
    cluster_->set_look([this] {
      host_->Look();
      if (rival_ != nullptr) rival_->Look();
    });
    Pass(2);
    ASSERT_EQ(host_->controller(), "client11") << Log();
    host_->TakePause();
  }
  std::unique_ptr<IscsiHost> HostCalled(const std::string& name) {
    return std::make_unique<IscsiHost>(
        *cluster_, iscsi::InitiatorDevice::Options{name, "iqn.sim:lun", "10.0.0.100:3260"});
  }
  void Pass(int seconds) {
    cluster_->Await(Duration::Seconds(seconds), [] { return false; });
  }
  // What the load has found, when it has read everything once more.
  absl::Status Verdict() {
    Workload& load = host_->load();
    load.Run(false);
    const auto idle = [&load] { return load.attached() && load.idle(); };
    EXPECT_TRUE(cluster_->Await(Duration::Seconds(30), idle)) << Log();
    load.ReadEverything();
    EXPECT_TRUE(cluster_->Await(Duration::Seconds(30), idle)) << Log();
    return load.verdict().ok() ? cluster_->site().ledger.verdict() : load.verdict();
  }
  // Its writes stand on their way to the nodes while another one takes over, and are sent again
  // before metadata can tell it so.
  void HoldUpTheFirstController() {
    cluster_->Silence("client11", true);
    Pass(6);
    EXPECT_EQ(host_->controller(), "client12");
    EXPECT_LE(host_->TakePause(), Duration::Seconds(4)) << Log();
    host_->load().Run(false);
    Pass(1);
    cluster_->Silence("client11", false);
    cluster_->site().control.CutOff("client11", true);
    Pass(4);
  }
  std::string Log() const { return absl::StrJoin(cluster_->site().log.last(), "\n"); }
  SimClient& first() { return cluster_->more_clients()[0]; }

  std::unique_ptr<Cluster> cluster_;
  std::unique_ptr<IscsiHost> host_, rival_;
};

TEST_F(IscsiSimTest, AKilledControllerIsReplacedAtOnceAndGetsItsTargetBackWhenItIsSteady) {
  Begin(1);
  first().Crash();
  Pass(3);
  EXPECT_EQ(host_->controller(), "client12");
  EXPECT_EQ(cluster_->site().lan.HostOf("10.0.0.11:3260"), "client12");
  first().Start();
  Pass(25);
  EXPECT_EQ(host_->controller(), "client12");
  EXPECT_EQ(cluster_->site().lan.HostOf("10.0.0.11:3260"), "client11");
  Pass(10);
  EXPECT_EQ(host_->controller(), "client11");
  EXPECT_LE(host_->TakePause(), Duration::Seconds(1)) << Log();
  EXPECT_EQ(Verdict(), absl::OkStatus());
}

TEST_F(IscsiSimTest, NoWriteOfAControllerThatFellSilentLandsLater) {
  Begin(2);
  HoldUpTheFirstController();
  EXPECT_EQ(Verdict(), absl::OkStatus());
}

// The planted bug: nodes are not told which client a request is of.
TEST_F(IscsiSimTest, WithoutTheFenceALateWriteIsFound) {
  Seams seams;
  seams.on_send = [](const std::string& host, wire::Message& message) {
    const ClientId own(11), disguise(99);
    if (auto* write = std::get_if<wire::WriteRequest>(&message); write && host == "client11") {
      write->session.client = disguise;
    }
    if (auto* read = std::get_if<wire::ReadRequest>(&message); read && host == "client11") {
      read->session.client = disguise;
    }
    auto* answer = std::get_if<wire::WriteAnswer>(&message);
    if (answer != nullptr && answer->session.client == disguise) answer->session.client = own;
  };
  Begin(2, seams);
  HoldUpTheFirstController();
  EXPECT_TRUE(absl::IsDataLoss(Verdict())) << host_->load().verdict();
}

TEST_F(IscsiSimTest, AControllerThatOnlyMetadataDoesNotHearGivesItsPortalsUp) {
  Begin(4);
  cluster_->site().control.CutOff("client11", true);
  Pass(8);
  EXPECT_EQ(host_->controller(), "client12");
  EXPECT_NE(Log().find("the portals are released"), std::string::npos) << Log();
  EXPECT_LE(host_->TakePause(), Duration::Seconds(2)) << Log();
  EXPECT_EQ(Verdict(), absl::OkStatus());
}

TEST_F(IscsiSimTest, WithoutMetadataAHostLogsInAndWorks) {
  Begin(5);
  cluster_->metadata().CrashAll(false);
  Pass(10);
  host_->GiveUp();
  Pass(10);
  cluster_->metadata().Start();
  Pass(10);
  EXPECT_EQ(host_->controller(), "client11");
  EXPECT_EQ(host_->load().counts().sessions, 2u);
  EXPECT_LE(host_->TakePause(), Duration::Seconds(1)) << Log();
  EXPECT_EQ(Verdict(), absl::OkStatus());
}

TEST_F(IscsiSimTest, UnderAllFaultsNothingIsLostAndAReservationStays) {
  const char* const asked = std::getenv("ISCSI_SEEDS");
  const uint64_t usual = IsLongTest() ? 8 : 3;
  uint64_t sessions = 0, seeds = asked == nullptr ? usual : std::strtoull(asked, nullptr, 10);
  for (uint64_t seed = 100; seed < 100 + 2 * seeds && !HasFailure(); ++seed) {
    // How often a host has to log in anew is chance: more seeds make up for calm ones.
    if (seed >= 100 + seeds && sessions >= 3 * seeds) break;
    SCOPED_TRACE(seed);
    Begin(seed);
    ASSERT_EQ(host_->ChangeReservations(kRegister, 0, 1), kGood);
    ASSERT_EQ(host_->ChangeReservations(kReserve, 1, 0), kGood);
    Nemesis nemesis(*cluster_);
    nemesis.RunFor(Duration::Seconds(40), nullptr, [this] { cluster_->Look(); });
    nemesis.End();
    cluster_->Heal();
    ASSERT_EQ(cluster_->AwaitHealthy(Duration::Seconds(150)), absl::OkStatus());
    Pass(40);  // Targets go home.
    EXPECT_EQ(host_->controller(), "client11") << Log();
    EXPECT_EQ(Verdict(), absl::OkStatus()) << Log();
    rival_ = HostCalled("rival");
    EXPECT_EQ(rival_->ChangeReservations(kRegister, 0, 2), kGood) << Log();
    EXPECT_EQ(rival_->ChangeReservations(kReserve, 2, 0), kConflict);
    sessions += host_->load().counts().sessions;
  }
  EXPECT_GE(sessions, 3 * seeds);
}

}  // namespace
}  // namespace storpool::sim
