#include "lib/embed/metadata_keys.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/keys.h"
#include "lib/env/posix/durable_file.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::embed {
namespace {

std::string AbsoluteClusterFilePath(const std::string& folder) {
  std::error_code ignored;
  return std::filesystem::absolute(ClusterFilePath(folder), ignored);
}

// The state can vouch only for the first secret.
bool BelongsTo(const ClusterFile& file, const metadata::ClusterRecord& cluster) {
  return std::string(file.uuid.begin(), file.uuid.end()) == cluster.uuid() &&
         (KeysOf(file).back().number > 1 || AsText(SecretKey(file.secret)) == cluster.secret());
}

}  // namespace

MetadataKeys::MetadataKeys(const std::string& folder, env::LogSink& log)
    : log_(log), path_(AbsoluteClusterFilePath(folder)), file_(LoadClusterFile(path_)) {
  if (!file_.ok()) return;
  keyring_ = of_file_ = std::make_shared<HostKeyring>(
      *file_, HostKeyring::Options{.state_folder = folder, .log = &log});
}

absl::Status MetadataKeys::Start(const metadata::ClusterRecord& cluster) {
  Digest first_key;
  const bool has_state = cluster.secret().size() == first_key.size();
  if (has_state && !(file_.ok() && BelongsTo(*file_, cluster))) {
    // A backup was restored without the cluster file.
    std::ranges::copy(cluster.secret(), first_key.begin());
    of_file_ = nullptr;
    keyring_ = std::make_shared<FixedKeyring>(first_key);
    file_ = ClusterFile();
    std::copy_n(cluster.uuid().begin(), std::min(cluster.uuid().size(), file_->uuid.size()),
                file_->uuid.begin());
  }
  if (!file_.ok()) return file_.status();
  if (has_state) file_->name = cluster.name();
  const SecretRotation& rotation = cluster.security().order().rotation();
  const uint32_t newest = keyring_->keys().accepted().back().number;
  if (newest + (rotation.phase() == SecretRotation::ADD ? 1 : 0) < rotation.number()) {
    return absl::FailedPreconditionError(
        absl::StrCat("the cluster secret was rotated, and ", path_,
                     " does not have the new one: copy the cluster file from another host"));
  }
  seal_key_ = AsText(keyring_->keys().used.key);
  Follow(cluster);
  RemoveRetiredSecret(keyring_->keys());
  return absl::OkStatus();
}

bool MetadataKeys::Follow(const metadata::ClusterRecord& cluster) {
  if (!cluster.secret().empty()) {
    const std::lock_guard lock(mutex_);
    seal_key_ = cluster.secret();
  }
  if (of_file_ != nullptr) of_file_->Follow(cluster.security().order());
  const ClusterKeys keys = keyring_->keys();
  if (std::exchange(retirements_, keys.retirements) == keys.retirements) return false;
  RemoveRetiredSecret(keys);
  return true;
}

// Operators copy this file to new hosts and into their backups.
void MetadataKeys::RemoveRetiredSecret(const ClusterKeys& keys) {
  const absl::StatusOr<ClusterFile> file = LoadClusterFile(path_);
  if (of_file_ == nullptr || !file.ok() || file->secret_number >= keys.accepted().front().number)
    return;
  const std::optional<ClusterFile> current = WithOnlySecret(*file, keys.used.fingerprint());
  if (!current) return;
  const absl::Status written = env::WriteFileDurably(path_, FormatClusterFile(*current));
  if (!written.ok()) log_.Log(env::LogLevel::kWarning, "keys", std::string(written.message()));
}

bool MetadataKeys::IsSealed(std::string_view token) const {
  const std::lock_guard lock(mutex_);
  return api::IsTokenOf({reinterpret_cast<const uint8_t*>(seal_key_.data()), seal_key_.size()},
                        token);
}

}  // namespace storpool::embed
