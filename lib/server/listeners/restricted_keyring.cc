#include "lib/server/listeners/restricted_keyring.h"

#include <algorithm>
#include <fstream>
#include <mutex>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/api/keys.h"
#include "lib/base/hex.h"
#include "lib/env/posix/background_call.h"
#include "lib/env/tls/identity.h"
#include "lib/server/config/address_book.h"

namespace storpool::server {
namespace {

using AuthorityKeys = std::vector<std::string>;

constexpr size_t kAuthorityKeysMax = 2;

// A note begins with its token's digest, so that it says nothing about a later token.
AuthorityKeys ReadAuthorityKeys(const std::string& path, const std::string& owner) {
  std::ifstream file(path);
  std::string word;
  if (!(file >> word) || word != owner) return {};
  AuthorityKeys keys;
  while (keys.size() < kAuthorityKeysMax && file >> word)
    keys.push_back(ParseHex(word).value_or(""));
  return keys;
}

std::string AuthoritiesOf(const AuthorityKeys& keys) {
  std::string all;
  for (const std::string& key : keys) all += env::PinnedAuthority(key).value_or("");
  return all;
}

}  // namespace

struct RestrictedKeyring::State {
  // Only one runs at a time.
  void Store(const AuthorityKeys& next) {
    std::string text = owner;
    for (const std::string& key : next) absl::StrAppend(&text, " ", absl::BytesToHexString(key));
    const absl::Status written = ReplaceStateFile(note_path, text + "\n");
    const std::lock_guard lock(mutex);
    if (written.ok()) stored = next;
    failure = std::string(written.message());
    is_storing = false;
  }

  std::string token, owner, note_path;
  WireMode wire_min = WireMode::kOff;
  env::LogSink* log = nullptr;
  std::mutex mutex;  // guards what follows
  ClusterKeys keys;
  WireEncryption wire = {};  // as ordered
  AuthorityKeys trusted, stored;
  std::string authorities;       // of `trusted`, in PEM form
  SecurityReport given, report;  // of the secrets of `trusted`, and of `stored`
  bool is_storing = false;
  std::string failure, logged;  // of storing
};

RestrictedKeyring::RestrictedKeyring(const embed::ClusterFile& file,
                                     const std::string& state_folder, WireMode wire_min,
                                     env::LogSink* log)
    : state_(std::make_shared<State>()) {
  State& state = *state_;
  state.token = file.host.token;
  state.owner = absl::BytesToHexString(api::DigestOfToken(state.token));
  if (!state_folder.empty()) {
    state.note_path = absl::StrCat(state_folder, "/authority-", embed::FormatUuid(file.uuid), "-",
                                   file.host.client);
  }
  state.wire_min = state.keys.wire = wire_min;
  state.log = log;
  state.keys.used.key =
      SecretKey(state.token);  // Until there is a host key: one that opens nothing.
  state.keys.host.client = file.host.client;
  state.trusted = ReadAuthorityKeys(state.note_path, state.owner);
  if (AuthoritiesOf(state.trusted).empty()) state.trusted = {file.host.authority_key};
  state.stored = state.trusted;
  state.authorities = AuthoritiesOf(state.trusted);
}

ClusterKeys RestrictedKeyring::keys() const {
  const std::lock_guard lock(state_->mutex);
  return state_->keys;
}

void RestrictedKeyring::Follow(const SecurityOrder& order) {
  const std::lock_guard lock(state_->mutex);
  state_->wire = order.wire();
  state_->keys.wire = std::max(state_->wire_min, static_cast<WireMode>(order.wire()));
}

void RestrictedKeyring::Follow(const HostKey& key) {
  if (key.key().size() != sizeof(Digest) || key.fingerprints().empty()) return;
  State& state = *state_;
  const std::lock_guard lock(state.mutex);
  std::ranges::copy(key.key(), state.keys.used.key.begin());
  state.keys.used.number = key.secret_number();
  state.keys.host.serial = key.serial();
  state.given.set_secret_number(key.secret_number());
  state.given.set_used(key.fingerprints(0));
  state.given.set_also_accepted(key.fingerprints_size() > 1 ? key.fingerprints(1) : 0);
  AuthorityKeys next(key.authority_keys().begin(), key.authority_keys().end());
  std::ranges::sort(next);
  if (next == state.trusted || AuthoritiesOf(next).empty()) return;
  state.authorities = AuthoritiesOf(next);
  state.trusted = std::move(next);
}

// Metadata asks at each heartbeat, so a note that could not be written is tried again.
SecurityReport RestrictedKeyring::Report() const {
  State& state = *state_;
  std::unique_lock lock(state.mutex);
  const bool is_stored = state.stored == state.trusted || state.note_path.empty();
  if (is_stored) state.report = state.given;
  SecurityReport report = state.report;
  report.set_wire(state.wire);
  const std::string failure =
      std::exchange(state.logged, state.failure) == state.failure ? "" : state.failure;
  const bool stores = !is_stored && !std::exchange(state.is_storing, true);
  const AuthorityKeys next = stores ? state.trusted : AuthorityKeys();
  lock.unlock();
  if (stores)
    const env::BackgroundCall<void> store([shared = state_, next] { shared->Store(next); });
  if (!failure.empty() && state.log != nullptr) {
    state.log->Log(
        env::LogLevel::kWarning, "keys",
        absl::StrCat(failure, "; the rotation of the cluster secret waits for this host: ",
                     "set STORPOOL_STATE_FOLDER to a writable directory"));
  }
  return report;
}

rpc::Key RestrictedKeyring::KeyForMetadata() const {
  rpc::Key key;
  key.word = state_->token;
  key.host = rpc::kHostForMembers;
  key.is_member = true;
  key.follow_authority = [state = state_] {
    const std::lock_guard lock(state->mutex);
    return state->authorities;
  };
  key.authority = key.follow_authority();
  return key;
}

}  // namespace storpool::server
