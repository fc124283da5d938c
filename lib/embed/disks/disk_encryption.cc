#include "lib/embed/disks/disk_encryption.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/chunkstore/format/journal.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/env/encrypted_device.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/posix/signatures.h"

namespace storpool::embed {
namespace {

constexpr uint64_t kDiscardPieceBytes = 1u << 30;

absl::Status RunRequest(env::PosixReactor& reactor, env::Device& device, env::DeviceIo::Op op,
                        uint64_t offset_bytes, std::span<uint8_t> memory,
                        uint64_t discard_bytes = 0) {
  struct Request final : env::DeviceIo {
    void OnDone(const absl::Status& status) override { done(status); }
    std::function<void(absl::Status)> done;
  } request;
  const env::IoSlice slice{memory.data(), memory.size()};
  request.op = op;
  request.offset_bytes = offset_bytes;
  request.discard_bytes = discard_bytes;
  if (!memory.empty()) request.slices = {&slice, 1};
  return AwaitDrive(reactor, [&](auto done) {
    request.done = done;
    device.Queue(&request);
  });
}

absl::Status FlushDrive(env::PosixReactor& reactor, env::Device& device) {
  return RunRequest(reactor, device, env::DeviceIo::Op::kFlush, 0, {});
}

absl::StatusOr<std::unique_ptr<env::RealDevice>> OpenStoppedDisk(env::PosixReactor& reactor,
                                                                 const std::string& path,
                                                                 WriteIntent intent) {
  auto device = OpenForWriting(reactor, path, intent);
  if (!env::IsInUse(device.status())) return device;
  return absl::FailedPreconditionError(
      absl::StrCat(path,
                   " is in use: if it is mounted, unmount it; if a node has it, stop its node, or "
                   "release it with 'storpoolctl disk ID remove'"));
}

}  // namespace

absl::StatusOr<std::unique_ptr<env::RealDevice>> OpenForWriting(env::PosixReactor& reactor,
                                                                const std::string& path,
                                                                WriteIntent intent) {
  if (intent == WriteIntent::kUpdate) SP_RETURN_IF_ERROR(CheckNotOverwritten(path));
  return env::nvme::OpenAnyDevice(reactor, path);
}

absl::StatusOr<chunkstore::KeyArea> AwaitKeyArea(env::PosixReactor& reactor, env::Device& device) {
  return AwaitDrive<absl::StatusOr<chunkstore::KeyArea>>(
      reactor, [&](auto done) { chunkstore::ReadKeyArea(device, reactor.pool(), done); });
}

absl::Status StoreKeyArea(env::PosixReactor& reactor, env::Device& device,
                          const chunkstore::KeyArea& former, const chunkstore::KeyHeader& header) {
  return AwaitDrive(reactor, [&](auto done) {
    chunkstore::WriteKeyArea(device, reactor.pool(), former, header, done);
  });
}

absl::StatusOr<std::optional<UnlockedDisk>> UnlockDisk(env::PosixReactor& reactor,
                                                       env::Device& device,
                                                       const std::string& sources) {
  const absl::StatusOr<chunkstore::KeyArea> area = AwaitKeyArea(reactor, device);
  if (absl::IsNotFound(area.status())) return std::nullopt;
  if (!area.ok()) return area.status();
  const absl::StatusOr<env::XtsKey> key = UnsealDiskKey(*area, sources);
  if (key.ok()) return UnlockedDisk{*area, *key};
  return WithPayloadsOf(key.status(), absl::PermissionDeniedError(
                                          absl::StrCat("it is locked: ", key.status().message())));
}

absl::Status MarkAsJournal(env::PosixReactor& reactor, env::Device& flash,
                           const chunkstore::KeyHeader& disk) {
  constexpr uint32_t kSlotBytes = 1 << 20;  // only to state the size
  const chunkstore::JournalTable marker{
      .header = {.slots = static_cast<uint32_t>(flash.info().size_bytes / kSlotBytes - 1),
                 .id = disk.store,
                 .segment_bytes = kSlotBytes,
                 .disk = disk.disk},
      .segments = {},
      .cluster = disk.cluster};
  const Buffer copy = reactor.pool().Allocate(chunkstore::kJournalCopyBytes);
  for (const uint64_t at : {0u, chunkstore::kJournalCopyBytes}) {
    SP_RETURN_IF_ERROR(RunRequest(reactor, flash, env::DeviceIo::Op::kWrite, at,
                                  chunkstore::EncodeJournalTable(marker, copy.span())));
  }
  return FlushDrive(reactor, flash);
}

absl::Status Overwrite(env::PosixReactor& reactor, env::Device& device, uint64_t size_bytes,
                       bool may_discard, const EraseProgress& progress) {
  using Op = env::DeviceIo::Op;
  const uint64_t sector_bytes = device.info().logical_sector_bytes;
  const uint64_t all = std::min(size_bytes, device.info().size_bytes) / sector_bytes * sector_bytes;
  const Buffer zeroes = reactor.pool().AllocateZeroed(env::kKeyAreaBytes);
  for (uint64_t end = all; end > 0;) {
    const bool discards = may_discard && device.info().can_discard && end > env::kKeyAreaBytes;
    const uint64_t piece = discards ? kDiscardPieceBytes : env::kKeyAreaBytes;
    const uint64_t at = std::max((end - 1) / piece * piece, discards ? env::kKeyAreaBytes : 0);
    if (at == 0) SP_RETURN_IF_ERROR(FlushDrive(reactor, device));
    SP_RETURN_IF_ERROR(
        discards ? RunRequest(reactor, device, Op::kDiscard, at, {}, end - at)
                 : RunRequest(reactor, device, Op::kWrite, at, zeroes.span().first(end - at)));
    end = at;
    if (progress) progress(all - end, all);
  }
  return FlushDrive(reactor, device);
}

absl::Status OverwriteHeaders(env::PosixReactor& reactor, env::Device& device,
                              const DriveContents& contents) {
  const Buffer zeroes = reactor.pool().AllocateZeroed(env::kKeyAreaBytes);
  const auto zero = [&](uint64_t at, uint64_t size_bytes) {
    if (at + size_bytes > device.info().size_bytes) return absl::OkStatus();
    return RunRequest(reactor, device, env::DeviceIo::Op::kWrite, at,
                      zeroes.span().first(size_bytes));
  };
  // A signature that stayed would make the new contents look overwritten.
  const uint64_t sector_bytes = device.info().logical_sector_bytes;
  const uint64_t end = device.info().size_bytes / sector_bytes * sector_bytes;
  for (uint64_t at = 0; !contents.foreign.empty() && at < end; at += zeroes.size()) {
    if (at < env::kSignatureAreaBytes || at + zeroes.size() + env::kSignatureAreaBytes > end) {
      SP_RETURN_IF_ERROR(zero(at, std::min<uint64_t>(zeroes.size(), end - at)));
    }
  }
  for (const Occupant& one : contents.occupants) {
    if (one.offset_bytes < contents.place.offset_bytes || one.size_bytes < zeroes.size()) continue;
    const uint64_t begin = one.offset_bytes - contents.place.offset_bytes;
    if (!one.is_journal) {
      SP_RETURN_IF_ERROR(zero(begin + chunkstore::SuperblockOffset(one.size_bytes, 1),
                              chunkstore::kSuperblockBytes));
    }
    SP_RETURN_IF_ERROR(zero(begin, zeroes.size()));
  }
  return FlushDrive(reactor, device);
}

absl::Status ChangeDiskKey(const std::string& path, const std::string& sources,
                           const std::string& new_source, chunkstore::KeySlot slot,
                           env::Entropy& entropy) {
  env::PosixReactor reactor;
  SP_ASSIGN_OR_RETURN(const auto device, OpenStoppedDisk(reactor, path, WriteIntent::kUpdate));
  const absl::StatusOr<chunkstore::KeyArea> area = AwaitKeyArea(reactor, *device);
  if (!area.ok()) return AboutDisk(path, area.status());
  chunkstore::KeyHeader header = area->header();
  // The new key also lets a change be repeated.
  absl::StatusOr<env::XtsKey> disk_key = UnsealDiskKey(*area, new_source);
  if (!disk_key.ok()) disk_key = UnsealDiskKey(*area, sources);
  if (!disk_key.ok()) {
    return AboutDisk(
        path, {disk_key.status().code(), absl::StrCat(disk_key.status().message(),
                                                      "; name one of its keys with 'key SOURCE'")});
  }
  SP_RETURN_IF_ERROR(SealDiskKey(*disk_key, new_source, slot, header, entropy));
  ++header.generation;
  return AboutDisk(path, StoreKeyArea(reactor, *device, *area, header));
}

absl::StatusOr<DriveContents> EraseDisk(
    const std::string& path, bool force,
    const std::function<absl::Status(const DriveContents&)>& allow, const EraseProgress& progress) {
  SP_ASSIGN_OR_RETURN(const env::DiskPlace place, env::ParseDiskPlace(path));
  // Before the open, because a PCI drive cannot be open as a whole and as a range at once.
  absl::StatusOr<DriveContents> contents = ReadDriveContents(place);
  env::PosixReactor reactor;
  SP_ASSIGN_OR_RETURN(auto device, OpenStoppedDisk(reactor, path, WriteIntent::kReplace));
  SP_RETURN_IF_ERROR(contents.status());
  SP_RETURN_IF_ERROR(AboutDisk(path, Judge(contents, {}).CheckErasable(force)));
  SP_RETURN_IF_ERROR(allow(*contents));
  const Occupant* named = contents->Named();
  const uint64_t size_bytes = named && named->is_encrypted ? env::kKeyAreaBytes : UINT64_MAX;
  SP_RETURN_IF_ERROR(
      AboutDisk(path, Overwrite(reactor, *device, size_bytes, /*may_discard=*/false, progress)));
  device.reset();
  env::RereadPartitions(place);
  return contents;
}

}  // namespace storpool::embed
