#include "lib/csi/linux/remote_cluster.h"

#include <map>
#include <mutex>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/rpc/admin_client.h"
#include "lib/rpc/channel.h"

namespace storpool::csi {
namespace {

constexpr Duration kConnectLimit = Duration::Seconds(2);
constexpr Duration kAnswerLimit = Duration::Seconds(30);

// The controller keeps a connection to each daemon.
rpc::AdminClient::Connect LastingConnections(const std::vector<std::string>& addresses,
                                             const rpc::Key& key) {
  struct Daemon {
    std::shared_ptr<rpc::Verdict> verdict = std::make_shared<rpc::Verdict>();
    std::shared_ptr<grpc::Channel> channel;
  };
  std::map<std::string, Daemon> daemons;
  for (const std::string& address : addresses) {
    Daemon& daemon = daemons[address];
    daemon.channel = rpc::MakeLastingChannel(address, kConnectLimit, key, daemon.verdict);
  }
  return [daemons](const std::string& address,
                   Duration limit) -> absl::StatusOr<std::shared_ptr<grpc::Channel>> {
    const Daemon& daemon = daemons.at(address);
    if (rpc::IsConnected(*daemon.channel, limit)) return daemon.channel;
    const std::string fault = daemon.verdict->Get().fault;
    return absl::UnavailableError(
        !fault.empty() ? fault : absl::StrCat("metadata at ", address, " cannot be reached"));
  };
}

class RemoteCluster final : public Cluster {
 public:
  RemoteCluster(std::function<std::vector<std::string>()> addresses, rpc::Key key)
      : find_addresses_(std::move(addresses)), key_(std::move(key)) {
    Connect();
  }

  absl::Status Ask(const google::protobuf::Message& request,
                   google::protobuf::Message& answer) override {
    rpc::CallOutcome outcome = Connect()->Send(request, answer, {.answer = kAnswerLimit});
    if (outcome.ok()) return absl::OkStatus();
    if (outcome.was_sent && !outcome.is_from_metadata) {
      outcome.error.set_descr(absl::StrCat("metadata at ", outcome.address,
                                           " has not answered: ", outcome.error.descr()));
    }
    if (outcome.may_be_done) outcome.error.set_unanswered(true);
    return StatusForCsi(outcome.error);
  }

  absl::StatusOr<std::string> Name() override {
    if (const std::lock_guard lock(mutex_); !name_.empty()) return name_;
    absl::StatusOr<std::string> name = NameIfFit(*this);
    if (const std::lock_guard lock(mutex_); name.ok()) name_ = *name;
    return name;
  }

 private:
  std::shared_ptr<rpc::AdminClient> Connect() {
    const std::vector<std::string> addresses = find_addresses_();
    const std::lock_guard lock(mutex_);
    if (!addresses.empty() && std::exchange(addresses_, addresses) != addresses) {
      admin_ = std::make_shared<rpc::AdminClient>(
          addresses,
          rpc::AdminClient::Options{LastingConnections(addresses, key_), {kConnectLimit}});
    }
    return admin_;
  }

  const std::function<std::vector<std::string>()> find_addresses_;
  const rpc::Key key_;
  std::mutex mutex_;  // guards the rest
  std::vector<std::string> addresses_;
  std::shared_ptr<rpc::AdminClient> admin_;
  std::string name_;
};

}  // namespace

std::unique_ptr<Cluster> MakeRemoteCluster(std::function<std::vector<std::string>()> addresses,
                                           const rpc::Key& key) {
  return std::make_unique<RemoteCluster>(std::move(addresses), key);
}

}  // namespace storpool::csi
