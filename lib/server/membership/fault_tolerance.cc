#include "lib/server/membership/fault_tolerance.h"

#include <algorithm>
#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "absl/strings/strip.h"
#include "lib/base/size.h"

namespace storpool::embed {
namespace {

using Daemon = MetadataStatusAnswer::Daemon;
using Member = MetadataStatusAnswer::EtcdMember;

constexpr uint64_t kFarBehindCommands = 1000;

bool CanTakeOver(const Daemon& daemon) {
  return daemon.runs() && daemon.commands_behind() < kFarBehindCommands;
}

bool Votes(const Member& member) { return member.answers() && !member.lacks_majority(); }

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
    } else if (!CanTakeOver(daemon)) {
      answer.add_warnings(
          absl::StrCat(which, " is ", daemon.commands_behind(), " commands behind: check its log"));
    }
  }
  if (std::ranges::count_if(answer.daemons(), &Daemon::runs) < 2) {
    answer.add_warnings(
        "the metadata log is not trimmed and fills etcd while fewer than two daemons run: start "
        "another daemon, or add one ('metadata add')");
  }
}

// Members of 3.5.0 to 3.5.5 can differ after a crash, and nobody notices.
bool CanDiverge(const std::string& version) {
  absl::string_view patch = version;
  int number = 0;
  return absl::ConsumePrefix(&patch, "3.5.") &&
         absl::SimpleAtoi(patch.substr(0, patch.find_first_not_of("0123456789")), &number) &&
         number <= 5;
}

void AddEtcdWarnings(MetadataStatusAnswer& answer) {
  for (const Member& member : answer.etcd()) {
    const std::string which = absl::StrCat("etcd at ", member.address());
    if (!member.answers()) {
      answer.add_warnings(absl::StrCat(which, " does not answer: start it, or check its log"));
    }
    if (CanDiverge(member.version())) {
      answer.add_warnings(
          absl::StrCat(which, " is ", member.version(),
                       ", whose members can diverge after a crash: update it to 3.5.6 or later"));
    }
    if (member.database_bytes() > member.quota_bytes() / 2) {
      answer.add_warnings(absl::StrCat(which, " has filled ", FormatSize(member.database_bytes()),
                                       " of ", FormatSize(member.quota_bytes()),
                                       ": 'etcdctl compact' and 'etcdctl defrag' free space"));
    }
  }
  if (HasAlarm(answer, "NOSPACE")) {
    answer.add_warnings(
        "etcd has the alarm NOSPACE: 'etcdctl compact', then 'etcdctl defrag' for each member, "
        "then "
        "'etcdctl alarm disarm'");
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
  const int64_t majority = answer.etcd_size() / 2 + 1;
  answer.set_outlook(why.empty()
                         ? WhatMayBeLost(std::ranges::count_if(answer.daemons(), CanTakeOver) - 1,
                                         std::ranges::count_if(answer.etcd(), Votes) - majority)
                         : "nothing can be changed now: " + why);
  AddDaemonWarnings(answer);
  AddEtcdWarnings(answer);
}

}  // namespace storpool::embed
