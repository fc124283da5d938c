#include "lib/chunkstore/key_area.h"

#include <utility>

#include "lib/chunkstore/task.h"
#include "lib/env/encrypted_device.h"

namespace storpool::chunkstore {
namespace {

Task ReadKeyCopies(env::Device& device, BufferPool& pool, KeyArea* area) {
  absl::Status problem = absl::NotFoundError("it is not encrypted");
  const uint64_t size_bytes = device.info().size_bytes;
  if (size_bytes <= env::kKeyAreaBytes) co_return problem;
  const Buffer block = pool.Allocate(kSuperblockBytes);
  for (size_t copy = 0; copy < area->copies.size(); ++copy) {
    const absl::Status read = co_await ReadDevice(device, kKeyHeaderOffsets[copy], block.span());
    if (absl::IsDataLoss(read)) continue;
    SP_RETURN_CO(read);
    const absl::StatusOr<KeyHeader> header = DecodeKeyHeader(block.span());
    if (header.ok()) area->copies[copy] = *header;
    if (!header.ok() && !absl::IsNotFound(header.status())) problem = header.status();
  }
  if (area->copies[0]) co_return absl::OkStatus();
  // On an unencrypted disk, the place of the second copy holds a guest's data.
  for (const int copy : {0, 1}) {
    const absl::Status read =
        co_await ReadDevice(device, SuperblockOffset(size_bytes, copy), block.span());
    Superblock plain;
    if (read.ok() && DecodeSuperblock(block.span(), &plain).ok()) {
      co_return absl::NotFoundError("it is not encrypted");
    }
  }
  co_return area->copies[1] ? absl::OkStatus() : problem;
}

Task WriteKeyCopies(env::Device& device, BufferPool& pool, size_t last, KeyHeader header) {
  const Buffer block = pool.Allocate(kSuperblockBytes);
  for (size_t i = 1; i <= 2; ++i) {
    const uint64_t offset = kKeyHeaderOffsets[(last + i) % 2];
    EncodeKeyHeader(header, block.span());
    SP_RETURN_CO(co_await WriteDevice(device, offset, block.span()));
    SP_RETURN_CO(co_await ReadDevice(device, offset, block.span()));
    const absl::StatusOr<KeyHeader> stored = DecodeKeyHeader(block.span());
    if (!stored.ok() || *stored != header) {
      co_return absl::DataLossError("the drive did not store the key header; replace it");
    }
  }
  co_return absl::OkStatus();
}

Detached StartReadKeyArea(env::Device& device, BufferPool& pool,
                          absl::AnyInvocable<void(absl::StatusOr<KeyArea>)> done) {
  KeyArea area;
  const absl::Status status = co_await ReadKeyCopies(device, pool, &area);
  done(status.ok() ? absl::StatusOr<KeyArea>(area) : status);
}

Detached StartWriteKeyArea(env::Device& device, BufferPool& pool, size_t last, KeyHeader header,
                           absl::AnyInvocable<void(absl::Status)> done) {
  done(co_await WriteKeyCopies(device, pool, last, header));
}

}  // namespace

void ReadKeyArea(env::Device& device, BufferPool& pool,
                 absl::AnyInvocable<void(absl::StatusOr<KeyArea>)> done) {
  StartReadKeyArea(device, pool, std::move(done));
}

void WriteKeyArea(env::Device& device, BufferPool& pool, const KeyArea& former,
                  const KeyHeader& header, absl::AnyInvocable<void(absl::Status)> done) {
  StartWriteKeyArea(device, pool, former.newer_copy(), header, std::move(done));
}

}  // namespace storpool::chunkstore
