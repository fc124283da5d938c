#include "lib/chunkstore/table_writer.h"

#include <algorithm>
#include <utility>

#include "lib/chunkstore/table_reading.h"

namespace storpool::chunkstore {
namespace {

// An entry is merged some 20 times: so each byte that is put pays for a few more than that.
constexpr int64_t kCreditPerByte = 24;
// However little it holds, a run has two pages, which some merges read and write.
constexpr int64_t kCreditPerRun = int64_t{8} * kPageBytes;
constexpr size_t kRunsPiledUp = 40;
constexpr uint32_t kPatchesPerPiece = 1024;

}  // namespace

Task TableWriter::WriteFrozen() {
  Tree& tree = core_.index.tree();
  const MemoryTable::Rows& rows = tree.frozen();
  Run run;
  Patch patch;
  for (MemoryTable::Rows::Position at; rows.At(at) != nullptr;) {
    const Buffer bytes = NewTable();
    builder_.Begin(bytes.span().first(BuiltBytesMax()), true);
    for (; rows.At(at) != nullptr && builder_.HasRoom(); at = rows.Next(at)) {
      patch.Begin(rows.At(at)->key());
      patch.Underlay(rows.At(at)->packed(), kAllBlocks);
      builder_.Add(patch);
      co_await core_.Pace(1 + CountOf(patch.mask) / 8);
    }
    TableRow table;
    SP_RETURN_CO(co_await WriteBuilt(bytes, &table));
    run.Push(table);
  }
  credit_spent_ -= kCreditPerRun;
  tree.ReplaceFrozen(std::move(run), merging());
  co_return absl::OkStatus();
}

int64_t TableWriter::Credit() const {
  return static_cast<int64_t>(core_.index.tree().bytes_put()) * kCreditPerByte - credit_spent_;
}

// That of four memory tables.
int64_t TableWriter::BehindCredit() const {
  return static_cast<int64_t>(4 * core_.limits.memory_table_bytes) * kCreditPerByte;
}

// A first merge begins with credit for a few tables, whatever was put while none was due.
void TableWriter::Look() {
  changed_ = false;
  sparse_ = core_.segments.SparseIndexSegment().value_or(kNoSegment);
  std::vector<Run>& runs = core_.index.tree().runs();
  const std::optional<size_t> first = DueMerge(runs, merging());
  if (!first) return;
  if (merges_.empty()) credit_spent_ += Credit() - BehindCredit() / 256;
  merges_.push_back(std::make_unique<Merge>(runs, *first, core_.limits.table_pages / 2 + 1));
  uint64_t bytes = 0;
  for (const auto& merge : merges_)
    bytes += merge->inputs() * core_.limits.table_pages * kPageBytes;
  core_.merge_bytes = std::max(core_.merge_bytes, bytes);
}

// Not with the segments that the cleaner needs; clients stop before those. But the cleaner makes
// runs, too: on a disk that stays full they would take all that it frees.
bool TableWriter::MayTidy() {
  if (changed_) Look();
  const bool may_merge = !merges_.empty() && Credit() > 0;
  if (sparse_ == kNoSegment && !may_merge && core_.tables_to_mend.empty()) return false;
  const Room room = core_.room();
  const bool piled_up = may_merge && core_.index.tree().runs().size() > kRunsPiledUp;
  return core_.segments.free_count() >=
         (piled_up ? room.checkpoint_segments : room.cleaning_segments() + 1);
}

Task TableWriter::Tidy() {
  if (!core_.tables_to_mend.empty()) co_return co_await MendOne();
  const uint32_t segment = std::exchange(sparse_, kNoSegment);
  if (segment == kNoSegment) co_return co_await MergeSome();
  bool moved = false;
  co_return co_await MoveOne(segment, &moved);
}

Task TableWriter::MergeSome() {
  Merge& merge = *merges_.back();
  const Buffer bytes = NewTable();
  builder_.Begin(bytes.span().first(BuiltBytesMax()), !merge.makes_oldest());
  std::vector<TableRow> dropped;
  Merge::Need need = Merge::Need::kNextTurn;
  while (need == Merge::Need::kNextTurn || need == Merge::Need::kInput) {
    uint32_t steps = kPatchesPerPiece;
    need = merge.Step(builder_, &steps, &dropped);
    co_await core_.Pace(kPatchesPerPiece - steps);
    if (need != Merge::Need::kInput) continue;
    Buffer input;
    SP_RETURN_CO(co_await Read(merge.wanted_table(), &input));
    input = input.Slice(0, size_t{merge.wanted_table().pages} * kPageBytes);
    credit_spent_ += static_cast<int64_t>(input.size() / 2);
    merge.SetInput(std::move(input));
  }
  if (need == Merge::Need::kOutput) {
    TableRow table;
    SP_RETURN_CO(co_await WriteBuilt(bytes, &table));
    merge.Publish(table, &dropped);
    credit_spent_ += int64_t{table.pages} * kPageBytes / 2;
  } else {
    merge.End(&dropped);
    merges_.pop_back();
  }
  for (const TableRow& table : dropped) {
    Release(table);
    core_.cache.Forget(table);
    co_await core_.Pace(table.pages);
  }
  changed_ = true;
  co_return absl::OkStatus();
}

Task TableWriter::EmptySparseSegments() {
  uint32_t blocks_left = core_.segments.segment_blocks() / 2;
  while (const std::optional<uint32_t> segment = core_.segments.SparseIndexSegment()) {
    const uint32_t blocks = core_.segments[*segment].held_blocks;
    if (blocks > blocks_left) break;
    blocks_left -= blocks;
    for (bool moved = true; moved;) SP_RETURN_CO(co_await MoveOne(*segment, &moved));
  }
  changed_ = true;
  co_return absl::OkStatus();
}

Task TableWriter::MoveOne(uint32_t segment, bool* moved) {
  *moved = false;
  const uint64_t begin = core_.segments.LocationOf(segment);
  const uint64_t end = core_.segments.LocationOf(segment + 1);
  for (Run& run : core_.index.tree().runs()) {
    const auto table = std::ranges::find_if(
        run.tables, [=](const TableRow& t) { return t.location >= begin && t.location < end; });
    co_await core_.Pace(run.tables.size() / 32);
    if (table == run.tables.end()) continue;
    *moved = true;
    co_return co_await Move(&*table);
  }
  co_return absl::OkStatus();
}

// One that a merge has taken meanwhile is as good as mended.
Task TableWriter::MendOne() {
  const auto [number, damaged_at] = *core_.tables_to_mend.begin();
  for (Run& run : core_.index.tree().runs()) {
    const auto table = std::ranges::find(run.tables, number, &TableRow::number);
    co_await core_.Pace(run.tables.size() / 32);
    if (table != run.tables.end()) SP_RETURN_CO(co_await Move(&*table));
  }
  core_.tables_to_mend.erase(number);
  core_.mended_pages.push_back(damaged_at);
  co_return absl::OkStatus();
}

// A table keeps its number, so the cache keeps its pages.
Task TableWriter::Move(TableRow* table) {
  Buffer bytes;
  SP_RETURN_CO(co_await Read(*table, &bytes));
  TableRow copy = *table;
  SP_RETURN_CO(co_await Write(&copy, bytes));
  Release(std::exchange(*table, copy));
  co_return absl::OkStatus();
}

Task TableWriter::Read(TableRow table, Buffer* bytes) {
  *bytes = table.pages > core_.limits.table_pages ? core_.pool.Allocate(BytesOfTable(table))
                                                  : NewTable();
  co_return core_.FailIf(co_await ReadTable(core_, table, bytes->data()));
}

Task TableWriter::WriteBuilt(const Buffer& bytes, TableRow* table) {
  *table = builder_.End(core_.superblock.store, core_.next_table++);
  table->parity_pages = 1;
  MakePageOfOthers(*table, table->pages, bytes.data());
  SP_RETURN_CO(co_await Write(table, bytes));
  core_.cache.Shrink();
  core_.cache.Offer(*table, bytes.data());
  co_await core_.Pace(table->pages * kStepsPerPage);
  co_return core_.failure;
}

Task TableWriter::Write(TableRow* table, const Buffer& bytes) {
  StreamWriter& stream = core_.writer(StreamId::kIndex);
  const TableRecord record{table->number, BytesOfTable(*table) / kPageBytes};
  Batch& batch =
      stream.OpenFor(DescriptorWriter::RecordBytes(sizeof record), BlocksOfTable(*table));
  batch.writer.AddFixed(RecordKind::kTable, record);
  batch.AddPayload(bytes.Slice(0, BytesOfTable(*table)));
  while (core_.ok() && !stream.idle()) {
    stream.Poke();
    co_await core_.Progress();
  }
  SP_RETURN_CO(core_.failure);
  table->location = stream.last_payload_location();
  core_.segments.AddHeld(table->location, BlocksOfTable(*table));
  core_.table_bytes += BytesOfTable(*table);
  changed_ = true;
  co_return absl::OkStatus();
}

void TableWriter::Release(const TableRow& table) {
  core_.segments.DropHeld(table.location, BlocksOfTable(table));
  core_.table_bytes -= BytesOfTable(table);
}

}  // namespace storpool::chunkstore
