// What tools do to encrypted disks that no node has open. Calls block, and run the reactor.
//
// Invariant: an interrupted change can be repeated, and until then the old or the new key fits.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/embed/disks/drive_verdict.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/env/posix/real_device.h"

namespace storpool::embed {

using EraseProgress = std::function<void(uint64_t done_bytes, uint64_t all_bytes)>;

// Returns what the callback that `start` is given gets. A request cannot be taken back from a
// drive, so this waits for as long as it takes.
template <class Result = absl::Status, class Start>
Result AwaitDrive(env::PosixReactor& reactor, const Start& start) {
  std::optional<Result> result;
  start([&result](Result done) { result = std::move(done); });
  while (!result) reactor.Turn(Duration::Seconds(1));
  return *std::move(result);
}

// The one way by which tools open a drive for writing. With kUpdate they keep the disk or journal
// on it, so it must not have been overwritten. With kReplace the caller has judged what it holds.
enum class WriteIntent : uint8_t { kUpdate, kReplace };
absl::StatusOr<std::unique_ptr<env::RealDevice>> OpenForWriting(env::PosixReactor& reactor,
                                                                const std::string& path,
                                                                WriteIntent intent);

// As in lib/chunkstore/key_area.h.
absl::StatusOr<chunkstore::KeyArea> AwaitKeyArea(env::PosixReactor& reactor, env::Device& device);
absl::Status StoreKeyArea(env::PosixReactor& reactor, env::Device& device,
                          const chunkstore::KeyArea& former, const chunkstore::KeyHeader& header);

struct UnlockedDisk {
  chunkstore::KeyArea area;
  env::XtsKey key;
};
// None if it is not encrypted. kPermissionDenied: none of `sources` has its key.
absl::StatusOr<std::optional<UnlockedDisk>> UnlockDisk(env::PosixReactor& reactor,
                                                       env::Device& device,
                                                       const std::string& sources);

// Marks the key area of an encrypted journal, so that the device is not taken for blank.
absl::Status MarkAsJournal(env::PosixReactor& reactor, env::Device& flash,
                           const chunkstore::KeyHeader& disk);
// Durably zeroes the first `size_bytes`, from the end, so that a disk is recognized until the last
// write. With `may_discard` a drive that can is only asked to forget all but the key area.
absl::Status Overwrite(env::PosixReactor& reactor, env::Device& device, uint64_t size_bytes,
                       bool may_discard = false, const EraseProgress& progress = nullptr);
// Durably zeroes the headers of all that begins in the place, so that none of it opens again.
absl::Status OverwriteHeaders(env::PosixReactor& reactor, env::Device& device,
                              const DriveContents& contents);

// Puts the key of `new_source` into a slot. Any key of the disk among `sources` authorizes that.
absl::Status ChangeDiskKey(const std::string& path, const std::string& sources,
                           const std::string& new_source, chunkstore::KeySlot slot,
                           env::Entropy& entropy);

// Destroys the key headers of an encrypted disk, and overwrites all of anything else. Returns what
// was there. Nothing is written unless `allow` agrees, and never to foreign data alone or to a part
// of a disk or journal. It needs `force` unless the path names exactly one of these.
absl::StatusOr<DriveContents> EraseDisk(
    const std::string& path, bool force,
    const std::function<absl::Status(const DriveContents&)>& allow, const EraseProgress& progress);

}  // namespace storpool::embed
