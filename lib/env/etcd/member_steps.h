// How a member comes into an etcd cluster that runs, and stays there: what its supervisor does
// next. Pure: EtcdSupervisor asks the members, and runs the program.
//
// It enters as a learner, which has no vote, and gets one when it has all the others have. So a
// cluster never waits for a member that is not there yet.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace storpool::env {

struct EtcdMemberConfig {      // the member that is kept here
  std::string folder;          // of its data
  std::string name;            // no other member has it
  std::string client_address;  // HOST:PORT, where its clients find it,
  std::string peer_address;    // and the other members
  // Files in PEM form, by which it and all that come to it prove themselves.
  std::string authority_path, certificate_path, key_path;
};

struct EtcdPeer {  // a member, as another one tells
  uint64_t id = 0;
  std::string name;          // empty until it has run
  std::string peer_address;  // HOST:PORT
  std::vector<std::string> client_addresses;
  bool learns = false;
  bool operator==(const EtcdPeer&) const = default;
};

struct EtcdView {
  bool runs = false;
  bool enters = false;                                // it has never run, or is rejoining
  bool founds = false;                                // and there is no other one
  std::optional<std::vector<EtcdPeer>> members = {};  // none: nobody has told them yet
  bool has_data = false;
  bool is_broken = false;  // it keeps exiting, and the host is not the cause
};

enum class EtcdStep {
  kNone,
  kReplace,  // remove the member at its address, whose data are lost or unusable
  kAdd,      // have the others count it in
  kRun,      // start the program
  kPromote,  // give it its vote, if it has all that the others have
  kRemoved,  // it was taken out for good
};

EtcdStep NextStep(const EtcdMemberConfig& kept, const EtcdView& view);

// nullptr: it is not among them.
const EtcdPeer* FindKept(const EtcdMemberConfig& kept, const std::vector<EtcdPeer>& members);

// etcd listens at IP addresses only: for a name, at all that the machine has.
std::string ListenAddressOf(const std::string& address);

// The command line that runs it; `program` is the path of etcd.
std::vector<std::string> CommandOf(const std::string& program, const EtcdMemberConfig& kept,
                                   const EtcdView& view);

}  // namespace storpool::env
