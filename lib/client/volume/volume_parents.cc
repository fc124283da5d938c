// Reads that go on in foreign parents (design 9.4).
#include <algorithm>
#include <utility>

#include "lib/base/check.h"
#include "lib/client/volume/volume.h"

namespace storpool::client {

uint64_t Volume::parent_bytes() const {
  if (!has_parents()) return 0;
  return lines_.lines.size() > 1 ? lines_.lines[1].size_bytes : own().size_bytes;
}

// Of a chunk that had nothing here the last time, own chain and parent are asked at once.
bool Volume::NothingHere(ChunkIndex chunk) const {
  const uint32_t bit = chunk.value();
  return bit / 64 < nothing_here_.size() && (nothing_here_[bit / 64] >> (bit % 64) & 1) != 0;
}

void Volume::NoteHere(ChunkIndex chunk, bool nothing) {
  const uint32_t bit = chunk.value();
  if (bit / 64 >= nothing_here_.size()) return;
  const uint64_t mask = uint64_t{1} << (bit % 64);
  nothing_here_[bit / 64] =
      nothing ? nothing_here_[bit / 64] | mask : nothing_here_[bit / 64] & ~mask;
}

ParentRead& Volume::ParentsOf(Request* own) {
  if (own->parents == nullptr) {
    own->parents = context_.parent_reads.Take();
    own->parents->own = own;
    parent_reads_.PushBack(own->parents);
  }
  return *own->parents;
}

// 0 if there is no base.
size_t Volume::BaseLevel() const {
  const LineageId lineage = identity_.merge ? identity_.merge->lineage : identity_.base;
  if (lineage == LineageId()) return 0;
  const auto base = std::ranges::find_if(lines_.lines, [&](const Ancestor& line) {
    return line.lineage == lineage && (!identity_.merge || line.layer == identity_.merge->layer);
  });
  if (base != lines_.lines.end()) return static_cast<size_t>(base - lines_.lines.begin());
  return lines_.complete() ? 0 : lines_.lines.size() + 1;
}

// One ancestor first, then twice as many with each round: most are near, and 32 in a row are asked
// in six rounds.
void Volume::AskParents(ParentRead& read) {
  const size_t asked = read.steps.size();
  // The base is asked for other blocks than the ancestors above it.
  const size_t last = asked + 1 < BaseLevel() ? BaseLevel() - 1 : SIZE_MAX;
  const size_t end = std::min({last, lines_.lines.size() - 1, std::max<size_t>(1, 2 * asked)});
  const Part& part = read.own->part;
  const BlockRange blocks = part.blocks();
  const BlockRange wanted = read.own_answered ? read.missing.Cover() : BlockRange{0, blocks.count};
  const uint64_t start =
      uint64_t{part.chunk.value()} * kChunkBytes + uint64_t{blocks.first} * kBlockBytes;
  for (size_t level = asked + 1; level <= end; ++level) {
    ParentStep& step = read.steps.emplace_back();
    const uint64_t size = lines_.lines[level].size_bytes;
    const uint64_t visible = size <= start ? 0 : (size - start + kBlockBytes - 1) / kBlockBytes;
    step.first = wanted.first;
    step.count = static_cast<uint32_t>(std::min<uint64_t>(wanted.end(), visible) -
                                       std::min<uint64_t>(wanted.first, visible));
    if (step.count > 0) AskParent(read, level);
  }
}

void Volume::AskParent(ParentRead& read, size_t level) {
  ParentStep& step = read.steps[level - 1];
  const Part& part = read.own->part;
  Request* request = context_.requests.Take();
  step.request = request;
  request->volume = this;
  request->kind = read.own->kind;
  request->parents = &read;
  request->level = static_cast<uint8_t>(level);
  request->part = {.chunk = part.chunk,
                   .first_sector = (part.blocks().first + step.first) * kSectorsPerBlock,
                   .sectors = step.count * kSectorsPerBlock};
  request->chain = &SessionOf(level, part.chunk);
  request->chain->Add(request);
}

// For the next step, whose range has a lost block. A nearer layer may hide that, so only the
// missing blocks are asked for again. False: it waits for an answer, or the read has failed.
bool Volume::TakeRunByRun(ParentRead& read) {
  const size_t level = read.used + 1;
  ParentStep& step = read.steps[level - 1];
  if (step.runs_end == 0) {
    step.runs_end = step.first + step.count;
    step.loss = absl::OkStatus();
  } else if (!step.loss.ok()) {
    FinishPart(read.own, absl::Status(step.loss));
    return false;
  } else {
    TakeAnswer(read, step, level);
    step.first += step.count;
  }
  while (step.first < step.runs_end && !read.missing.Has(step.first)) ++step.first;
  step.count = 0;
  while (step.first + step.count < step.runs_end && read.missing.Has(step.first + step.count)) {
    ++step.count;
  }
  if (step.count > 0) AskParent(read, level);
  return step.count == 0;
}

void Volume::OnParentAnswer(Request* request, const wire::ReadAnswer& answer) {
  ParentRead& read = *request->parents;
  std::optional<absl::Status> failed;
  if (answer.result == wire::Result::kOk) {
    const absl::Status status =
        CheckShape(answer, request->part.blocks().count, request->kind == RequestKind::kStates);
    if (!status.ok()) {
      failed = BadAnswer(request, status);
      if (!failed.has_value()) return;
    }
  } else {
    failed = TakeRefusal(request, answer.result);
    if (!failed.has_value()) return;
  }
  const bool may_be_hidden = answer.result != wire::Result::kOk && failed.has_value() &&
                             absl::IsDataLoss(*failed) && request->kind != RequestKind::kStates;
  if (failed.has_value() && !may_be_hidden) return EndPart(request, *failed);
  request->chain->End(request);
  ParentStep& step = read.steps[request->level - 1u];
  step.request = nullptr;
  step.answer = answer;
  if (may_be_hidden) step.loss = *std::move(failed);
  step.chain_changed = request->chain->changed();
  context_.requests.Return(request);
  UseParents(read);
}

// Uses what has been answered, in order, as far as that goes; an answer counts only together with
// "no entry" from the own chain.
void Volume::UseParents(ParentRead& read) {
  if (!read.own_answered) return;
  while (true) {
    while (read.used < read.steps.size() && read.steps[read.used].request == nullptr) {
      // A member that joined meanwhile may have got nothing of a parent that was dropped (R26).
      if (read.steps[read.used].chain_changed > read.own->first_sent) {
        return RestartParentRead(&read);
      }
      const ParentStep& step = read.steps[read.used];
      if ((!step.loss.ok() || step.runs_end != 0) && !TakeRunByRun(read)) return;
      const size_t level = ++read.used;
      const BlockBits sought = read.missing;
      const bool lacks_blocks = UseParent(read, step, level);
      if (level >= BaseLevel()) {
        if (!lacks_blocks) return FinishPart(read.own, absl::OkStatus());
      } else if (read.own->fill == nullptr) {
        read.missing = sought;  // Block status: a hole here may hide data of the base.
      } else if (level + 1 == BaseLevel()) {
        TurnToBase(read);
      }
    }
    if (read.used < read.steps.size()) return;
    if (read.used + 1 >= lines_.lines.size()) return AskForLines();  // A newer line restarts it.
    AskParents(read);
  }
}

void Volume::TakeAnswer(ParentRead& read, const ParentStep& step, size_t level) {
  const Part& part = read.own->part;
  const uint64_t start =
      uint64_t{part.chunk.value()} * kChunkBytes + uint64_t{part.blocks().first} * kBlockBytes;
  const uint64_t size = lines_.lines[level].size_bytes;
  ReadSink sink = SinkOf(*read.own);
  TakeParents(step.answer, step.first, lines_.lines[level].has_parent,
              size > start ? size - start : 0, read.missing, sink);
}

// False if nothing is missing any more.
bool Volume::UseParent(ParentRead& read, const ParentStep& step, size_t level) {
  if (step.count > 0) TakeAnswer(read, step, level);
  // Beyond the end of an ancestor there are zeroes.
  ReadSink sink = SinkOf(*read.own);
  for (uint32_t i = step.first + step.count; i < read.own->part.blocks().count; ++i) {
    if (!read.missing.Has(i)) continue;
    read.missing.Clear(i);
    sink.Zero(i);
  }
  return read.missing.Any();
}

void Volume::DropSteps(ParentRead& read) {
  for (ParentStep& step : read.steps) {
    if (step.request == nullptr) continue;
    step.request->chain->End(step.request);
    context_.requests.Return(step.request);
  }
  read.steps.clear();
  read.used = 0;
}

void Volume::DropAllSteps() {
  for (ParentRead* read = parent_reads_.front(); read != nullptr;
       read = List<ParentRead>::After(read)) {
    DropSteps(*read);
  }
}

void Volume::EndParents(Request* own) {
  ParentRead* read = std::exchange(own->parents, nullptr);
  DropSteps(*read);
  parent_reads_.Remove(read);
  context_.parent_reads.Return(read);
}

void Volume::RestartParentRead(ParentRead* read) {
  Request* own = read->own;
  const bool again = read->own_answered;
  EndParents(own);
  if (!again) return;
  own->first_sent = UINT64_MAX;
  own->chain = &SessionOf(0, own->part.chunk);  // Its former chain may have been split.
  own->chain->Add(own);
}

// Some line has changed: what was asked may be gone, or lie elsewhere.
void Volume::RestartParentReads() {
  for (ParentRead* read = parent_reads_.front(); read != nullptr;) {
    ParentRead* next = List<ParentRead>::After(read);
    RestartParentRead(read);
    read = next;
  }
}

}  // namespace storpool::client
