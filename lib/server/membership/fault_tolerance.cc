#include "lib/server/membership/fault_tolerance.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/size.h"
#include "lib/env/etcd/host_checks.h"
#include "lib/health/metadata_health.h"

namespace storpool::embed {
namespace {

using health::Votes;
using Daemon = MetadataStatusAnswer::Daemon;
using Member = MetadataStatusAnswer::EtcdMember;

constexpr uint64_t kFarBehindCommands = 1000;

bool CanTakeOver(const Daemon& daemon) {
  return daemon.runs() && daemon.commands_behind() < kFarBehindCommands;
}

bool HasAlarm(const MetadataStatusAnswer& answer, const std::string& alarm) {
  return std::ranges::any_of(answer.etcd(), [&alarm](const Member& member) {
    return std::ranges::count(member.alarms(), alarm) > 0;
  });
}

// Empty if changes are possible.
std::string WhyNothingChanges(const MetadataStatusAnswer& answer) {
  if (HasAlarm(answer, "NOSPACE")) return "etcd is full";
  if (HasAlarm(answer, "CORRUPT")) return "the etcd members have inconsistent data";
  if (answer.etcd().empty() || std::ranges::any_of(answer.etcd(), Votes)) return "";
  const auto answering = std::ranges::count_if(answer.etcd(), &Member::answers);
  return absl::StrCat("etcd has no quorum: ", answering, " of ", answer.etcd_size(),
                      " members answer");
}

// How many more may be lost: of the daemons, and of the members of etcd.
std::string WhatMayBeLost(int64_t daemons, int64_t members) {
  const int64_t both = std::min(daemons, members);
  if (both > 1) return absl::StrCat("any ", both, " may be lost");
  if (both == 1) return "any one may be lost";
  const char* which = members > 0   ? "the leader"
                      : daemons > 0 ? "one more etcd member"
                                    : "one more daemon or etcd member";
  return absl::StrCat("if ", which, " is lost, nothing can be changed");
}

void AddDaemonWarnings(MetadataStatusAnswer& answer) {
  for (const Daemon& daemon : answer.daemons()) {
    const std::string which = absl::StrCat("the metadata daemon at ", daemon.address());
    if (!daemon.runs()) {
      answer.add_warnings(absl::StrCat(which, " is down: start it; if it does not come back, ",
                                       "'metadata remove ", daemon.name(), "'"));
    } else if (const std::string why = health::WhyNoVote(answer, daemon); !why.empty()) {
      answer.add_warnings(why);
    } else if (!CanTakeOver(daemon)) {
      answer.add_warnings(
          absl::StrCat(which, " is ", daemon.commands_behind(), " commands behind: check its log"));
    }
  }
  if (answer.daemons_size() == 1) {
    answer.add_warnings(
        "metadata has only one daemon: for high availability, join hosts until three have disks "
        "('cluster token'), or add two daemons ('metadata add')");
  } else if (std::ranges::count_if(answer.daemons(), &Daemon::runs) == 1) {
    answer.add_warnings(
        "the metadata log is not trimmed and fills etcd while fewer than two daemons run: start "
        "another daemon, or add one ('metadata add')");
  }
}

bool IsEtcd35Before(const Member& member, int patch) {
  const env::EtcdVersion version = env::ParseEtcdVersion(member.version());
  return version >= env::EtcdVersion{3, 5, 0} && version < env::EtcdVersion{3, 5, patch};
}

void AddSpaceWarnings(MetadataStatusAnswer& answer) {
  // The daemons compact and defragment their own members, so there only the log itself counts.
  const bool own = answer.etcd_is_own();
  for (const Member& member : answer.etcd()) {
    const uint64_t bytes = own ? member.used_bytes() : member.database_bytes();
    if (bytes <= member.quota_bytes() / 2) continue;
    answer.add_warnings(absl::StrCat("etcd at ", member.address(), " has filled ",
                                     FormatSize(bytes), " of ", FormatSize(member.quota_bytes()),
                                     own ? ": start or remove the metadata daemons that are down"
                                         : ": 'etcdctl compact' and 'etcdctl defrag' free space"));
  }
  if (own || !HasAlarm(answer, "NOSPACE")) return;
  answer.add_warnings(
      "etcd has the alarm NOSPACE: 'etcdctl compact', then 'etcdctl defrag' for each member, then "
      "'etcdctl alarm disarm'");
}

void AddEtcdWarnings(MetadataStatusAnswer& answer) {
  for (const Member& member : answer.etcd()) {
    const std::string which = absl::StrCat("etcd at ", member.address());
    if (!member.answers()) {
      answer.add_warnings(absl::StrCat(which, " does not answer: start it, or check its log"));
    }
    if (IsEtcd35Before(member, 6)) {
      answer.add_warnings(
          absl::StrCat(which, " is ", member.version(),
                       ", whose members can diverge after a crash: update it to 3.5.6 or later"));
    }
  }
  if (HasAlarm(answer, "CORRUPT")) {
    answer.add_warnings(
        "etcd has the alarm CORRUPT: remove the member that its log names, and add it again, "
        "empty");
  }
}

}  // namespace

void AddFaultTolerance(MetadataStatusAnswer& answer) {
  const std::string why = WhyNothingChanges(answer);
  answer.set_stands_still(!why.empty());
  const int64_t majority = health::QuorumOf(answer);
  answer.set_outlook(why.empty()
                         ? WhatMayBeLost(std::ranges::count_if(answer.daemons(), CanTakeOver) - 1,
                                         std::ranges::count_if(answer.etcd(), Votes) - majority)
                         : "nothing can be changed now: " + why);
  AddDaemonWarnings(answer);
  AddEtcdWarnings(answer);
  AddSpaceWarnings(answer);
}

// These versions do not store all changes of membership where 3.6 reads them, and our members all
// join as learners and are promoted.
std::string EtcdUpgradeNote(const MetadataStatusAnswer& answer) {
  if (!answer.etcd_is_own()) return "";
  for (const Member& member : answer.etcd()) {
    if (!IsEtcd35Before(member, 26)) continue;
    return absl::StrCat(
        "etcd ", member.version(),
        " cannot be upgraded directly to 3.6: update all members to 3.5.26 or a later 3.5 first");
  }
  return "";
}

}  // namespace storpool::embed
