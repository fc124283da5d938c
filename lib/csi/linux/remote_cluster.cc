#include "lib/csi/linux/remote_cluster.h"

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>

#include <atomic>
#include <chrono>
#include <mutex>

#include "absl/strings/str_cat.h"
#include "lib/rpc/admin_call.h"
#include "lib/rpc/api_error.h"
#include "lib/rpc/channel.h"

namespace storpool::csi {
namespace {

constexpr Duration kConnectLimit = Duration::Seconds(2);
constexpr std::chrono::seconds kAnswerLimit(30);

class RemoteCluster final : public Cluster {
 public:
  RemoteCluster(const std::vector<std::string>& addresses, const rpc::Key& key) {
    for (const std::string& address : addresses) {
      const auto verdict = std::make_shared<rpc::Verdict>();
      daemons_.push_back(
          {address, verdict, rpc::MakeLastingChannel(address, kConnectLimit, key, verdict)});
    }
  }

  absl::Status Ask(const google::protobuf::Message& request,
                   google::protobuf::Message& answer) override {
    absl::Status failure;
    const size_t first = next_;
    for (size_t i = 0; i < daemons_.size(); ++i) {
      const size_t place = (first + i) % daemons_.size();
      const Daemon& daemon = daemons_[place];
      if (!rpc::IsConnected(*daemon.channel, kConnectLimit)) {
        const std::string fault = daemon.verdict->Get().fault;
        failure = absl::UnavailableError(
            !fault.empty() ? fault
                           : absl::StrCat("metadata at ", daemon.address, " cannot be reached"));
        continue;
      }
      grpc::ClientContext context;
      context.set_deadline(std::chrono::system_clock::now() + kAnswerLimit);
      const grpc::Status status = rpc::CallAdmin(*daemon.channel, context, request, answer);
      const bool has_answered = status.ok() || !status.error_details().empty();
      next_ = has_answered ? place : place + 1;
      if (status.ok()) return absl::OkStatus();
      ApiError error = rpc::ErrorOf(status);
      if (!has_answered)
        error.set_descr(
            absl::StrCat("metadata at ", daemon.address, " has not answered: ", error.descr()));
      failure = StatusForCsi(error);
      if (!error.unanswered() || !error.transient()) break;
    }
    return failure;
  }

  absl::StatusOr<std::string> Name() override {
    if (const std::lock_guard lock(mutex_); !name_.empty()) return name_;
    absl::StatusOr<std::string> name = NameIfFit(*this);
    if (const std::lock_guard lock(mutex_); name.ok()) name_ = *name;
    return name;
  }

 private:
  struct Daemon {
    std::string address;
    std::shared_ptr<rpc::Verdict> verdict;
    std::shared_ptr<grpc::Channel> channel;
  };

  std::vector<Daemon> daemons_;
  std::atomic<size_t> next_ = 0;  // is asked first
  std::mutex mutex_;
  std::string name_;  // guarded by mutex_
};

}  // namespace

std::unique_ptr<Cluster> MakeRemoteCluster(const std::vector<std::string>& addresses,
                                           const rpc::Key& key) {
  return std::make_unique<RemoteCluster>(addresses, key);
}

}  // namespace storpool::csi
