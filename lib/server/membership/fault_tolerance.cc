#include "lib/server/membership/fault_tolerance.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/size.h"
#include "lib/env/etcd/host_checks.h"
#include "lib/health/metadata_health.h"
#include "lib/health/voting.h"
#include "lib/remedy/remedy.h"

namespace storpool::server {
namespace {

using health::AddWarning;
using health::CanTakeOver;
using health::HasEtcdAlarm;
using remedy::Do;
using Daemon = MetadataStatusAnswer::Daemon;
using Member = MetadataStatusAnswer::EtcdMember;

// The member of a daemon that hangs goes on voting.
bool HasVotingMember(const MetadataStatusAnswer& answer, const Daemon& daemon) {
  const auto member = std::ranges::find(answer.etcd(), daemon.name(), &Member::name);
  return member != answer.etcd().end() && health::Votes(*member);
}

void AddDaemonWarnings(MetadataStatusAnswer& answer, const std::set<std::string>& listening) {
  constexpr char kSeeLog[] = "fix the cause that {} shows";
  const remedy::Step restart(Do::RESTART, {remedy::kMetadata}),
      log(Do::READ_LOG, {remedy::kMetadata});
  std::string down;
  for (const Daemon& daemon : answer.daemons()) {
    const std::string& at = daemon.address();
    const std::string which = health::DaemonAt(daemon);
    if (!daemon.runs()) down = at;
    if (!daemon.runs() && listening.contains(at) && !HasVotingMember(answer, daemon)) {
      AddWarning(
          {.text = which + " is cut off from etcd: check the network, then its log",
           .cause = "its port accepts connections, but it does not write to etcd",
           .ends = "it reaches etcd again",
           .remedy = "fix the network to the etcd ports (firewall, routes, MTU, cables)",
           .steps = {Do::REPAIR_NETWORK},
           .daemon = at,
           .kind = "metadata-link",
           .subject = "metadata daemon " + at,
           .other_remedies = {remedy::Make(kSeeLog, {log, restart}, "metadata daemon " + at)}},
          answer);
    } else if (!daemon.runs()) {
      const std::string removal = daemon.witness()
                                      ? absl::StrCat("host ", daemon.host(), " remove force")
                                      : "metadata remove " + daemon.name();
      AddWarning(
          {absl::StrCat(which, " is down: start it; if it does not come back, '", removal, "'"),
           "its process has exited or hangs, or its host is off or unreachable",
           "it is back, or removed",
           "restart it",
           {restart},
           at},
          answer);
    } else if (const std::string why = health::WhyNoVote(answer, daemon); !why.empty()) {
      if (!daemon.unreached().empty()) continue;  // The broken link has its own warning.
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
                "disks, or two and a third is a witness ('cluster token'); or add two daemons "
                "('metadata add')",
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
  if (own || !HasEtcdAlarm(answer, "NOSPACE")) return;
  AddEtcdWarning(
      "etcd has the alarm NOSPACE: 'etcdctl compact', then 'etcdctl defrag' for each member, then "
      "'etcdctl alarm disarm'",
      answer);
}

void AddEtcdWarnings(MetadataStatusAnswer& answer) {
  for (const Member& member : answer.etcd()) {
    const std::string which = absl::StrCat("etcd at ", member.address());
    const auto daemon = std::ranges::find(answer.daemons(), member.name(), &Daemon::name);
    const bool is_own = answer.etcd_is_own() && daemon != answer.daemons().end();
    const bool is_explained = std::ranges::any_of(answer.daemons(), &Daemon::restarts_member) ||
                              (is_own && health::IsCutFromLeader(answer, *daemon));
    if (!member.answers() && !is_explained) {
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
  if (HasEtcdAlarm(answer, "CORRUPT")) {
    AddEtcdWarning(
        "etcd has the alarm CORRUPT: remove the member that its log names, and add it again, "
        "empty",
        answer);
  }
}

}  // namespace

void AddFaultTolerance(MetadataStatusAnswer& answer, const std::set<std::string>& listening) {
  health::AddOutlook(answer);
  AddDaemonWarnings(answer, listening);
  AddEtcdWarnings(answer);
  if (answer.warnings().empty() && answer.etcd_is_own() && !answer.stands_still() &&
      std::ranges::none_of(answer.daemons(), &Daemon::restarts_member) &&
      std::ranges::count(answer.etcd(), false, &Member::learner) < 3) {
    AddWarning({"metadata has fewer than three votes in etcd: " + answer.outlook(),
                "a third daemon is missing, or is still joining",
                "three daemons vote",
                "unless one is joining, get a token, and join a witness or another host with disks",
                {"storpoolctl cluster token", "storpoolctl cluster join TOKEN witness"}},
               answer);
  }
  AddSpaceWarnings(answer);
}

void AddRoundTripWarning(const std::string& name, Duration round_trip,
                         MetadataStatusAnswer& answer) {
  constexpr int64_t kRoundTripMsMax = 50;
  const auto leader = std::ranges::find_if(answer.daemons(), &Daemon::leads);
  const auto other = std::ranges::find(answer.daemons(), name, &Daemon::name);
  if (round_trip.millis() <= kRoundTripMsMax || leader == answer.daemons().end() ||
      other == answer.daemons().end()) {
    return;
  }
  const std::string ends = health::NameOfDaemon(*leader) + " and " + health::NameOfDaemon(*other);
  AddWarning({.text = absl::StrCat("the network between ", ends, " has a round trip of ",
                                   round_trip.millis(), " ms, above the limit of ", kRoundTripMsMax,
                                   " ms"),
              .cause = "etcd then takes longer to elect a leader, or fails to",
              .ends = "a round trip is within the limit",
              .remedy = "fix the network between them, or use a nearer host; this command tests it",
              .steps = {Do::REPAIR_NETWORK, "storpoolctl doctor"},
              .kind = "link-slow",
              .subject = ends},
             answer);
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
