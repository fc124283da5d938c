// What an appliance does besides keeping its drives (drives.cc).
#include "lib/appliance/appliance.h"

#include <filesystem>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/appliance/backup_runner.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/chunkstore/shared_budget.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/steady_wait.h"
#include "lib/server/membership/standby.h"

namespace storpool::appliance {

Appliance::Appliance(const ApplianceOptions& options)
    : options_(WithAbsolutePaths(options)),
      budget_(options.memory_bytes == 0 ? nullptr
                                        : std::make_shared<chunkstore::SharedBudget>(
                                              options.memory_bytes, options.memory_bytes)) {}

Appliance::~Appliance() {
  std::error_code ignored;
  for (; !provisional_.empty(); provisional_.pop_back()) {
    std::filesystem::remove_all(provisional_.back(), ignored);
  }
}

std::string Appliance::DrawClusterName() {
  return absl::StrCat("appliance.", absl::Hex(env::PosixEntropy().Next() >> 16, absl::kZeroPad12));
}

absl::Status Appliance::CheckMemory(size_t disks) const {
  const uint64_t needed_bytes = disks * chunkstore::kBudgetBytesMin;
  if (budget_ == nullptr || options_.memory_bytes >= needed_bytes) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("the memory limit of ", FormatSize(options_.memory_bytes), " is too low for ",
                   disks, " disks; raise it to ", FormatSize(needed_bytes)));
}

embed::MetadataServerOptions Appliance::MetadataOptions() {
  embed::MetadataServerOptions metadata;
  metadata.log = options_.log;
  metadata.on_failure = [this](const absl::Status& why) { Fail(why); };
  metadata.metrics = options_.metrics;
  metadata.state_folder = access_.state_folder;
  return metadata;
}

embed::NodeServerOptions Appliance::NodeOptions() const {
  embed::NodeServerOptions node;
  node.cluster = cluster_;
  node.metadata = access_.metadata;
  node.state_folder = access_.state_folder;
  node.log = options_.log;
  node.disk_key = options_.disk_key;
  node.shared_budget = budget_;
  // The part that cannot shrink when disks are added.
  if (budget_ != nullptr) node.disk_memory_bytes = chunkstore::kBudgetBytesMin;
  return node;
}

embed::ClientServerOptions Appliance::ClientOptions() const {
  embed::ClientServerOptions client;
  client.cluster = cluster_;
  client.metadata = access_.metadata;
  client.state_folder = access_.state_folder;
  client.log = options_.log;
  return client;
}

embed::ClientServerOptions Appliance::WithFrontEnds(embed::ClientServerOptions client) const {
  client.nbd = options_.nbd;
  client.nbd_tls = options_.nbd_tls;
  if (!options_.iscsi.empty()) client.iscsi = {options_.iscsi};
  client.iscsi_chap = options_.iscsi_chap;
  client.vhost = options_.vhost;
  return client;
}

// Runs even without an address: snapshots of volumes that were exported earlier need their client.
absl::Status Appliance::StartExporter(embed::ClientServerOptions client) {
  admin_ = server::ConnectAsMember(cluster_, access_.metadata, access_.state_folder);
  client.id = access_.export_client;
  SP_ASSIGN_OR_RETURN(exporter_, embed::ClientServer::Start(WithFrontEnds(client)));
  return absl::OkStatus();
}

absl::Status Appliance::FinishStart() {
  SP_RETURN_IF_ERROR(PlaceNewDisks());
  SP_RETURN_IF_ERROR(DetachPredecessor());
  if (const absl::Status recorded = Protect(); !recorded.ok()) {
    Log(env::LogLevel::kWarning,
        absl::StrCat("the cluster does not record that it is encrypted: ", recorded.message()));
  }
  if (!host::PathExists(locations())) return absl::OkStatus();
  backups_ = std::make_unique<BackupRunner>(ClientOptions(), locations());
  return absl::OkStatus();
}

void Appliance::StopClients() {
  backups_.reset();
  exporter_.reset();
}

// The lock on the directory proves that it has ended. Attachments are listed first, because a
// leased id may pass to another program.
absl::Status Appliance::DetachPredecessor() {
  SP_ASSIGN_OR_RETURN(const AttachListAnswer list, admin_->Ask(AttachListRequest()));
  SP_ASSIGN_OR_RETURN(const ServiceListAnswer services, admin_->Ask(ServiceListRequest()));
  std::set<uint32_t> former = {access_.client.value()};
  for (const Service& service : services.services()) {
    const bool is_own = access_.client == ClientId() && service.name() == access_.client_name;
    if (service.kind() == "client" && is_own) former.insert(service.id());
  }
  ReassignRequest request;
  for (const Attachment& attachment : list.attachments()) {
    if (!former.contains(attachment.client())) continue;
    ReassignRequest::One& entry = *request.add_entries();
    entry.set_volume("~" + attachment.global_id());
    entry.set_snapshot(attachment.snapshot());
    entry.add_detach(attachment.client());
    entry.set_force(true);
  }
  if (request.entries().empty()) return absl::OkStatus();
  // A fence that waits for a missing disk continues by itself; other volumes are usable meanwhile.
  if (const absl::Status status = admin_->Ask(request).status(); !status.ok()) {
    Log(env::LogLevel::kWarning, std::string(status.message()));
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> Appliance::SaveLocation(const std::string& name,
                                             const std::map<std::string, std::string>& settings) {
  const std::lock_guard lock(changes_);
  SP_ASSIGN_OR_RETURN(const bool has_changed, SaveLocationFile(locations(), name, settings));
  if (has_changed) backups_.reset();  // A bridge reads its files only now and then.
  if (backups_ == nullptr) backups_ = std::make_unique<BackupRunner>(ClientOptions(), locations());
  return has_changed;
}

void Appliance::Log(env::LogLevel level, const std::string& text) const {
  options_.log->Log(level, "appliance", text);
}

void Appliance::Fail(const absl::Status& why) {
  Log(env::LogLevel::kError, std::string(why.message()));
  const std::lock_guard lock(mutex_);
  failure_.Update(why);
  failed_.notify_all();
}

absl::Status Appliance::AwaitFailure(std::chrono::steady_clock::time_point deadline) {
  std::unique_lock lock(mutex_);
  env::WaitUntil(failed_, lock, deadline, [this] { return !failure_.ok(); });
  return failure_;
}

}  // namespace storpool::appliance
