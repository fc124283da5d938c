// A whole cluster in one process: metadata, a client that serves NBD and iSCSI, and a node for each
// disk, because the copies of a chain never share a node.
//
// Invariants: the only state is DIRECTORY/appliance, a metadata directory, and the disks, which
// carry their own ids. Open therefore finishes whatever an interrupted Open began. No disk is
// formatted until every input has been accepted; a refusal removes what was created up to then.
#pragma once

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/embed/client_server.h"
#include "lib/embed/disks/appliance_disks.h"
#include "lib/embed/metadata_server.h"
#include "lib/embed/node_server.h"
#include "lib/env/posix/descriptor.h"

namespace storpool::embed {

struct ApplianceOptions {
  std::string directory;
  std::vector<ApplianceDisk> disks;
  std::string admin = "127.0.0.1:0";            // metadata's gRPC address
  std::string nbd, nbd_tls, iscsi, iscsi_chap;  // as in ClientServerOptions; empty: none
  env::LogSink* log = nullptr;                  // outlives the appliance
};

class Appliance {
 public:
  // Reserved for the host program's own client. Open removes its attachments of an earlier run.
  static constexpr ClientId kHostClient{1};
  // Volumes attached to this client are served over NBD and iSCSI.
  static constexpr ClientId kExportClient{2};

  // Creates or restarts the cluster, and returns when its nodes have registered.
  static absl::StatusOr<std::unique_ptr<Appliance>> Open(const ApplianceOptions& options);
  ~Appliance();

  const std::string& admin_address() const { return metadata_->address(); }
  const std::string& nbd_address() const { return exporter_->nbd_address(); }
  std::string cluster_file() const;

  // The first failure that only a restart repairs; OK if there is none by `deadline`. Any thread.
  absl::Status AwaitFailure(std::chrono::steady_clock::time_point deadline);

 private:
  explicit Appliance(ApplianceOptions options);

  std::string metadata_directory() const { return options_.directory + "/appliance"; }
  absl::Status Start();
  absl::Status LockDirectory();
  absl::Status LoadOrCreateCluster();
  absl::Status StartMetadata();
  absl::Status StartExporter();
  absl::StatusOr<KnownIds> ListKnownIds();
  absl::Status StartNodes(const std::vector<AssignedDisk>& disks);
  absl::Status AwaitNodes();
  absl::Status FillDefaultGroup();
  absl::Status DetachHostClient();
  void Fail(const absl::Status& why);

  const ApplianceOptions options_;
  std::optional<env::Descriptor> lock_;
  std::vector<std::string> provisional_;  // created paths; removed unless the inputs are accepted
  ClusterFile cluster_;

  std::mutex mutex_;  // guards failure_
  std::condition_variable failed_;
  absl::Status failure_;

  std::unique_ptr<MetadataServer> metadata_;
  std::vector<std::unique_ptr<NodeServer>> nodes_;
  std::unique_ptr<ClientServer> exporter_;
};

}  // namespace storpool::embed
