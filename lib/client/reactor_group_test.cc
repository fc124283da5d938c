// The group alone: metadata and the Clients of three reactors are played by the test.
#include "lib/client/reactor_group.h"

#include <gtest/gtest.h>

#include <array>

#include "lib/client/testing/client_fixture.h"
#include "lib/control/attachments.h"

namespace storpool::client {
namespace {

class ReactorGroupTest : public testing::Test {
 protected:
  struct FakeClient final : control::MetadataLink::Handler {
    void OnLinkUp() override {}
    void OnLinkDown(const absl::Status&) override {}
    void OnLinkMessage(const FromMetadata& message) override {
      for (const Section& section : message.sections().sections()) {
        if (section.has_attachments()) control::TakeOver(section.attachments(), known);
      }
    }
    AttachmentsSection known;
  };

  ReactorGroupTest() {
    for (size_t i : {2, 1, 0}) group_.LinkOf(i).Start(&clients_[i]);
    Admit(4);
  }
  void Tell(const FromMetadata& message) {
    link_.handler->OnLinkMessage(message);
    reactor_.RunUntilIdle();
  }
  void Admit(uint32_t level) {
    link_.handler->OnLinkUp();
    FromMetadata message;
    message.mutable_registered()->set_cluster_level(level);
    Tell(message);
  }
  // Volumes are letters; a capital is the same volume attached for iSCSI.
  void Change(std::string_view attached, std::string_view gone = "") {
    FromMetadata message;
    Section& section = *message.mutable_sections()->add_sections();
    section.mutable_attachments()->set_since(version_);
    section.set_version(++version_);
    for (const char volume : attached) {
      Attachment& attachment = *section.mutable_attachments()->add_attachments();
      attachment.set_volume(volume | 0x20);
      attachment.set_for_iscsi(volume < 'a');
      attachment.set_volume_name(std::string(1, volume));
      attachment.set_global_id("g" + attachment.volume_name());
    }
    for (const char volume : gone) section.mutable_attachments()->add_gone(volume);
    Tell(message);
  }
  // What each Client believes that it has.
  std::string Layout() const {
    std::string text;
    for (const FakeClient& client : clients_) {
      text += '[';
      for (const Attachment& one : client.known.attachments()) text += one.volume_name();
      text += ']';
    }
    return text;
  }
  void Send(size_t reactor, const ToMetadata& message) {
    group_.LinkOf(reactor).Send(message);
    reactor_.RunUntilIdle();
  }
  void Beat(size_t reactor, uint64_t version, uint64_t age_ms = 0) {
    ToMetadata message;
    Heartbeat& beat = *message.mutable_heartbeat();
    beat.add_sections()->set_version(version);
    beat.mutable_activity()->add_volumes()->set_volume(reactor);
    if (age_ms > 0) beat.mutable_oldest_request()->set_age_ms(age_ms);
    Send(reactor, message);
  }

  env::ManualReactor reactor_;
  FakeLink link_;
  ReactorGroup group_{{&reactor_, &reactor_, &reactor_}, link_, Incarnation(7)};
  std::array<FakeClient, 3> clients_;
  uint64_t version_ = 0;
};

TEST_F(ReactorGroupTest, ANewVolumeGoesToTheEmptiestReactorAndAlwaysReturnsThere) {
  Change("abcd");
  EXPECT_EQ(Layout(), "[c][b][ad]");
  Change("e", "ac");
  EXPECT_EQ(Layout(), "[e][b][d]");
  Change("c", "b");
  EXPECT_EQ(Layout(), "[ce][][d]");
  EXPECT_EQ(group_.assignment().ReactorOf("d"), 2u);
  EXPECT_EQ(group_.assignment().ReactorOf("~gd"), 2u);
  EXPECT_EQ(group_.assignment().ReactorOf("b"), 0u);
}

TEST_F(ReactorGroupTest, IscsiUsesTheFirstReactor) {
  Change("aB");
  EXPECT_EQ(Layout(), "[B][][a]");
  Change("Ab");
  EXPECT_EQ(Layout(), "[A][][b]");
}

TEST_F(ReactorGroupTest, AVolumeReturnsToTheReactorThatRemovesItsOldDevice) {
  group_.assignment().AddLeftDevice("ga");
  group_.assignment().AddLeftDevice("gb");
  Change("a");
  Change("b");
  EXPECT_EQ(Layout(), "[b][][a]");
}

TEST_F(ReactorGroupTest, MetadataGetsOneRegistrationAndNothingFromBeforeIt) {
  ToMetadata stale;
  stale.mutable_snapshot_held();
  group_.LinkOf(1).Send(stale);
  link_.handler->OnLinkDown(absl::UnavailableError("reset"));
  link_.handler->OnLinkUp();
  reactor_.RunUntilIdle();
  for (size_t reactor : {0, 2, 1}) {
    ToMetadata hello;
    hello.mutable_register_()->mutable_client()->mutable_oldest_request()->set_age_ms(reactor);
    Send(reactor, hello);
  }
  ASSERT_EQ(link_.sent.size(), 1u);
  EXPECT_EQ(link_.Take().register_().client().oldest_request().age_ms(), 2u);
}

TEST_F(ReactorGroupTest, AHeartbeatSpeaksForAllReactors) {
  Beat(0, 5);
  Beat(0, 6);
  Beat(1, 6, 900);
  EXPECT_TRUE(link_.sent.empty());
  Beat(2, 5, 30);
  const Heartbeat merged = link_.Take().heartbeat();
  EXPECT_EQ(merged.sections(0).version(), 5u);
  EXPECT_EQ(merged.oldest_request().age_ms(), 900u);
  EXPECT_EQ(merged.activity().volumes_size(), 3);
  Beat(2, 6);
  const Heartbeat early = link_.Take().heartbeat();
  EXPECT_EQ(early.sections(0).version(), 6u);
  EXPECT_FALSE(early.has_activity());
  for (size_t reactor : {0, 1, 2}) Beat(reactor, 6);
  ASSERT_EQ(link_.sent.size(), 1u);
  EXPECT_FALSE(link_.Take().heartbeat().has_oldest_request());
}

}  // namespace
}  // namespace storpool::client
