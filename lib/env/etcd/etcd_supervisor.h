// Runs an etcd member as a child process and adds it to the etcd cluster.
//
// Invariants: the process is restarted whenever it exits, as long as the supervisor exists and the
// cluster lists the member. A member that keeps exiting rejoins; its data are deleted only after a
// quorum of the others has accepted its successor. Callbacks run on the reactor, never from within
// a call.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "lib/env/etcd/etcd_questions.h"
#include "lib/env/etcd/member_steps.h"
#include "lib/env/log_sink.h"
#include "lib/env/posix/child_process.h"
#include "lib/env/reactor.h"

namespace storpool::etcd {
class MemberListResponse;
}  // namespace storpool::etcd

namespace storpool::env {

class EtcdUpkeep;
struct EtcdMember;

// The program. kNotFound, with the way out, if this machine has none.
absl::StatusOr<std::string> FindEtcd();

class EtcdSupervisor {
 public:
  struct Options {
    EtcdMemberConfig kept;
    std::vector<std::string> others;  // HOST:PORT, where clients find members that are there
    bool enters = false;              // it has never run; without others it founds the cluster
    LogSink* log = nullptr;           // outlives the supervisor
  };
  struct Events {
    // It has run, and is in the cluster. From then on `enters` is over.
    std::function<void()> on_entered;
    // Where clients find the members, this one first: now, and whenever that is not as before.
    std::function<void(const std::vector<std::string>&)> on_members;
    // It is about to be removed in order to rejoin. Sets `enters` again, durably; an error
    // postpones the removal.
    std::function<absl::Status()> on_rejoin = [] { return absl::OkStatus(); };
  };

  // kNotFound: there is no etcd to run. `reactor` outlives the supervisor.
  static absl::StatusOr<std::unique_ptr<EtcdSupervisor>> Start(Reactor& reactor, Options options,
                                                               Events events);
  // Ends the member.
  ~EtcdSupervisor();

  // Takes another member out for good; one that is not there is none any more. One that has never
  // run has no name yet, and is known by its host. `done` comes once, unless the supervisor ends
  // before.
  void Remove(const std::string& name, const std::string& host,
              absl::AnyInvocable<void(absl::Status)> done);

  // After its certificate files have changed: etcd reads its CA only when it starts.
  absl::Status Restart();

  // Why the member does not run or cannot join; empty if nothing is known to be wrong.
  const std::string& error() const { return error_; }

 private:
  EtcdSupervisor(Reactor& reactor, Options options, Events events, std::string program);
  absl::Status AskAt(std::vector<std::string> addresses);
  void Look();
  void OnMemberList(const etcd::MemberListResponse& answer);
  void OnExit();
  absl::Status CheckHost() const;
  // Each of these schedules the next look. `answered` has listed the members.
  void Take(EtcdStep step, const EtcdMember& answered);
  void ReplaceIfSilent(const EtcdMember& answered);
  void Replace(const EtcdMember& answered);
  void Add(const EtcdMember& answered);
  void OnChanged(const grpc::Status& status);
  void Run();
  void SetError(const std::string& text);
  const EtcdMember& NextAsked();

  Reactor& reactor_;
  const Options options_;
  const Events events_;
  const std::string program_;
  std::vector<EtcdMember> asked_;  // this one, and the others that are known
  size_t next_asked_ = 0;
  EtcdView view_;
  uint64_t listed_id_ = 0;  // of the member at its address
  std::unique_ptr<ChildProcess> child_;
  std::vector<std::string> told_;  // to on_members
  Instant started_at_;
  int failures_ = 0;  // exits since it was added or last ran for a while
  int rejoins_ = 0;   // since it last ran for a while
  std::string error_;
  std::unique_ptr<EtcdUpkeep> upkeep_;
  EtcdQuestions questions_;  // that a member answers by itself
  EtcdQuestions changes_;    // that need a quorum
  Timer look_;
};

}  // namespace storpool::env
