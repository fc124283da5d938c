#include "lib/frontends/kernel/names.h"

#include <gtest/gtest.h>

#include "lib/frontends/kernel/choice.h"

namespace storpool::kernel {
namespace {

TEST(Names, VolumesAreFoundUnderTheirNames) {
  EXPECT_EQ(LinkByName("db1.data:x-y_z"), "storpool/db1.data:x-y_z");
  EXPECT_EQ(LinkByName("#tmp@7"), "storpool/#tmp@7");
  EXPECT_EQ(LinkById("home.b.1"), "storpool-byid/home.b.1");
}

TEST(Names, NoNameLeavesItsFolderOrMeansAnythingToUdev) {
  EXPECT_EQ(FileName(".."), "\\x2e\\x2e");
  EXPECT_EQ(FileName("."), "\\x2e");
  EXPECT_EQ(FileName("..."), "...");
  EXPECT_EQ(FileName("../sda"), "..\\x2fsda");
  EXPECT_EQ(FileName("~a.b.3"), "\\x7ea.b.3");
  EXPECT_EQ(FileName("a b\n$c%k\"\\"), "a\\x20b\\x0a\\x24c\\x25k\\x22\\x5c");
  EXPECT_EQ(FileName("\xc3\xa4"), "\\xc3\\xa4");
}

TEST(Names, WhatUdevIsToldCanBeReadBack) {
  const std::string text = UdevText("a\nSTORPOOL_ID=x", "a.b.3", 7, 5);
  EXPECT_EQ(text,
            "STORPOOL_NAME=a\\x0aSTORPOOL_ID=x\nSTORPOOL_ID=a.b.3\nSTORPOOL_POS=7\n"
            "STORPOOL_FIRST_GENERATION=5\n");
  EXPECT_EQ(FirstGenerationIn(text), 5u);
  EXPECT_EQ(FirstGenerationIn(""), std::nullopt);
  EXPECT_EQ(GlobalIdIn(text), "a.b.3");
  EXPECT_EQ(PositionIn(text), 7u);
  EXPECT_EQ(PositionIn("STORPOOL_NAME=a\nSTORPOOL_ID=b\n"), std::nullopt) << "of the last release";
  EXPECT_EQ(FileNameIn(text), "a\\x0aSTORPOOL_ID=x");
  EXPECT_EQ(FileNameIn(""), "");
  EXPECT_EQ(FileNameIn("OTHER=1\n"), "");
}

TEST(Choice, ErrorsNameTheWayOut) {
  EXPECT_TRUE(CheckNbd(true).ok());
  EXPECT_EQ(
      CheckNbd(false).message(),
      "the kernel has no nbd driver here; load it by 'modprobe nbd', then start this client again");
  EXPECT_TRUE(CheckPrivileges(true).ok());
  EXPECT_TRUE(absl::IsPermissionDenied(CheckPrivileges(false)));
  EXPECT_EQ(WishFor("yes").status().message(), "--devices=yes must be auto, nbd, ublk or none");
}

TEST(ChoiceTest, UblkIsChosenWhereItDoesAllThatNbdDoes) {
  const DriverFacts missing = {.usable = absl::NotFoundError("load it"), .resizes = false};
  const DriverFacts nbd, ublk;
  const DriverFacts old_ublk = {.usable = absl::OkStatus(), .resizes = false};
  EXPECT_EQ(*ChooseDriver(Wish::kAuto, nbd, ublk), Wish::kUblk);
  EXPECT_EQ(*ChooseDriver(Wish::kAuto, nbd, old_ublk), Wish::kNbd);
  EXPECT_EQ(*ChooseDriver(Wish::kAuto, nbd, missing), Wish::kNbd);
  EXPECT_EQ(ChooseDriver(Wish::kAuto, missing, missing).status().message(), "load it");
  EXPECT_EQ(*ChooseDriver(Wish::kUblk, nbd, old_ublk), Wish::kUblk);
  EXPECT_EQ(ChooseDriver(Wish::kUblk, nbd, missing).status().message(), "load it");
  EXPECT_EQ(*ChooseDriver(Wish::kNbd, nbd, ublk), Wish::kNbd);
}

TEST(ChoiceTest, DevicesThatAreThereKeepTheirDriver) {
  DriverFacts nbd, ublk;
  nbd.has_devices = true;
  EXPECT_EQ(*ChooseDriver(Wish::kUblk, nbd, ublk), Wish::kNbd);
  std::swap(nbd, ublk);
  EXPECT_EQ(*ChooseDriver(Wish::kNbd, nbd, ublk), Wish::kUblk);
}

}  // namespace
}  // namespace storpool::kernel
