#include "tests/sim/backup_target.h"

#include <algorithm>
#include <utility>

#include "lib/base/check.h"

namespace storpool::sim {

class BackupTarget::View final : public backup::ObjectStore {
 public:
  // Without `inner` it is a reader that takes no steps and has no passing errors.
  View(BackupTarget& target, BridgeSeams::Store inner, Tap tap)
      : target_(target), inner_(std::move(inner)), tap_(std::move(tap)) {}

  absl::Status Put(const std::string& name, const std::string& bytes) override {
    if (target_.capacity_bytes_ && target_.used_bytes() + bytes.size() >= target_.capacity_bytes_) {
      return absl::ResourceExhaustedError("the target is full");
    }
    if (Fails()) {
      if (target_.has_late_writes_) {
        target_.late_writes_.emplace_back([&target = target_, tap = tap_, name, bytes] {
          target.objects_[name] = bytes;
          if (tap.on_put) tap.on_put(name, bytes);
        });
      }
      return absl::UnavailableError("the write has timed out");
    }
    SP_RETURN_IF_ERROR(inner_->Put(name, bytes));
    if (tap_.on_put) tap_.on_put(name, bytes);
    return absl::OkStatus();
  }

  absl::StatusOr<std::string> Get(const std::string& name) override {
    if (inner_ != nullptr) SP_RETURN_IF_ERROR(Step());
    if (!target_.objects_.contains(name)) return absl::NotFoundError(name);
    if (target_.errors_.contains(name)) return absl::Status(target_.errors_[name], "unreadable");
    const std::string& bytes = target_.objects_.at(name);
    if (!tap_.on_index || !name.starts_with(backup::kIndexes)) return bytes;
    auto index = Decoded<backup::Index>(name, bytes);
    tap_.on_index(index);
    return backup::Seal(name, index.SerializeAsString(), BackupSite::kKey, target_.entropy_);
  }

  absl::Status List(const std::string& prefix, const OnObject& on_object) override {
    if (inner_ != nullptr) SP_RETURN_IF_ERROR(Step());
    if (tap_.hides && tap_.hides(prefix)) return absl::OkStatus();
    for (const std::string& name : target_.Names(prefix))
      on_object(name, target_.objects_[name].size());
    return absl::OkStatus();
  }

  absl::Status Delete(const std::string& name) override {
    SP_RETURN_IF_ERROR(Step());
    if (target_.objects_.erase(name) > 0 && tap_.on_delete) tap_.on_delete(name);
    target_.errors_.erase(name);
    return absl::OkStatus();
  }

 private:
  // Never twice in a row: the real stores retry, so what keeps failing is damage.
  bool Fails() {
    if (target_.is_down_) return true;
    const uint64_t one_in = target_.failures_one_in_;
    calm_ =
        calm_ == 0 && one_in != 0 && target_.random_.OneIn(1, one_in) ? 8 : std::max(calm_ - 1, 0);
    return calm_ == 8;
  }

  absl::Status Step() {
    SP_RETURN_IF_ERROR(inner_->Delete(""));  // It lets faults happen, and changes nothing.
    return Fails() ? absl::UnavailableError("the request has timed out") : absl::OkStatus();
  }

  BackupTarget& target_;
  const BridgeSeams::Store inner_;
  const Tap tap_;
  int calm_ = 0;  // requests until one may fail again
};

void BackupTarget::Connect(BackupSite& site, Tap tap) {
  site.seams().wrap_store = [this, tap = std::move(tap)](BridgeSeams::Store inner) {
    return std::make_shared<View>(*this, std::move(inner), tap);
  };
  site.RestartBridge();
}

backup::Repository BackupTarget::Reader() {
  return {std::make_shared<View>(*this, nullptr, Tap()), BackupSite::kKey, entropy_};
}

std::vector<std::string> BackupTarget::Names(const std::string& prefix) const {
  std::vector<std::string> names;
  for (auto it = objects_.lower_bound(prefix);
       it != objects_.end() && it->first.starts_with(prefix); ++it) {
    names.push_back(it->first);
  }
  std::ranges::stable_sort(names, {}, [](const std::string& name) {
    return backup::ParseName(name).value_or(backup::ParsedName()).run.number;
  });
  return names;
}

void BackupTarget::Lose(const std::string& name) { lost_.insert(objects_.extract(name)); }

void BackupTarget::Heal() {
  objects_.merge(lost_);
  lost_.clear();
  errors_.clear();
}

void BackupTarget::SetFailures(uint64_t one_in, bool late_writes) {
  failures_one_in_ = one_in;
  has_late_writes_ = late_writes;
}

size_t BackupTarget::LandLateWrites() {
  for (const auto& write : late_writes_) write();
  return std::exchange(late_writes_, {}).size();
}

void BackupTarget::SetFull(bool is_full) {
  capacity_bytes_ = is_full ? std::optional(used_bytes()) : std::nullopt;
}

uint64_t BackupTarget::used_bytes() const {
  uint64_t bytes = 0;
  for (const auto& [name, content] : objects_) bytes += content.size();
  return bytes;
}

}  // namespace storpool::sim
