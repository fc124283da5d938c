#include "lib/server/membership/join_support.h"

#include <deque>
#include <utility>
#include <vector>

#include "lib/base/digest.h"
#include "lib/env/posix/background_call.h"
#include "lib/env/tls/identity.h"
#include "lib/server/config/cluster_file.h"
#include "lib/server/membership/port_probe.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::embed {
namespace {

class DaemonJoinSupport final : public api::JoinSupport {
 public:
  DaemonJoinSupport(std::string folder, env::Reactor& reactor)
      : folder_(std::move(folder)), poll_(reactor, [this] { Poll(); }) {}

  absl::StatusOr<Credentials> LoadCredentials() override {
    const absl::StatusOr<ClusterFile> file = LoadClusterFile(ClusterFilePath(folder_));
    if (!file.ok()) return file.status();
    return Credentials{FormatClusterFile(*file),
                       env::ListenerAuthorityKey(SecretKey(file->secret))};
  }

  void Probe(std::vector<std::string> addresses, Probed done) override {
    probes_.emplace_back(
        Call([addresses = std::move(addresses)] { return FindUnreachable(addresses); }),
        std::move(done));
    Poll();
  }

 private:
  using Call = env::BackgroundCall<std::vector<std::string>>;

  void Poll() {
    while (!probes_.empty() && probes_.front().first.HasEnded()) {
      auto [call, done] = std::move(probes_.front());
      probes_.pop_front();
      done(call.Take());
    }
    if (!probes_.empty()) poll_.StartIn(Duration::Millis(20));
  }

  const std::string folder_;
  std::deque<std::pair<Call, Probed>> probes_;
  env::Timer poll_;
};

}  // namespace

std::unique_ptr<api::JoinSupport> MakeJoinSupport(const std::string& folder,
                                                  env::Reactor& reactor) {
  return std::make_unique<DaemonJoinSupport>(folder, reactor);
}

}  // namespace storpool::embed
