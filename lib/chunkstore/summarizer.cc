#include "lib/chunkstore/summarizer.h"

#include <algorithm>
#include <utility>

namespace storpool::chunkstore {
namespace {

static_assert(ChunkSummary::kPartBlocks == kStripBlocks);

// The finalizer of SplitMix64. Mirrors compare what comes of it: it is part of the protocol.
uint64_t Scramble(uint64_t x) {
  x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
  x = (x ^ x >> 27) * 0x94d049bb133111ebu;
  return x ^ x >> 31;
}

void AddToPart(const Patch& patch, const model::LineView& line, ChunkSummary::Part* part) {
  if (patch.mask != 0 && !line.Has(LayerId(patch.key.layer))) {
    part->highest = ChunkSummary::kUnsettled;
  }
  for (const uint32_t i : BlocksOf(patch.mask)) {
    const IndexEntry& entry = patch.entries[i];
    part->highest = std::max(part->highest, entry.version());
    if (entry.is_hole()) continue;
    const uint64_t name = Scramble(uint64_t{patch.key.layer} << 32 | i);
    part->sum += Scramble(Scramble(name ^ entry.version().marked_raw()) ^ entry.crc());
  }
}

}  // namespace

void Summarizer::Summarize(ChainId chain, const ChunkKey& chunk, Done done) {
  tasks_.remove_if([](const Task& task) { return task.done(); });
  ++running_;
  tasks_.push_back(Run(chain, chunk, std::move(done)));
  tasks_.back().Start();
  core_.Wake();
}

Task Summarizer::Run(ChainId chain, ChunkKey key, Done done) {
  co_await core_.Progress();
  ChunkSummary summary;
  absl::Status status = core_.failure;
  if (status.ok() && core_.closing) status = absl::CancelledError("the disk is being closed");
  if (status.ok()) status = co_await Fill(chain, key, &summary);
  --running_;
  core_.Wake();
  if (status.ok()) {
    done(std::move(summary));
  } else {
    done(status);
  }
  co_return status;
}

const model::Line* Summarizer::LivingLineOf(LineageId lineage) const {
  const auto& lines = core_.state.lines().all();
  const auto line = lines.find(lineage);
  return line == lines.end() || line->second.dropped ? nullptr : &line->second;
}

Task Summarizer::Fill(ChainId chain, ChunkKey key, ChunkSummary* summary) {
  const model::Line* line = LivingLineOf(key.lineage);
  const ChainState* state = core_.state.FindChain(chain);
  if (line == nullptr || state == nullptr) co_return absl::OkStatus();
  if (core_.state.uncertain().Find(key) != nullptr) co_return absl::OkStatus();
  summary->line_version = line->version;
  summary->committed = state->applied;
  std::vector<ChunkSummary::Part> parts;
  Index::Hold hold(core_.cache);
  while (parts.size() < ChunkSummary::kParts) {
    line = LivingLineOf(key.lineage);
    if (line == nullptr || line->version != summary->line_version) co_return absl::OkStatus();
    ChunkSummary::Part part;
    uint64_t entries = 0;
    if (const Chunk* chunk = core_.index.chunks().Find(key)) {
      const uint64_t strip = StripOf(chunk->serial, 0) + parts.size();
      const auto add = [&](const Patch& patch) {
        AddToPart(patch, *line->view, &part);
        entries += CountOf(patch.mask);
        return true;
      };
      if (!core_.index.Walk({PatchKey::First(strip), PatchKey::Last(strip)}, hold, add)) {
        SP_RETURN_CO(co_await core_.Await(hold));
        continue;
      }
    }
    hold.Release();
    parts.push_back(part);
    co_await core_.Pace(1 + entries / 8);
  }
  summary->parts = std::move(parts);
  co_return core_.failure;
}

}  // namespace storpool::chunkstore
