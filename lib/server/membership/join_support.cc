#include "lib/server/membership/join_support.h"

#include <deque>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/digest.h"
#include "lib/env/posix/background_call.h"
#include "lib/env/tls/identity.h"
#include "lib/server/config/cluster_file.h"
#include "lib/server/listeners/host_keyring.h"
#include "lib/server/membership/port_probe.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::server {
namespace {

class DaemonJoinSupport final : public api::JoinSupport {
 public:
  DaemonJoinSupport(std::string folder, std::shared_ptr<const Keyring> keyring,
                    env::Reactor& reactor)
      : folder_(std::move(folder)),
        keyring_(std::move(keyring)),
        poll_(reactor, [this] { Poll(); }) {}

  absl::StatusOr<Credentials> LoadCredentials() override {
    if (keyring_ == nullptr) {
      return absl::FailedPreconditionError(absl::StrCat("metadata started without ",
                                                        embed::ClusterFilePath(folder_),
                                                        "; copy it there and restart"));
    }
    const absl::StatusOr<embed::ClusterFile> file =
        LoadClusterFileToShare(embed::ClusterFilePath(folder_), *keyring_);
    if (!file.ok()) return file.status();
    const Digest key = SecretKey(file->secret);
    return Credentials{embed::FormatClusterFile(*file), env::ListenerAuthorityKey(key),
                       std::string(AsText(key))};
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
  const std::shared_ptr<const Keyring> keyring_;
  std::deque<std::pair<Call, Probed>> probes_;
  env::Timer poll_;
};

}  // namespace

std::unique_ptr<api::JoinSupport> MakeJoinSupport(const std::string& folder,
                                                  std::shared_ptr<const Keyring> keyring,
                                                  env::Reactor& reactor) {
  return std::make_unique<DaemonJoinSupport>(folder, std::move(keyring), reactor);
}

}  // namespace storpool::server
