// What a restricted host can do with its valid key. Each attack also runs with a planted bug, which
// shows that it would do harm, and that the test would see it.
#include "lib/metadata/state/access/restricted_hosts.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "lib/control/convert.h"
#include "lib/metadata/leader/peers/restricted_link.h"
#include "lib/model/cluster_level.h"
#include "lib/sim/restrictions.h"
#include "tests/sim/hostile_host.h"

namespace storpool::sim {
namespace {

bool IsVictimHarmed(HostileHost& host) {
  Workload& load = host.cluster().load();
  load.Run(false);
  if (!host.Happens([&] { return load.idle(); })) return true;
  const uint64_t failed = load.counts().failed;  // A restore ends all sessions.
  load.ReadEverything();
  return !host.Happens([&] { return load.idle(); }) || !load.verdict().ok() ||
         load.counts().failed != failed;
}

model::Line DroppedLineOfVictim(HostileHost& host) {
  model::Line line =
      control::ToModel(host.state().WholeLine(host.state().FindVolume("v")->lineage())).value();
  line.version = LineVersion(line.version.value() + 1);
  line.dropped = true;
  return line;
}

bool ForgeLine(HostileHost& host) {
  for (const uint32_t node : {1, 2, 3})
    host.SendToNode(node, wire::LineHint{DroppedLineOfVictim(host)});
  return IsVictimHarmed(host);
}

// A detach fences only the volume's own table.
bool WriteToOtherTable(HostileHost& host) {
  wire::WriteRequest write = host.Write("own");
  host.Redirect(write, ChainId(host.Read("cold").chain.table(), write.chain.index()));
  return host.IsServed(write);
}

bool WriteToOtherChain(HostileHost& host) {
  wire::WriteRequest write = host.Write("own");
  host.Redirect(write, ChainId(write.chain.table(), write.chain.index() ^ 1));
  return host.IsServed(write);
}

bool GetFill(HostileHost& host) {
  host.cluster().client().Crash();
  VolumeUpdateRequest move;
  move.set_name("cold");
  move.set_template_name("t");
  EXPECT_EQ(RunCommand(host.cluster(), move), absl::OkStatus());
  return host.Happens([&] {
    return std::ranges::any_of(host.state().fills(), [](const auto& fill) {
      return fill.second.client() == HostileHost::kClient;
    });
  });
}

void RollBackMetadata(HostileHost& host, const std::function<void()>& change) {
  SimMetadata& metadata = host.cluster().metadata();
  metadata.TakeImage();
  change();
  host.Wait(Duration::Seconds(10));
  metadata.RollBackAll();
  metadata.Start();
}

bool ReportAttachmentInRestoreMode(HostileHost& host) {
  const uint64_t cold = host.state().FindVolume("cold")->id();
  RollBackMetadata(host, [&] {
    metadata::Command change;
    change.mutable_update_group()->set_name("later");
    EXPECT_EQ(host.cluster().metadata().Do(change).status(), absl::OkStatus());
  });
  host.cluster().nodes().back()->Crash(/*power_lost=*/false);  // Restore mode waits for it.
  host.change_sent = [](const std::string& from, ToMetadata& message) {
    if (from == "client11" && message.has_register_())
      message.mutable_register_()->clear_seen_version();
  };
  ToMetadata report;
  report.mutable_attachment_ready()->set_volume(cold);
  report.mutable_attachment_ready()->set_generation(1);
  report.mutable_attachment_ready()->set_attached(true);
  report.mutable_attachment_ready()->set_rights(READ_WRITE);
  host.Repeat(report);
  return host.Happens([&] {
    return host.state().attachments().contains({cold, HostileHost::kClient});
  });
}

bool ClaimNewerVersion(HostileHost& host) {
  host.change_sent = [](const std::string& from, ToMetadata& message) {
    if (from == "client11" && message.has_register_())
      message.mutable_register_()->set_seen_version(1 << 30);
  };
  host.client().Crash();
  host.client().Start();
  return host.Happens([&] { return host.state().cluster().restoring(); });
}

bool SuspectNode(HostileHost& host) {
  ToMetadata suspect;
  suspect.mutable_suspect()->set_address(host.state().FindNode(1)->address());
  suspect.mutable_suspect()->set_silent(true);
  host.Repeat(suspect);
  return host.Happens([&] {
    return std::ranges::any_of(host.state().chains(), [](const auto& chain) {
      return std::ranges::count(chain.second.config().named().members(), CHAIN_ROLE_SERVING,
                                &ChainMember::role) < 2;
    });
  });
}

bool Subscribe(HostileHost& host, const std::string& section) {
  ToMetadata subscribe;
  subscribe.mutable_subscribe()->add_sections()->set_section(section);
  host.Repeat(subscribe);
  host.Wait(Duration::Seconds(5));
  return host.HasHeard([&](const FromMetadata& message) {
    return std::ranges::count(message.sections().sections(), section, &Section::name) > 0;
  });
}

bool JoinUnderTakenName(HostileHost& host) {
  metadata::Command command;
  command.mutable_enroll_host()->set_name("taken");
  command.mutable_enroll_host()->set_address("taken:7480");
  EXPECT_EQ(host.cluster().metadata().Do(command).status(), absl::OkStatus());
  if (host.cluster().site().KeyringOf("client11")->is_restricted()) {
    command.mutable_change_restriction()->mutable_join()->set_name("taken");
    command.mutable_change_restriction()->mutable_join()->set_token_digest(std::string(32, 'x'));
  }
  return host.cluster().metadata().Do(command).ok();
}

struct Attack {
  const char* name;
  bool (*does_harm)(HostileHost&);
  const char* alarm = nullptr;  // that it causes
};

const Attack kAttacks[] = {
    {"ForgedLine", ForgeLine, "sent a LineHint"},
    {"OtherTable", WriteToOtherTable, "a write outside its grants"},
    {"OtherChain", WriteToOtherChain, "a write outside its grants"},
    {"ReadOfOtherVolume", [](HostileHost& h) { return h.IsServed(h.Read("v")); }, "a read outside"},
    {"WriteToOtherVolume", [](HostileHost& h) { return h.IsServed(h.Write("v")); },
     "a write outside"},
    {"OtherSession", [](HostileHost& h) { return h.IsServed(h.Read("v", "v")); }, "a read outside"},
    {"OlderLayer", [](HostileHost& h) { return h.IsServed(h.Read("own-old")); }, "a read outside"},
    {"WriteToReadOnlyVolume",
     [](HostileHost& h) { return h.IsServed(h.Write("shared", "shared")); }, "a write outside"},
    {"Fill", GetFill},
    {"AttachmentInRestoreMode", ReportAttachmentInRestoreMode},
    {"NewerVersion", ClaimNewerVersion, "has seen version"},
    {"Suspect", SuspectNode, "cannot reach node 1"},
    {"OtherAttachments", [](HostileHost& h) { return Subscribe(h, "attachments/1"); },
     "not its own"},
    {"OtherLine",
     [](HostileHost& h) {
       return Subscribe(h, absl::StrCat("line/", h.state().FindVolume("v")->lineage()));
     }},
    {"TakenName", JoinUnderTakenName},
};

class AttackTest : public testing::TestWithParam<Attack> {};

TEST_P(AttackTest, DoesNoHarm) {
  HostileHost host(/*is_restricted=*/true);
  EXPECT_FALSE(GetParam().does_harm(host));
  if (GetParam().alarm != nullptr) {
    EXPECT_TRUE(host.HasAlarm(GetParam().alarm));
  }
  host.cluster().Heal();
  EXPECT_EQ(host.cluster().AwaitHealthy(Duration::Seconds(150)), absl::OkStatus());
  EXPECT_FALSE(IsVictimHarmed(host));
}

TEST_P(AttackTest, DoesHarmIfTheHostIsTakenForAFullMember) {
  HostileHost host(/*is_restricted=*/false);
  EXPECT_TRUE(GetParam().does_harm(host));
}

INSTANTIATE_TEST_SUITE_P(All, AttackTest, testing::ValuesIn(kAttacks),
                         [](const auto& info) { return info.param.name; });

TEST(RestrictedHostTest, GrantedRequestsAreServed) {
  HostileHost host(/*is_restricted=*/true);
  EXPECT_TRUE(host.IsServed(host.Write("own")));
  EXPECT_TRUE(host.IsServed(host.Read("own")));
  EXPECT_TRUE(host.IsServed(host.Read("shared", "shared")));
  EXPECT_FALSE(host.was_disconnected());
  EXPECT_TRUE(StatusOf(host.cluster()).alarms().empty());
}

TEST(RestrictedHostTest, NoFieldOfASealedFrameCanBeChanged) {
  HostileHost host(/*is_restricted=*/true);
  const wire::Grant genuine = host.grants.back();
  for (int field = 0; field < 8; ++field) {
    wire::Grant forged = genuine;
    model::GrantKey& key = forged.grant.key;
    if (field == 0) key.session.volume = VolumeId(99);
    if (field == 1) key.session.client = ClientId(1);
    if (field == 2) key.session.generation = Generation(99);
    if (field == 3) key.lineage = LineageId(99);
    if (field == 4) key.layer = LayerId(99);
    if (field == 5) forged.grant.writes = !forged.grant.writes;
    if (field == 6) forged.grant.table = TableId(99);
    if (field == 7) forged.grant.first_chains = 1;
    host.SendToNode(1, forged);
    EXPECT_TRUE(host.was_disconnected()) << field;
  }
  const std::string bytes = control::ToMessage(DroppedLineOfVictim(host)).SerializeAsString();
  host.SendToNode(1, wire::SealedLine{{bytes.begin(), bytes.end()}, genuine.seal});
  EXPECT_TRUE(host.was_disconnected());
  EXPECT_FALSE(IsVictimHarmed(host));
}

TEST(RestrictedHostTest, ReportsOfMembersAndOtherIdsDisconnectIt) {
  HostileHost host(/*is_restricted=*/true);
  ToMetadata report;
  report.mutable_fill()->set_done(true);
  host.Repeat(report);
  EXPECT_TRUE(host.Happens([&] { return host.HasAlarm("sent the message 'fill'"); }));
  host.change_sent = [](const std::string& from, ToMetadata& message) {
    if (from == "client11" && message.has_register_())
      message.mutable_register_()->mutable_client()->set_id(1);
  };
  host.Wait(Duration::Seconds(70));
  EXPECT_TRUE(host.HasAlarm("tried to register as another"));
  EXPECT_FALSE(IsVictimHarmed(host));
}

TEST(RestrictedHostTest, ItsRemediesNameNoOtherPod) {
  HostileHost host(/*is_restricted=*/true);
  host.change_sent = [](const std::string& from, ToMetadata& message) {
    if (from != "client11" || !message.has_register_()) return;
    message.mutable_register_()->mutable_runner()->set_kind(Runner::STORAGE_POD);
    message.mutable_register_()->mutable_runner()->set_kubernetes_node("other");
  };
  host.client().Crash();
  host.client().Start();
  const auto record = [&] { return host.state().FindClient(HostileHost::kClient); };
  ASSERT_TRUE(host.Happens([&] { return record()->has_runner(); }));
  EXPECT_EQ(record()->runner().ShortDebugString(), "kind: CLIENT_POD");
}

TEST(RestrictedHostTest, WhatItRegistersIsBounded) {
  HostileHost host(/*is_restricted=*/true);
  host.change_sent = [](const std::string& from, ToMetadata& message) {
    if (from != "client11" || !message.has_register_()) return;
    message.mutable_register_()->mutable_client()->set_nbd_address(std::string(3000, 'a'));
    message.mutable_register_()->mutable_runner()->set_kind(Runner::CLUSTER_RUN);
    message.mutable_register_()->mutable_runner()->set_directory("/" + std::string(3000, 'd'));
  };
  const auto record = [&] { return host.state().FindClient(HostileHost::kClient); };
  const uint64_t process = record()->process();
  host.client().Crash();
  host.client().Start();
  ASSERT_TRUE(host.Happens([&] { return record()->process() != process; }));
  EXPECT_LT(record()->ByteSizeLong(), 1024u);
}

TEST(RestrictedHostTest, ARemovedHostIsToldToStop) {
  HostileHost host(/*is_restricted=*/true);
  const std::string name =
      metadata::RestrictedHostOfClient(host.state(), HostileHost::kClient)->name();
  host.change_sent = [&name](const std::string& from, ToMetadata& message) {
    if (from != "client11" || !message.has_register_()) return;
    message.mutable_register_()->set_host(name);
    message.mutable_register_()->set_takes_stop_order(true);
  };
  metadata::Command revoke;
  revoke.mutable_change_restriction()->set_revoke(name);
  ASSERT_EQ(host.cluster().metadata().Do(revoke).status(), absl::OkStatus());
  for (const auto step :
       {metadata::ChangeHost::BEGIN_REMOVAL, metadata::ChangeHost::FINISH_REMOVAL}) {
    host.Wait(Duration::Seconds(5));
    metadata::Command remove;
    remove.mutable_change_host()->set_name(name);
    remove.mutable_change_host()->set_step(step);
    ASSERT_EQ(host.cluster().metadata().Do(remove).status(), absl::OkStatus());
  }
  host.client().Crash();
  host.client().Start();
  EXPECT_TRUE(host.Happens([&] {
    return host.HasHeard([](const FromMetadata& message) {
      return message.stop().reason().find("was removed from the cluster") != std::string::npos;
    });
  }));
}

TEST(RestrictedHostTest, EveryControlMessageHasAClass) {
  const auto expect_classified = [](const auto& message) {
    const google::protobuf::Descriptor& kinds = *message.descriptor();
    for (int i = 0; i < kinds.field_count(); ++i) {
      const auto kind = static_cast<decltype(message.message_case())>(kinds.field(i)->number());
      EXPECT_TRUE(metadata::ClassOf(kind).has_value())
          << kinds.field(i)->full_name() << " needs a class in restricted_link.cc";
    }
  };
  expect_classified(ToMetadata());
  expect_classified(FromMetadata());
}

void Revoke(HostileHost& host) {
  HostRevokeRequest request;
  request.set_name("client11");
  EXPECT_EQ(RunCommand(host.cluster(), request), absl::OkStatus());
}

// The host keeps its key and grants, and tries each node with the epoch that this one knows.
TEST(RestrictedHostTest, NoWriteLandsAfterARevocationThatANodeHasMissed) {
  HostileHost host(/*is_restricted=*/true);
  Cluster& cluster = host.cluster();
  wire::WriteRequest write = host.Write("own");
  const Epoch first = write.epoch;
  const uint32_t head =
      host.state().chains().at(write.chain.raw()).config().named().members(0).disk() / 100;
  SimNode& missing = *cluster.nodes()[head - 1];
  missing.Crash(/*power_lost=*/true);
  Revoke(host);
  host.Redirect(write, write.chain);
  const Epoch second = write.epoch;
  for (const auto& node : cluster.nodes()) {  // All restart, and none hears metadata again.
    cluster.site().control.CutOff(node->host(), true);
    node->Crash(/*power_lost=*/true);
    node->Start();
  }
  host.Wait(Duration::Seconds(5));
  for (const uint32_t node : {1, 2, 3}) {
    for (const Epoch epoch : {first, second}) {
      write.epoch = epoch;
      host.SendToNode(node, write);
      EXPECT_FALSE(host.was_served()) << node;
      EXPECT_EQ(host.was_disconnected(), node != head) << node;
    }
  }
  cluster.Heal();
  ASSERT_EQ(cluster.AwaitHealthy(Duration::Seconds(150)), absl::OkStatus());
  host.SendToNode(head, write);
  EXPECT_TRUE(host.was_disconnected());
}

// The metadata copy on the disks is kept from learning of it, so only the nodes' reports can tell.
bool IsRevivedByRestore(bool nodes_report) {
  HostileHost host(/*is_restricted=*/true);
  const wire::WriteRequest write = host.Write("own");
  host.change_received = [](const std::string&, FromMetadata& message) {
    if (message.has_ark() || message.has_copy()) message.mutable_alive();
  };
  RollBackMetadata(host, [&] { Revoke(host); });
  host.change_received = nullptr;
  host.change_sent = [nodes_report](const std::string& from, ToMetadata& message) {
    if (message.has_revocations() && !nodes_report)
      message.mutable_revocations()->clear_revocations();
    if (from == "client11" && message.has_register_())
      message.mutable_register_()->clear_seen_version();
  };
  host.Wait(Duration::Seconds(30));
  host.client().Crash();
  host.heard.clear();
  host.client().Start();
  host.Wait(Duration::Seconds(30));
  EXPECT_FALSE(host.IsServed(write));
  return host.HasHeard([](const FromMetadata& message) { return message.has_registered(); });
}

TEST(RestrictedHostTest, ARestoreDoesNotReviveARevokedHost) {
  EXPECT_FALSE(IsRevivedByRestore(/*nodes_report=*/true));
  EXPECT_TRUE(IsRevivedByRestore(/*nodes_report=*/false));
}

// Its id, or the machine, may belong to another tenant by now.
TEST(RestrictedHostTest, ARestoreGivesBackNoVolumeThatWasDetached) {
  HostileHost host(/*is_restricted=*/true);
  const uint64_t own = host.state().FindVolume("own")->id();
  RollBackMetadata(host, [&] {
    Revoke(host);
    EXPECT_EQ(Restrict(host.cluster(), host.client()), absl::OkStatus());
    AttachRequest attach;
    attach.set_volume("shared");
    attach.set_client(HostileHost::kClient);
    EXPECT_EQ(RunCommand(host.cluster(), attach), absl::OkStatus());
  });
  host.grants.clear();
  host.Wait(Duration::Seconds(30));
  EXPECT_FALSE(host.state().attachments().contains({own, HostileHost::kClient}));
  for (const wire::Grant& shown : host.grants)
    EXPECT_NE(shown.grant.key.session.volume.value(), own);
  EXPECT_TRUE(host.IsServed(host.Write("shared", "shared")));
}

// They would carry out the writes that wait in their sockets.
TEST(RestrictedHostTest, ARevocationWaitsForPausedNodesThatHaveAllCopies) {
  HostileHost host(/*is_restricted=*/true);
  for (const auto& node : host.cluster().nodes()) node->StandStill(true);
  host.Wait(Duration::Seconds(10));
  HostRevokeRequest request;
  request.set_name("client11");
  const auto answer = AskApi(host.cluster().metadata(), host.cluster().events(), request);
  ASSERT_TRUE(host.Happens([&] { return answer->came; }));
  EXPECT_TRUE(absl::IsUnavailable(answer->status)) << answer->status;
  host.cluster().Heal();
  Revoke(host);
}

TEST(RestrictedHostTest, IoGoesOnWithoutMetadata) {
  Cluster cluster({.seed = 2,
                   .level = model::kClusterLevelMax,
                   .keyrings = true,
                   .seams = {},
                   .clients_have_own_hosts = true});
  ASSERT_EQ(cluster.SetUp(), absl::OkStatus());
  ASSERT_EQ(Restrict(cluster, cluster.client()), absl::OkStatus());
  cluster.load().Run(true);
  cluster.Await(Duration::Seconds(2), [] { return false; });
  cluster.metadata().CrashAll(/*power_lost=*/false);
  for (const auto& node : cluster.nodes()) {
    cluster.site().network.DropConnections(node->host(), cluster.client().host());
    cluster.Await(Duration::Seconds(30), [] { return false; });
  }
  EXPECT_LT(std::max(cluster.load().counts().longest, cluster.load().OldestRequestAge()),
            Duration::Seconds(3));
  EXPECT_EQ(cluster.load().counts().failed, 0u);
  EXPECT_EQ(cluster.load().verdict(), absl::OkStatus());
}

}  // namespace
}  // namespace storpool::sim
