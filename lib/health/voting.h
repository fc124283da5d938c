// Whether metadata can have a leader, by its daemons, its etcd members and the links between them.
// This is the metadata part of what_if.h. Pure, and independent of the leader.
//
// Invariant: it follows etcd's rules. Votes count at a member that reaches a quorum itself, and a
// daemon works through that member or through any that it reaches.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::health {

class Voting {
 public:
  // A daemon with its own member, a daemon without one, or a member of an external etcd.
  struct Part {
    std::string host;  // empty if unknown
    std::string ip;
    const MetadataStatusAnswer::Daemon* daemon = nullptr;
    const MetadataStatusAnswer::EtcdMember* member = nullptr;
    bool may_lead = false;
    bool is_voter = false;   // it counts towards the size of the quorum
    bool votes = false;      // if it is reached
    uint64_t unreached = 0;  // parts, by index
  };
  using Which = absl::FunctionRef<bool(const Part&)>;

  // As it is now. `status` outlives it.
  explicit Voting(const MetadataStatusAnswer& status);
  // As if everything ran and every link worked.
  static Voting Intact(const MetadataStatusAnswer& status);

  Voting& Lose(Which which);
  // They leave properly, so the quorum shrinks.
  Voting& Remove(Which which);
  Voting& Cut(Which ones, Which others);

  // The parts whose daemon can lead, whichever member etcd elects.
  std::vector<const Part*> Leaders() const;
  bool Continues() const { return !Leaders().empty(); }
  // The most votes that one member gathers.
  int Votes() const;
  // How many more parts may be lost, whichever they are; -1 if there is no leader already.
  int Spare() const;
  const std::vector<Part>& parts() const { return parts_; }

 private:
  uint64_t VotersOf(size_t part) const;
  bool SurvivesAny(int losses, size_t from) const;

  std::vector<Part> parts_;
};

// Records the addresses of the members that a daemon has reported not to reach. That is a broken
// link if the member is alive, and `is_settled`: it has not started since the report.
void NoteUnreached(const std::string& daemon, const std::vector<std::string>& addresses,
                   absl::FunctionRef<bool(const std::string& address)> is_settled,
                   MetadataStatusAnswer& status);
// Sets `stands_still` and `outlook`, and warns of broken links, from the daemons and members.
void AddOutlook(MetadataStatusAnswer& status);

// What people call a daemon: "host2", "the witness small", or by its address.
std::string NameOfDaemon(const MetadataStatusAnswer::Daemon& daemon);
// Whether it runs, and has said itself that it does not reach the leader.
bool IsCutFromLeader(const MetadataStatusAnswer& status,
                     const MetadataStatusAnswer::Daemon& daemon);

}  // namespace storpool::health
