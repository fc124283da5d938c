#include "lib/embed/snapshot_changes.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "lib/base/limits.h"
#include "lib/control/leader_search.h"
#include "lib/env/posix/blocking_thread.h"
#include "lib/rpc/admin_client.h"
#include "lib/server/config/address_book.h"
#include "lib/server/listeners/encryption.h"

namespace storpool::embed {

struct SnapshotChanges::Connection {
  explicit Connection(env::Reactor& reactor) : thread(reactor) {}

  // On `thread`, because it reads files.
  absl::Status Ask(const ClientServerOptions& options, const SnapshotChangesRequest& request,
                   rpc::Deadline deadline, SnapshotChangesAnswer& answer) {
    if (options.cluster.is_restricted()) {
      return absl::InvalidArgumentError(
          "a restricted host cannot list changes; attach the snapshot to a full member");
    }
    if (admin == nullptr) {
      const auto key = server::MemberKey(
          options.cluster, options.state_folder,
          server::ParseEncryption(options.encryption).value_or(server::Encryption::kStrict),
          options.authority);
      if (!key.ok()) return key.status();
      const server::AddressBook book(options.state_folder, FormatUuid(options.cluster.uuid),
                                     options.metadata);
      admin = std::make_unique<rpc::AdminClient>(
          control::MergeAddresses(book.learned(), options.metadata), *key);
    }
    return admin->Call(request, answer, deadline, "listing changes");
  }

  std::unique_ptr<rpc::AdminClient> admin;
  env::BlockingThread thread;
};

// Keeps one page of changes, which suits tools that scan an image from its start.
class SnapshotChanges::Device final : public block::BlockDevice,
                                      public std::enable_shared_from_this<Device> {
 public:
  Device(SnapshotChanges& owner, SnapshotChangesRequest request, uint64_t size_bytes)
      : owner_(owner), request_(std::move(request)), size_bytes_(size_bytes) {}

  block::BlockDeviceInfo info() const override { return {size_bytes_, /*read_only=*/true}; }
  BufferPool& pool() override { return owner_.pool_; }

  void Start(block::BlockIo* io) override {
    waiting_.push_back(io);
    if (std::exchange(is_serving_, true)) return;
    owner_.reactor_.Post([self = shared_from_this()] { self->Serve(); });
  }

 private:
  void Serve() {
    while (!waiting_.empty()) {
      block::BlockIo& io = *waiting_.front();
      if (io.offset_bytes < request_.offset_bytes() ||
          io.offset_bytes >= page_.next_offset_bytes()) {
        return Fetch(io.offset_bytes);
      }
      waiting_.pop_front();
      Describe(io);
      io.OnDone(absl::OkStatus());
    }
    is_serving_ = false;
  }

  void Fetch(uint64_t offset_bytes) {
    constexpr int64_t kAnswerMillis = 15'000;  // A detach waits for it.
    if (owner_.connection_ == nullptr) {
      owner_.connection_ = std::make_unique<Connection>(owner_.reactor_);
    }
    request_.set_offset_bytes(offset_bytes / kBlockBytes * kBlockBytes);
    auto ask = [this, &connection = *owner_.connection_,
                deadline = rpc::DeadlineIn(kAnswerMillis)] {
      status_ = connection.Ask(owner_.options_, request_, deadline, page_);
    };
    owner_.connection_->thread.Run(ask, [self = shared_from_this()] { self->OnFetched(); });
  }

  void OnFetched() {
    if (status_.ok() && page_.next_offset_bytes() <= waiting_.front()->offset_bytes) {
      status_ = absl::InternalError("the list of changes ends early");
    }
    if (!status_.ok()) {
      page_.Clear();
      // NBD's clients take kUnavailable for a server that shuts down.
      const absl::Status error(absl::IsNotFound(status_) || absl::IsInvalidArgument(status_)
                                   ? absl::StatusCode::kInvalidArgument
                                   : absl::StatusCode::kInternal,
                               status_.message());
      for (block::BlockIo* io : std::exchange(waiting_, {})) io->OnDone(error);
    }
    Serve();
  }

  void Describe(block::BlockIo& io) const {
    const uint64_t end = std::min(io.offset_bytes + io.size_bytes, page_.next_offset_bytes());
    uint64_t at = io.offset_bytes;
    io.extents_count = 0;
    // Returns whether there may be more to add.
    const auto add = [&](uint64_t until, bool unchanged) {
      until = std::min(until, end);
      if (until <= at) return at < end;
      if (io.extents_count == 0 || io.extents[io.extents_count - 1].hole != unchanged) {
        if (io.extents_count == io.extents_max) return false;
        io.extents[io.extents_count++] = {0, unchanged};
      }
      io.extents[io.extents_count - 1].size_bytes += until - at;
      at = until;
      return true;
    };
    auto range = std::ranges::partition_point(page_.ranges(), [&](const auto& one) {
      return one.offset_bytes() + one.size_bytes() <= at;
    });
    for (; range != page_.ranges().end(); ++range) {
      if (!add(range->offset_bytes(), true)) return;
      if (!add(range->offset_bytes() + range->size_bytes(), false)) return;
    }
    add(end, true);
  }

  SnapshotChanges& owner_;
  // These three belong to the connection's thread during a fetch.
  SnapshotChangesRequest request_;
  SnapshotChangesAnswer page_;
  absl::Status status_;
  const uint64_t size_bytes_;
  std::deque<block::BlockIo*> waiting_;
  bool is_serving_ = false;
};

SnapshotChanges::SnapshotChanges(const ClientServerOptions& options, env::Reactor& reactor,
                                 BufferPool& pool)
    : options_(options), reactor_(reactor), pool_(pool) {}

SnapshotChanges::~SnapshotChanges() = default;

std::shared_ptr<block::BlockDevice> SnapshotChanges::Open(const std::string& global_id,
                                                          uint64_t size_bytes,
                                                          const std::string& since) {
  SnapshotChangesRequest request;
  request.set_snapshot("~" + global_id);
  request.set_since(since);
  return std::make_shared<Device>(*this, std::move(request), size_bytes);
}

}  // namespace storpool::embed
