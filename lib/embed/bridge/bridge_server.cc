#include "lib/embed/bridge/bridge_server.h"

#include <chrono>
#include <future>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "lib/backup/bridge/batch.h"
#include "lib/backup/bridge/bridge.h"
#include "lib/backup/posix/location_file.h"
#include "lib/backup/posix/stores.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/control/leader_search.h"
#include "lib/env/posix/posix_clock.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/rpc/admin_client.h"
#include "lib/server/config/address_book.h"
#include "lib/server/listeners/encryption.h"

namespace storpool::backup {
namespace {

constexpr int64_t kCommandMillis = 30'000;
constexpr Duration kTransferTimeMax = Duration::Seconds(120);
constexpr Duration kStopCheckEvery = Duration::Millis(200);

std::chrono::nanoseconds AsChrono(Duration time) { return std::chrono::nanoseconds(time.nanos()); }

class RealHost final : public Host, public BridgeServer {
 public:
  RealHost(const embed::ClientServerOptions& options, const std::vector<std::string>& metadata,
           const rpc::Key& key, std::unique_ptr<embed::ClientServer> client, std::string locations)
      : locations_(std::move(locations)),
        log_(*options.log),
        identity_{.name = options.name, .cluster = embed::FormatUuid(options.cluster.uuid)},
        admin_(metadata, key),
        client_(std::move(client)),
        running_(std::async(std::launch::async, [this] { Run(); })) {}
  ~RealHost() override {
    Stop(Duration());
    running_.wait();
  }

  bool Stop(Duration time) override {
    if (!stopping_.HasBeenNotified()) stopping_.Notify();
    return running_.wait_for(AsChrono(time)) == std::future_status::ready;
  }

  const Identity& identity() const override { return identity_; }
  const env::Clock& clock() const override { return clock_; }
  env::Entropy& entropy() override { return entropy_; }
  env::LogSink& log() override { return log_; }

  absl::Status Ask(const google::protobuf::Message& request,
                   google::protobuf::Message& answer) override {
    SP_RETURN_IF_ERROR(CheckRunning());
    return admin_.Call(request, answer, rpc::DeadlineIn(kCommandMillis));
  }

  absl::StatusOr<std::string> CopyOfMetadata() override { return admin_.Backup(kCommandMillis); }

  absl::Status Perform(const std::string& global_id,
                       const std::vector<Transfer>& transfers) override {
    std::promise<absl::Status> promise;
    std::future<absl::Status> outcome = promise.get_future();
    std::shared_ptr<Batch> batch;
    const auto start = [&](embed::ClientServer::Device device) {
      batch = Batch::Start(std::move(device), transfers,
                           [&promise](const absl::Status& status) { promise.set_value(status); });
    };
    SP_RETURN_IF_ERROR(client_->AwaitDevice(ByGlobalId(global_id), Duration::Seconds(5), start));
    const Instant give_up = clock_.Now() + kTransferTimeMax;
    const auto is_done = [&](Duration wait) {
      return outcome.wait_for(AsChrono(wait)) == std::future_status::ready;
    };
    while (!is_done(kStopCheckEvery) && CheckRunning().ok() && clock_.Now() < give_up) continue;
    client_->Run([&] { std::exchange(batch, nullptr)->Abandon(); });
    SP_RETURN_IF_ERROR(CheckRunning());
    if (is_done(Duration())) return outcome.get();
    return absl::UnavailableError(
        absl::StrCat("the disks of ~", global_id, " do not answer; 'status' shows why"));
  }

  absl::Status Sleep(Duration time) override {
    stopping_.WaitForNotificationWithTimeout(absl::Nanoseconds(time.nanos()));
    return CheckRunning();
  }

  absl::StatusOr<LocationSettings> ReadSettings(const std::string& key) override {
    return LoadLocationFile(absl::StrCat(locations_, "/", key, ".conf"));
  }
  absl::StatusOr<std::shared_ptr<ObjectStore>> OpenStore(
      const LocationSettings& settings) override {
    return backup::OpenStore(settings);
  }

 private:
  absl::Status CheckRunning() const {
    return stopping_.HasBeenNotified() ? absl::CancelledError("the bridge is stopping")
                                       : absl::OkStatus();
  }

  void Run() {
    while (!client_->AwaitRegistered(kStopCheckEvery).ok()) {
      if (!Sleep(Duration::Millis(10)).ok()) return;
    }
    identity_.client = client_->id().value();
    identity_.lease = client_->lease();
    Bridge(*this).Run();
  }

  const std::string locations_;
  env::LogSink& log_;
  Identity identity_;
  env::PosixClock clock_;
  env::PosixEntropy entropy_;
  rpc::AdminClient admin_;
  const std::unique_ptr<embed::ClientServer> client_;
  absl::Notification stopping_;
  std::future<void> running_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<BridgeServer>> BridgeServer::Start(embed::ClientServerOptions client,
                                                                  const std::string& locations) {
  client.leased = true;
  client.direct_reads = true;
  client.nbd = "";
  client.name = absl::StrCat("bridge-", absl::Hex(env::PosixEntropy().Next(), absl::kZeroPad16));
  SP_ASSIGN_OR_RETURN(const server::Encryption encryption,
                      server::ParseEncryption(client.encryption));
  SP_ASSIGN_OR_RETURN(rpc::Key key, server::MemberKey(client.cluster, client.state_folder,
                                                      encryption, client.authority));
  key.says = "storpool_bridge";
  const server::AddressBook book(client.state_folder, embed::FormatUuid(client.cluster.uuid),
                                 client.metadata);
  SP_ASSIGN_OR_RETURN(std::unique_ptr<embed::ClientServer> server,
                      embed::ClientServer::Start(client));
  return std::make_unique<RealHost>(client,
                                    control::MergeAddresses(book.learned(), client.metadata), key,
                                    std::move(server), locations);
}

}  // namespace storpool::backup
