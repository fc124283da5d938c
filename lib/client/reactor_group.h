// Makes several Clients, each on its own reactor, one client of the cluster (design 9.12).
//
// The group lives on the first reactor and uses the only link to metadata. Each Client gets a link
// of its own, on which it receives the whole map but only its own attachments.
//
// Invariants:
// - A session is given to one Client only, so its request numbers are never used twice.
// - All Clients receive metadata's messages in the same order.
// - Nothing that a Client sent under an earlier registration reaches metadata.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "lib/client/client.h"
#include "lib/client/heartbeat_merger.h"
#include "lib/client/reactor_assignment.h"
#include "lib/control/link.h"
#include "lib/env/reactor.h"

namespace storpool::client {

class ReactorGroup final : private control::MetadataLink::Handler {
 public:
  // The reactors outlive the group. Start the first Client last: it starts `metadata`. To end, call
  // Close, then destroy each Client and then the group, after what was posted to its reactor.
  ReactorGroup(const std::vector<env::Reactor*>& reactors, control::MetadataLink& metadata,
               Incarnation process);
  ~ReactorGroup() override;

  // For constructing the Client of a reactor. Any thread.
  ClientOptions OptionsOf(size_t reactor, ClientOptions options) const;
  control::MetadataLink& LinkOf(size_t reactor) const;

  // What is posted to a reactor runs after its Client has received all that this reflects.
  ReactorAssignment& assignment() { return assignment_; }
  // `metadata` is being destroyed: nothing is sent to it any more.
  void Close() { ResetRegistration(); }

 private:
  class Member;

  void OnLinkUp() override;
  void OnLinkMessage(const FromMetadata& message) override;
  void OnLinkDown(const absl::Status& reason) override;

  void Broadcast(const FromMetadata& message);
  void OnSections(const FromMetadata& message);
  void OnMemberMessage(size_t reactor, const ToMetadata& message);
  void OnRegister(size_t reactor, const ToMetadata& message);
  void ResetRegistration();

  control::MetadataLink& metadata_;
  const Incarnation process_;
  std::vector<std::unique_ptr<Member>> members_;
  ReactorAssignment assignment_;
  HeartbeatMerger heartbeats_;
  std::map<size_t, Register> hellos_;  // by reactor, until all are there
  uint64_t registration_ = 0;          // changes whenever one begins or ends
  uint64_t term_ = 0;                  // the highest seen
  bool registered_ = false;
};

}  // namespace storpool::client
