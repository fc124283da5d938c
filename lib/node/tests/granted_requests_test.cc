#include "lib/node/granted_requests.h"

#include <gtest/gtest.h>

#include "lib/model/seals.h"
#include "lib/placement/locate.h"

namespace storpool::node {
namespace {

// A write to a chain that holds its chunk only since the table was split from 2 chains into 8.
class GrantedRequestsTest : public testing::Test {
 protected:
  void SetUp() override {
    const model::Grant grant = {
        {{VolumeId(1), ClientId(kHost.client), Generation(1)}, LineageId(1), LayerId()},
        /*writes=*/true,
        TableId(1),
        /*first_chains=*/2};
    const ClusterKeys keys;
    ASSERT_EQ(granted_.Add({grant, model::SealOfGrant(keys.used, kHost.serial, grant)}, keys),
              absl::OkStatus());
    write_.session = grant.key.session;
    write_.lineage = grant.key.lineage;
    while (Index() < grant.first_chains) write_.chunk = ChunkIndex(write_.chunk.value() + 1);
    write_.chain = ChainId(grant.table, Index());
  }
  uint32_t Index() const { return placement::Locate(write_.lineage, write_.chunk, 8); }

  static constexpr HostIdentity kHost = {.client = 1, .serial = 1};
  GrantedRequests granted_{kHost};
  wire::WriteRequest write_;
  model::ChainConfig config_;
};

TEST_F(GrantedRequestsTest, AMemberWithoutAConfigAccusesNobody) {
  EXPECT_EQ(granted_.Check(write_, &config_), absl::OkStatus());
}

TEST_F(GrantedRequestsTest, InTheAdoptedEpochTheChainMustHoldTheChunk) {
  write_.epoch = config_.epoch = Epoch(3);
  config_.split.chains = 8;
  EXPECT_EQ(granted_.Check(write_, &config_), absl::OkStatus());
  write_.chain = ChainId(write_.chain.table(), Index() ^ 1);
  EXPECT_EQ(granted_.Check(write_, &config_).code(), absl::StatusCode::kPermissionDenied);
}

}  // namespace
}  // namespace storpool::node
