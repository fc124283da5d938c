#include "lib/embed/appliance.h"

#include <fcntl.h>
#include <sys/file.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <future>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/embed/disks/disk_init.h"
#include "lib/embed/metadata_store.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/server/process/headroom.h"

namespace storpool::embed {
namespace {

constexpr char kClusterName[] = "appliance.a";
constexpr int kRegisterSeconds = 60;

bool IsAbsent(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::symlink_status(path, ignored).type() ==
         std::filesystem::file_type::not_found;
}

}  // namespace

absl::StatusOr<std::unique_ptr<Appliance>> Appliance::Open(const ApplianceOptions& options) {
  if (options.directory.empty() || options.disks.empty()) {
    return absl::InvalidArgumentError("an appliance needs a directory and at least one disk");
  }
  SP_RETURN_IF_ERROR(CheckHeadroom(options.disks.size() + 3));  // metadata and two clients
  std::unique_ptr<Appliance> appliance(new Appliance(options));
  SP_RETURN_IF_ERROR(appliance->Start());
  return appliance;
}

Appliance::Appliance(ApplianceOptions options) : options_(std::move(options)) {}

Appliance::~Appliance() {
  exporter_.reset();
  // Metadata stops before the nodes. Otherwise it would take each one out of its chains, and the
  // next start would depend on the disk that stopped last.
  metadata_.reset();
  nodes_.clear();
  std::error_code ignored;
  for (; !provisional_.empty(); provisional_.pop_back()) {
    const std::string& path = provisional_.back();
    if (path == metadata_directory()) std::filesystem::remove_all(path, ignored);
    std::filesystem::remove(path, ignored);
  }
}

std::string Appliance::cluster_file() const { return ClusterFilePath(metadata_directory()); }

absl::Status Appliance::Start() {
  SP_RETURN_IF_ERROR(LockDirectory());
  SP_RETURN_IF_ERROR(LoadOrCreateCluster());
  SP_RETURN_IF_ERROR(StartMetadata());
  SP_RETURN_IF_ERROR(StartExporter());
  const absl::StatusOr<KnownIds> known = ListKnownIds();
  if (!known.ok()) return known.status();
  SP_RETURN_IF_ERROR(CreateDiskFiles(options_.disks, provisional_));
  const auto disks = AssignDisks(options_.disks, cluster_.uuid, *known, *options_.log);
  if (!disks.ok()) return disks.status();

  provisional_.clear();
  env::PosixEntropy entropy;
  for (const AssignedDisk& disk : *disks) {
    if (!disk.is_blank) continue;
    SP_RETURN_IF_ERROR(
        InitDisk({.path = disk.path, .disk = disk.id, .cluster = cluster_.uuid}, entropy).status());
  }
  SP_RETURN_IF_ERROR(StartNodes(*disks));
  SP_RETURN_IF_ERROR(AwaitNodes());
  SP_RETURN_IF_ERROR(FillDefaultGroup());
  return DetachHostClient();
}

absl::Status Appliance::LockDirectory() {
  const std::string& path = options_.directory;
  const bool is_new = IsAbsent(path);
  if (is_new) SP_RETURN_IF_ERROR(MakeFolder(path));
  const int fd = lock_.emplace(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)).fd();
  if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0) {
    const int error = errno;
    if (error != EWOULDBLOCK) return absl::ErrnoToStatus(error, "cannot use the directory " + path);
    return absl::FailedPreconditionError(absl::StrCat(
        "the directory ", path, " is in use by a running appliance; stop that one first"));
  }
  if (is_new) provisional_.push_back(path);
  return absl::OkStatus();
}

absl::Status Appliance::LoadOrCreateCluster() {
  const std::string path = metadata_directory();
  if (IsAbsent(path)) {
    // The rename tells an interrupted creation apart from a store that was lost later, which must
    // not be replaced by an empty one.
    const std::string unfinished = path + ".unfinished";
    std::error_code error;
    std::filesystem::remove_all(unfinished, error);
    env::PosixEntropy entropy;
    absl::Status made = InitMetadata(unfinished, kClusterName, entropy).status();
    if (made.ok()) made = env::RenameDurably(unfinished, path);
    std::filesystem::remove_all(unfinished, error);
    SP_RETURN_IF_ERROR(made);
    provisional_.push_back(path);
  }
  SP_RETURN_IF_ERROR(env::SyncDirectoryOf(path));
  absl::StatusOr<ClusterFile> file = LoadClusterFile(cluster_file());
  if (!file.ok()) return file.status();
  cluster_ = *std::move(file);
  return absl::OkStatus();
}

absl::Status Appliance::StartMetadata() {
  auto metadata =
      MetadataServer::Start({.folder = metadata_directory(),
                             .listen = options_.admin,
                             .log = options_.log,
                             .on_failure = [this](const absl::Status& why) { Fail(why); }});
  if (!metadata.ok()) return metadata.status();
  metadata_ = *std::move(metadata);
  return absl::OkStatus();
}

// Runs even without an address: snapshots of volumes that were exported earlier need their client.
absl::Status Appliance::StartExporter() {
  ClientServerOptions client;
  client.id = kExportClient;
  client.name = "exports";
  client.cluster = cluster_;
  client.metadata = {admin_address()};
  client.nbd = options_.nbd;
  client.nbd_tls = options_.nbd_tls;
  if (!options_.iscsi.empty()) client.iscsi = {options_.iscsi};
  client.iscsi_chap = options_.iscsi_chap;
  client.log = options_.log;
  auto exporter = ClientServer::Start(client);
  if (!exporter.ok()) return exporter.status();
  exporter_ = *std::move(exporter);
  const absl::Status status = exporter_->AwaitRegistered(Duration::Seconds(kRegisterSeconds));
  if (!absl::IsPermissionDenied(status)) return status;
  return absl::PermissionDeniedError(absl::StrCat(cluster_file(), ": ", status.message()));
}

absl::StatusOr<KnownIds> Appliance::ListKnownIds() {
  const auto list = metadata_->Call<ServiceListAnswer>(ServiceListRequest());
  if (!list.ok()) return list.status();
  KnownIds known;
  for (const Service& service : list->services()) {
    if (service.kind() != "server") continue;
    known.nodes.insert(service.id());
    known.disks.insert(service.disks().begin(), service.disks().end());
  }
  return known;
}

// In parallel, because recovering a large disk takes long.
absl::Status Appliance::StartNodes(const std::vector<AssignedDisk>& disks) {
  std::vector<std::future<absl::StatusOr<std::unique_ptr<NodeServer>>>> starting;
  for (const AssignedDisk& disk : disks) {
    NodeServerOptions node;
    node.id = NodeId(disk.id.value());
    node.cluster = cluster_;
    node.metadata = {admin_address()};
    node.disks = {disk.path};
    node.log = options_.log;
    node.never_paused = true;  // a pause stops the one clock that all read leases are measured by
    node.on_refused = [this, path = disk.path](std::string_view reason) {
      Fail(absl::FailedPreconditionError(absl::StrCat("disk ", path, ": ", std::string(reason))));
    };
    starting.push_back(std::async(NodeServer::Start, node));
  }
  absl::Status failure;
  for (auto& future : starting) {
    if (auto node = future.get(); node.ok()) {
      nodes_.push_back(*std::move(node));
    } else {
      failure = node.status();
      options_.log->Log(env::LogLevel::kError, "appliance", std::string(failure.message()));
    }
  }
  return nodes_.empty() ? failure : absl::OkStatus();
}

absl::Status Appliance::AwaitNodes() {
  for (int second = 0; second < kRegisterSeconds; ++second) {
    const absl::Status status = metadata_->WaitForServices({.nodes = nodes_.size(), .seconds = 1});
    if (!absl::IsDeadlineExceeded(status)) return status;
    SP_RETURN_IF_ERROR(AwaitFailure(std::chrono::steady_clock::now()));
  }
  return absl::DeadlineExceededError(absl::StrCat("the nodes of the appliance in ",
                                                  options_.directory,
                                                  " did not register; its log has the cause"));
}

absl::Status Appliance::FillDefaultGroup() {
  const auto list = metadata_->Call<DiskListAnswer>(DiskListRequest());
  if (!list.ok()) return list.status();
  PlacementGroupUpdateRequest group;
  group.set_name("default");
  for (const DiskInfo& info : list->disks()) {
    if (info.placement_groups().empty()) group.add_add_disks(info.disk().id());
  }
  if (group.add_disks().empty()) return absl::OkStatus();
  return metadata_->Call<ChangeAnswer>(group).status();
}

absl::Status Appliance::DetachHostClient() {
  const auto list = metadata_->Call<AttachListAnswer>(AttachListRequest());
  if (!list.ok()) return list.status();
  ReassignRequest request;
  for (const Attachment& attachment : list->attachments()) {
    if (attachment.client() != kHostClient.value()) continue;
    ReassignRequest::One& entry = *request.add_entries();
    entry.set_volume("~" + attachment.global_id());
    entry.set_snapshot(attachment.snapshot());
    entry.add_detach(attachment.client());
    entry.set_force(true);
  }
  if (request.entries().empty()) return absl::OkStatus();
  const absl::Status status = metadata_->Call<ChangeAnswer>(request).status();
  // A fence that waits for a missing disk continues by itself; other volumes are usable meanwhile.
  return absl::IsUnavailable(status) ? absl::OkStatus() : status;
}

void Appliance::Fail(const absl::Status& why) {
  options_.log->Log(env::LogLevel::kError, "appliance", std::string(why.message()));
  const std::lock_guard lock(mutex_);
  failure_.Update(why);
  failed_.notify_all();
}

absl::Status Appliance::AwaitFailure(std::chrono::steady_clock::time_point deadline) {
  std::unique_lock lock(mutex_);
  failed_.wait_until(lock, deadline, [this] { return !failure_.ok(); });
  return failure_;
}

}  // namespace storpool::embed
