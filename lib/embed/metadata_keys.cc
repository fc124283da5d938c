#include "lib/embed/metadata_keys.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/keys.h"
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

MetadataKeys::MetadataKeys(const std::string& folder, std::string state_folder, env::LogSink& log)
    : path_(AbsoluteClusterFilePath(folder)),
      state_folder_(std::move(state_folder)),
      file_(LoadClusterFile(path_)) {
  if (!file_.ok()) return;
  keyring_ = of_file_ = std::make_shared<server::HostKeyring>(
      *file_,
      server::HostKeyring::Options{.state_folder = folder, .log = &log, .drops_retired = true});
}

absl::Status MetadataKeys::Start(const metadata::Records& records) {
  const metadata::ClusterRecord& cluster = records.cluster;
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
  const uint32_t newest = keyring_->keys().accepted().back().number;
  const control::SecurityNote of_host = server::ReadSecurityNote(state_folder_, file_->uuid);
  if (newest < std::max(of_host.used, control::WithOrder({}, cluster.security().order()).used)) {
    return Outdated();
  }
  // The rotation may have ended after the backup.
  const bool is_restored = cluster.restoring() && cluster.restored_version() == 0;
  if (of_file_ != nullptr && (is_restored || of_host.oldest_accepted == newest)) {
    SecurityOrder retire;
    retire.mutable_rotation()->set_phase(SecretRotation::RETIRE);
    retire.mutable_rotation()->set_number(newest);
    of_file_->Follow(retire);
  }
  seal_key_ = AsText(keyring_->keys().used.key);
  Follow(records);
  return absl::OkStatus();
}

absl::Status MetadataKeys::Outdated() const {
  return absl::FailedPreconditionError(absl::StrCat(
      "the cluster secret was rotated, and ", path_,
      " does not have the new one: copy the cluster file of a current host there, or run "
      "'storpoolctl secret apply FILE' with it"));
}

absl::Status MetadataKeys::CheckNotRetired(const metadata::ClusterRecord& cluster) const {
  const uint32_t oldest = control::WithOrder({}, cluster.security().order()).oldest_accepted;
  return keyring_->keys().accepted().back().number < oldest ? Outdated() : absl::OkStatus();
}

bool MetadataKeys::Follow(const metadata::Records& records) {
  if (!records.cluster.secret().empty()) {
    const std::lock_guard lock(mutex_);
    seal_key_ = records.cluster.secret();
    token_digests_.clear();
    for (const auto& [key, token] : records.tokens.all()) token_digests_.insert(token.digest());
  }
  if (of_file_ != nullptr) of_file_->Follow(records.cluster.security().order());
  const uint64_t retirements = keyring_->keys().retirements;
  return std::exchange(retirements_, retirements) != retirements;
}

bool MetadataKeys::IsSealed(std::string_view token) const {
  const std::lock_guard lock(mutex_);
  if (token_digests_.contains(api::DigestOfToken(token))) return true;
  return api::IsTokenOf({reinterpret_cast<const uint8_t*>(seal_key_.data()), seal_key_.size()},
                        token);
}

}  // namespace storpool::embed
