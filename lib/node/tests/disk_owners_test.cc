#include "lib/node/disk_owners.h"

#include "gtest/gtest.h"

namespace storpool::node {
namespace {

const NodeId kThree(3), kFour(4);

wire::DiskHere Life(uint64_t store, uint64_t incarnation) {
  return {DiskId(301), StoreId(store), Incarnation(incarnation)};
}

TEST(DiskOwnersTest, ANodeIsBelievedOfItsOwnDisk) {
  DiskOwners owners;
  EXPECT_TRUE(owners.Claims(kThree, Life(1, 7), false));
  EXPECT_TRUE(owners.Claims(kThree, Life(1, 8), false));
  EXPECT_TRUE(owners.Claims(kThree, Life(1, 2), false)) << "put back to an older copy";
  EXPECT_TRUE(owners.Claims(kThree, Life(2, 1), false)) << "replaced";
}

TEST(DiskOwnersTest, ADiskThatHasMovedStaysWhereItLivesOn) {
  DiskOwners owners;
  EXPECT_TRUE(owners.Claims(kThree, Life(1, 7), false));
  EXPECT_TRUE(owners.Claims(kFour, Life(1, 8), true));
  EXPECT_FALSE(owners.Claims(kThree, Life(1, 7), true));
  EXPECT_FALSE(owners.Claims(kThree, Life(1, 7), false));
  owners.Learn(kThree, Life(1, 7));  // late
  EXPECT_FALSE(owners.Claims(kThree, Life(1, 7), true));
}

TEST(DiskOwnersTest, AnotherNodeTakesANumberOverWhenMetadataSaysSo) {
  DiskOwners owners;
  EXPECT_TRUE(owners.Claims(kThree, Life(1, 7), false));
  EXPECT_FALSE(owners.Claims(kFour, Life(2, 9), true)) << "another store: its count says nothing";
  owners.Learn(kFour, Life(2, 9));
  EXPECT_TRUE(owners.Claims(kFour, Life(2, 9), true));
  EXPECT_FALSE(owners.Claims(kThree, Life(1, 8), true));
}

TEST(DiskOwnersTest, AnOlderCopyMayComeBackInAnotherNode) {
  DiskOwners owners;
  EXPECT_TRUE(owners.Claims(kThree, Life(1, 7), false));
  EXPECT_FALSE(owners.Claims(kFour, Life(1, 3), false));
  owners.Learn(kFour, Life(1, 3));
  EXPECT_TRUE(owners.Claims(kFour, Life(1, 3), false));
}

}  // namespace
}  // namespace storpool::node
