// A consistent copy of metadata's store, and its way back (design 6.1).
//
// Format: "SPMETA" and the level of the cluster in two digits, the cluster's uuid (16 bytes), then
// for each key in order: key length (u32), key, value length (u32), value; u32 0xffffffff; SHA-256
// of all before it. Little-endian. Programs that do not know the level refuse to restore it.
//
// A restored cluster knows less than its members: epochs, generations, line versions and ids jump,
// members report their highest when they register, and nothing is named or granted before every
// known node has registered or an operator says so (R22).
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "lib/env/key_value.h"

namespace storpool::metadata {

// Gives the pieces of the file, each at most about 1 MiB. Of the state between two commands.
absl::Status Backup(const env::KeyValueStore& store,
                    const std::function<void(std::string_view piece)>& on_piece);

// What a restore continues from, if the disks have a newer state than the backup.
enum class ContinueFrom : uint8_t {
  kNewest,
  kBackup,  // without the access that the newer state has withdrawn
};

// Into an empty store. kInvalidArgument for what is no backup, kDataLoss for a damaged one,
// kFailedPrecondition for one of a level that this program does not know, kAlreadyExists if the
// store holds a cluster.
absl::Status Restore(std::string_view backup, env::KeyValueStore& store,
                     ContinueFrom from = ContinueFrom::kNewest);

// Whether several daemons shared the log of this cluster, or were going to.
bool WasShared(std::string_view backup);

// Makes the store the same as the one that the backup was taken of, in place of all that it has:
// for another daemon of the cluster `uuid`, which goes on from there in the same log.
// kInvalidArgument if the backup is of another cluster.
absl::Status Install(std::string_view backup, std::string_view uuid, env::KeyValueStore& store);

}  // namespace storpool::metadata
