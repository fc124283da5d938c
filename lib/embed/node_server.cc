#include "lib/embed/node_server.h"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/chunkstore/shared_budget.h"
#include "lib/embed/node_drives.h"
#include "lib/env/posix/posix_clock.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/posix_network.h"
#include "lib/env/posix/socket_address.h"
#include "lib/node/node.h"
#include "lib/rpc/control_link.h"
#include "lib/server/listeners/encryption.h"
#include "lib/server/listeners/host_link.h"
#include "lib/server/process/cache_memory.h"
#include "lib/server/process/headroom.h"
#include "lib/server/process/program.h"
#include "lib/server/process/reactor_thread.h"

namespace storpool::embed {
namespace {

absl::Status CheckDiskMemory(uint64_t size_bytes) {
  if (size_bytes >= chunkstore::kBudgetBytesMin) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat(FormatSize(size_bytes), " of memory are too little for a disk: --disk_memory ",
                   "must be at least ", FormatSize(chunkstore::kBudgetBytesMin)));
}

// All copies of the result share one budget.
node::OpenStore StoreOpener(const NodeServerOptions& options) {
  if (!options.adapts_disk_memory) return chunkstore::ChunkStore::Open;
  const CacheMemory memory = FindCacheMemory();
  options.log->Log(env::LogLevel::kInfo, "node",
                   absl::StrCat("the disks share ", memory.target_bytes >> 20,
                                " MiB of index memory; --disk_memory sets a fixed size per disk"));
  return [budget =
              std::make_shared<chunkstore::SharedBudget>(memory.target_bytes, memory.limit_bytes)](
             chunkstore::ChunkStore::Options store, const chunkstore::ClusterUuid& cluster,
             auto done) {
    store.shared_budget = budget;
    chunkstore::ChunkStore::Open(store, cluster, std::move(done));
  };
}

}  // namespace

class NodeServer::Impl {
 public:
  explicit Impl(const NodeServerOptions& options) : options_(options) {}

  ~Impl() {
    if (started_) {
      const absl::Status stopped = thread_.Await<absl::Status>(
          [this](absl::AnyInvocable<void(absl::Status)> done) { node_->Stop(std::move(done)); });
      if (!stopped.ok()) {
        options_.log->Log(env::LogLevel::kError, "node",
                          absl::StrCat("did not stop cleanly: ", stopped.message()));
      }
    }
    thread_.Run([this] {
      if (drives_ != nullptr && !drives_->End()) static_cast<void>(node_.release());
      node_.reset();
      metadata_.reset();
      drives_.reset();
      network_.reset();
    });
  }

  absl::Status Start() {
    const absl::Status opened = thread_.Await<absl::Status>(
        [this](absl::AnyInvocable<void(absl::Status)> done) { done(MakeParts()); });
    SP_RETURN_IF_ERROR(opened);
    const absl::Status started =
        thread_.Await<absl::Status>([this](absl::AnyInvocable<void(absl::Status)> done) {
          node_->Start(std::move(done));
          drives_->Serve(*node_);
        });
    started_ = started.ok();
    if (started_) thread_.Run([this] { address_ = node_->address(); });
    return started;
  }
  const std::string& address() const { return address_; }

  // Returns a copy of what `ask` says on the reactor.
  template <class Value, class Ask>
  Value Copy(Ask ask) {
    Value value;
    thread_.Run([&] { value = std::invoke(ask, *node_); });
    return value;
  }

 private:
  absl::Status MakeParts() {
    const absl::StatusOr<Encryption> encryption = ParseEncryption(options_.encryption);
    if (!encryption.ok()) return encryption.status();
    const auto key = MemberKey(options_.cluster, *encryption, options_.authority);
    if (!key.ok()) return key.status();
    const absl::StatusOr<env::IoWish> io = env::ParseIoWish(options_.io);
    if (!io.ok()) return io.status();
    env::PosixReactor& reactor = thread_.reactor();
    node::NodeOptions options{
        .id = options_.id,
        .name = options_.name,
        .cluster = options_.cluster.uuid,
        .secret = options_.cluster.secret,
        .fault_set = options_.fault_set,
        .version = std::string(kVersion),
        .listen_address = options_.listen,
        .advertised_address = "",
        .disks = {},
        .open_store = StoreOpener(options_),
        .clock_may_stand_still = !options_.never_paused && env::PosixClock::MayStandStill(),
        .on_refused = options_.on_refused,
        .disk_budget_bytes = options_.disk_memory_bytes,
        .scrub_every = options_.scrub_every,
    };
    if (options.clock_may_stand_still) {
      options_.log->Log(
          env::LogLevel::kInfo, "node",
          "this machine is virtual and may be paused unnoticed: read leases are off and each read "
          "is confirmed with the other mirrors; set --never_paused if it is never paused");
    }
    drives_ = std::make_unique<NodeDrives>(reactor, options_, *io);
    options.disks = drives_->OpenFirst();
    options.bay = drives_.get();
    network_ = std::make_unique<env::PosixNetwork>(reactor, options_.log);
    data_network_ = DataNetwork(*network_, options_.cluster, *encryption);
    const absl::StatusOr<rpc::LinkOptions> link = LinkOptionsOf(options_);
    if (!link.ok()) return link.status();
    metadata_ =
        std::make_unique<rpc::ControlLink>(reactor, *options_.log, options_.metadata, *key, *link);
    node_ = std::make_unique<node::Node>(std::move(options), reactor, *data_network_, entropy_,
                                         *options_.log, *metadata_);
    return absl::OkStatus();
  }

  const NodeServerOptions options_;
  env::PosixEntropy entropy_;
  std::string address_;
  bool started_ = false;
  ReactorThread thread_;
  // On the reactor.
  std::unique_ptr<env::PosixNetwork> network_;
  std::unique_ptr<env::Network> data_network_;  // the same, with encryption
  std::unique_ptr<NodeDrives> drives_;
  std::unique_ptr<rpc::ControlLink> metadata_;
  std::unique_ptr<node::Node> node_;
};

NodeServer::NodeServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
NodeServer::~NodeServer() = default;

absl::Status CheckListen(std::string_view address) {
  std::string taken(address);
  if (!address.starts_with(':')) {
    const absl::StatusOr<env::SocketAddress> parsed = env::SocketAddress::Parse(address);
    if (!parsed.ok()) return parsed.status();
    taken = parsed->ToString();
  }
  const bool any =
      taken.starts_with(':') || taken.starts_with("0.0.0.0:") || taken.starts_with("[::]:");
  if (!any) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("a node cannot listen at ", std::string(address),
                   ": this address is advertised to clients and other nodes; specify an address "
                   "that they can reach, such as --listen=10.0.0.2:7481"));
}

// A node starts without a disk that it cannot open, but this is no disk that is missing.
static absl::Status CheckEachIsNamedOnce(const std::vector<std::string>& disks) {
  for (const std::string& path : disks) {
    if (std::ranges::count(disks, path) == 1) continue;
    return absl::InvalidArgumentError(
        absl::StrCat("disk ", path, " is in use by this node already: name it once"));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<NodeServer>> NodeServer::Start(const NodeServerOptions& options) {
  SP_RETURN_IF_ERROR(CheckListen(options.listen));
  SP_RETURN_IF_ERROR(CheckEachIsNamedOnce(options.disks));
  SP_RETURN_IF_ERROR(CheckDiskMemory(options.disk_memory_bytes));
  SP_RETURN_IF_ERROR(CheckHeadroom(1));
  auto impl = std::make_unique<Impl>(options);
  SP_RETURN_IF_ERROR(impl->Start());
  return std::unique_ptr<NodeServer>(new NodeServer(std::move(impl)));
}

NodeFigures NodeServer::Figures() const { return impl_->Copy<NodeFigures>(&node::Node::Figures); }

std::optional<Readers> NodeServer::readers() const {
  return impl_->Copy<std::optional<Readers>>(&node::Node::readers);
}

const std::string& NodeServer::address() const { return impl_->address(); }

}  // namespace storpool::embed
