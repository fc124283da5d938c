// Reads of a volume whose foreign parent has lost blocks (design 9.4).
#include "lib/client/volume/testing/store_fixture.h"

namespace storpool::client {
namespace {

// The grandparent has lost its blocks 1 and 3.
class VolumeLostParentTest : public StoreFixture {
 protected:
  void Serve(ScriptedNodes::Node& node, const wire::Message& message) override {
    const auto* read = std::get_if<wire::ReadRequest>(&message);
    const auto has = [read](uint32_t block) {
      return read->blocks.first <= block && block < read->blocks.end();
    };
    if (read == nullptr || read->lineage != kGrandparent || (!has(1) && !has(3))) {
      return StoreFixture::Serve(node, message);
    }
    wire::ReadAnswer refusal = store.Read(*read, pool);
    refusal.result = wire::Result::kMediaError;
    nodes.Deliver(node, refusal);
  }
};

TEST_F(VolumeLostParentTest, ALostBlockFailsOnlyReadsThatNeedIt) {
  MakeClone();
  for (uint8_t block = 0; block < 5; ++block) {
    PutBlock(kGrandparent, kGrandparentLayer, uint64_t{block} * 4096, 10 + block);
  }
  PutBlock(kLineage, LayerId(1), 4096, 1);
  block::TestIo* failed = Read(0, 6 * 4096);
  Run();
  EXPECT_TRUE(absl::IsDataLoss(failed->status)) << failed->status;
  PutBlock(kParent, kParentLayer, 3 * 4096, 3);
  std::vector<uint8_t> expected;
  for (const uint8_t fill : {10, 1, 12, 3, 14, 0}) expected.insert(expected.end(), 4096, fill);
  EXPECT_EQ(BytesRead(0, expected.size()), expected);
  EXPECT_FALSE(volume->busy());
}

}  // namespace
}  // namespace storpool::client
