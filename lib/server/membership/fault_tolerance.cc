#include "lib/server/membership/fault_tolerance.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/size.h"
#include "lib/env/etcd/host_checks.h"
#include "lib/health/metadata_health.h"
#include "lib/remedy/remedy.h"

namespace storpool::server {
namespace {

using health::AddWarning;
using health::Votes;
using remedy::Do;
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
  constexpr char kSeeLog[] = "fix the cause that {} shows";
  const remedy::Step restart(Do::RESTART, {remedy::kMetadata}),
      log(Do::READ_LOG, {remedy::kMetadata});
  std::string down;
  for (const Daemon& daemon : answer.daemons()) {
    const std::string& at = daemon.address();
    const std::string which = "the metadata daemon at " + at;
    if (!daemon.runs()) {
      down = at;
      AddWarning({absl::StrCat(which, " is down: start it; if it does not come back, ",
                               "'metadata remove ", daemon.name(), "'"),
                  "its process has exited or hangs, or its host is off or unreachable",
                  "it is back, or removed",
                  "restart it",
                  {restart},
                  at},
                 answer);
    } else if (const std::string why = health::WhyNoVote(answer, daemon); !why.empty()) {
      AddWarning({why, why, "its etcd member votes", kSeeLog, {log, Do::BY_HAND}, at}, answer);
    } else if (!CanTakeOver(daemon)) {
      AddWarning(
          {absl::StrCat(which, " is ", daemon.commands_behind(), " commands behind: check its log"),
           "it does not keep up with the log",
           "it has caught up",
           kSeeLog,
           {log, Do::BY_HAND},
           at},
          answer);
    }
  }
  if (answer.daemons_size() == 1) {
    AddWarning({"metadata has only one daemon: for high availability, join hosts until three have "
                "disks ('cluster token'), or add two daemons ('metadata add')",
                "no other daemon has joined, so none can take over",
                "further daemons have joined",
                "join hosts until three have disks, or two and a third is a witness ('cluster join "
                "TOKEN witness'); this prints the command",
                {"storpoolctl cluster token"}},
               answer);
  } else if (std::ranges::count_if(answer.daemons(), &Daemon::runs) == 1) {
    AddWarning({"the metadata log is not trimmed and fills etcd while fewer than two daemons run: "
                "start another daemon, or add one ('metadata add')",
                "the log is trimmed only as far as two daemons have stored it",
                "a second daemon runs",
                "restart it",
                {restart},
                down},
               answer);
  }
}

// For what its text says all about.
void AddEtcdWarning(const std::string& text, MetadataStatusAnswer& answer) {
  AddWarning({text,
              "etcd reports it",
              "'metadata status' no longer shows it",
              "do what the text says, and check the result",
              {"storpoolctl metadata status"}},
             answer);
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
    AddEtcdWarning(absl::StrCat("etcd at ", member.address(), " has filled ", FormatSize(bytes),
                                " of ", FormatSize(member.quota_bytes()),
                                own ? ": start or remove the metadata daemons that are down"
                                    : ": 'etcdctl compact' and 'etcdctl defrag' free space"),
                   answer);
  }
  if (own || !HasAlarm(answer, "NOSPACE")) return;
  AddEtcdWarning(
      "etcd has the alarm NOSPACE: 'etcdctl compact', then 'etcdctl defrag' for each member, then "
      "'etcdctl alarm disarm'",
      answer);
}

void AddEtcdWarnings(MetadataStatusAnswer& answer) {
  for (const Member& member : answer.etcd()) {
    const std::string which = absl::StrCat("etcd at ", member.address());
    if (!member.answers()) {
      const auto daemon = std::ranges::find(answer.daemons(), member.name(), &Daemon::name);
      const bool is_own = answer.etcd_is_own() && daemon != answer.daemons().end();
      AddWarning({which + " does not answer: start it, or check its log",
                  "it is down, or cut off from the leader",
                  "it answers, or is removed",
                  is_own ? "start the metadata daemon, which runs it" : "start it",
                  {is_own ? remedy::Step(Do::START, {remedy::kMetadata}) : Do::BY_HAND},
                  is_own ? daemon->address() : ""},
                 answer);
    }
    if (IsEtcd35Before(member, 6)) {
      AddEtcdWarning(
          absl::StrCat(which, " is ", member.version(),
                       ", whose members can diverge after a crash: update it to 3.5.6 or later"),
          answer);
    }
  }
  if (HasAlarm(answer, "CORRUPT")) {
    AddEtcdWarning(
        "etcd has the alarm CORRUPT: remove the member that its log names, and add it again, "
        "empty",
        answer);
  }
}

}  // namespace

void AddFaultTolerance(MetadataStatusAnswer& answer) {
  const std::string why = WhyNothingChanges(answer);
  answer.set_stands_still(!why.empty());
  const int64_t spare_votes =
      std::ranges::count_if(answer.etcd(), Votes) - health::QuorumOf(answer);
  answer.set_outlook(
      why.empty()
          ? WhatMayBeLost(std::ranges::count_if(answer.daemons(), CanTakeOver) - 1, spare_votes)
          : "nothing can be changed now: " + why);
  AddDaemonWarnings(answer);
  AddEtcdWarnings(answer);
  if (answer.warnings().empty() && answer.etcd_is_own() && why.empty() && spare_votes < 1) {
    AddWarning({"metadata has fewer than three votes in etcd: " + answer.outlook(),
                "a third daemon is missing, or is still joining",
                "three daemons vote",
                "wait if one is joining; otherwise join another host with disks, or a witness",
                {"storpoolctl metadata status", "storpoolctl cluster token"}},
               answer);
  }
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

}  // namespace storpool::server
