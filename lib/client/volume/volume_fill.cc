// Copies of foreign parents' blocks into the own lineage (design 9.4).
#include <algorithm>
#include <cstring>
#include <utility>

#include "lib/base/check.h"
#include "lib/base/crc32c.h"
#include "lib/client/volume/volume.h"

namespace storpool::client {
namespace {

Part BlockPart(const Part& part, BlockRange blocks) {
  return {.chunk = part.chunk,
          .first_sector = blocks.first * kSectorsPerBlock,
          .sectors = blocks.count * kSectorsPerBlock};
}

// Leaves in `absent` the blocks that differ from the base, with their newer contents. All do if the
// base is damaged.
void KeepDifferences(BaseFill& fill) {
  for (uint32_t i = 0; fill.status.ok() && i < fill.part.blocks().count; ++i) {
    const size_t at = size_t{i} * kBlockBytes;
    if (fill.absent.Has(i) &&
        std::memcmp(fill.payload.data() + at, fill.newer_payload.data() + at, kBlockBytes) == 0) {
      fill.absent.Clear(i);
    }
  }
  fill.data = fill.absent.Without(fill.absent.Without(fill.newer_data));
  fill.payload = fill.newer_payload;
  fill.status = absl::OkStatus();
}

}  // namespace

// The head cannot complete the blocks at the edges of this write: they are filled, then it is
// repeated with its number.
void Volume::FillBaseOf(Request* write) {
  write->chain->Park(write);
  const BlockRange blocks = write->part.blocks();
  const uint32_t end = write->part.first_sector + write->part.sectors;
  BlockRange edges[2];
  uint32_t count = 0;
  if (write->part.first_sector % kSectorsPerBlock != 0 || write->kind == RequestKind::kCompare) {
    edges[count++] = {blocks.first, 1};
  }
  if (end % kSectorsPerBlock != 0 && (count == 0 || blocks.count > 1)) {
    edges[count++] = {blocks.end() - 1, 1};
  }
  for (uint32_t i = 0; i < count; ++i) {
    BaseFill* fill = write->bases[i] = context_.fills.Take();
    fill->write = write;
    fill->part = BlockPart(write->part, edges[i]);
  }
  for (BaseFill* fill : std::array<BaseFill*, 2>(write->bases)) {
    if (fill != nullptr) StartBase(fill, false);
  }
}

void Volume::Fill(const Part& part, FillPieceEvents* owner) {
  BaseFill* fill = context_.fills.Take();
  fill->owner = owner;
  fill->part = part;
  StartBase(fill, true);
}

// `ask_own`: which blocks are absent here is not known yet.
void Volume::StartBase(BaseFill* fill, bool ask_own) {
  fill->payload = context_.pool.Allocate(fill->part.size_bytes());
  Request* request = context_.requests.Take();
  request->volume = this;
  request->fill = fill;
  request->kind = RequestKind::kBase;
  request->part = fill->part;
  request->chain = &SessionOf(0, request->part.chunk);
  if (ask_own || !has_parents()) return request->chain->Add(request);
  ParentRead& read = ParentsOf(request);
  for (uint32_t i = 0; i < request->part.blocks().count; ++i) {
    read.missing.Set(i);
    fill->absent.Set(i);
  }
  read.own_answered = true;
  UseParents(read);
}

// The ancestors above the base have answered. What they have is looked up again, in the base.
void Volume::TurnToBase(ParentRead& read) {
  BaseFill& fill = *read.own->fill;
  read.missing = fill.absent = fill.absent.Without(read.missing);
  fill.newer_data = std::exchange(fill.data, {});
  fill.newer_payload = std::exchange(fill.payload, context_.pool.Allocate(fill.part.size_bytes()));
}

// What the ancestors have of the part is in the payload.
void Volume::OnBaseRead(BaseFill* fill, const absl::Status& status) {
  fill->status = status;
  fill->read_bytes = uint64_t{std::max(fill->data.Count(), fill->newer_data.Count())} * kBlockBytes;
  if (!fill->newer_payload.empty() && (status.ok() || absl::IsDataLoss(status))) {
    KeepDifferences(*fill);
  }
  if (fill->status.ok() && (fill->write != nullptr || fill->owner != nullptr)) SendFills(fill);
  if (fill->requests_left == 0) FinishFill(fill);
}

Request* Volume::NewFill(BaseFill* fill, BlockRange run, bool has_data) {
  Request* request = context_.requests.Take();
  request->volume = this;
  request->fill = fill;
  request->kind = RequestKind::kFill;
  request->part = BlockPart(fill->part, {fill->part.blocks().first + run.first, run.count});
  request->chain = &SessionOf(0, request->part.chunk);
  ++fill->requests_left;
  if (!has_data) return request;
  request->payload =
      fill->payload.Slice(size_t{run.first} * kBlockBytes, request->part.size_bytes());
  request->checksums = Checksums(run.count, context_.pool);
  for (uint32_t i = 0; i < run.count; ++i) {
    request->checksums.span()[i] =
        Crc32c(request->payload.data() + size_t{i} * kBlockBytes, kBlockBytes);
  }
  return request;
}

void Volume::SendFills(BaseFill* fill) {
  // The head needs an entry to complete a small write, so that also gets zeroes.
  const BlockBits& data = fill->write != nullptr ? fill->absent : fill->data;
  const BlockBits holes = fill->newer_payload.empty() ? BlockBits() : fill->absent.Without(data);
  List<Request> list;
  for (const BlockBits* blocks : {&data, &holes}) {
    for (BlockRange run = blocks->NextRun(0); run.count > 0; run = blocks->NextRun(run.end())) {
      list.PushBack(NewFill(fill, run, /*has_data=*/blocks == &data));
    }
  }
  while (Request* request = list.PopFront()) {
    if (fill->write != nullptr) {
      request->chain->AddFill(request, fill->write);
    } else {
      request->chain->Add(request);
    }
  }
}

void Volume::OnFillPart(BaseFill* fill, const absl::Status& status) {
  if (fill->status.ok()) fill->status = status;
  if (--fill->requests_left == 0) FinishFill(fill);
}

void Volume::FinishFill(BaseFill* fill) {
  const absl::Status status = fill->status;
  Request* write = fill->write;
  FillPieceEvents* owner = fill->owner;
  const uint64_t read_bytes = fill->read_bytes;
  context_.fills.Return(fill);
  if (owner != nullptr) return owner->OnFilled(status, read_bytes);
  if (write == nullptr) return;  // it has ended
  for (BaseFill*& waited_for : write->bases) {
    if (waited_for == fill) waited_for = nullptr;
  }
  if (!status.ok()) {
    EndPart(write, status);
  } else if (write->bases == std::array<BaseFill*, 2>{}) {
    write->chain->Resume(write);
  }
}

// The parent was cut because everything is here already: nothing is left to be filled.
void Volume::EndFillsWithoutParents() {
  if (has_parents()) return;
  EachChain([&](ChainSession& chain) {
    while (Request* fill = chain.FindFill()) EndPart(fill, absl::OkStatus());
  });
}

}  // namespace storpool::client
