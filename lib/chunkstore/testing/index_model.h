// A plain model of two volumes with snapshots on one store, large enough that the store has to
// clean, and with all that it says of them: blocks, scans, counts, room.
//
// Always holds: each change is followed by a note of its number, and can be made twice; so after a
// crash the store itself says how far it has come, and one change more is all that is in doubt.
#pragma once

#include <algorithm>
#include <deque>
#include <list>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "lib/base/random.h"
#include "lib/chunkstore/testing/store_fixture.h"

namespace storpool::chunkstore {

class IndexModel {
 public:
  static constexpr uint32_t kVolumes = 2;
  static constexpr uint32_t kChunks = 3;
  static constexpr uint32_t kBlocks = 1024;  // those of a chunk that are written

  explicit IndexModel(uint64_t seed) : random_(seed) {
    for (uint32_t i = 0; i < kVolumes; ++i) {
      model::Line& line = kept_[i].line;
      line.lineage = LineageId(i + 1);
      AddLayer(&line);
      lines_[i] = line;
    }
  }

  Random& random() { return random_; }
  // Reads that were begun beside changes go with the life in which they were.
  void ForgetReads() { reads_.clear(); }

  void Step(StoreLife& life) {
    const auto volume = static_cast<uint32_t>(random_.Below(kVolumes));
    const uint64_t dice = random_.Below(1000);
    if (dice < 100) return BeginRead(life, volume);
    Change change{.volume = volume};
    model::Line& line = lines_[volume];
    if (dice < 101) {
      change.kind = Change::kDiscard;
    } else if (dice < 125) {
      change.kind = Change::kLine;
      ChangeLine(&line, life.store().LineOf(line.lineage).handed_over);
    } else {
      change.kind = dice < 180 ? Change::kTrim : Change::kWrite;
      const auto count = static_cast<uint32_t>(1 + random_.Below(random_.OneIn(1, 3) ? 200 : 3));
      change.chunk = ChunkIndex(static_cast<uint32_t>(random_.Below(kChunks)));
      change.blocks = {static_cast<uint32_t>(random_.Below(kBlocks - count + 1)), count};
      const bool is_write = change.kind == Change::kWrite;
      if (is_write && !life.store().Reserve(uint64_t{count} * kBlockBytes)) return;
    }
    change.line = line;
    change.number = ++changes_;
    Make(life, change);
    open_.push_back(std::move(change));
    TakeDurable(life.durable());
  }

  // A new life has begun; the one before had reported `durable`.
  void Survived(StoreLife& life, uint64_t durable) {
    TakeDurable(durable);
    const uint64_t last = std::stoull(life.store().Note("change").value_or("0"));
    ASSERT_GE(last, taken_) << "a change that was acknowledged is not there";
    while (!open_.empty() && open_.back().number > last + 1) open_.pop_back();
    if (!open_.empty() && open_.back().number == last + 1) Make(life, open_.back());
    life.Run();
    TakeDurable(UINT64_MAX);
    changes_ = taken_;
    for (uint32_t i = 0; i < kVolumes; ++i) lines_[i] = kept_[i].line;
    ++epoch_;
  }

  void Verify(StoreLife& life) {
    life.Idle();
    TakeDurable(life.durable());
    ASSERT_TRUE(life.failure().ok()) << life.failure();
    ASSERT_TRUE(open_.empty()) << "it stands still, with " << life.store().usage().free_bytes
                               << " bytes free";
    uint64_t entries = 0;
    uint64_t data_blocks = 0;
    std::map<ChainId, uint64_t> by_chain;
    for (const Volume& volume : kept_) {
      ASSERT_NO_FATAL_FAILURE(VerifyReads(life, volume));
      ASSERT_NO_FATAL_FAILURE(VerifyScans(life, volume));
      LayerCounter counter;
      counter.lineage = volume.line.lineage;
      counter.line = ViewOf(volume.line);
      counter.chains = {ChainOf(volume.line)};
      for (; !counter.at_end && life.failure().ok(); life.Run()) life.store().CountLayers(&counter);
      for (const auto& [layer, blocks] : volume.layers) {
        const auto data = static_cast<uint64_t>(
            std::ranges::count_if(blocks, [](const auto& block) { return !block.second.hole; }));
        ASSERT_EQ(counter.counts[layer].stored_blocks, data) << "layer " << layer.value();
        entries += blocks.size();
        data_blocks += data;
        by_chain[ChainOf(volume.line)] += data;
      }
    }
    for (const auto& [chain, data] : by_chain) ASSERT_EQ(life.store().DataBlocksOf(chain), data);
    const StoreUsage usage = life.store().usage();
    ASSERT_EQ(usage.entries, entries);
    ASSERT_EQ(usage.stored_bytes, data_blocks * kBlockBytes);
    ASSERT_EQ(usage.unreadable_bytes, 0u);
  }

 private:
  using Address = std::pair<ChunkIndex, uint32_t>;
  struct Block {
    Version version;
    bool hole = false;
    bool operator==(const Block&) const = default;
  };
  using Layers = std::map<LayerId, std::map<Address, Block>>;
  struct Volume {
    model::Line line;
    Layers layers;
  };
  struct Change {
    enum Kind : uint8_t { kWrite, kTrim, kLine, kDiscard };
    Kind kind = kWrite;
    uint32_t volume = 0;
    ChunkIndex chunk = {};
    BlockRange blocks = {};
    model::Line line = {};
    uint64_t number = 0;
    Version version = {};
    uint64_t position = 0;
  };
  // It must find at least what was durable when it began.
  struct Read : ReadOp {
    void OnDone(const absl::Status& status) override {
      done = true;
      if (!status.ok()) return;
      EXPECT_NE(result.state, BlockResult::State::kDamaged);
      EXPECT_GE(result.version, least) << "a read beside changes goes back in time";
    }
    BlockResult result;
    Buffer memory;
    Version least;
    bool done = false;
  };

  static ChainId ChainOf(const model::Line& line) {
    return ChainId(TableId(1), static_cast<uint16_t>(line.lineage.value()));
  }
  static void AddLayer(model::Line* line) {
    line->version = LineVersion(line->version.value() + 1);
    line->layers.push_back(
        {LayerId(line->version.value()), kVolumeBytesMax, kVolumeBytesMax, false, line->version});
  }
  void ChangeLine(model::Line* line, LineVersion handed_over) {
    if (handed_over == line->version) line->removed.clear();
    if (line->layers.size() < 2 + random_.Below(4)) return AddLayer(line);
    const auto gone = line->layers.begin() + random_.Below(line->layers.size() - 1);
    line->version = LineVersion(line->version.value() + 1);
    (gone + 1)->changed = line->version;
    line->removed.push_back({gone->id, (gone + 1)->id, kVolumeBytesMax, line->version});
    std::ranges::sort(line->removed, {}, &model::RemovedLayer::layer);
    line->layers.erase(gone);
  }

  void Make(StoreLife& life, Change& change) {
    ChunkStore& store = life.store();
    if (change.version == Version()) {
      change.version = Version(Epoch(epoch_), static_cast<uint32_t>(change.number));
    }
    store.AppendLine(change.line);
    if (change.kind == Change::kDiscard) {
      store.AppendDiscardChain(ChainOf(change.line));
    } else if (change.kind != Change::kLine) {
      const EntryKind kind = change.kind == Change::kWrite ? EntryKind::kData : EntryKind::kHole;
      store.AppendEntry(
          ChainOf(change.line),
          MakeEntry(life.pool(), kind, {change.line.lineage, change.chunk}, change.line.newest().id,
                    change.blocks, change.version, Arrival::kCommitted));
    }
    change.position = store.AppendNote("change", std::to_string(change.number));
  }

  void TakeDurable(uint64_t durable) {
    for (; !open_.empty() && open_.front().position <= durable; open_.pop_front()) {
      const Change& change = open_.front();
      Volume& volume = kept_[change.volume];
      taken_ = change.number;
      volume.line = change.line;
      if (change.kind == Change::kDiscard) volume.layers.clear();
      for (const model::RemovedLayer& removed : change.line.removed) {
        auto gone = volume.layers.extract(removed.layer);
        if (gone) volume.layers[removed.into].merge(gone.mapped());
      }
      for (uint32_t block = change.blocks.first; block < change.blocks.end(); ++block) {
        volume.layers[change.line.newest().id][{change.chunk, block}] = {
            change.version, change.kind == Change::kTrim};
      }
    }
  }

  static const Block* Find(const Volume& volume, LayerId asked, Address address) {
    for (auto layer = volume.layers.rbegin(); layer != volume.layers.rend(); ++layer) {
      const auto block = layer->second.find(address);
      if (layer->first <= asked && block != layer->second.end()) return &block->second;
    }
    return nullptr;
  }

  void BeginRead(StoreLife& life, uint32_t number) {
    reads_.remove_if([](const Read& read) { return read.done; });
    TakeDurable(life.durable());
    if (std::ranges::any_of(open_, [](const Change& c) { return c.kind > Change::kTrim; })) return;
    const Volume& volume = kept_[number];
    Read& read = reads_.emplace_back();
    read.chunk = {volume.line.lineage, ChunkIndex(static_cast<uint32_t>(random_.Below(kChunks)))};
    read.line = ViewOf(volume.line);
    read.layer = volume.line.newest().id;
    read.blocks = {static_cast<uint32_t>(random_.Below(kBlocks)), 1};
    read.results = {&read.result, 1};
    read.memory = life.pool().Allocate(kBlockBytes);
    read.target = read.memory.data();
    const Block* block = Find(volume, read.layer, {read.chunk.chunk, read.blocks.first});
    if (block != nullptr) read.least = block->version;
    life.store().Read(&read);
  }

  void VerifyReads(StoreLife& life, const Volume& volume) {
    const LayerId layer = volume.line.layers[random_.Below(volume.line.layers.size())].id;
    for (uint32_t at = 0; at < kChunks * kBlocks; at += kRequestBlocksMax) {
      const ChunkKey key{volume.line.lineage, ChunkIndex(at / kBlocks)};
      const TestRead read(life, key, ViewOf(volume.line), layer, {at % kBlocks, kRequestBlocksMax});
      ASSERT_TRUE(read.status().ok()) << read.status();
      for (uint32_t i = 0; i < kRequestBlocksMax; ++i) {
        using State = BlockResult::State;
        const Block* want = Find(volume, layer, {key.chunk, at % kBlocks + i});
        const State state = want == nullptr ? State::kAbsent
                            : want->hole    ? State::kHole
                                            : State::kData;
        ASSERT_EQ(read[i].state, state) << "block " << at + i;
        ASSERT_TRUE(want == nullptr || read[i].version == want->version) << "block " << at + i;
        ASSERT_TRUE(state != State::kData || read.Matches(i, want->version)) << "block " << at + i;
      }
    }
  }

  static void VerifyScans(StoreLife& life, const Volume& volume) {
    Layers found;
    for (uint32_t chunk = 0; chunk < kChunks; ++chunk) {
      for (const Entry& entry : ScanChunk(life, {volume.line.lineage, ChunkIndex(chunk)})) {
        for (uint32_t b = entry.place.blocks.first; b < entry.place.blocks.end(); ++b) {
          found[entry.place.layer][{ChunkIndex(chunk), b}] = {entry.version,
                                                              entry.kind == EntryKind::kHole};
        }
      }
    }
    for (const auto& [layer, blocks] : volume.layers) {
      for (const auto& [address, block] : blocks) {
        ASSERT_TRUE(found[layer][address] == block)
            << "a scan misses block " << address.second << " of chunk " << address.first.value()
            << " in layer " << layer.value();
      }
    }
    ASSERT_TRUE(found == volume.layers) << "a scan finds more entries than there are";
  }

  Random random_;
  Volume kept_[kVolumes];        // with all changes that are durable
  model::Line lines_[kVolumes];  // with all
  std::deque<Change> open_;
  std::list<Read> reads_;
  uint64_t changes_ = 0;
  uint64_t taken_ = 0;
  uint32_t epoch_ = 1;
};

}  // namespace storpool::chunkstore
