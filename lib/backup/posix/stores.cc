#include "lib/backup/posix/stores.h"

#include <algorithm>
#include <deque>
#include <future>
#include <utility>

#include "lib/base/assign_or_return.h"

namespace storpool::backup {
namespace {

// Each holds a pack in memory.
constexpr size_t kTransfersMax = 3;

class OverlappingStore final : public ObjectStore {
 public:
  explicit OverlappingStore(std::unique_ptr<ObjectStore> inner) : inner_(std::move(inner)) {}

  absl::Status Put(const std::string& name, const std::string& bytes) override {
    return inner_->Put(name, bytes);
  }
  absl::Status Delete(const std::string& name) override { return inner_->Delete(name); }

  absl::Status List(const std::string& prefix, const OnObject& on_object) override {
    gets_.clear();  // Every job begins with a listing, so none gets another's outdated results.
    return inner_->List(prefix, on_object);
  }

  absl::StatusOr<std::string> Get(const std::string& name) override {
    const auto it = std::ranges::find(gets_, name, &Prefetched::name);
    if (it == gets_.end()) return inner_->Get(name);
    absl::StatusOr<std::string> bytes = it->bytes.get();
    gets_.erase(it);
    return bytes;
  }

  void Prefetch(const std::string& name) override {
    if (std::ranges::count(gets_, name, &Prefetched::name) > 0) return;
    if (gets_.size() == kTransfersMax) gets_.pop_front();
    gets_.push_back({name, std::async(std::launch::async, &ObjectStore::Get, inner_.get(), name)});
  }

  absl::Status PutLater(const std::string& name, std::string&& bytes) override {
    const absl::Status earlier = AwaitPuts(kTransfersMax - 1);
    if (!earlier.ok()) return earlier;
    auto put = [this, name, bytes = std::move(bytes)]() mutable {
      return inner_->Put(name, std::exchange(bytes, {}));
    };
    puts_.push_back(std::async(std::launch::async, std::move(put)));
    return absl::OkStatus();
  }

  absl::Status Flush() override { return AwaitPuts(0); }

 private:
  struct Prefetched {
    std::string name;
    std::future<absl::StatusOr<std::string>> bytes;
  };

  absl::Status AwaitPuts(size_t left) {
    absl::Status status;
    for (; puts_.size() > left; puts_.pop_front()) status.Update(puts_.front().get());
    return status;
  }

  const std::unique_ptr<ObjectStore> inner_;  // outlives the transfers, whose destructors wait
  std::deque<std::future<absl::Status>> puts_;
  std::deque<Prefetched> gets_;
};

}  // namespace

absl::StatusOr<std::shared_ptr<ObjectStore>> OpenStore(const LocationSettings& settings) {
  const std::string& url = settings.url;
  if (url.starts_with('/') || url.starts_with("file:///")) {
    return std::make_shared<OverlappingStore>(OpenDirectory(url.substr(url[0] == '/' ? 0 : 7)));
  }
  SP_ASSIGN_OR_RETURN(std::unique_ptr<ObjectStore> bucket, OpenBucket(settings));
  return std::make_shared<OverlappingStore>(std::move(bucket));
}

}  // namespace storpool::backup
