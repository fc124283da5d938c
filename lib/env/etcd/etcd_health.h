// How the members of etcd are, for people: each is asked every few seconds. Always holds: what is
// told is what a member answered last, or that it did not, so nobody ever waits for one. Reactor
// thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/env/etcd/etcd_options.h"
#include "lib/env/etcd/etcd_questions.h"
#include "lib/env/posix/port_probe.h"
#include "lib/env/reactor.h"

namespace grpc {
class Status;
}  // namespace grpc
namespace storpool::etcd {
class MemberListResponse;
class StatusResponse;
}  // namespace storpool::etcd

namespace storpool::env {

class EtcdLinks;
class PeerPackets;
struct EtcdMember;

struct EtcdMemberHealth {
  std::string address;  // as in EtcdOptions
  std::string name;     // empty until some member has told it
  bool answers = false;
  bool peer_port_is_blocked = false;  // from here, or it loses packets, although it answers
  Duration round_trip;                // to its peer port; zero: unknown
  // Addresses of the running members to which it has no connection. Only if peer ports are not
  // probed.
  std::vector<std::string> unreached;
  std::vector<std::string> reached_by;  // If it does not answer: those that are connected to it.
  bool links_are_unknown = false;       // it answers, but its metrics cannot be read
  Instant answers_since;
  bool leads = false;
  bool lacks_leader = false;  // it answers, and has no majority with it
  bool learner = false;
  // It has applied other entries than most members. etcd does not notice that by itself; it follows
  // when a member was started from an image.
  bool diverged = false;
  std::string version;
  uint64_t database_bytes = 0;
  uint64_t used_bytes = 0;  // without free pages
  uint64_t quota_bytes = 0;
  std::vector<std::string> alarms;  // of all members, as this one knows them: "NOSPACE"
};

// "NOSPACE", "CORRUPT": the alarms of all members, as the one that answered knows them.
std::vector<std::string> AlarmsIn(const etcd::StatusResponse& answer);

struct EtcdProgress {
  uint64_t applied = 0;  // entries of its log; 0: unknown
  int64_t revision = 0;
};
// Whether two members may have applied the same log: an entry raises the revision by one at most.
bool FitOneLog(EtcdProgress one, EtcdProgress other);

class EtcdHealth {
 public:
  // Fails only over files that cannot be used. `reactor` outlives it.
  static absl::StatusOr<std::unique_ptr<EtcdHealth>> Make(Reactor& reactor,
                                                          const EtcdOptions& options);
  // Waits for gRPC's threads to be done with it.
  ~EtcdHealth();

  // In the order of the endpoints, then those that only etcd names. None until each has answered
  // once, or has not in time.
  std::vector<EtcdMemberHealth> members() const;

 private:
  struct Known {
    EtcdMemberHealth health;
    uint64_t id = 0;  // 0: it has not answered yet
    bool asked = false;
    bool has_left = false;  // only etcd named it, and no longer does
    // Once its address is known. Followers do not talk to each other, so nothing else shows that
    // they could not elect a leader.
    std::unique_ptr<PortProbe> peer_port;
    std::unique_ptr<PeerPackets> peer_packets;  // with `peer_port`
    EtcdProgress progress;
    bool was_apart = false;  // from most members, in the last round
  };

  EtcdHealth(Reactor& reactor, EtcdOptions options, std::vector<EtcdMember> members);
  void AskAll();
  void ProbeAll();
  void ReadLinks();
  void CompareLogs();
  void OnStatus(Known& member, const grpc::Status& status, const etcd::StatusResponse& answer);
  void AddUnnamed(const etcd::MemberListResponse& answer);
  void OnMemberList(const etcd::MemberListResponse& answer);

  Reactor& reactor_;
  const EtcdOptions options_;
  std::vector<EtcdMember> members_;
  std::vector<Known> known_;  // one for each member
  EtcdQuestions questions_;
  Timer ask_;
  Timer probe_{reactor_, [this] { ProbeAll(); }};
  std::unique_ptr<EtcdLinks> links_;
  Timer read_links_{reactor_, [this] { ReadLinks(); }};
};

}  // namespace storpool::env
