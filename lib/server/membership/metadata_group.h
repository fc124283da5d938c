// The metadata daemons that share a log in etcd, for api::Admin.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "lib/api/metadata_group.h"
#include "lib/base/cluster_keys.h"
#include "lib/env/entropy.h"
#include "lib/env/etcd/etcd_health.h"
#include "lib/env/etcd/etcd_supervisor.h"
#include "lib/env/posix/port_probe.h"
#include "lib/env/reactor.h"
#include "lib/metadata/shared_log/shared_log.h"
#include "lib/server/membership/ticket.h"

namespace storpool::server {

class EtcdMetadataGroup final : public api::MetadataGroup {
 public:
  // What a daemon that joins is told, as it is then.
  using Welcome = std::function<absl::StatusOr<metadata::MetadataWelcome>()>;

  // All outlive it.
  EtcdMetadataGroup(env::Reactor& reactor, env::Entropy& entropy, shared_log::SharedLog& log,
                    const Keyring& keyring, std::string folder, Welcome welcome)
      : reactor_(reactor),
        entropy_(entropy),
        log_(log),
        keyring_(keyring),
        folder_(std::move(folder)),
        welcome_(std::move(welcome)),
        again_(reactor, [this] { Continue(); }) {
    probe_.StartIn(Duration());
  }

  void Identify(std::string host, uint64_t process) {
    host_ = std::move(host);
    process_ = process;
  }
  void set_health(std::unique_ptr<env::EtcdHealth> health) { etcd_ = std::move(health); }
  // Each daemon runs a member of etcd, which is removed together with the daemon. `supervisor`
  // outlives the group.
  void set_supervisor(env::EtcdSupervisor* supervisor) { supervisor_ = supervisor; }
  // What the daemon reports: the keys that its etcd member has, which may lag behind the keyring.
  void set_keys(const ClusterKeys& keys) { keys_ = keys; }
  const ClusterKeys& keys() const { return keys_; }

  // Until then, one member at a time may be restarting for new keys.
  void ExpectRestarts(Instant until) { restarts_until_ = until; }
  void set_is_witness(std::function<bool(const std::string& host)> ask) {
    is_witness_ = std::move(ask);
  }

  shared_log::Roster::Condition OwnCondition() const;

  MetadataStatusAnswer Status() const override;
  void Remove(const MetadataRemoveRequest& request,
              absl::AnyInvocable<void(absl::Status)> done) override;
  absl::StatusOr<std::string> MakeTicket() override;
  absl::StatusOr<std::string> TakeTicket(const std::string& id) override;

 private:
  // Of one daemon, in two steps: its member of etcd goes while it may still be needed to agree,
  // then its place in the log. Each is safe to repeat.
  struct Removal {
    std::string name, host;
    absl::AnyInvocable<void(absl::Status)> done = nullptr;
    Instant until;
    bool member_is_gone = false;
  };
  void AddMember(const env::EtcdMemberHealth& member, MetadataStatusAnswer& answer) const;
  void NotePlannedRestart(MetadataStatusAnswer& answer) const;
  void ProbeMissingDaemons();
  Tickets& ValidTickets();
  void Continue();
  void OnStep(const absl::Status& status);

  env::Reactor& reactor_;
  env::Entropy& entropy_;
  shared_log::SharedLog& log_;
  const Keyring& keyring_;
  const std::string folder_;
  const Welcome welcome_;
  std::string host_;
  uint64_t process_ = 0;
  std::unique_ptr<env::EtcdHealth> etcd_;
  env::EtcdSupervisor* supervisor_ = nullptr;
  ClusterKeys keys_;
  Instant restarts_until_;
  std::function<bool(const std::string& host)> is_witness_;
  Tickets tickets_;
  uint64_t retirements_ = 0;  // of the keyring, when `tickets_` was last used
  Removal removal_;           // the one that is under way; without `done`: none is
  env::Timer again_;
  std::map<std::string, env::PortProbe> missing_;  // by address
  env::Timer probe_{reactor_, [this] { ProbeMissingDaemons(); }};
};

}  // namespace storpool::server
