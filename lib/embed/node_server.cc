#include "lib/embed/node_server.h"

#include <algorithm>
#include <deque>
#include <functional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reactor_address.h"
#include "lib/base/size.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/chunkstore/shared_budget.h"
#include "lib/control/leader_search.h"
#include "lib/embed/disk_folder.h"
#include "lib/embed/drive_assignment.h"
#include "lib/embed/level_probe.h"
#include "lib/embed/node_drives.h"
#include "lib/embed/option_checks.h"
#include "lib/env/posix/huge_pages.h"
#include "lib/env/posix/posix_clock.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/shared_port.h"
#include "lib/env/posix/socket_address.h"
#include "lib/model/cluster_level.h"
#include "lib/node/node.h"
#include "lib/node/reactor_group.h"
#include "lib/rpc/control_link.h"
#include "lib/server/listeners/encryption.h"
#include "lib/server/listeners/host_link.h"
#include "lib/server/process/cache_memory.h"
#include "lib/server/process/headroom.h"
#include "lib/server/process/polling_setting.h"
#include "lib/server/process/program.h"
#include "lib/server/process/reactor_count.h"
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
  std::shared_ptr<chunkstore::SharedBudget> budget = options.shared_budget;
  if (budget == nullptr && options.adapts_disk_memory) {
    const server::CacheMemory memory = server::FindCacheMemory();
    options.log->Log(
        env::LogLevel::kInfo, "node",
        absl::StrCat("the disks share ", memory.target_bytes >> 20,
                     " MiB of index memory; --disk_memory sets a fixed size per disk"));
    budget = std::make_shared<chunkstore::SharedBudget>(memory.target_bytes, memory.limit_bytes);
  }
  return [budget](chunkstore::ChunkStore::Options store, const chunkstore::ClusterUuid& cluster,
                  auto done) {
    store.shared_budget = budget;
    chunkstore::ChunkStore::Open(store, cluster, std::move(done));
  };
}

}  // namespace

class NodeServer::Impl {
 public:
  Impl(const NodeServerOptions& options, DriveAssignment assignment,
       const env::PosixReactor::Options& polling)
      : options_(options), assignment_(std::move(assignment)) {
    std::vector<env::PosixReactor*> reactors(assignment_.reactors());
    for (size_t i = 0; i < reactors.size(); ++i)
      reactors[i] = &parts_.emplace_back(i, polling).thread.reactor();
    port_.emplace(reactors, options_.log);
  }

  ~Impl() {
    if (group_) Stop();
    for (Part& part : parts_) {
      part.thread.Run([&part] {
        if (part.drives != nullptr && !part.drives->End()) static_cast<void>(part.node.release());
        part.node.reset();
        part.drives.reset();
      });
    }
    while (!parts_.empty()) parts_.pop_back();  // The others post to the first until they end.
  }

  absl::Status Start() {
    SP_RETURN_IF_ERROR(MakeParts());
    SP_RETURN_IF_ERROR(first().thread.Await<absl::Status>([this](node::ReactorGroup::Done done) {
      group_->Start(std::move(done));
      for (Part& part : parts_) {
        part.thread.reactor().Post([&part] { part.drives->Serve(*part.node); });
      }
      if (folder_) folder_->Watch(std::bind_front(&Impl::OnFolderChange, this));
    }));
    first().thread.Run([this] { address_ = first().node->address(); });
    return absl::OkStatus();
  }
  const std::string& address() const { return address_; }
  std::shared_ptr<const Keyring> keyring() const { return keyring_; }

  NodeFigures Figures() {
    NodeFigures all;
    for (Part& part : parts_) {
      const uint32_t starved_percent = all.starved_percent();
      part.thread.Run([&] { all.MergeFrom(part.node->Figures()); });
      all.set_starved_percent(std::max(starved_percent, all.starved_percent()));
    }
    return all;
  }
  std::optional<Readers> readers() {
    std::optional<Readers> copy;
    first().thread.Run([&] { copy = first().node->readers(); });
    return copy;
  }

 private:
  // One reactor, and what lives on it.
  struct Part {
    Part(size_t index, const env::PosixReactor::Options& polling)
        : thread(absl::StrCat("node/", index), polling) {}

    std::vector<std::string> named, found;  // its first drives: of the options, of the folder
    env::PosixEntropy entropy;
    std::unique_ptr<env::Network> network;
    std::unique_ptr<NodeDrives> drives;
    std::unique_ptr<node::Node> node;
    server::ReactorThread thread;
  };

  Part& first() { return parts_.front(); }

  absl::Status MakeParts() {
    const absl::StatusOr<server::Encryption> encryption =
        server::ParseEncryption(options_.encryption);
    if (!encryption.ok()) return encryption.status();
    keyring_ =
        server::MakeKeyring(options_.cluster, *encryption, options_.state_folder, *options_.log);
    const auto key = server::MemberKey(options_.cluster, keyring_, *encryption, options_.authority);
    if (!key.ok()) return key.status();
    const absl::StatusOr<env::IoWish> io = env::ParseIoWish(options_.io);
    if (!io.ok()) return io.status();
    const absl::StatusOr<rpc::LinkOptions> link =
        server::LinkOptionsOf(options_, server::HistoryOfNode(options_.id.value()), keyring_);
    if (!link.ok()) return link.status();
    const node::NodeOptions common = CommonOptions();
    first().thread.Run([&] {
      MakeGroup(*key, *link);
      AssignFirstDrives(control::MergeAddresses(link->learned, options_.metadata), *key);
    });
    for (size_t i = 0; i < parts_.size(); ++i) {
      Part& part = parts_[i];
      part.thread.Run([&] {
        part.drives = std::make_unique<NodeDrives>(part.thread.reactor(), options_, *io);
        part.network = server::DataNetwork(port_->network(i), keyring_);
        node::NodeOptions options = common;
        options.disks = part.drives->OpenFirst(part.named, part.found);
        options.bay = part.drives.get();
        part.node =
            group_->MakeNode(i, std::move(options), *part.network, part.entropy, *options_.log);
      });
    }
    return absl::OkStatus();
  }

  node::NodeOptions CommonOptions() const {
    node::NodeOptions options{
        .id = options_.id,
        .name = options_.name,
        .cluster = options_.cluster.uuid,
        .secret = options_.cluster.secret,
        .fault_set = options_.fault_set,
        .version = std::string(server::kVersion),
        .listen_address = options_.listen,
        .advertised_address = "",
        .disks = {},
        .open_store = StoreOpener(options_),
        .clock_may_stand_still = !options_.never_paused && env::PosixClock::MayStandStill(),
        .on_refused = options_.on_refused,
        .disk_budget_bytes = options_.disk_memory_bytes,
        .scrub_every = options_.scrub_every,
        .check_drives_every = Duration::Seconds(5),
        .keyring = keyring_.get(),
        .arenas = &env::HugePages(),
    };
    if (options.clock_may_stand_still) {
      options_.log->Log(
          env::LogLevel::kInfo, "node",
          "this machine is virtual and may be paused unnoticed: read leases are off and each read "
          "is confirmed with the other mirrors; set --never_paused if it is never paused");
    }
    return options;
  }

  void MakeGroup(const rpc::Key& key, const rpc::LinkOptions& link) {
    env::Reactor& reactor = first().thread.reactor();
    metadata_ =
        std::make_unique<rpc::ControlLink>(reactor, *options_.log, options_.metadata, key, link);
    std::vector<env::Reactor*> reactors;
    for (Part& part : parts_) reactors.push_back(&part.thread.reactor());
    group_.emplace(reactors, *metadata_, std::bind_front(&Impl::Assign, this));
    if (!options_.disk_folder.empty())
      folder_.emplace(reactor, *options_.log, options_.disk_folder);
  }

  void AssignFirstDrives(const std::vector<std::string>& metadata, const rpc::Key& key) {
    const std::vector<std::string> found =
        folder_ ? folder_->ListFirst() : std::vector<std::string>();
    std::vector<std::string> all = options_.disks;
    all.insert(all.end(), found.begin(), found.end());
    if (assignment_.Spreads(all.size())) {
      const absl::Status allowed =
          CheckLevelForReactors(options_.cluster, metadata, key, all, options_.disk_key);
      has_level_at_start_ = allowed.ok();
      if (!allowed.ok()) {
        options_.log->Log(env::LogLevel::kWarning, "node",
                          absl::StrCat("one reactor serves all disks: ", allowed.message()));
      }
    }
    for (const std::string& path : options_.disks) parts_[Assign(path)].named.push_back(path);
    for (const std::string& path : found) parts_[Assign(path)].found.push_back(path);
  }

  size_t Assign(const std::string& path) {
    if (parts_.size() == 1) return 0;
    const bool has_level = has_level_at_start_ || group_->cluster_level() >= model::kRecoveryLevel;
    return assignment_.Assign(path, DriveOf(path), has_level);
  }

  void OnFolderChange(const std::string& path, bool is_present) {
    Part& part = parts_[Assign(path)];
    part.thread.reactor().Post(
        [&part, path, is_present] { part.drives->OnFolderChange(path, is_present); });
  }

  void Stop() {
    const auto stopped = first().thread.Await<absl::Status>(
        [this](node::ReactorGroup::Done done) { group_->Stop(std::move(done)); });
    if (!stopped.ok()) {
      options_.log->Log(env::LogLevel::kError, "node",
                        absl::StrCat("did not stop cleanly: ", stopped.message()));
    }
    first().thread.Run([this] {
      group_->Close();
      folder_.reset();
      metadata_.reset();
    });
  }

  const NodeServerOptions options_;
  std::shared_ptr<server::HostKeyring> keyring_;
  std::string address_;
  std::optional<env::SharedPort> port_;
  // On the first reactor.
  DriveAssignment assignment_;
  bool has_level_at_start_ = false;
  std::optional<DiskFolder> folder_;
  std::unique_ptr<rpc::ControlLink> metadata_;
  std::optional<node::ReactorGroup> group_;
  std::deque<Part> parts_;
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

absl::Status CheckOptions(const NodeServerOptions& options) {
  SP_RETURN_IF_ERROR(CheckListen(options.listen));
  SP_RETURN_IF_ERROR(CheckEachIsNamedOnce(options.disks));
  SP_RETURN_IF_ERROR(CheckDiskMemory(options.disk_memory_bytes));
  // Reactors can share only a TCP port.
  const bool is_unix = options.listen.starts_with("unix:");
  if (options.reactors > (is_unix ? 1 : kNodeReactorsMax)) {
    return absl::InvalidArgumentError(
        absl::StrCat("a node has at most ", kNodeReactorsMax,
                     " reactors, and only one if it listens at a Unix socket: lower --reactors"));
  }
  SP_RETURN_IF_ERROR(server::ParsePolling(options.poll).status());
  SP_ASSIGN_OR_RETURN(const server::Encryption encryption,
                      server::ParseEncryption(options.encryption));
  ClusterFile unfollowed = options.cluster;
  unfollowed.path.clear();
  SP_RETURN_IF_ERROR(
      server::MemberKey(unfollowed, std::string(), encryption, options.authority).status());
  SP_RETURN_IF_ERROR(env::ParseIoWish(options.io).status());
  return server::NameOfHost(options.host).status();
}

absl::StatusOr<std::unique_ptr<NodeServer>> NodeServer::Start(const NodeServerOptions& options) {
  SP_RETURN_IF_ERROR(CheckOptions(options));
  const bool is_unix = options.listen.starts_with("unix:");
  DriveAssignment assignment(is_unix ? 1 : options.reactors, server::AllowedCores(),
                             server::FindCacheMemory().limit_bytes);
  SP_RETURN_IF_ERROR(server::CheckHeadroom(assignment.reactors()));
  const absl::StatusOr<env::PosixReactor::Options> polling = server::ParsePolling(options.poll);
  if (!polling.ok()) return polling.status();
  auto impl = std::make_unique<Impl>(options, std::move(assignment), *polling);
  SP_RETURN_IF_ERROR(impl->Start());
  return std::unique_ptr<NodeServer>(new NodeServer(std::move(impl)));
}

NodeFigures NodeServer::Figures() const { return impl_->Figures(); }

std::optional<Readers> NodeServer::readers() const { return impl_->readers(); }

std::shared_ptr<const Keyring> NodeServer::keyring() const { return impl_->keyring(); }

const std::string& NodeServer::address() const { return impl_->address(); }

}  // namespace storpool::embed
