#include "lib/metadata/leader/volumes/lifetimes.h"

#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/base/check.h"
#include "lib/metadata/state/core/keys.h"

namespace storpool::metadata {
namespace {

constexpr char kLedKey[] = "led";
constexpr char kLifePrefix[] = "life/";  // then the snapshot: "END DATE"

std::string KeyOf(uint64_t snapshot) { return kLifePrefix + EncodeKey(snapshot); }

}  // namespace

absl::Status Lifetimes::Load(Instant now) {
  started_ = now;
  if (store_ == nullptr) return absl::OkStatus();
  const absl::StatusOr<std::string> led = store_->Get(kLedKey);
  if (!led.ok() && !absl::IsNotFound(led.status())) return led.status();
  bool good = !led.ok() || absl::SimpleAtoi(*led, &led_before_seconds_);
  const std::string_view prefix = kLifePrefix;
  SP_RETURN_IF_ERROR(store_->Scan(prefix, [&](std::string_view key, std::string_view value) {
    const std::pair<std::string, std::string> life =
        absl::StrSplit(absl::string_view(value.data(), value.size()), ' ');
    uint64_t snapshot = 0;
    Life& read = lives_[DecodeKey(key.substr(prefix.size()), snapshot) ? snapshot : 0];
    good = good && snapshot != 0 && absl::SimpleAtoi(life.first, &read.end_seconds) &&
           absl::SimpleAtoi(life.second, &read.date_seconds);
    return good;
  }));
  if (good) return absl::OkStatus();
  return absl::DataLossError(
      "metadata store: a snapshot's expiry record is damaged; restore a backup");
}

int64_t Lifetimes::LedSeconds(Instant now) const {
  return led_before_seconds_ + (now - started_).millis() / 1000;
}

// A store that cannot be written ends the daemon by itself, and the dates are in the state.
void Lifetimes::Write(const env::KeyValueBatch& batch) {
  if (store_ != nullptr) store_->Write(batch, false).IgnoreError();
}

void Lifetimes::Save(Instant now) {
  if (lives_.empty()) return;
  env::KeyValueBatch batch;
  batch.Put(kLedKey, absl::StrCat(LedSeconds(now)));
  Write(batch);
}

void Lifetimes::Begin(uint64_t snapshot, int64_t date_seconds, int64_t seconds, Instant now) {
  const Life life{LedSeconds(now) + seconds, date_seconds};
  lives_[snapshot] = life;
  env::KeyValueBatch batch;
  batch.Put(KeyOf(snapshot), absl::StrCat(life.end_seconds, " ", life.date_seconds));
  batch.Put(kLedKey, absl::StrCat(LedSeconds(now)));
  Write(batch);
}

void Lifetimes::Forget(uint64_t snapshot) {
  if (lives_.erase(snapshot) == 0) return;
  env::KeyValueBatch batch;
  batch.Delete(KeyOf(snapshot));
  Write(batch);
}

std::optional<int64_t> Lifetimes::LeftSeconds(uint64_t snapshot, int64_t date_seconds,
                                              Instant now) const {
  const auto life = lives_.find(snapshot);
  if (life == lives_.end() || life->second.date_seconds != date_seconds) return std::nullopt;
  return life->second.end_seconds - LedSeconds(now);
}

}  // namespace storpool::metadata
