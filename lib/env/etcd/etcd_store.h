// SharedStore over etcd, 3.4 or later, by gRPC. Always holds: a transaction goes out once, so an
// error says nothing about what became of it, and names the member with what it said. Callbacks run
// on the reactor, and none after the destructor.
//
// When no member can be reached, errors come at once: whoever sends again has to wait a little.
// etcd takes at most 1.5 MiB and 128 operations a transaction, and refuses more; answers above
// 64 MiB fail, so large reads need a limit.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/etcd/etcd_options.h"
#include "lib/env/etcd/request_timeout.h"
#include "lib/env/reactor.h"
#include "lib/env/shared_store.h"

namespace storpool::env {

class CallbackGate;
class EtcdWatch;
struct EtcdMember;

class EtcdStore final : public SharedStore {
 public:
  // Connects when it is first used. Fails only over files that cannot be used. `reactor` outlives
  // the store.
  static absl::StatusOr<std::unique_ptr<EtcdStore>> Make(Reactor& reactor,
                                                         const EtcdOptions& options);
  // Waits for gRPC's threads to be done with it.
  ~EtcdStore() override;

  // From now on these are its members.
  void UseMembers(std::vector<std::string> endpoints);

  void Commit(const Transaction& transaction, Done done) override;
  // A prefix is followed from its first watch to the end of the store, so that nothing is missed
  // between two watches. The first one also rings when it has begun.
  void Watch(const std::string& prefix, absl::AnyInvocable<void()> on_ring) override;

 private:
  class Call;
  EtcdStore(Reactor& reactor, EtcdOptions options, std::vector<EtcdMember> members);
  void OnAnswer(const Call* call);
  void OnTimeout(Call& call);
  void Finish(Call& call, absl::StatusOr<Result> result);

  Reactor& reactor_;
  EtcdOptions options_;
  RequestTimeout timeout_{options_.request_timeout};
  std::vector<EtcdMember> members_;
  size_t member_ = 0;  // the one that answered last, or the next after an error
  const std::shared_ptr<CallbackGate> gate_;
  std::map<const Call*, std::unique_ptr<Call>> calls_;
  std::map<std::string, std::unique_ptr<EtcdWatch>> watches_;  // by prefix
};

}  // namespace storpool::env
