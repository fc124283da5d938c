// Format, Identify and Open.
#include <memory>
#include <string>
#include <utility>

#include "lib/base/reasons.h"
#include "lib/chunkstore/chunk_store_impl.h"

namespace storpool::chunkstore {

Task ReadSuperblocks(env::Device& device, BufferPool& pool, Superblock* superblock) {
  const uint64_t size = device.info().size_bytes;
  if (size < 2 * kAreaBytes + 4096) co_return absl::NotFoundError("too small for a chunk store");
  Buffer block = pool.Allocate(kSuperblockBytes);
  absl::Status problem =
      absl::NotFoundError("it is no disk of a cluster: 'disk init' makes it one");
  bool found = false;
  uint64_t end = size;
  for (int copy = 0; copy < 2; ++copy) {
    const uint64_t offset = SuperblockOffset(end, copy);
    absl::Status status = co_await ReadDevice(device, offset, block.span());
    if (!status.ok() && !absl::IsDataLoss(status)) co_return status;
    Superblock candidate;
    if (status.ok()) status = DecodeSuperblock(block.span(), &candidate);
    if (!status.ok()) {
      if (absl::IsFailedPrecondition(status)) co_return status;  // whatever the other copy says
      if (!absl::IsNotFound(status)) problem = status;
      continue;
    }
    // The end area lies where the store's size says, also on a device that has grown.
    if (copy == 0 && candidate.size_bytes <= size) end = candidate.size_bytes;
    if (!found || candidate.generation > superblock->generation) *superblock = candidate;
    found = true;
  }
  co_return found ? absl::OkStatus() : problem;
}

namespace {

Task RunFormat(env::Device& device, BufferPool& pool, FormatOptions options) {
  Superblock old;
  const absl::Status there = co_await ReadSuperblocks(device, pool, &old);
  if (!options.overwrite && !absl::IsNotFound(there)) {
    if (!there.ok() && !absl::IsDataLoss(there) && !absl::IsFailedPrecondition(there)) {
      co_return there;
    }
    co_return absl::AlreadyExistsError(
        "the device already is disk " + std::to_string(old.disk) +
        " of a cluster: use another device, or overwrite it if its content is not needed");
  }
  Superblock fresh;
  SP_RETURN_CO(ChooseGeometry(device.info(), &fresh));
  fresh.generation = 1;
  std::copy(options.cluster.begin(), options.cluster.end(), fresh.cluster);
  fresh.store = options.store.value();
  fresh.disk = options.disk.value();
  Buffer block = pool.Allocate(kSuperblockBytes);
  EncodeSuperblock(fresh, block.span());
  for (int copy = 0; copy < 2; ++copy) {
    SP_RETURN_CO(
        co_await WriteDevice(device, SuperblockOffset(fresh.size_bytes, copy), block.span()));
  }
  co_return absl::OkStatus();
}

Detached StartFormat(env::Device& device, env::Reactor& reactor, BufferPool& pool,
                     FormatOptions options, absl::AnyInvocable<void(absl::Status)> done) {
  co_await NextTurn{reactor};
  done(co_await RunFormat(device, pool, options));
}

Detached StartIdentify(env::Device& device, env::Reactor& reactor, BufferPool& pool,
                       absl::AnyInvocable<void(absl::StatusOr<StoreIdentity>)> done) {
  co_await NextTurn{reactor};
  Superblock s;
  const absl::Status status = co_await ReadSuperblocks(device, pool, &s);
  if (!status.ok()) {
    done(status);
    co_return;
  }
  StoreIdentity identity;
  std::copy(std::begin(s.cluster), std::end(s.cluster), identity.cluster.begin());
  identity.disk = DiskId(s.disk);
  identity.store = StoreId(s.store);
  identity.incarnation = Incarnation(s.incarnation);
  identity.journal = s.journal.path();
  done(identity);
}

Task RunOpen(const ChunkStore::Options& options, const ClusterUuid& cluster,
             std::unique_ptr<ChunkStoreImpl>* store) {
  Superblock s;
  SP_RETURN_CO(co_await ReadSuperblocks(options.device, options.pool, &s));
  if (!std::equal(cluster.begin(), cluster.end(), std::begin(s.cluster))) {
    co_return Because(reasons::kDiskOfOtherCluster,
                      absl::FailedPreconditionError("disk " + std::to_string(s.disk) +
                                                    " belongs to another cluster: return it there; "
                                                    "it may hold the only copy of some data"));
  }
  SP_RETURN_CO(CheckGeometry(s, options.device.info()));
  if (options.budget_bytes < kBudgetBytesMin) {
    co_return absl::InvalidArgumentError(
        "a budget of " + std::to_string(options.budget_bytes) + " bytes of memory is too small " +
        "for a disk: give it at least " + std::to_string(kBudgetBytesMin >> 20) + " MiB");
  }
  std::unique_ptr<Journal> journal;
  if (s.has_journal()) {
    if (options.journal == nullptr) {
      co_return JournalMissing(s.journal.path(), absl::NotFoundError("it was not opened"));
    }
    SP_RETURN_CO(
        co_await Journal::Load(options.device, *options.journal, options.pool, s, &journal));
  }
  *store = std::make_unique<ChunkStoreImpl>(options, s, std::move(journal));
  const absl::Status opened = co_await (*store)->Open(options.opened_percent);
  if (opened.ok()) co_return opened;
  co_return co_await (*store)->Abandon(opened);
}

Detached StartOpen(ChunkStore::Options options, ClusterUuid cluster,
                   absl::AnyInvocable<void(absl::StatusOr<std::unique_ptr<ChunkStore>>)> done) {
  co_await NextTurn{options.reactor};
  std::unique_ptr<ChunkStoreImpl> store;
  absl::Status status = co_await RunOpen(options, cluster, &store);
  // Not from within one of the store's own calls: whoever gets it may destroy it at once.
  co_await NextTurn{options.reactor};
  if (NeedsIndexRepair(status) && options.repair == Repair::kNone) {
    store = nullptr;
    options.repair = Repair::kIndex;
    status = co_await RunOpen(options, cluster, &store);
    co_await NextTurn{options.reactor};
  }
  if (status.ok()) {
    done(std::unique_ptr<ChunkStore>(std::move(store)));
    co_return;
  }
  store = nullptr;
  done(status);
}

}  // namespace

void Format(env::Device& device, env::Reactor& reactor, BufferPool& pool,
            const FormatOptions& options, absl::AnyInvocable<void(absl::Status)> done) {
  StartFormat(device, reactor, pool, options, std::move(done));
}

void ChunkStore::Identify(env::Device& device, env::Reactor& reactor, BufferPool& pool,
                          absl::AnyInvocable<void(absl::StatusOr<StoreIdentity>)> done) {
  StartIdentify(device, reactor, pool, std::move(done));
}

void ChunkStore::Open(const Options& options, const ClusterUuid& cluster,
                      absl::AnyInvocable<void(absl::StatusOr<std::unique_ptr<ChunkStore>>)> done) {
  StartOpen(options, cluster, std::move(done));
}

}  // namespace storpool::chunkstore
