// Commands for hosts that join: tokens, ids, and the metadata role.
#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/admin.h"
#include "lib/api/join_support.h"
#include "lib/api/join_token.h"
#include "lib/base/check.h"
#include "lib/health/damage.h"
#include "lib/health/disk_health.h"
#include "lib/health/findings.h"
#include "lib/health/metadata_health.h"
#include "lib/health/metadata_roles.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/access/security.h"
#include "lib/metadata/state/cluster/automatic_policy.h"
#include "lib/metadata/state/cluster/enrollment.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/command_level.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"
#include "lib/remedy/remedy.h"

namespace storpool::api {
namespace {

constexpr uint64_t kJoinTokenSeconds = 3600;
constexpr uint64_t kJoinTokenSecondsMax = 7 * 24 * 3600;
constexpr int kProbedPortsMax = 8;
constexpr Duration kInvitationTime = Duration::Seconds(60);

absl::StatusOr<JoinSupport::Credentials> CredentialsForJoin(JoinSupport* support,
                                                            const metadata::State& state) {
  if (support == nullptr) return absl::UnimplementedError("no host can join this metadata server");
  if (state.cluster_level() >= model::kHostsLevel) {
    SP_RETURN_IF_ERROR(metadata::CheckNotRotating(state.records()));
    absl::StatusOr<JoinSupport::Credentials> loaded = support->LoadCredentials();
    if (!absl::IsFailedPrecondition(loaded.status())) return loaded;
    return metadata::Busy(std::string(loaded.status().message()));
  }
  return metadata::Busy(absl::StrCat("joining with a token needs feature level ",
                                     model::kHostsLevel, "; see 'storpoolctl help upgrade'"));
}

// The member of a daemon that has just joined is not known to vote for some seconds.
bool WillRetireOne(const metadata::Leader& leader, MetadataStatusAnswer status) {
  if (!std::ranges::all_of(status.daemons(), &MetadataStatusAnswer::Daemon::runs)) return false;
  for (MetadataStatusAnswer::EtcdMember& member : *status.mutable_etcd()) {
    member.set_answers(true);
    member.set_lacks_majority(false);
  }
  return !health::HostToRetire({leader, status}).empty();
}

// `planned` is the record of the host that takes its place.
absl::Status CheckIsLost(const metadata::Leader& leader, const HostInfo& lost, const Host& planned,
                         bool force) {
  const metadata::State& state = leader.state();
  const std::string& name = lost.host().name();
  const auto is_up = [&state](uint32_t node) { return state.FindNode(node)->up(); };
  if (lost.status() != HostInfo::DOWN || std::ranges::any_of(lost.nodes(), is_up)) {
    return remedy::Advise(
        metadata::Busy("host " + name + " still answers"),
        "switch it off, and wait until 'host list' shows it as down; or join under another name "
        "without 'replace', and then run '{command}'",
        {{"storpoolctl host $0 remove", name}});
  }
  const std::set<uint32_t> kept(planned.enrollment().disks().begin(),
                                planned.enrollment().disks().end());
  std::vector<uint32_t> needed;
  for (const uint32_t disk : lost.disks()) {
    const bool is_needed = health::MayBeNeeded(disk, state, kept) ||
                           !health::CheckIsNotLastGoodCopy(disk, leader).ok();
    if (is_needed && !kept.contains(disk)) needed.push_back(disk);
  }
  if (needed.empty() || force) return absl::OkStatus();
  const absl::Status refusal = remedy::Advise(
      metadata::Busy(absl::StrCat("some data has no current copy that is up, and may need ",
                                  needed.size() == 1 ? "disk " : "disks ",
                                  absl::StrJoin(needed, ", "), " of host ", name)),
      remedy::Make("name those drives among this host's disks, or bring back the other copies",
                   {{remedy::Do::SET_OPTION, {"disks"}}}));
  return remedy::Advise(
      refusal, "'{command}' names the volumes; {} to give that data up",
      {{"storpoolctl whatIf host $0", name}, {remedy::Do::SET_OPTION, {"force"}}});
}

}  // namespace

void Admin::Call(const JoinTokenCreateRequest& request, Done<JoinTokenCreateAnswer> done) {
  const auto credentials = CredentialsForJoin(self_.join_support, state());
  if (!credentials.ok()) return done(credentials.status());
  const uint64_t seconds = request.lifetime_seconds();
  if (seconds > kJoinTokenSecondsMax) {
    return done(metadata::InvalidParam("a join token can be valid for 7 days at most"));
  }
  JoinTokenCreateAnswer answer;
  answer.set_expires_seconds(clock_.WallSeconds() +
                             static_cast<int64_t>(seconds == 0 ? kJoinTokenSeconds : seconds));
  JoinToken token;
  token.add_addresses(self_.address);
  const MetadataStatusAnswer status = StatusOfMetadata();
  for (const MetadataStatusAnswer::Daemon& daemon : status.daemons()) {
    if (daemon.address() != self_.address) token.add_addresses(daemon.address());
  }
  token.set_authority_key(credentials->authority_key);
  const bool is_restricted =
      request.restricted() || !request.project().empty() || !request.host().empty();
  const auto restriction =
      is_restricted ? RestrictionOf(request) : JoinTokenRedeemRequest::Restriction();
  if (!restriction.ok()) return done(restriction.status());
  *token.mutable_claim() = SignJoinClaim(credentials->signing_key, answer.expires_seconds(),
                                         is_restricted ? &*restriction : nullptr);
  answer.set_token(FormatJoinToken(token));
  done(std::move(answer));
}

absl::Status Admin::CheckClaim(const JoinTokenRedeemRequest& claim, bool is_restricted) const {
  const auto credentials = CredentialsForJoin(self_.join_support, state());
  if (!credentials.ok()) return credentials.status();
  if (claim.has_restriction() != is_restricted) {
    return absl::UnauthenticatedError(absl::StrCat(
        "this join token is ", is_restricted ? "not " : "", "for restricted hosts; get another ",
        "with 'storpoolctl cluster token", is_restricted ? " restricted'" : "'"));
  }
  return CheckJoinClaim(credentials->signing_key, claim, clock_.WallSeconds());
}

void Admin::Call(const JoinTokenRedeemRequest& request, Done<JoinTokenRedeemAnswer> done) {
  if (absl::Status valid = CheckClaim(request, /*is_restricted=*/false); !valid.ok()) {
    return done(valid);
  }
  const auto credentials = CredentialsForJoin(self_.join_support, state());
  if (!credentials.ok()) return done(credentials.status());
  JoinTokenRedeemAnswer answer;
  answer.set_cluster_file(credentials->cluster_file);
  done(std::move(answer));
}

void Admin::Call(const HostEnrollRequest& request, Done<HostEnrollAnswer> done) {
  metadata::Command command;
  *command.mutable_enroll_host() = request;
  // A dry run never reaches the log, which would refuse it.
  const absl::Status known = metadata::CheckHasLevel(state().records(), metadata::LevelOf(command));
  if (!known.ok()) return done(known);
  const absl::StatusOr<Host> planned = metadata::PlanEnrollment(state().records(), request);
  if (!planned.ok()) return done(planned.status());
  if (metadata::ReplacedHost(state().records(), request) != nullptr) {
    const absl::StatusOr<HostInfo> lost = InfoOfHost(request.replaces());
    const absl::Status checked =
        lost.ok() ? CheckIsLost(leader_, *lost, *planned, request.force()) : lost.status();
    if (!checked.ok()) return done(checked);
  }
  if (request.ports_size() > (request.dry_run() && self_.join_support ? kProbedPortsMax : 0)) {
    return done(metadata::InvalidParam(
        absl::StrCat("only a dry run checks ports, and at most ", kProbedPortsMax)));
  }
  if (request.witness() && !StatusOfMetadata().etcd_is_own()) {
    return done(remedy::Advise(
        metadata::InvalidParam(
            "a witness votes in the etcd that the metadata daemons run, and these run none"),
        remedy::Make("with a single daemon, stop it and run 'storpoolctl metadata share' first",
                     health::WhileStopped({"storpoolctl metadata share FOLDER"}),
                     "metadata daemon " + self_.address)));
  }
  if (request.moves() && !request.dry_run()) {
    return done(metadata::InvalidParam("HostUpdate records a new address"));
  }
  HostEnrollAnswer answer;
  if (!request.dry_run()) {
    const metadata::Caller caller = done.caller();
    auto report = [this, answer, name = request.name(),
                   done = std::move(done)](const absl::StatusOr<ChangeAnswer>& changed) mutable {
      if (!changed.ok()) return done(changed.status());
      const Host* host = metadata::FindHost(state().records(), name);
      if (host == nullptr) return done(metadata::BusyForNow("the host was forgotten meanwhile"));
      *answer.mutable_enrollment() = host->enrollment();
      done(std::move(answer));
    };
    return Change(std::move(command), {std::move(report), caller});
  }
  *answer.mutable_enrollment() = planned->enrollment();
  if (request.ports().empty()) return done(std::move(answer));
  const std::string host = request.address().substr(0, request.address().rfind(':'));
  std::vector<std::string> addresses;
  for (const uint32_t port : request.ports()) addresses.push_back(absl::StrCat(host, ":", port));
  auto probed = [answer, from = self_.address,
                 done = std::move(done)](const std::vector<std::string>& unreachable) mutable {
    if (unreachable.empty()) return done(std::move(answer));
    done(metadata::Busy(absl::StrCat(
        "the metadata leader at ", from, " cannot connect to ", absl::StrJoin(unreachable, ", "),
        "; allow these TCP ports in the firewall, or choose another 'address IP'")));
  };
  self_.join_support->Probe(std::move(addresses), std::move(probed));
}

health::Findings Admin::OfStandbys(const MetadataStatusAnswer& status) const {
  health::Findings findings;
  const std::set<std::string> hosts = health::MetadataCandidates({leader_, status}).all;
  if (!status.etcd_is_own() || hosts.empty()) return findings;
  health::FindingDraft draft = findings.Add(
      Finding::WARNING, "metadata-standby", "metadata",
      absl::StrCat("metadata waits for a further daemon from ", absl::StrJoin(hosts, " or ")));
  draft
      .Because(
          "fewer than three daemons run, or in too few sites, and these hosts can take up the role")
      .Until("three daemons vote, which normally takes seconds")
      .Remedy("wait", {remedy::Do::WAIT, "storpoolctl metadata status"});
  // Installed hosts have their directories in the same place.
  const bool is_installed = self_.runner.kind() == Runner::SYSTEMD && !status.folder().empty();
  const remedy::Steps move_aside = health::WhileStopped(
      {is_installed ? remedy::Step("mv -T --backup=numbered $0 $0.former", status.folder())
                    : "mv -T --backup=numbered METADATA_FOLDER METADATA_FOLDER.former"});
  for (const std::string& host : hosts) {
    draft
        .Remedy(
            "start its metadata daemon; if that does not join, see {}",
            {{remedy::Do::START, {remedy::kMetadata}}, {remedy::Do::READ_LOG, {remedy::kMetadata}}},
            "host " + host)
        .Remedy("if that daemon was removed, or missed a restore, move its directory aside",
                move_aside, "host " + host);
  }
  return findings;
}

// etcd admits one member at a time, so an invitation lasts until its host has a vote.
void Admin::Call(const StandbyStatusRequest& request, Done<StandbyStatusAnswer> done) {
  const MetadataStatusAnswer status = StatusOfMetadata();
  StandbyStatusAnswer answer;
  answer.set_placing(metadata::NextPolicyStep(state().records()).has_value());
  if (!status.etcd_is_own() || leader_.history_guard().given_up_for()) {
    return done(std::move(answer));
  }
  const auto [candidates, preferred] = health::MetadataCandidates({leader_, status});
  const auto learns = [](const auto& member) { return member.learner(); };
  const bool is_joining =
      status.etcd_size() != status.daemons_size() || std::ranges::any_of(status.etcd(), learns);
  const bool is_reserved = candidates.contains(invited_host_) && clock_.Now() < invited_until_;
  if (!is_joining && !is_reserved && candidates.contains(request.host())) {
    // Any host will do once a preferred one has let its invitation lapse.
    const bool will_do = preferred.contains(request.host()) || preferred.contains(invited_host_);
    invited_host_ = will_do ? request.host() : *preferred.begin();
    invited_until_ = clock_.Now() + kInvitationTime;
  }
  const std::string retiring =
      is_joining || !candidates.empty() ? "" : health::HostToRetire({leader_, status});
  answer.set_retires(!retiring.empty() && request.host() == retiring);
  answer.set_growing(is_joining || !candidates.empty() || !retiring.empty() ||
                     WillRetireOne(leader_, status));
  answer.set_invited(!is_joining && request.host() == invited_host_ &&
                     candidates.contains(invited_host_));
  done(std::move(answer));
}

}  // namespace storpool::api
