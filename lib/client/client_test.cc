// The client's talk with metadata: registering, attachments, detaches, sessions.
#include "lib/base/digest.h"
#include "lib/client/testing/client_fixture.h"

namespace storpool::client {
namespace {

TEST_F(ClientTest, RegistersWithAProofOfTheSecretAndFollowsItsSections) {
  const ToMetadata hello = link.Take();
  ASSERT_TRUE(hello.has_register_());
  EXPECT_EQ(hello.register_().client().id(), 9u);
  EXPECT_EQ(hello.register_().cluster().size(), 16u);
  EXPECT_NE(hello.register_().process(), 0u);
  EXPECT_EQ(hello.register_().version(), "1.2.3");
  const Digest proof = ProofOf(SecretKey("s3cret"), hello.register_().nonce());
  EXPECT_EQ(hello.register_().proof(), std::string(proof.begin(), proof.end()));
  Register();
  const ToMetadata subscribe = link.Take();
  ASSERT_EQ(subscribe.subscribe().sections_size(), 2);
  EXPECT_EQ(subscribe.subscribe().sections(0).section(), "attachments/9");
  EXPECT_EQ(subscribe.subscribe().sections(1).section(), "disks");
  reactor.AdvanceBy(Duration::Millis(300));
  EXPECT_TRUE(link.Take().has_heartbeat());
}

TEST_F(ClientTest, AVolumeIsThereOnceGrantedAndItsMapIsKnown) {
  Register();
  SendAttachment(1, 3, false);
  SendMap();
  EXPECT_EQ(client.FindVolume("disk1"), nullptr);
  SendAttachment(2, 3, true);
  ASSERT_NE(client.FindVolume("disk1"), nullptr);
  EXPECT_EQ(client.FindVolume("disk1")->session().generation, Generation(3));
  EXPECT_EQ(attached, std::vector<std::string>{"disk1"});
  EXPECT_TRUE(LastReady().attached());
  EXPECT_EQ(LastReady().device(), "nbd://here/disk1");
  EXPECT_EQ(client.FindVolume("other"), nullptr);
}

TEST_F(ClientTest, NothingIsSentBelowTheFloorsOfItsClientFence) {
  for (uint16_t index = 0; index < 4; ++index) {
    Attachment::ChainFloor& floor = *floors.Add();
    floor.set_chain(ChainId(TableId(1), index).raw());
    floor.set_epoch(3);
  }
  Attach();
  Section* section = nullptr;
  FromMetadata disks = NewSection("disks", 1, &section);
  section->mutable_disks()->add_disks()->set_address("n1");
  link.handler->OnLinkMessage(disks);
  std::vector<uint8_t> bytes(4096);
  block::TestIo read;
  read.op = block::BlockOp::kRead;
  read.size_bytes = bytes.size();
  read.target = bytes;
  last_device->Start(&read);
  for (uint32_t epoch : {2, 3}) {
    FromMetadata message;
    for (const Attachment::ChainFloor& floor : floors) {
      ChainConfig& config = *message.mutable_opened()->add_configs();
      config.set_chain(floor.chain());
      config.set_epoch(epoch);
      config.set_opened(true);
      config.add_members()->set_role(CHAIN_ROLE_SERVING);
      config.mutable_members(0)->set_store(1);
    }
    link.handler->OnLinkMessage(message);
    reactor.AdvanceBy(Duration::Millis(100));
    EXPECT_EQ(nodes.At("n1").opened, epoch == 3 ? 1 : 0);
  }
  client.EndAll(absl::CancelledError("the test ends"));
  reactor.RunUntilIdle();
}

TEST_F(ClientTest, AfterABrokenLinkItSaysAgainWhatItHas) {
  Attach();
  link.handler->OnLinkDown(absl::UnavailableError("gone"));
  link.handler->OnLinkUp();
  ASSERT_TRUE(link.sent.back().has_register_());
  Register(2);
  EXPECT_EQ(link.sent.front().subscribe().sections_size(), 4);
  EXPECT_TRUE(LastReady().attached());
  EXPECT_NE(client.FindVolume("disk1"), nullptr);
}

TEST_F(ClientTest, ItSaysHowNewTheAttachmentsAreThatItActsBy) {
  Attach();
  link.sent.clear();
  SendAttachment(2, 3, true);
  uint64_t said = 0;
  for (const ToMetadata& message : link.sent) {
    for (const SectionVersion& section : message.heartbeat().sections()) {
      EXPECT_EQ(section.section(), "attachments/9");
      said = section.version();
    }
  }
  EXPECT_EQ(said, 2u);
}

TEST_F(ClientTest, AFormerLeaderIsNotListenedTo) {
  Register(5);
  link.handler->OnLinkDown(absl::UnavailableError("gone"));
  link.handler->OnLinkUp();
  Register(4);
  SendAttachment(1, 3, true);
  SendMap();
  EXPECT_FALSE(client.registered());
  EXPECT_EQ(client.FindVolume("disk1"), nullptr);
}

TEST_F(ClientTest, APlainDetachWaitsForRequestsAndTheirOwner) {
  Attach();
  detach_answer = absl::FailedPreconditionError("nbd client 10.0.0.7 has it open");
  SendAttachment(2, 3, true, true);
  EXPECT_EQ(LastReady().error(), "nbd client 10.0.0.7 has it open");
  EXPECT_NE(client.FindVolume("disk1"), nullptr);

  SendAttachment(3, 3, true, false);
  block::TestIo io;  // no config of its chain is known: it waits
  Volume* volume = client.FindVolume("disk1");
  volume->Start(block::PrepareWrite(&io, pool, 0, 4096, 1));
  detach_answer = absl::OkStatus();
  link.sent.clear();
  SendAttachment(4, 3, true, true);
  reactor.AdvanceBy(Duration::Millis(600));
  EXPECT_EQ(io.done, 0);
  EXPECT_EQ(LastReady().volume(), 0u);  // nothing was said yet
  SendNoAttachments(5);                 // forced after all
  EXPECT_EQ(io.done, 1);
  EXPECT_TRUE(absl::IsAborted(io.status));
  EXPECT_EQ(gone, std::vector<std::string>{"disk1"});
}

// Found by the simulator: the detach of a client that has died meanwhile hung for ever.
TEST_F(ClientTest, ADetachOfWhatAFormerLifeHadOpenIsConfirmed) {
  Register();
  SendAttachment(1, 3, true, true);
  EXPECT_EQ(LastReady().volume(), 5u);
  EXPECT_EQ(LastReady().generation(), 3u);
  EXPECT_FALSE(LastReady().attached());
  EXPECT_EQ(client.FindVolume("disk1"), nullptr);
}

// It may be a mounted device.
TEST_F(ClientTest, ADetachOfWhatAFormerLifeHasLeftAsksTheOwner) {
  left = true;
  detach_answer = absl::FailedPreconditionError("it is mounted");
  Register();
  SendMap();
  SendAttachment(1, 3, true, true);
  EXPECT_EQ(attached, std::vector<std::string>{"disk1"});
  EXPECT_EQ(LastReady().error(), "it is mounted");
}

TEST_F(ClientTest, APlaceThatTheOwnerDoesNotKnowYetIsSaidLater) {
  place_known = false;
  Attach();
  reactor.AdvanceBy(Duration::Millis(600));
  EXPECT_EQ(LastReady().volume(), 0u);
  place_known = true;
  reactor.AdvanceBy(Duration::Millis(250));
  EXPECT_EQ(LastReady().device(), "nbd://here/disk1");
}

TEST_F(ClientTest, ADetachWaitsUntilTheOwnerKnowsWhoHasTheVolumeOpen) {
  Attach();
  link.sent.clear();
  detach_answer = std::nullopt;
  SendAttachment(2, 3, true, true);
  reactor.AdvanceBy(Duration::Millis(600));
  EXPECT_EQ(LastReady().volume(), 0u);
  detach_answer = absl::OkStatus();
  reactor.AdvanceBy(Duration::Millis(600));
  EXPECT_EQ(LastReady().volume(), 5u);
  EXPECT_FALSE(LastReady().attached());
}

TEST_F(ClientTest, TheOwnerKnowsWhatIsAttachedBeforeItIsGranted) {
  Register();
  SendAttachment(1, 3, false);
  EXPECT_EQ(known, std::set<std::string>{"a.b.5"});
  SendNoAttachments(2);
  EXPECT_TRUE(known.empty());
}

TEST_F(ClientTest, ADetachWithNothingUnderWayIsConfirmed) {
  Attach();
  SendAttachment(2, 3, true, true);
  link.sent.clear();
  reactor.AdvanceBy(Duration::Millis(300));
  EXPECT_EQ(LastReady().volume(), 5u);
  EXPECT_FALSE(LastReady().attached());
  EXPECT_EQ(client.FindVolume("disk1"), nullptr);
  SendNoAttachments(3);
  EXPECT_EQ(gone.size(), 1u);
}

TEST_F(ClientTest, ASessionThatIsOverNeverBeginsAgain58) {
  Attach();
  SendAttachment(2, 4, false);  // fenced: another generation is on its way
  EXPECT_EQ(client.FindVolume("disk1"), nullptr);
  EXPECT_EQ(gone.size(), 1u);
  SendAttachment(3, 3, true);
  EXPECT_EQ(client.FindVolume("disk1"), nullptr);
  SendAttachment(4, 4, true);
  ASSERT_NE(client.FindVolume("disk1"), nullptr);
  EXPECT_EQ(client.FindVolume("disk1")->session().generation, Generation(4));
  reactor.AdvanceBy(Duration::Seconds(1));
}

TEST_F(ClientTest, LimitsAreThoseOfTheVolumeAndChangeLive91) {
  Attach();
  auto* device = static_cast<block::LimitDevice*>(last_device);
  EXPECT_EQ(device->limits(), block::Limits{});
  Limits limits;
  limits.set_iops(100);
  SendAttachment(2, 3, true, false, limits);
  EXPECT_EQ(device->limits(), (block::Limits{.operations_per_second = 100}));
  limits.set_per_gib(true);
  limits.set_bandwidth_bytes(1 << 20);
  SendAttachment(3, 3, true, false, limits);
  EXPECT_EQ(device->limits(),
            (block::Limits{.operations_per_second = 300, .bytes_per_second = 3 << 20}));

  // What waits for its limit ends with the session.
  std::vector<block::TestIo> ios(50);
  for (block::TestIo& io : ios) device->Start(block::Prepare(&io, block::BlockOp::kTrim, 0, 512));
  reactor.RunUntilIdle();
  SendNoAttachments(4);
  reactor.RunUntilIdle();
  for (const block::TestIo& io : ios) EXPECT_EQ(io.done, 1);
}

TEST_F(ClientTest, ADetachWaitsForWhatWaitsForALimit) {
  Attach();
  Limits limits;
  limits.set_iops(1);
  SendAttachment(2, 3, true, false, limits);
  std::vector<block::TestIo> ios(2);  // reads of no block: answered without a chain
  for (block::TestIo& io : ios)
    last_device->Start(block::Prepare(&io, block::BlockOp::kRead, 0, 7));
  reactor.RunUntilIdle();
  EXPECT_EQ(ios[0].done + ios[1].done, 1);
  link.sent.clear();
  SendAttachment(3, 3, true, true, limits);
  reactor.AdvanceBy(Duration::Millis(500));
  EXPECT_EQ(LastReady().volume(), 0u);
  reactor.AdvanceBy(Duration::Millis(1000));
  EXPECT_EQ(ios[1].done, 1);
  EXPECT_EQ(LastReady().volume(), 5u);
}

TEST_F(ClientTest, WhatWaitsForALimitEndsBeforeTheVolumeIsGone) {
  Attach();
  Limits limits;
  limits.set_iops(1);
  SendAttachment(2, 3, true, false, limits);
  std::vector<block::TestIo> ios(2);
  for (block::TestIo& io : ios) {
    last_device->Start(block::Prepare(&io, block::BlockOp::kRead, 0, 7));
  }
  reactor.RunUntilIdle();
  int done_when_gone = 0;
  on_gone = [&] { done_when_gone = ios[0].done + ios[1].done; };
  client.EndAll(absl::CancelledError("the test ends"));
  reactor.RunUntilIdle();
  EXPECT_EQ(done_when_gone, 2);
}

TEST_F(ClientTest, TheAgeOfARequestExcludesThrottling) {
  Attach();
  Limits limits;
  limits.set_iops(1);
  SendAttachment(2, 3, true, false, limits);
  std::vector<block::TestIo> ios(21);  // All but the last are invalid, and need no chain.
  for (block::TestIo& io : ios) {
    last_device->Start(block::Prepare(&io, block::BlockOp::kRead, 0, &io == &ios.back() ? 512 : 7));
  }
  reactor.AdvanceBy(Duration::Seconds(15));
  EXPECT_FALSE(client.Figures().has_oldest_request());
  reactor.AdvanceBy(Duration::Seconds(8));
  const OpenRequest oldest = link.sent.back().heartbeat().oldest_request();
  EXPECT_EQ(oldest.volume(), 5u);
  EXPECT_EQ(oldest.waits_for(), OpenRequest::MAP);
  EXPECT_NEAR(static_cast<double>(oldest.age_ms()), 3000, 1000);
}

TEST_F(ClientTest, ARefusalReachesTheOwner) {
  FromMetadata message;
  message.mutable_refused()->set_reason("wrong cluster secret: copy it from the first node");
  link.handler->OnLinkMessage(message);
  EXPECT_EQ(refused, "wrong cluster secret: copy it from the first node");
}

}  // namespace
}  // namespace storpool::client
