#include "lib/chunkstore/copy_store.h"

#include <map>

#include "lib/chunkstore/format/journal.h"
#include "lib/chunkstore/journal_changes.h"
#include "lib/chunkstore/testing/copy_fixture.h"
#include "lib/chunkstore/testing/index_damage.h"

namespace storpool::chunkstore {
namespace {

constexpr size_t kMib = 1 << 20;
constexpr ChainId kChain(TableId(1), 7);
constexpr ChunkKey kChunk{LineageId(11), ChunkIndex(0)};
constexpr uint64_t kNever = uint64_t{1} << 30;  // bytes of log between checkpoints

void FormatDisk(env::MemoryDisk& disk, BufferPool& pool) {
  EXPECT_TRUE(StoreLife(&disk, pool).Format({.disk = DiskId(1), .store = StoreId(7)}).ok());
}

// False: there is no room.
bool WriteVolume(StoreLife& life, ChunkKey chunk, BlockRange blocks, uint32_t sequence) {
  if (!life.store().Reserve(uint64_t{blocks.count} * kBlockBytes)) return false;
  life.store().AppendEntry(kChain,
                           MakeEntry(life.pool(), EntryKind::kData, chunk, LayerId(1), blocks,
                                     Version(Epoch(1), sequence), Arrival::kCommitted));
  return true;
}

class CopyStoreTest : public testing::Test {
 protected:
  CopyStoreTest() {
    FormatDisk(disk_, pool_);
    Reopen();
  }
  // As after a crash, unless it was closed.
  void Reopen(Repair repair = Repair::kNone) {
    life_ = nullptr;
    life_ = std::make_unique<CopyLife>(&disk_, pool_);
    life_->set_repair(repair);
    SP_CHECK(life_->Start().ok());
    life_->Idle();
  }
  void Close() {
    EXPECT_TRUE(life_->Close().ok());
    life_ = nullptr;
  }
  CopyStore& copy() { return *life_->copy; }
  ChunkStore& store() { return life_->store(); }
  uint64_t StoredBytes() {
    life_->Idle();
    return store().usage().stored_bytes;
  }
  uint64_t BytesWritten() { return life_->device().counters().bytes_written; }
  bool Holds(const std::string& bytes) { return life_->ReadAll().value_or("an error") == bytes; }
  void FillWithVolumes() {
    uint32_t at = 0;
    for (const uint32_t count : {256, 1}) {
      for (; WriteVolume(*life_, {kChunk.lineage, ChunkIndex(at / kBlocksPerChunk)},
                         {at % kBlocksPerChunk, count}, 1);
           at += count) {
        life_->Run();
      }
    }
  }
  size_t Scrub() {
    struct : InspectOp {
      void OnDone(const absl::Status& status) override { SP_CHECK(status.ok()); }
    } op;
    size_t flaws = 0;
    for (; !op.at_end; flaws += op.flaws.size()) {
      store().Inspect(&op);
      life_->Idle();
    }
    return flaws;
  }
  void ExpectHidden() {
    EXPECT_TRUE(store().TakeChains().empty());
    EXPECT_FALSE(store().NextChunk({}).has_value());
    EXPECT_TRUE(store().Uncertain(SIZE_MAX).empty());
    EXPECT_TRUE(store().lines().empty());
    EXPECT_EQ(StoredVolumeBytes(store()), 0u);
    EXPECT_EQ(life_->failure(), absl::OkStatus());
  }
  void ExpectReplaceable() {
    EXPECT_TRUE(copy().damaged());
    EXPECT_TRUE(absl::IsDataLoss(life_->Append(1, "more")));
    life_->WriteStream(2, bytes_);
    EXPECT_FALSE(copy().damaged());
    EXPECT_EQ(StoredBytes(), 3 * kBlockBytes);
    Reopen();
    EXPECT_EQ(Scrub(), 0u);
    EXPECT_FALSE(copy().damaged());
    EXPECT_TRUE(Holds(bytes_));
  }

  BufferPool pool_;
  env::MemoryDisk disk_{128 * kMib};
  std::unique_ptr<CopyLife> life_;
  const std::string bytes_ = RandomBytes(1, 3 * kBlockBytes + 100);
};

TEST_F(CopyStoreTest, WritesNothingUntilItIsUsed) {
  EXPECT_TRUE(absl::IsNotFound(copy().head().status()));
  EXPECT_TRUE(absl::IsNotFound(life_->Read(1, 0, 1).status()));
  EXPECT_FALSE(copy().damaged());
  EXPECT_EQ(life_->durable(), 0u);
}

TEST_F(CopyStoreTest, ReadsAnyRangeAcrossBlocksAndChunks) {
  const std::string bytes = RandomBytes(2, kChunkBytes + kMib + 77);
  ASSERT_TRUE(copy().Begin(9).ok());
  ASSERT_TRUE(life_->Append(9, bytes.substr(0, 5000)).ok());
  ASSERT_TRUE(life_->Append(9, bytes.substr(5000)).ok());
  ASSERT_TRUE(life_->Commit(9, "head").ok());
  Reopen();
  EXPECT_EQ(copy().head().value(), (CopyHead{9, bytes.size(), "head"}));
  EXPECT_TRUE(Holds(bytes));
  const std::pair<size_t, size_t> ranges[] = {
      {1, kMib}, {4095, 2}, {kChunkBytes - 5000, kMib}, {bytes.size() - 1, 1}};
  for (const auto& [at, size] : ranges) {
    EXPECT_TRUE(life_->Read(9, at, size).value() == bytes.substr(at, size)) << at;
  }
  ExpectHidden();
}

TEST_F(CopyStoreTest, RefusesBadCallsAndChangesNothing) {
  life_->WriteStream(1, bytes_);
  const uint64_t end = bytes_.size();
  EXPECT_TRUE(absl::IsAlreadyExists(copy().Begin(1)));
  EXPECT_TRUE(absl::IsNotFound(copy().Append(2, 0, "x")));
  EXPECT_TRUE(absl::IsNotFound(life_->Commit(2, "")));
  EXPECT_TRUE(absl::IsOutOfRange(copy().Append(1, end - 1, "x")));
  EXPECT_TRUE(absl::IsOutOfRange(copy().Append(1, end + 1, "x")));
  EXPECT_TRUE(absl::IsInvalidArgument(copy().Append(1, end, std::string(kMib + 1, 'x'))));
  EXPECT_TRUE(absl::IsInvalidArgument(life_->Commit(1, std::string(257, 'x'))));
  EXPECT_TRUE(absl::IsNotFound(life_->Read(2, 0, 1).status()));
  EXPECT_TRUE(absl::IsOutOfRange(life_->Read(1, end, 1).status()));
  EXPECT_TRUE(absl::IsOutOfRange(life_->Read(1, UINT64_MAX, 2).status()));
  EXPECT_TRUE(absl::IsOutOfRange(life_->Read(1, 0, 0).status()));
  EXPECT_TRUE(life_->Commit(1, std::string(256, 'x')).ok());
  EXPECT_TRUE(Holds(bytes_));
}

TEST_F(CopyStoreTest, TheCurrentStreamGoesOnUntilTheNextHasADurableHead) {
  life_->WriteStream(1, bytes_);
  const std::string next = RandomBytes(2, 10 * kBlockBytes);
  ASSERT_TRUE(copy().Begin(2).ok());
  ASSERT_TRUE(life_->Append(2, next).ok());
  ASSERT_TRUE(life_->Append(1, "change").ok());
  EXPECT_TRUE(Holds(bytes_));
  ASSERT_TRUE(life_->Commit(1, "").ok());
  EXPECT_TRUE(Holds(bytes_ + "change"));
  EXPECT_EQ(StoredBytes(), 13 * kBlockBytes);

  ASSERT_TRUE(copy().Commit(2, "", nullptr).ok());
  EXPECT_EQ(copy().head()->stream, 1u);
  EXPECT_EQ(copy().EndOf(1), std::nullopt);
  EXPECT_TRUE(life_->Read(1, 0, bytes_.size()).value() == bytes_);
  EXPECT_TRUE(Holds(next));
  EXPECT_EQ(StoredBytes(), next.size());
}

TEST_F(CopyStoreTest, FreesWhatIsAbandonedOrDiscarded) {
  const uint64_t room_bytes = copy().room_bytes();
  life_->WriteStream(1, bytes_);
  const std::function<void()> ways[] = {
      [&] { copy().Abandon(); }, [&] { EXPECT_TRUE(copy().Begin(3).ok()); }, [&] { Reopen(); }};
  for (const auto& abandon : ways) {
    ASSERT_TRUE(copy().Begin(2).ok());
    ASSERT_TRUE(life_->Append(2, RandomBytes(2, kMib)).ok());
    EXPECT_EQ(copy().room_bytes(), room_bytes - kMib - 3 * kBlockBytes);
    abandon();
    EXPECT_EQ(StoredBytes(), 3 * kBlockBytes);
    EXPECT_TRUE(Holds(bytes_));
  }
  ASSERT_TRUE(copy().Discard(nullptr).ok());
  EXPECT_EQ(StoredBytes(), 0u);
  EXPECT_EQ(copy().room_bytes(), room_bytes);
  Reopen();
  EXPECT_TRUE(absl::IsNotFound(copy().head().status()));
}

TEST_F(CopyStoreTest, GoesOnFromItsHeadAfterMoreCrashesThanItHasSpans) {
  std::string bytes = bytes_;
  life_->WriteStream(1, bytes);
  for (uint64_t i = 0; i < StoredStream::kSpansMax + 2; ++i) {
    ASSERT_TRUE(life_->Append(1, RandomBytes(100 + i, 9000)).ok());
    Reopen();
    ASSERT_EQ(copy().EndOf(1), bytes.size());
    bytes += RandomBytes(200 + i, 5000);
    ASSERT_TRUE(life_->Append(1, bytes.substr(bytes.size() - 5000)).ok());
    ASSERT_TRUE(life_->Commit(1, "").ok());
  }
  Reopen();
  EXPECT_TRUE(Holds(bytes));
}

TEST_F(CopyStoreTest, AnAppendWritesItsBytesAndLessThanTwoBlocksMore) {
  life_->WriteStream(1, RandomBytes(2, 8 * kMib));
  const IndexDamager layout(disk_);
  int checkpoints = 0;  // They come with every so many segments, whatever fills them.
  for (const size_t size : {size_t{300}, size_t{5000}, kMib}) {
    for (int i = 0; i < 15; ++i) {
      const uint64_t before = BytesWritten(), generation = layout.Super().generation;
      ASSERT_TRUE(copy().Append(1, copy().EndOf(1).value_or(0), RandomBytes(i, size)).ok());
      ASSERT_TRUE(life_->Commit(1, std::string(kCopyHeadBytesMax, 'h')).ok());
      if (layout.Super().generation != generation) {
        ++checkpoints;
      } else {
        EXPECT_LT(BytesWritten() - before, size + 2 * kBlockBytes) << size;
      }
    }
  }
  EXPECT_LE(checkpoints, 1);
}

// Only the index knows of its blocks, and that stays within the store's budget.
TEST_F(CopyStoreTest, TheStreamIsNeitherInCheckpointsNorInMemory) {
  for (const size_t size : {kMib, 40 * kMib}) {
    life_->WriteStream(size, RandomBytes(2, size));
    life_->Idle();
    EXPECT_LT(pool_.bytes_in_use(), kMib / 2) << size;
    EXPECT_LT(store().usage().memory_bytes, 2 * kMib) << size;
    Close();
    Reopen();
    const uint64_t before = BytesWritten();
    ASSERT_TRUE(life_->Close().ok());
    EXPECT_LT(BytesWritten() - before, 48u << 10) << size;
    Reopen();
  }
}

TEST_F(CopyStoreTest, TakesOnlySoMuchAheadOfTheDevice) {
  ASSERT_TRUE(copy().Begin(1).ok());
  const std::string piece(kMib, 'x');
  uint64_t at = 0;
  while (copy().Append(1, at, piece).ok()) at += kMib;
  EXPECT_EQ(at, CopyStore::kQueuedBytesMax);
  EXPECT_TRUE(absl::IsUnavailable(copy().Commit(1, "", nullptr)));
  absl::Status appended = absl::UnknownError("not called");
  copy().WhenWritten([&](const absl::Status&) { appended = copy().Append(1, at, piece); });
  life_->Run();
  EXPECT_EQ(appended, absl::OkStatus());
}

TEST_F(CopyStoreTest, AFullDiskTakesOnlySmallChangesUpToALimit) {
  std::string bytes = bytes_;
  life_->WriteStream(1, bytes);
  FillWithVolumes();
  EXPECT_EQ(copy().room_bytes(), 0u);
  ASSERT_TRUE(copy().Begin(2).ok());
  EXPECT_TRUE(absl::IsResourceExhausted(life_->Append(2, bytes_)));
  EXPECT_TRUE(absl::IsResourceExhausted(life_->Append(1, RandomBytes(2, kMib / 8))));
  const std::string change = RandomBytes(3, 700);
  absl::Status status;
  for (int i = 0; i < 10000 && (status = life_->Append(1, change)).ok(); ++i) {
    bytes += change;
    ASSERT_EQ(life_->Commit(1, ""), absl::OkStatus());
    if (i == 300) Reopen();
  }
  EXPECT_TRUE(absl::IsResourceExhausted(status)) << status;
  const StoreUsage usage = store().usage();
  EXPECT_EQ(usage.stored_bytes - usage.usable_bytes,
            usage.loan_bytes / 2 / kBlockBytes * kBlockBytes);
  EXPECT_EQ(usage.reserved_bytes, 0u);
  EXPECT_TRUE(Holds(bytes));
  store().AppendDropLineage(kChunk.lineage);
  life_->Idle();
  EXPECT_EQ(life_->Append(1, change), absl::OkStatus());
}

TEST_F(CopyStoreTest, AFailedDiskEndsWhatWaits) {
  life_->WriteStream(1, bytes_);
  disk_.FailOperations(disk_.operations() + 1, 1, absl::InternalError("broken"));
  EXPECT_TRUE(absl::IsInternal(life_->Commit(1, "lost")));
  EXPECT_TRUE(absl::IsInternal(life_->Append(1, "x")));
  EXPECT_TRUE(absl::IsInternal(copy().Begin(2)));
  EXPECT_EQ(copy().head()->bytes, "");
}

TEST_F(CopyStoreTest, AReadFindsADamagedBlock) {
  life_->WriteStream(1, bytes_);
  DamageBytes(disk_, bytes_.substr(kBlockBytes, 64));
  EXPECT_TRUE(absl::IsDataLoss(life_->ReadAll().status()));
  EXPECT_TRUE(life_->Read(1, 0, kBlockBytes).ok());
  ExpectHidden();
  ExpectReplaceable();
}

TEST_F(CopyStoreTest, AScrubNotesDamageAndReportsOnlyThatOfVolumes) {
  life_->WriteStream(1, bytes_);
  ASSERT_TRUE(WriteVolume(*life_, kChunk, {0, 1}, 1));
  life_->Idle();
  std::string block(kBlockBytes, '\0');
  FillBlock(reinterpret_cast<uint8_t*>(block.data()), kChunk, 0, Version(Epoch(1), 1));
  DamageBytes(disk_, block);
  DamageBytes(disk_, bytes_.substr(kBlockBytes, 64));
  EXPECT_FALSE(copy().damaged());
  EXPECT_GT(Scrub(), 0u);
  store().AppendDropLineage(kChunk.lineage);
  life_->Idle();
  EXPECT_EQ(Scrub(), 0u);
  Reopen();
  ExpectReplaceable();
}

TEST_F(CopyStoreTest, AnUncertainRangeDamagesOnlyTheStream) {
  life_->WriteStream(1, bytes_);
  Close();
  IndexDamager(disk_).EraseTables();
  Reopen(Repair::kIndex);  // Format 2 has no digests that could prove the rebuilt table.
  ExpectHidden();
  EXPECT_FALSE(store().damaged());
  EXPECT_TRUE(copy().damaged());
  EXPECT_TRUE(absl::IsDataLoss(life_->ReadAll().status()));
  ExpectReplaceable();
}

TEST_F(CopyStoreTest, ABlockFromBeforeACrashDoesNotPassForItsLostSuccessor) {
  life_->WriteStream(1, "");
  ASSERT_TRUE(life_->Append(1, RandomBytes(2, bytes_.size())).ok());
  Reopen();
  ASSERT_TRUE(life_->Append(1, bytes_).ok());
  ASSERT_TRUE(life_->Commit(1, "").ok());
  life_->Idle();
  const Version lost = LoadStoredStream(store())->spans.at(0).version;
  life_ = nullptr;
  const auto is_lost = [&](const Record& record) {
    return record.kind == RecordKind::kEntry && record.entry.version == lost.raw();
  };
  ASSERT_EQ(IndexDamager(disk_).EraseBatchesWith(is_lost), 1);
  Reopen(Repair::kSalvage);
  EXPECT_EQ(copy().head()->size_bytes, bytes_.size());
  EXPECT_TRUE(copy().damaged());
  EXPECT_TRUE(absl::IsDataLoss(life_->ReadAll().status()));
  ExpectReplaceable();
}

TEST_F(CopyStoreTest, AnInvalidHeadIsDamage) {
  life_->WriteStream(1, bytes_, "head");
  const std::string note = store().Note(kCopyHeadNote).value_or("");
  for (const std::string& bad :
       {note.substr(0, 39), note.substr(0, note.size() - 1), note + "x", "\2" + note.substr(1)}) {
    store().AppendNote(kCopyHeadNote, bad);
    life_->Idle();
    Reopen();
    EXPECT_TRUE(absl::IsDataLoss(copy().head().status()));
    EXPECT_TRUE(copy().damaged());
  }
  life_->WriteStream(2, bytes_);
  EXPECT_EQ(StoredBytes(), 3 * kBlockBytes);
}

// Random work on both streams and on a volume. Heads are numbered in the order of their commits.
class CopyHistory {
 public:
  explicit CopyHistory(uint64_t seed) : random_(seed) {}

  void Work(CopyLife& life, const std::function<bool()>& has_power) {
    for (int i = 0; i < 150 && has_power(); ++i) {
      Step(life);
      if (random_.OneIn(1, 2)) life.reactor().RunTurn();
      if (random_.OneIn(1, 4)) life.Run();
      if (random_.OneIn(1, 30)) life.Idle();
    }
  }
  // After an opening. Then it goes on from what the disk has.
  void Check(CopyLife& life) {
    ASSERT_FALSE(life.copy->damaged());
    ASSERT_FALSE(life.store().damaged());
    next_ = 0;
    const absl::StatusOr<CopyHead> head = life.copy->head();
    if (absl::IsNotFound(head.status())) {
      ASSERT_EQ(reported_, 0u);
      current_ = 0;
      return;
    }
    const size_t number = std::stoul(head.value().bytes);
    ASSERT_GE(number, reported_);
    ASSERT_EQ(*head, heads_.at(number));
    reported_ = number;
    current_ = head->stream;
    streams_[current_].resize(head->size_bytes);
    ASSERT_TRUE(life.ReadAll().value_or("an error") == streams_[current_]);
    life.Idle();
    for (const ChunkSize& chunk : life.store().ChunksAbove(kCopyChain, Version())) {
      ASSERT_EQ(chunk.chunk.lineage, LoadStoredStream(life.store())->lineage);
    }
  }
  size_t reported() const { return reported_; }

 private:
  void Step(CopyLife& life) {
    const uint64_t choice = random_.Below(20);
    if (choice == 0 || (current_ == 0 && next_ == 0)) {
      EXPECT_TRUE(life.copy->Begin(next_ = ++begun_).ok());
    } else if (choice < 6) {
      const auto first = static_cast<uint32_t>(random_.Below(1024));
      WriteVolume(life, kChunk, {first, 64}, ++writes_);
    } else if (next_ != 0 && (choice < 12 || current_ == 0)) {
      Append(life, next_, 200000);
      if (random_.OneIn(1, 6) && Commit(life, next_)) current_ = std::exchange(next_, 0);
    } else {
      Append(life, current_, random_.OneIn(1, 4) ? 20000 : 900);
      if (random_.OneIn(4, 5)) Commit(life, current_);
    }
  }
  void Append(CopyLife& life, uint64_t stream, size_t size_max) {
    const std::string bytes = RandomBytes(random_.Next(), random_.Below(size_max));
    const absl::Status status = life.copy->Append(stream, streams_[stream].size(), bytes);
    EXPECT_TRUE(status.ok() || absl::IsUnavailable(status)) << status;
    if (status.ok()) streams_[stream] += bytes;
  }
  bool Commit(CopyLife& life, uint64_t stream) {
    const size_t number = heads_.size() + 1;
    const CopyHead& head =
        heads_[number] = {stream, streams_[stream].size(), std::to_string(number)};
    const auto on_durable = [this, number](const absl::Status& status) {
      if (status.ok()) reported_ = number;
    };
    return life.copy->Commit(stream, head.bytes, on_durable).ok();
  }

  Random random_;
  std::map<uint64_t, std::string> streams_;
  std::map<size_t, CopyHead> heads_;
  size_t reported_ = 0;
  uint64_t current_ = 0, next_ = 0, begun_ = 0;  // 0: none
  uint32_t writes_ = 0;
};

// Whether there is a journal, and whether checkpoints are frequent.
class CopyPowerCutTest : public testing::TestWithParam<std::tuple<bool, bool>> {
 protected:
  CopyPowerCutTest() {
    FormatDisk(disk_, pool_);
    if (!has_journal_) return;
    StoreLife life(&disk_, pool_);
    AddJournal({life.device(), life.UseJournal(&flash_), pool_,
                [](const absl::Status& status) { EXPECT_EQ(status, absl::OkStatus()); }},
               "/flash", 5);
    life.Run();
  }

  const bool has_journal_ = std::get<0>(GetParam());
  const bool checkpoints_often_ = std::get<1>(GetParam());
  BufferPool pool_;
  env::MemoryDisk disk_{64 * kMib};
  env::MemoryDisk flash_{kJournalSlotsMin * 2 * kMib + kMib};
};

// One disk goes through all cuts, so that it ages and is cleaned.
TEST_P(CopyPowerCutTest, KeepsTheLastReportedHeadOrALaterOne) {
  const uint64_t seed = 1 + (has_journal_ ? 2 : 0) + (checkpoints_often_ ? 1 : 0);
  CopyHistory history(seed);
  Random cuts(seed + 100);
  const auto has_power = [this] { return !disk_.power_lost() && !flash_.power_lost(); };
  uint64_t cleaned_bytes = 0, cut_count = 0;
  for (int round = 0; round < 120; ++round) {
    SCOPED_TRACE(round);
    {
      CopyLife life(&disk_, pool_, checkpoints_often_ ? 256 << 10 : kNever);
      if (has_journal_) life.UseJournal(&flash_);
      ASSERT_EQ(life.Start(round % 2 == 0 ? std::optional(kTinyLimits) : std::nullopt),
                absl::OkStatus());
      ASSERT_NO_FATAL_FAILURE(history.Check(life));
      env::MemoryDisk& cut = has_journal_ && round % 4 != 0 ? flash_ : disk_;
      cut.CutPowerAt(cut.operations() + 1 + cuts.Below(100));
      history.Work(life, has_power);
      cleaned_bytes += life.store().usage().cleaned_bytes;
      cut_count += has_power() ? 0 : 1;
      cut.CutPowerAt(0);
    }
    disk_.PowerCut(cuts);
    flash_.PowerCut(cuts);
  }
  EXPECT_GT(cleaned_bytes, 0u);
  EXPECT_GT(cut_count, 60u);
  EXPECT_GT(history.reported(), 500u);
}

INSTANTIATE_TEST_SUITE_P(All, CopyPowerCutTest, testing::Combine(testing::Bool(), testing::Bool()));

}  // namespace
}  // namespace storpool::chunkstore
