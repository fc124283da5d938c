#include "lib/embed/level_probe.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <thread>

#include "absl/strings/str_cat.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/env/encrypted_device.h"
#include "lib/env/posix/background_call.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/disk_place.h"
#include "lib/model/cluster_level.h"
#include "lib/rpc/admin_client.h"

namespace storpool::embed {
namespace {

constexpr int64_t kAskMs = 1000;
constexpr std::chrono::seconds kProbeTime(3);
constexpr std::chrono::milliseconds kProbePause(100);
constexpr Duration kSuperblockTimeout = Duration::Millis(200);
constexpr uint32_t kFirstFormatOfLevel = 3;

std::optional<uint32_t> AskLevel(const std::vector<std::string>& addresses, const rpc::Key& key) {
  const Duration limit = Duration::Millis(kAskMs);
  rpc::AdminClient admin(addresses, {rpc::AdminClient::ConnectWith(key), {limit}});
  uint32_t level = 0;
  if (!admin.LearnLevel(model::kReactorsLevel, {.answer = limit}, level).ok()) return std::nullopt;
  return level;
}

// Takes no lock, so a read that hangs does not keep the node from opening the disk later.
bool HasFormatOfLevel(const std::string& disk, const ClusterFile& cluster,
                      const std::string& disk_key) {
  const absl::StatusOr<env::DiskPlace> place = env::ParseDiskPlace(disk);
  if (!place.ok()) return false;
  const env::Descriptor file(open(place->path.c_str(), O_RDONLY | O_CLOEXEC));
  fcntl(file.fd(), F_SETFL, O_DIRECT);  // where the file system has it
  alignas(chunkstore::kSuperblockBytes) std::array<uint8_t, chunkstore::kSuperblockBytes> block{};
  const auto read = [&](uint64_t at) {
    return pread(file.fd(), block.data(), block.size(),
                 static_cast<off_t>(place->offset_bytes + at)) > 0;
  };
  if (!read(0)) return false;
  if (const auto header = chunkstore::DecodeKeyHeader(block); header.ok()) {
    const absl::StatusOr<env::XtsKey> key = UnsealDiskKey({{*header}}, disk_key);
    if (!key.ok() || !read(env::kKeyAreaBytes)) return false;
    CiphersOf(*key).disk->Decrypt(0, block, block.data());
  }
  chunkstore::Superblock found;
  return chunkstore::DecodeSuperblock(block, &found).ok() &&
         std::ranges::equal(found.cluster, cluster.uuid) &&
         found.format_version >= kFirstFormatOfLevel;
}

}  // namespace

absl::Status CheckLevelForReactors(const ClusterFile& cluster,
                                   const std::vector<std::string>& metadata, const rpc::Key& key,
                                   const std::vector<std::string>& disks,
                                   const std::string& disk_key) {
  const auto deadline = std::chrono::steady_clock::now() + kProbeTime;
  std::optional<uint32_t> level = AskLevel(metadata, key);
  const auto proves_level = [&](const std::string& disk) {
    env::BackgroundCall<bool> read([=] { return HasFormatOfLevel(disk, cluster, disk_key); });
    return read.HasEnded(kSuperblockTimeout) && read.Take();
  };
  if (!level && std::ranges::any_of(disks, proves_level)) return absl::OkStatus();
  while (!level && std::chrono::steady_clock::now() < deadline) {
    std::this_thread::sleep_for(kProbePause);
    level = AskLevel(metadata, key);
  }
  if (!level) {
    return absl::UnavailableError(
        "the feature level is unknown, because metadata does not answer; restart this node when "
        "it does");
  }
  if (*level >= model::kReactorsLevel) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "several need feature level ", model::kReactorsLevel, ", and the cluster is at level ",
      *level, "; run 'storpoolctl metadata level raise', then restart this node"));
}

}  // namespace storpool::embed
