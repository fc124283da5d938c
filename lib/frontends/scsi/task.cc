#include "lib/frontends/scsi/task.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "lib/base/limits.h"

namespace storpool::scsi {

using block::BlockOp;

uint32_t Task::Prepare(const Cdb& cdb, bool is_there, uint32_t offered_bytes) {
  cdb_ = cdb;
  is_there_ = is_there;
  is_aborted_ = false;
  next_range_ = done_bytes_ = 0;
  command_ = Decode(cdb, unit_.device().info());
  if (!command_.refusal.good()) return 0;
  const Action action = command_.action;
  const bool is_exact = action == Action::kWriteSame || action == Action::kCompareAndWrite;
  if (is_exact && offered_bytes != command_.out_bytes) {
    command_.refusal = kWrongField;
  } else if (offered_bytes < command_.out_bytes) {
    if (action != Action::kWrite) command_.refusal = kWrongField;
    if (action == Action::kWrite && offered_bytes % kSectorBytes != 0)
      command_.refusal = kPartOfASector;
  }
  return command_.refusal.good() ? std::min(offered_bytes, command_.out_bytes) : 0;
}

Result Task::Admit() {
  const Action action = command_.action;
  if (action == Action::kInquiry || action == Action::kLuns || action == Action::kRequestSense) {
    return command_.refusal;
  }
  if (!is_there_) return kNoSuchUnit;
  if (const Result attention = unit_.TakeAttention(nexus_); !attention.good()) return attention;
  if (!unit_.Allows(nexus_.name(), AccessOf(action)) && action != Action::kRelease) {
    return kReservationConflict;
  }
  return command_.refusal;
}

void Task::Run(Buffer data) {
  data_ = std::move(data);
  if (const Result admitted = Admit(); !admitted.good()) return End(admitted);
  switch (command_.action) {
    case Action::kNothing:
    case Action::kCheckRange:
      return End(kGood);
    case Action::kRead:
    case Action::kCompare:
    case Action::kOrWrite:
      return Read();
    case Action::kCompareAndWrite:
      return CompareAndWrite();
    case Action::kCopy:
      return BeginCopy();
    case Action::kWrite:
      payload = data_;
      return data_.empty() ? End(kGood)
                           : Start(BlockOp::kWrite, command_.offset_bytes, data_.size());
    case Action::kWriteSame:
      return BeginFill();
    case Action::kUnmap: {
      const Result checked = CheckUnmapList(data_.span(), unit_.device().info());
      return checked.good() ? Unmap() : End(checked);
    }
    case Action::kLbaStatus:
      extents = found_.data();
      extents_max = found_.size();
      extents_count = 0;
      return Start(BlockOp::kBlockStatus, command_.offset_bytes, command_.size_bytes);
    case Action::kModeSelect:
      return End(CheckModeSelect(cdb_, data_.span()));
    case Action::kReserve:
      return End(unit_.Reserve(nexus_));
    case Action::kRelease:
      unit_.Release(nexus_);
      return End(kGood);
    case Action::kTellReservations:
      return Answer(TellReservations(unit_.reservations(), cdb_));
    case Action::kChangeReservations:
      return unit_.Ask(*this);
    case Action::kRequestSense:
      return Answer(Page().Add(SenseOf(is_there_ ? unit_.TakeAttention(nexus_) : kNoSuchUnit)));
    default:
      return Tell();
  }
}

void Task::Answer(const Page& page) {
  const size_t bytes = std::min<size_t>(page.bytes().size(), command_.in_bytes_max);
  if (bytes > 0) answer_ = unit_.device().pool().Copy(page.bytes().first(bytes));
  End(kGood);
}

void Task::Tell() {
  Page page;
  const Result result =
      Describe(command_.action, cdb_,
               {unit_.identity(), unit_.device().info(), nexus_.name().port, is_there_}, page);
  result.good() ? Answer(page) : End(result);
}

void Task::Read() {
  if (command_.size_bytes == 0) return End(kGood);
  Buffer& room = command_.action == Action::kRead ? answer_ : held_;
  room = unit_.device().pool().Allocate(command_.size_bytes);
  target = room.span();
  Start(BlockOp::kRead, command_.offset_bytes, command_.size_bytes);
}

void Task::BeginFill() {
  if (std::ranges::all_of(data_.span(), [](uint8_t byte) { return byte == 0; })) {
    const bool unmaps = (cdb_[1] & 0x08) != 0;
    return Start(unmaps ? BlockOp::kTrim : BlockOp::kWriteZeroes, command_.offset_bytes,
                 std::exchange(command_.size_bytes, 0));
  }
  Buffer many =
      unit_.device().pool().Allocate(std::min<uint64_t>(command_.size_bytes, kTransferBytesMax));
  for (size_t at = 0; at < many.size(); at += kSectorBytes) {
    std::memcpy(many.data() + at, data_.data(), kSectorBytes);
  }
  data_ = std::move(many);
  Fill();
}

void Task::Fill() {
  if (command_.size_bytes == 0) return End(kGood);
  payload = data_.Slice(0, std::min<uint64_t>(command_.size_bytes, data_.size()));
  const uint64_t from_bytes = command_.offset_bytes;
  command_.offset_bytes += payload.size();
  command_.size_bytes -= payload.size();
  Start(BlockOp::kWrite, from_bytes, payload.size());
}

void Task::Unmap() {
  while (next_range_ < RangesIn(data_.span())) {
    Range range = RangeIn(data_.span(), next_range_++);
    // Those that touch go as one: it saves a round through the chain, and frees whole blocks.
    for (; next_range_ < RangesIn(data_.span()); ++next_range_) {
      const Range next = RangeIn(data_.span(), next_range_);
      if (next.sector != range.sector + range.sectors) break;
      range.sectors += next.sectors;
    }
    if (range.sectors == 0) continue;
    return Start(BlockOp::kTrim, range.sector * kSectorBytes,
                 uint64_t{range.sectors} * kSectorBytes);
  }
  End(kGood);
}

void Task::Compare() {
  const uint8_t* const begin = held_.data();
  const auto same =
      static_cast<uint32_t>(std::mismatch(begin, begin + held_.size(), data_.data()).first - begin);
  Result differs = kMiscompare;
  differs.information = same;
  End(same == held_.size() ? kGood : differs);
}

void Task::TellExtents() {
  Page rest;
  rest.ZeroesUpTo(4);
  uint64_t sector = command_.offset_bytes / kSectorBytes;
  for (const block::Extent& extent : std::span(found_).first(extents_count)) {
    const uint64_t sectors = extent.size_bytes / kSectorBytes;
    rest.Number(8, sector).Number(4, sectors).Number(1, extent.hole ? 1 : 0).Number(3, 0);
    sector += sectors;
  }
  Answer(Page().Counted(4, rest));
}

void Task::Start(BlockOp what, uint64_t from_bytes, uint64_t bytes) {
  // The device may have shrunk while the data were on their way.
  if (from_bytes + bytes > unit_.device().info().size_bytes) return End(kBeyondTheEnd);
  op = what;
  offset_bytes = from_bytes;
  size_bytes = bytes;
  unit_.device().Start(this);
}

Verdict Task::Judge(const Reservations& now) const {
  return ChangeReservations(now, nexus_.name(), unit_.identity().ports, cdb_, data_.span());
}

bool Task::Abort() {
  if (command_.action == Action::kChangeReservations) {  // Metadata may be away for long.
    unit_.Withdraw(*this);
    data_ = {};
    return true;
  }
  if (!std::exchange(is_aborted_, true)) unit_.AddStraggler();
  return false;
}

void Task::OnDone(const absl::Status& status) {
  if (command_.action == Action::kCopy) return OnCopied(status);
  const bool differs = op == BlockOp::kCompareAndWrite && absl::IsFailedPrecondition(status);
  if (is_aborted_ || (!status.ok() && !differs)) return End(ResultOf(status));
  switch (command_.action) {
    case Action::kCompareAndWrite:
      return differs ? Compare() : End(kGood);
    case Action::kOrWrite:
      if (op == BlockOp::kCompareAndWrite && !differs) done_bytes_ += size_bytes;
      return OrWrite();
    case Action::kCompare:
      return Compare();
    case Action::kWriteSame:
      return Fill();
    case Action::kUnmap:
      return Unmap();
    case Action::kLbaStatus:
      return TellExtents();
    default:
      return End(kGood);
  }
}

void Task::End(const Result& result) {
  const Buffer answer = std::exchange(answer_, {});
  data_ = {};
  payload = {};
  held_ = {};
  if (command_.action == Action::kCopy) from_ = to_ = {};
  if (is_aborted_) {
    OnAborted();
    unit_.RemoveStraggler();
  } else if (result.good()) {
    OnEnded(result, answer, command_.out_bytes + static_cast<uint32_t>(answer.size()));
  } else {
    OnEnded(result, {}, result == kPartOfASector ? command_.out_bytes : 0);
  }
}

}  // namespace storpool::scsi
