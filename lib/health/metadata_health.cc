#include "lib/health/metadata_health.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/size.h"
#include "lib/remedy/refusal.h"

namespace storpool::health {
namespace {

using remedy::Do;
using Daemon = MetadataStatusAnswer::Daemon;
using Member = MetadataStatusAnswer::EtcdMember;

constexpr uint64_t kStalledAfterMs = 10'000;
constexpr uint64_t kFarBehindCommands = 1000;
constexpr uint64_t kLowSpaceBytes = 1 << 30;
constexpr uint64_t kReservedSpaceBytes = 256 << 20;  // a new log file each for RocksDB and etcd

absl::Status WithRemedyList(absl::StatusCode code, std::string text, const Runner& runner,
                            std::vector<Finding::Remedy> list) {
  remedy::Remedies remedies;
  for (Finding::Remedy& remedy : list) {
    remedy = remedy::RenderedFor(runner, remedy);
    absl::StrAppend(&text, "\n  - ", remedy::Format(remedy, "      "));
    remedy.clear_commands();  // The message has them.
    *remedies.Add() = remedy;
  }
  return remedy::WithRemedies(absl::Status(code, text), remedies);
}

}  // namespace

bool Votes(const Member& member) {
  return member.answers() && !member.lacks_majority() && !member.learner();
}

bool CanTakeOver(const Daemon& daemon) {
  return daemon.runs() && daemon.commands_behind() < kFarBehindCommands;
}

bool HasEtcdAlarm(const MetadataStatusAnswer& status, const std::string& alarm) {
  return std::ranges::any_of(status.etcd(), [&alarm](const Member& member) {
    return std::ranges::count(member.alarms(), alarm) > 0;
  });
}

int64_t QuorumOf(const MetadataStatusAnswer& status) {
  return std::ranges::count(status.etcd(), false, &Member::learner) / 2 + 1;
}

std::string DaemonAt(const Daemon& daemon) {
  return (daemon.witness() ? "the witness's metadata daemon at " : "the metadata daemon at ") +
         daemon.address();
}

Finding::Remedy RemedyForLostDaemon(const Daemon& daemon) {
  if (!daemon.witness()) {
    return remedy::Make("if its host is permanently lost, remove the daemon",
                        {{"storpoolctl metadata remove $0 force", daemon.name()}});
  }
  return remedy::Make(
      "if the witness is permanently lost, remove it, get a token, and join another",
      {{"storpoolctl host $0 remove force", daemon.host()},
       "storpoolctl cluster token",
       "storpoolctl cluster join TOKEN witness"});
}

std::string WhyNoVote(const MetadataStatusAnswer& status, const Daemon& daemon) {
  const auto& members = status.etcd();
  const bool are_known = !members.empty() && std::ranges::count(members, "", &Member::name) == 0;
  if (!status.etcd_is_own() || !are_known ||
      std::ranges::any_of(status.daemons(), &Daemon::restarts_member)) {
    return "";
  }
  const auto member = std::ranges::find(members, daemon.name(), &Member::name);
  if (member != members.end() && Votes(*member)) return "";
  const auto because = [&daemon](const std::string& why) {
    return absl::StrCat(DaemonAt(daemon), " has no vote in etcd: ", why);
  };
  if (!daemon.runs()) return because("it is down");
  if (!daemon.member_error().empty()) return because(daemon.member_error());
  if (member == members.end()) return because("its member has not joined");
  if (!daemon.unreached().empty()) return because("a link to it is broken");
  if (!member->answers()) return because("its member does not answer");
  return because(member->learner() ? "its member is catching up" : "its member reaches no quorum");
}

bool IsStalled(const MetadataStatusAnswer& status) {
  return status.uncommitted_ms() > kStalledAfterMs;
}

void NoteStall(MetadataStatusAnswer& status) {
  if (!IsStalled(status) || status.stands_still()) return;
  status.set_stands_still(true);
  status.set_outlook(
      absl::StrCat("nothing can be changed now: a write to the metadata log has waited for ",
                   FormatSeconds(status.uncommitted_ms() / 1000)));
}

std::vector<Finding::Remedy> RemediesForStall(const MetadataStatusAnswer& status,
                                              const std::string& machine) {
  std::string silent;
  for (const Member& member : status.etcd()) {
    if (!member.answers()) absl::StrAppend(&silent, " ", member.address());
  }
  std::vector remedies = {remedy::Make(
      silent.empty() ? "check the logs, disk latency, free space and network of the metadata hosts"
                     : absl::StrCat("start ", status.etcd_is_own() ? remedy::kMetadata : "etcd",
                                    ", or fix the network, for", silent),
      {Do::REPAIR_HOST, Do::REPAIR_NETWORK})};
  if (status.folder().empty()) return remedies;
  if (status.etcd_is_own()) {
    remedies.push_back(remedy::Make(
        "only if most metadata hosts are lost for good and stay off: continue without them, which "
        "loses any writes that they made alone; this names the volumes, and asks",
        {"storpoolctl cluster continue"}, machine));
  }
  // Only `cluster create` and `cluster join` lead to this runner.
  if (status.etcd_is_own() && status.runner().kind() == Runner::CLUSTER_RUN) return remedies;
  remedies.push_back(remedy::Make(
      absl::StrCat(status.etcd_is_own() ? "on a host that was set up by hand, and " : "",
                   "only if etcd cannot be brought back: make sure that all other metadata daemons "
                   "stay off, and continue from this one alone"),
      WhileStopped(RestoreSteps(status.folder())), machine));
  return remedies;
}

absl::Status ExplainStall(absl::StatusCode code, const std::string& lead,
                          MetadataStatusAnswer status) {
  NoteStall(status);
  std::string text = lead + status.outlook();
  if (!status.log_error().empty()) absl::StrAppend(&text, " (", status.log_error(), ")");
  return WithRemedyList(code, text, status.runner(), RemediesForStall(status, ""));
}

std::vector<Finding::Remedy> RemediesForDivergence(const std::string& address,
                                                   const std::string& folder,
                                                   const std::string& machine) {
  const std::string path = folder.empty() ? "FOLDER" : folder;
  // It is stopped first, because its etcd member may keep the others from having a leader.
  return {remedy::Make("if the other daemons have a quorum, give up what only this one knows, and "
                       "let it join again with an empty directory (by itself, or with 'metadata "
                       "add' on a host that was set up by hand)",
                       {{Do::STOP, {remedy::kMetadata}},
                        "sleep 15",
                        {"storpoolctl metadata remove $0 force", address},
                        {"mv -T --backup=numbered $0 $0.old", path},
                        {Do::START, {remedy::kMetadata}}},
                       machine),
          remedy::Make("or stop all other metadata daemons, and continue from this one alone",
                       WhileStopped(RestoreSteps(path)), machine)};
}

absl::Status ExplainDivergence(const std::string& address, const std::string& why,
                               const MetadataStatusAnswer& status) {
  return WithRemedyList(absl::StatusCode::kUnavailable,
                        absl::StrCat("the metadata daemon at ", address,
                                     " takes no part any more: ", why, "; ", kWhyLogsDiverge),
                        status.runner(), RemediesForDivergence(address, status.folder(), ""));
}

// The shares keep a small file system from counting as full while it is mostly empty.
SpaceLevel SpaceLevelOf(const Daemon& daemon) {
  const uint64_t size = daemon.file_system_bytes(), free = daemon.free_bytes();
  if (free < std::min(kReservedSpaceBytes, size / 20)) return SpaceLevel::kFull;
  return free < std::min(kLowSpaceBytes, size / 5) ? SpaceLevel::kLow : SpaceLevel::kEnough;
}

std::string DescribeSpace(const Daemon& daemon) {
  return absl::StrCat(
      "the file system of the metadata daemon at ", daemon.address(),
      SpaceLevelOf(daemon) == SpaceLevel::kFull ? " is full: " : " is nearly full: ",
      FormatSize(daemon.free_bytes()), " of ", FormatSize(daemon.file_system_bytes()), " free");
}

std::string WhySpaceIsReserved(const MetadataStatusAnswer& status) {
  for (const Daemon& daemon : status.daemons()) {
    if (daemon.leads() && SpaceLevelOf(daemon) == SpaceLevel::kFull) return DescribeSpace(daemon);
  }
  // The quota of an external etcd may be larger than the default that is assumed.
  if (!status.etcd_is_own()) return "";
  for (const Member& member : status.etcd()) {
    if (!Votes(member) || member.used_bytes() <= member.quota_bytes() / 4 * 3) continue;
    return absl::StrCat("etcd is nearly full: ", FormatSize(member.used_bytes()), " of ",
                        FormatSize(member.quota_bytes()), " used");
  }
  return "";
}

remedy::Steps WhileStopped(remedy::Steps steps) {
  steps.insert(steps.begin(), remedy::Step(Do::STOP, {remedy::kMetadata}));
  steps.push_back({Do::START, {remedy::kMetadata}});
  return steps;
}

remedy::Steps RestoreSteps(const std::string& folder) {
  return {{"mv -T --backup=numbered $0 $0.old", folder},
          {"storpoolctl metadata restore $0.old $0", folder},
          {"chown -R --reference=$0.old $0", folder}};
}

void AddWarning(const MetadataWarning& warning, MetadataStatusAnswer& status) {
  status.add_warnings(warning.text);
  Finding& finding = *status.add_findings();
  finding.set_severity(Finding::WARNING);
  finding.set_kind(warning.kind);
  finding.set_subject(warning.subject);
  finding.set_text(warning.text);
  finding.set_cause(warning.cause);
  finding.set_ends(warning.ends);
  *finding.add_remedies() =
      remedy::Make(warning.remedy, warning.steps,
                   warning.daemon.empty() ? "" : "metadata daemon " + warning.daemon);
  finding.mutable_remedies()->Add(warning.other_remedies.begin(), warning.other_remedies.end());
}

void AddShareWarning(const std::string& folder, MetadataStatusAnswer& status) {
  const std::string path = remedy::ShellWord(folder);
  AddWarning(
      {"metadata has only one daemon since its restore: 'metadata share' lets others join",
       "a restored daemon runs alone",
       absl::StrCat("its log is shared again, or you delete ", path, "/was-shared"),
       "share its log, then add two daemons (docs/operations/manual-setup.md)",
       WhileStopped({{"storpoolctl metadata share $0", folder}}), status.daemons(0).address()},
      status);
}

}  // namespace storpool::health
