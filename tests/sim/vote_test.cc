// A node with faulty memory stores something else than it was sent (design 4.16).
#include <gtest/gtest.h>

#include <memory>
#include <utility>

#include "lib/base/crc32c.h"
#include "tests/sim/recovery_scene.h"

namespace storpool::sim {
namespace {

struct MemoryFault {
  DiskId disk;
  // What data is stored as; kData: with one bit changed. None: the memory works.
  std::optional<EntryKind> stored_as;
  BufferPool pool;
};

class FaultyStore final : public StoreTap {
 public:
  FaultyStore(std::unique_ptr<chunkstore::ChunkStore> inner, MemoryFault& fault)
      : StoreTap(std::move(inner)), fault_(fault) {}
  uint64_t AppendEntry(ChainId chain, Entry entry) override {
    if (fault_.stored_as && identity().disk == fault_.disk) {
      const Buffer sent = std::exchange(entry.payload, {});
      entry.checksums = {};
      entry.kind = *fault_.stored_as;
      if (entry.kind == EntryKind::kData) {
        entry.payload = fault_.pool.Copy(sent.span());
        entry.payload.data()[9] ^= 1;
        entry.checksums = Checksums(1, fault_.pool);
        entry.checksums.span()[0] = Crc32c(entry.payload.span());
      }
    }
    return StoreTap::AppendEntry(chain, std::move(entry));
  }

 private:
  MemoryFault& fault_;
};

TEST(Vote, RepairsChangedZeroedAndMissingWritesAfterARollingRestart) {
  for (const EntryKind kind : {EntryKind::kData, EntryKind::kHole, EntryKind::kEmpty}) {
    SCOPED_TRACE(static_cast<int>(kind));
    MemoryFault fault;
    Seams seams;
    seams.wrap_store = [&](auto inner) {
      return std::make_unique<FaultyStore>(std::move(inner), fault);
    };
    RecoveryScene scene({.seams = seams});
    for (const int node : {1, 2, 3}) {
      scene.Stop({node});
      scene.WriteRound(1 + node);
      scene.Start({node});
      ASSERT_TRUE(scene.cluster().AwaitHealthy(Duration::Seconds(60)).ok());
    }
    fault.disk = DiskId(static_cast<uint16_t>(scene.state().disks().rbegin()->first));
    fault.stored_as = kind;
    scene.WriteRound(5);
    fault.stored_as.reset();
    ASSERT_FALSE(scene.Holds({1, 2, 3, 4, 5}));
    DiskScrubRequest scrub;
    scrub.set_disk(static_cast<uint32_t>(scene.state().disks().begin()->first));
    scrub.set_action(SCRUB_ACTION_START);
    ASSERT_TRUE(scene.Call(scrub).ok());
    ASSERT_TRUE(scene.Await([&] { return scene.FindingOf("mirrors-differ").has_value(); }));
    scene.Run(30);
    EXPECT_FALSE(scene.FindingOf("mirrors-differ").has_value());
    EXPECT_TRUE(scene.Holds({1, 2, 3, 4, 5}));
  }
}

}  // namespace
}  // namespace storpool::sim
