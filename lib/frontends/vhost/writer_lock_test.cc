// Several guests on one disk.
#include <gtest/gtest.h>

#include "lib/frontends/vhost/testing/session_fixture.h"

namespace storpool::vhost {
namespace {

class WriterLockTest : public SessionTest {
 protected:
  using SessionTest::SessionTest;

  void BootAndSubmit(TestGuest& which, RequestType type = RequestType::kWrite) {
    which.ring.Add(0, type, 0, kData, 512);
    which.ring.Publish();
    which.Boot(volume.disk);
  }
  bool IsServed(TestGuest& which) {
    Wait();
    return which.ring.TakeAnswer().has_value();
  }
  void BeginMigration() {
    guest.Tell(
        DriverMessage(MessageType::kSetFeatures, BytesOf(kDriverFeatures | kFeatureDirtyLog)));
    guest.Tell(DriverMessage(MessageType::kSetLogBase, BytesOf(LogArea{2}), FileRole::kLog));
  }

  TestGuest second{volume.reactor};
};

TEST_F(WriterLockTest, ASecondGuestWaitsUntilTheFirstDisconnects) {
  guest.name = "process 7";
  BootAndSubmit(second);
  EXPECT_FALSE(IsServed(second));
  EXPECT_EQ(Do(RequestType::kWrite, 0), kOk);

  Stop(0);
  EXPECT_FALSE(IsServed(second)) << "the first guest is only paused, or reboots";
  guest.StartQueue(0, ring);
  EXPECT_EQ(Do(RequestType::kWrite, 0), kOk);
  EXPECT_EQ(second.warnings,
            "another guest uses this disk; I/O waits until it disconnects: process 7");

  guest.session->Close(absl::OkStatus());
  EXPECT_TRUE(IsServed(second));
}

TEST_F(WriterLockTest, APausedGuestWaitsForOneThatStartedMeanwhile) {
  guest.Tell(DriverMessage(MessageType::kSetRingEnable, BytesOf(RingNumber{0, 0})));
  BootAndSubmit(second);
  EXPECT_TRUE(IsServed(second));
  guest.Tell(DriverMessage(MessageType::kSetRingEnable, BytesOf(RingNumber{0, 1})));
  Submit(0, RequestType::kWrite, 0);
  EXPECT_FALSE(IsServed(guest));
  second.session.reset();
  EXPECT_TRUE(IsServed(guest));
}

TEST_F(WriterLockTest, OneRunningQueueKeepsTheDisk) {
  guest.StartQueue(1, DriverRing(guest.memory, 4096, 8));
  Stop(0);
  BootAndSubmit(second);
  EXPECT_FALSE(IsServed(second));
}

TEST_F(WriterLockTest, TheDestinationOfAMigrationFollowsTheSourcesLastWrite) {
  second.Connect(volume.disk);
  BeginMigration();
  volume.delay.Hold();
  Submit(0, RequestType::kWrite, 0);
  Stop(0);
  Wait();
  BootAndSubmit(second);
  Wait();
  EXPECT_EQ(volume.started, 1);
  Resume();
  EXPECT_TRUE(IsServed(second));
  EXPECT_EQ(second.warnings, "");
}

TEST_F(WriterLockTest, ADestinationThatStartsEarlyWaitsOnlyUntilTheSourceStops) {
  BeginMigration();
  BootAndSubmit(second);
  EXPECT_FALSE(IsServed(second));
  Stop(0);
  EXPECT_TRUE(IsServed(second));
}

class ReadOnlyDiskTest : public WriterLockTest {
 protected:
  ReadOnlyDiskTest() : WriterLockTest({.read_only = true}) {}
};

TEST_F(ReadOnlyDiskTest, GuestsShareIt) {
  BootAndSubmit(second, RequestType::kRead);
  EXPECT_TRUE(IsServed(second));
  EXPECT_EQ(Stored(0), 0);
}

}  // namespace
}  // namespace storpool::vhost
