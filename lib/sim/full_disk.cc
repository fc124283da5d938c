#include "lib/sim/full_disk.h"

#include <memory>
#include <utility>

#include "lib/sim/store_tap.h"

namespace storpool::sim {
namespace {

constexpr Duration kLookForSpace = Duration::Millis(10);

class SometimesFullStore final : public StoreTap {
 public:
  SometimesFullStore(std::unique_ptr<ChunkStore> inner, Site& site, env::Reactor& reactor)
      : StoreTap(std::move(inner)),
        site_(site),
        state_(site.disks[identity().disk]),
        look_(reactor, [this] { state_.is_full ? look_.StartIn(kLookForSpace) : OnSpace(); }) {}

  void SetEvents(chunkstore::StoreEvents* events) override {
    events_ = events;
    StoreTap::SetEvents(events);
  }
  bool Reserve(uint64_t bytes) override {
    if (!state_.is_full) return StoreTap::Reserve(bytes);
    ++site_.work[Feature::kFullDisks];
    if (!look_.active()) look_.StartIn(kLookForSpace);
    return false;
  }
  chunkstore::StoreUsage usage() const override {
    chunkstore::StoreUsage usage = StoreTap::usage();
    if (state_.is_full) usage.stored_bytes += std::exchange(usage.free_bytes, 0);
    return usage;
  }

 private:
  void OnSpace() {
    if (events_ != nullptr) events_->OnRoom();
  }

  Site& site_;
  const DiskState& state_;
  env::Timer look_;
  chunkstore::StoreEvents* events_ = nullptr;
};

}  // namespace

node::OpenStore OpenSometimesFull(Site& site, node::OpenStore inner) {
  using Opened = absl::StatusOr<std::unique_ptr<chunkstore::ChunkStore>>;
  return [&site, inner = std::move(inner)](const chunkstore::ChunkStore::Options& options,
                                           const chunkstore::ClusterUuid& cluster,
                                           absl::AnyInvocable<void(Opened)> done) {
    inner(options, cluster,
          [&site, &reactor = options.reactor, done = std::move(done)](Opened store) mutable {
            if (!store.ok()) return done(store.status());
            done(std::make_unique<SometimesFullStore>(*std::move(store), site, reactor));
          });
  };
}

}  // namespace storpool::sim
