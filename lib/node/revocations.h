// The minimum serials of restricted hosts, which every disk keeps
// (docs/internals/restricted-hosts.md).
//
// Invariants: a minimum never falls, whatever a restored metadata says. Metadata hears of one only
// when it is durable.
#pragma once

#include <cstdint>
#include <map>

#include "lib/base/cluster_keys.h"
#include "storpool/v1/control.pb.h"

namespace storpool::node {

class ChainTable;
class DiskHost;
class Reports;

class Revocations {
 public:
  Revocations(ChainTable& chains, Reports& reports) : chains_(chains), reports_(reports) {}

  bool Refuses(const HostIdentity& host) const;
  // Both return whether a minimum has risen.
  bool LoadFrom(DiskHost& disk);
  bool Learn(const google::protobuf::RepeatedPtrField<Revocation>& revocations);
  // And tells metadata. After each rise, and each registration.
  void KeepOnAll();

 private:
  ChainTable& chains_;
  Reports& reports_;
  std::map<uint32_t, uint64_t> min_serials_;  // by client
};

}  // namespace storpool::node
