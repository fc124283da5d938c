// A host whose daemons are threads of this process, for appliances that form a cluster. Only its
// etcd member is a child process.
//
// Invariant: its directory is laid out as by `storpoolctl cluster create ... directory DIR`.
#pragma once

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>

#include "lib/embed/appliance.h"
#include "lib/host/setup.h"

namespace storpool::embed {

class EmbeddedHost final : private HostDaemons {
 public:
  // Sets the host up or restarts it. The directory and the disks are those of `options`.
  static absl::StatusOr<std::unique_ptr<EmbeddedHost>> Open(const ApplianceOptions& options,
                                                            HostSetupOptions setup);
  ~EmbeddedHost() override;

  const HostLayout& layout() const { return layout_; }
  const HostConfig& config() const { return config_; }
  const std::string& nbd_address() const { return client_->nbd_address(); }
  // As Appliance::AwaitFailure. An order to stop, from a shutdown or a removal, counts as one.
  absl::Status AwaitFailure(std::chrono::steady_clock::time_point deadline);

 private:
  EmbeddedHost(ApplianceOptions options, HostLayout layout)
      : options_(std::move(options)), layout_(std::move(layout)) {}

  absl::Status Start(const HostConfig& config) override;
  absl::Status Check() override { return AwaitFailure(std::chrono::steady_clock::now()); }
  template <class Options>
  Options MemberOptions();
  absl::Status RunMetadata();
  void Fail(const absl::Status& why);

  const ApplianceOptions options_;
  const HostLayout layout_;
  HostConfig config_;
  std::unique_ptr<env::Descriptor> lock_;

  std::mutex mutex_;  // guards the two below
  absl::Status failure_;
  bool is_closing_ = false;
  std::condition_variable changed_;

  std::thread metadata_;  // stands by, then owns the metadata server
  std::unique_ptr<NodeServer> node_;
  std::unique_ptr<ClientServer> client_;
};

}  // namespace storpool::embed
