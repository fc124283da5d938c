#include "lib/server/listeners/host_keyring.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <fstream>
#include <mutex>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/base/hex.h"
#include "lib/control/security_report.h"
#include "lib/env/posix/background_call.h"
#include "lib/server/config/address_book.h"

namespace storpool::server {
namespace {

using control::SecurityNote;

constexpr std::chrono::seconds kReloadEvery(2);

std::string NotePath(const std::string& folder, const embed::ClusterUuid& cluster) {
  return folder.empty() ? "" : absl::StrCat(folder, "/security-", embed::FormatUuid(cluster));
}

// Metadata repeats its order at each registration. Release 8d6c3c7 knows the first three words.
SecurityNote ReadNote(const std::string& path) {
  SecurityNote note;
  std::ifstream file(path);
  file >> note.used >> note.oldest_accepted >> note.wire;
  if (!file || note.wire > WireEncryption_MAX) return {};
  std::string recovery_key;
  file >> note.encrypts_disks >> recovery_key;
  note.recovery_key = ParseHex(recovery_key).value_or("");
  return note;
}

std::string FormatNote(const SecurityNote& note) {
  std::string text = absl::StrCat(note.used, " ", note.oldest_accepted, " ", note.wire);
  if (note.encrypts_disks || !note.recovery_key.empty()) {
    absl::StrAppend(&text, note.encrypts_disks ? " 1 " : " 0 ",
                    absl::BytesToHexString(note.recovery_key));
  }
  return text + "\n";
}

}  // namespace

struct HostKeyring::State {
  State(const embed::ClusterFile& file, Options given)
      : options(std::move(given)),
        uuid(file.uuid),
        file_path(file.path),
        note_path(NotePath(options.state_folder, uuid)),
        secrets(embed::KeysOf(file)),
        note(ReadNote(note_path)),
        keys(control::ChooseKeys(secrets, note)) {
    Publish(note, "");
  }

  std::string ReloadFile() {
    if (file_path.empty()) return "";
    const absl::StatusOr<embed::ClusterFile> file = embed::LoadClientFile(file_path);
    if (!file.ok()) return absl::IsNotFound(file.status()) ? "" : file.status().ToString();
    if (file->is_restricted()) return "";  // The client restarts with it.
    const std::vector<ClusterKey> found = embed::KeysOf(*file);
    if (file->uuid == uuid && found == secrets) return "";
    const auto replaces_used = [this](const ClusterKey& key) {
      const ClusterKey used = control::ChooseKeys(secrets, note).used;
      return key.number == used.number && key != used;
    };
    if (file->uuid != uuid || found.back().number < note.used ||
        std::ranges::any_of(found, replaces_used)) {
      return absl::StrCat(file_path, " is of another cluster, or lacks the secret in use; ignored");
    }
    secrets = found;
    return "";
  }

  // Only one runs at a time, and only it changes `secrets` and `note`.
  void Reload() {
    std::string warning = ReloadFile();
    std::unique_lock lock(mutex);
    const std::optional<SecurityOrder> ordered = std::exchange(order, std::nullopt);
    lock.unlock();
    const SecurityNote stored = ReadNote(note_path);  // The host's daemons share it.
    SecurityNote next = note;
    next.used = std::max(note.used, stored.used);
    next.oldest_accepted = std::max(note.oldest_accepted, stored.oldest_accepted);
    if (ordered) next = control::WithOrder(next, *ordered);
    if (ordered && next != stored && !note_path.empty()) {
      const absl::Status written = ReplaceStateFile(note_path, FormatNote(next));
      if (!written.ok()) {
        warning = absl::StrCat(written.message(),
                               "; set STORPOOL_STATE_FOLDER to a writable "
                               "directory, or a restart forgets this order");
      }
    }
    if (options.drops_retired && warning.empty() && secrets.size() > 1 &&
        secrets.front().number < next.oldest_accepted && !file_path.empty()) {
      const absl::Status dropped = embed::DropRetiredSecret(file_path, next.oldest_accepted);
      if (!dropped.ok()) {
        warning =
            absl::StrCat(dropped.message(), "; run 'storpoolctl secret apply ", file_path, "'");
      }
    }
    Publish(next, warning);
  }

  void Publish(const SecurityNote& next, const std::string& warning) {
    const std::lock_guard lock(mutex);
    note = next;
    const ClusterKeys before = std::exchange(keys, control::ChooseKeys(secrets, note, keys));
    keys.wire = std::max(options.wire_min, static_cast<WireMode>(note.wire));
    if (!keys.HasSecretsOf(before)) {
      messages.emplace_back(
          env::LogLevel::kInfo,
          absl::StrCat("uses cluster secret ", keys.used.number, ", and accepts ",
                       keys.also_accepted ? absl::StrCat("secret ", keys.also_accepted->number)
                                          : "no other"));
    }
    if (std::exchange(warned, warning) != warning && !warning.empty()) {
      messages.emplace_back(env::LogLevel::kWarning, warning);
    }
    is_reloading = false;
    reload_at = std::chrono::steady_clock::now() + kReloadEvery;
  }

  const Options options;
  const embed::ClusterUuid uuid;
  const std::string file_path, note_path;
  std::vector<ClusterKey> secrets;
  std::atomic<int> unencrypted = 0;
  std::mutex mutex;  // guards what follows
  SecurityNote note;
  ClusterKeys keys;
  std::optional<SecurityOrder> order;  // not followed yet
  bool is_reloading = false;
  std::chrono::steady_clock::time_point reload_at;
  std::vector<std::pair<env::LogLevel, std::string>> messages;  // not logged yet
  std::string warned;
};

HostKeyring::HostKeyring(const embed::ClusterFile& file, Options options)
    : state_(std::make_shared<State>(file, std::move(options))) {}

ClusterKeys HostKeyring::keys() const {
  State& state = *state_;
  std::unique_lock lock(state.mutex);
  const bool is_due = state.order || std::chrono::steady_clock::now() >= state.reload_at;
  if (is_due && !std::exchange(state.is_reloading, true)) {
    lock.unlock();
    if (state.options.may_block) {
      state.Reload();
    } else {
      const env::BackgroundCall<void> reload([shared = state_] { shared->Reload(); });
    }
    lock.lock();
  }
  const ClusterKeys keys = state.keys;
  const auto messages = std::exchange(state.messages, {});
  lock.unlock();
  for (const auto& [level, text] : messages) {
    if (state.options.log != nullptr) state.options.log->Log(level, "keys", text);
  }
  return keys;
}

void HostKeyring::CountUnencrypted(int change) const { state_->unencrypted += change; }

void HostKeyring::Follow(const SecurityOrder& order) {
  {
    const std::lock_guard lock(state_->mutex);
    if (control::WithOrder(state_->note, order) == state_->note && !state_->is_reloading) {
      return state_->order.reset();
    }
    state_->order = order;
  }
  keys();
}

SecurityReport HostKeyring::Report() const {
  const ClusterKeys current = keys();
  const std::lock_guard lock(state_->mutex);
  SecurityReport report = control::ReportOf(current, state_->note);
  report.set_unencrypted_connections(static_cast<uint32_t>(state_->unencrypted.load()));
  return report;
}

SecurityNote ReadSecurityNote(const std::string& state_folder, const embed::ClusterUuid& cluster) {
  return ReadNote(NotePath(state_folder, cluster));
}

absl::StatusOr<embed::ClusterFile> LoadClusterFileToShare(const std::string& path,
                                                          const Keyring& keyring) {
  absl::StatusOr<embed::ClusterFile> file = embed::LoadClusterFile(path);
  if (!file.ok()) return file;
  const ClusterKeys keys = keyring.keys();
  const std::optional<embed::ClusterFile> current =
      embed::WithOnlySecret(*file, keys.used.fingerprint());
  if (current && !keys.also_accepted) return *current;
  return absl::FailedPreconditionError(
      "nothing can join while the cluster secret is being rotated; see 'storpoolctl secret rotate "
      "status'");
}

}  // namespace storpool::server
