// A whole cluster in one process: metadata in DIRECTORY/appliance, and a node for each disk, with
// the disk's id. A refused first start removes what it has created.
#include <fcntl.h>
#include <sys/file.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <functional>
#include <future>
#include <optional>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/appliance/appliance.h"
#include "lib/appliance/recovery.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/base/reasons.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/embed/metadata_store.h"
#include "lib/env/posix/descriptor.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/server/process/headroom.h"

namespace storpool::appliance {
namespace {

constexpr ClientId kHostClient{1}, kExportClient{2};
constexpr int kRegisterSeconds = 60;

bool IsAbsent(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::symlink_status(path, ignored).type() ==
         std::filesystem::file_type::not_found;
}

class Standalone final : public Appliance {
 public:
  enum class Mode { kOpen, kRecover, kRecoverByForce };

  static absl::StatusOr<std::unique_ptr<Appliance>> Start(const ApplianceOptions& options,
                                                          Mode mode) {
    if (options.directory.empty() || options.disks.empty()) {
      return absl::InvalidArgumentError("an appliance needs a directory and at least one disk");
    }
    SP_RETURN_IF_ERROR(
        server::CheckHeadroom(options.disks.size() + 3));  // metadata and two clients
    std::unique_ptr<Standalone> appliance(new Standalone(options, mode));
    SP_RETURN_IF_ERROR(appliance->Start());
    return appliance;
  }

  ~Standalone() override {
    StopClients();
    // Metadata stops before the nodes. Otherwise it would take each one out of its chains, and the
    // next start would depend on the disk that stopped last.
    metadata_.reset();
    nodes_.clear();
  }

  bool Owns(const Disk&) const override { return true; }

  absl::Status DropForgotten() override {
    const std::lock_guard lock(changes_);
    SP_ASSIGN_OR_RETURN(const ServiceListAnswer list, admin_->Ask(ServiceListRequest()));
    for (const Service& service : list.services()) {
      if (service.kind() != "server" || !service.disks().empty()) continue;
      nodes_.erase(service.id());
      SP_RETURN_IF_ERROR(Await("a node to stop", [&] { return ForgetNode(service.id()).ok(); }));
    }
    return absl::OkStatus();
  }

 private:
  Standalone(const ApplianceOptions& options, Mode mode) : Appliance(options), mode_(mode) {}

  std::string folder() const { return options_.directory + "/appliance"; }

  absl::Status Start() {
    SP_RETURN_IF_ERROR(LockDirectory());
    const bool is_new = IsAbsent(folder());
    if (is_new) SP_RETURN_IF_ERROR(CreateCluster());
    SP_RETURN_IF_ERROR(StartMetadata());
    const auto disks = PrepareDisks(is_new);
    if (is_new && absl::IsAlreadyExists(disks.status()) &&
        ErrorReason(disks.status()) == reasons::kDiskOfOtherCluster) {
      return WithPayloadsOf(disks.status(),
                            absl::AlreadyExistsError(absl::StrCat(
                                disks.status().message(),
                                "; an appliance that has lost its directory can be recovered")));
    }
    SP_RETURN_IF_ERROR(disks.status());
    SP_RETURN_IF_ERROR(CheckOneOpens(*disks));
    SP_RETURN_IF_ERROR(StartNodes(*disks));
    SP_RETURN_IF_ERROR(AwaitRestore());
    if (mode_ != Mode::kOpen) AdoptVolumes();
    SP_RETURN_IF_ERROR(DropForgotten());
    SP_RETURN_IF_ERROR(ReportMissingDisks());
    return FinishStart();
  }

  absl::Status LockDirectory() {
    const std::string& path = options_.directory;
    const bool is_new = IsAbsent(path);
    if (is_new) SP_RETURN_IF_ERROR(embed::MakeFolder(path));
    const int fd = lock_.emplace(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)).fd();
    if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0) {
      const int error = errno;
      if (error != EWOULDBLOCK) {
        return absl::ErrnoToStatus(error, "cannot use the directory " + path);
      }
      return absl::FailedPreconditionError(
          absl::StrCat("the directory ", path,
                       " is in use by a running appliance, or by a process that one has forked; "
                       "stop that first"));
    }
    if (is_new) provisional_.push_back(path);
    return absl::OkStatus();
  }

  // The rename tells an interrupted creation apart from a store that was lost later, which must not
  // be replaced by an empty one.
  absl::Status CreateCluster() {
    const std::string unfinished = folder() + ".unfinished";
    std::error_code error;
    std::filesystem::remove_all(unfinished, error);
    env::PosixEntropy entropy;
    absl::Status made = mode_ == Mode::kOpen
                            ? embed::InitMetadata(unfinished, DrawClusterName(), entropy).status()
                            : RecoverMetadata(options_, mode_ == Mode::kRecoverByForce, unfinished);
    if (made.ok()) made = env::RenameDurably(unfinished, folder());
    std::filesystem::remove_all(unfinished, error);
    SP_RETURN_IF_ERROR(made);
    provisional_.push_back(folder());
    if (mode_ != Mode::kOpen) return absl::OkStatus();
    SP_ASSIGN_OR_RETURN(const bool has_made_key, CreateKeyFile());
    if (has_made_key) provisional_.push_back(embed::FirstKeySource(options_.disk_key));
    return absl::OkStatus();
  }

  absl::Status StartMetadata() {
    SP_RETURN_IF_ERROR(env::SyncDirectoryOf(folder()));
    const std::string file = embed::ClusterFilePath(folder());
    SP_ASSIGN_OR_RETURN(cluster_, embed::LoadClusterFile(file));
    embed::MetadataServerOptions metadata = MetadataOptions();
    metadata.folder = folder();
    metadata.listen = options_.admin;
    SP_ASSIGN_OR_RETURN(metadata_, embed::MetadataServer::Start(metadata));
    access_ = {{metadata_->address()}, metadata_->address(), file, "", kHostClient, "",
               kExportClient};
    embed::ClientServerOptions client = ClientOptions();
    client.name = "exports";
    SP_RETURN_IF_ERROR(StartExporter(client));
    absl::Status status = exporter_->AwaitRegistered(Duration::Seconds(kRegisterSeconds));
    if (!absl::IsPermissionDenied(status)) return status;
    return WithContext(file, status);
  }

  absl::StatusOr<std::unique_ptr<embed::NodeServer>> StartNode(const embed::AssignedDisk& disk) {
    embed::NodeServerOptions node = NodeOptions();
    node.id = NodeId(disk.id.value());
    if (!disk.drive.path.empty()) node.disks = {disk.drive.path};
    node.never_paused = true;  // a pause stops the one clock that all read leases are measured by
    node.on_refused = [this, path = disk.drive.path](std::string_view reason) {
      Fail(absl::FailedPreconditionError(absl::StrCat("disk ", path, ": ", std::string(reason))));
    };
    return embed::NodeServer::Start(node);
  }

  // In parallel, because recovering a large disk takes long. Fails if none starts.
  absl::Status StartNodes(const std::vector<embed::AssignedDisk>& disks) {
    std::map<uint32_t, std::future<absl::StatusOr<std::unique_ptr<embed::NodeServer>>>> starting;
    for (const embed::AssignedDisk& disk : disks) {
      starting[disk.id.value()] = std::async([this, &disk] { return StartNode(disk); });
    }
    absl::Status failure;
    size_t started = 0;
    for (auto& [id, future] : starting) {
      if (auto node = future.get(); node.ok()) {
        nodes_[id] = *std::move(node);
        ++started;
      } else {
        failure = node.status();
        Log(env::LogLevel::kError, std::string(failure.message()));
      }
    }
    if (started == 0) return failure;
    return Await("its nodes to register", [this] {
      return metadata_->WaitForServices({.nodes = nodes_.size(), .seconds = 1}).ok();
    });
  }

  // Those that are newer than the metadata copy. A finding names any that are left.
  void AdoptVolumes() {
    ForgottenAdoptRequest request;
    request.set_all(true);
    admin_->Ask(request).IgnoreError();
  }

  // By a node without its disk. Otherwise the disk would count as up until that node's silence is
  // noticed, and then as one whose host is down.
  absl::Status ReportMissingDisks() {
    SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_->Ask(DiskListRequest()));
    std::vector<embed::AssignedDisk> missing;
    for (const DiskInfo& info : list.disks()) {
      const auto id = static_cast<uint16_t>(info.disk().id());
      if (!nodes_.contains(id)) missing.push_back({{}, DiskId(id)});
    }
    return StartNodes(missing);
  }

  absl::Status ForgetNode(uint32_t id) {
    ServiceForgetRequest request;
    request.set_node(id);
    return admin_->Ask(request).status();
  }

  // After a recovery, or if the directory was put back from a copy.
  absl::Status AwaitRestore() {
    SP_ASSIGN_OR_RETURN(const ServiceListAnswer list, admin_->Ask(ServiceListRequest()));
    const auto is_restoring = [this] {
      const StatusAnswer status = admin_->Ask(StatusRequest()).value_or(StatusAnswer());
      return std::ranges::count(status.findings(), "restoring", &Finding::kind) > 0;
    };
    for (const Service& service : list.services()) {
      if (service.kind() != "server" || nodes_.contains(service.id()) || !is_restoring()) continue;
      if (mode_ != Mode::kRecoverByForce) {
        return absl::FailedPreconditionError(absl::StrCat(
            "the metadata in ", options_.directory, " is older than the disks, and needs disk ",
            service.id(), "; name it too, or recover with force, which loses what only it has"));
      }
      SP_RETURN_IF_ERROR(ForgetNode(service.id()));
    }
    return Await("its metadata to be restored", std::not_fn(is_restoring));
  }

  absl::Status Await(const char* what, const std::function<bool()>& is_done) {
    constexpr int64_t kPollMs = 50;
    const rpc::Deadline deadline = rpc::DeadlineIn(int64_t{kRegisterSeconds} * 1000);
    while (!is_done()) {
      SP_RETURN_IF_ERROR(AwaitFailure(rpc::DeadlineIn(kPollMs)));
      if (rpc::LeftUntil(deadline) > Duration()) continue;
      return absl::DeadlineExceededError(absl::StrCat("the appliance in ", options_.directory,
                                                      " has waited too long for ", what,
                                                      "; its log has the cause"));
    }
    return absl::OkStatus();
  }

  void Limit(embed::KnownDisks& known) const override {
    known.last_id = kNodeIdMax;
    known.needs_one = true;
  }

  absl::Status Serve(const embed::AssignedDisk& disk) override {
    SP_RETURN_IF_ERROR(server::CheckHeadroom(1));
    nodes_.erase(disk.id.value());  // It may run without the drive, which has returned.
    SP_RETURN_IF_ERROR(StartNodes({disk}));
    return Await("the disk to open", [&] {
      const DiskListAnswer list = admin_->Ask(DiskListRequest()).value_or(DiskListAnswer());
      return std::ranges::any_of(list.disks(), [&](const DiskInfo& info) {
        return info.disk().id() == disk.id.value() && info.disk().state() == Disk::UP;
      });
    });
  }

  std::map<std::string, std::vector<uint32_t>> Groups(const DiskListAnswer& list,
                                                      const HostListAnswer&) const override {
    std::vector<uint32_t> all;
    for (const DiskInfo& info : list.disks()) all.push_back(info.disk().id());
    return {{"default", all}};
  }

  const Mode mode_;
  std::optional<env::Descriptor> lock_;
  std::unique_ptr<embed::MetadataServer> metadata_;
  std::map<uint32_t, std::unique_ptr<embed::NodeServer>> nodes_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Appliance>> Appliance::Open(const ApplianceOptions& options) {
  return Standalone::Start(options, Standalone::Mode::kOpen);
}

absl::StatusOr<std::unique_ptr<Appliance>> Appliance::Recover(const ApplianceOptions& options,
                                                              bool force) {
  return Standalone::Start(options,
                           force ? Standalone::Mode::kRecoverByForce : Standalone::Mode::kRecover);
}

}  // namespace storpool::appliance
