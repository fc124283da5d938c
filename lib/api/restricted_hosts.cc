// Commands that admit and revoke restricted hosts.
#include "lib/metadata/state/access/restricted_hosts.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/admin.h"
#include "lib/api/join_support.h"
#include "lib/api/join_token.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/security.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

struct RevocationProgress {
  size_t volumes = 0;             // that are still attached
  std::set<uint32_t> nodes_up;    // that have not confirmed
  std::set<uint32_t> nodes_down;  // likewise

  // One of those may only be paused, and still have a write of the host to carry out.
  bool has_chain_on_node_down = false;

  bool is_done() const { return volumes == 0 && nodes_up.empty() && !has_chain_on_node_down; }
  bool waits_for_nodes_down() const { return has_chain_on_node_down && nodes_up.empty(); }
  std::string Obstacle() const {
    if (waits_for_nodes_down()) {
      return absl::StrCat("some chains cannot go on without the nodes that are down (",
                          absl::StrJoin(nodes_down, ", "), "); start those");
    }
    return nodes_up.empty()
               ? absl::StrCat(volumes, " of its volumes are not fenced yet")
               : absl::StrCat("these nodes have not confirmed: ", absl::StrJoin(nodes_up, ", "));
  }
};

RevocationProgress ProgressOfRevocation(const metadata::Leader& leader, uint32_t client,
                                        uint64_t min_serial) {
  const metadata::State& state = leader.state();
  RevocationProgress progress;
  progress.volumes = metadata::AttachedVolumes(state, client).size();
  for (const auto& [id, record] : state.disks()) {
    const Disk& disk = record.disk();
    if (leader.restricted_hosts().HasKept(disk.id(), min_serial)) continue;
    if (disk.state() == Disk::UP) {
      progress.nodes_up.insert(disk.node());
    } else if (const Node* node = state.FindNode(disk.node()); node != nullptr && !node->up()) {
      progress.nodes_down.insert(disk.node());
    }
  }
  const auto is_down = [&](const ChainMember& member) {
    const metadata::DiskRecord* disk = state.FindDisk(member.disk());
    return member.role() == CHAIN_ROLE_SERVING && disk != nullptr &&
           progress.nodes_down.contains(disk->disk().node());
  };
  const auto is_unsettled = [&](const auto& chain) {
    const ChainConfig& named = chain.second.config().named();
    return !named.opened() || std::ranges::any_of(named.members(), is_down);
  };
  progress.has_chain_on_node_down =
      !progress.nodes_down.empty() && std::ranges::any_of(state.chains(), is_unsettled);
  return progress;
}

RestrictedJoinAnswer DescribeRestrictedHost(const metadata::Leader& leader, const Host& host) {
  RestrictedJoinAnswer answer;
  answer.set_cluster(leader.state().cluster().uuid());
  answer.set_cluster_name(leader.state().cluster().name());
  answer.set_name(host.name());
  answer.set_client(host.restriction().client());
  const metadata::PeerFacts& client = leader.live().client(answer.client());
  answer.set_client_is_up(client.up);
  return answer;
}

absl::StatusOr<RestrictedJoinAnswer> DescribeHolder(const metadata::Leader& leader,
                                                    const std::string& token_digest) {
  const Host* host = metadata::RestrictedHostOfToken(leader.state(), token_digest);
  if (host != nullptr && !metadata::IsRevoked(leader.state(), *host)) {
    RestrictedJoinAnswer answer = DescribeRestrictedHost(leader, *host);
    if (!leader.live().client(answer.client()).is_restricted) answer.clear_client_is_up();
    return answer;
  }
  return metadata::ObjectDoesNotExist(
      host != nullptr ? absl::StrCat("host ", host->name(), " is revoked")
                      : std::string("this host was removed, or its token has been replaced"));
}

}  // namespace

absl::StatusOr<JoinTokenRedeemRequest::Restriction> Admin::RestrictionOf(
    const JoinTokenCreateRequest& request) const {
  SP_RETURN_IF_ERROR(metadata::CheckHasLevel(state(), model::kRestrictedHostsLevel));
  SP_RETURN_IF_ERROR(metadata::CheckLockedFor(state(), "a restricted host"));
  const std::string& project = request.project();
  if (!project.empty() && metadata::FindProject(state(), project) == nullptr) {
    return metadata::NoProject(project);
  }
  JoinTokenRedeemRequest::Restriction restriction;
  restriction.set_project(project);
  if (!project.empty()) restriction.set_project_id(metadata::FindProject(state(), project)->id());
  restriction.set_host(request.host());
  restriction.set_issued_version(state().version());
  if (request.host().empty()) return restriction;
  if (!project.empty()) return metadata::InvalidParam("a host keeps its project in a rekey");
  SP_ASSIGN_OR_RETURN(const HostInfo info, InfoOfHost(request.host()));
  if (info.metadata() != HostInfo::METADATA_NONE) {
    return metadata::InvalidParam(absl::StrCat("host ", request.host(), " cannot be restricted: ",
                                               "its metadata daemon needs the cluster secret"));
  }
  SP_RETURN_IF_ERROR(metadata::ClientToRestrict(state(), request.host()).status());
  return restriction;
}

void Admin::Call(const RestrictedJoinRequest& request, Done<RestrictedJoinAnswer> done) {
  if (const metadata::Visitor* visitor = done.caller().visitor();
      visitor != nullptr && visitor->key() == metadata::Visitor::HOST && !request.has_claim()) {
    return done(DescribeHolder(leader_, visitor->token_digest()));
  }
  if (absl::Status valid = CheckClaim(request.claim(), /*is_restricted=*/true); !valid.ok()) {
    return done(valid);
  }
  // A daemon that has no record of its host yet still has that name.
  if (request.claim().restriction().host().empty() &&
      metadata::RestrictedHostOfToken(state(), request.token_digest()) == nullptr &&
      InfoOfHost(request.name()).value_or(HostInfo()).metadata() != HostInfo::METADATA_NONE) {
    return done(
        remedy::Advise(metadata::ObjectExists({kinds::kHost, request.name()},
                                              "the cluster has a host named " + request.name()),
                       remedy::Option("{}", {"hostname", "NAME"})));
  }
  auto answer = [this, request](Done<RestrictedJoinAnswer>& to) {
    const absl::StatusOr<Host> host = metadata::PlanRestrictedJoin(state(), request);
    host.ok() ? to(DescribeRestrictedHost(leader_, *host)) : to(host.status());
  };
  if (request.dry_run() || !metadata::PlanRestrictedJoin(state(), request).ok()) {
    return answer(done);
  }
  metadata::Command command;
  RestrictedJoinRequest& join = *command.mutable_change_restriction()->mutable_join() = request;
  join.mutable_claim()->clear_signature();
  const metadata::Caller caller = done.caller().WithRequestId("");  // The token's digest is its ID.
  auto report = [answer,
                 done = std::move(done)](const absl::StatusOr<ChangeAnswer>& changed) mutable {
    changed.ok() ? answer(done) : done(changed.status());
  };
  Change(std::move(command), {std::move(report), caller});
}

void Admin::Call(const HostRevokeRequest& request, Done<HostRevokeAnswer> done) {
  const absl::StatusOr<HostInfo> info = InfoOfHost(request.name());
  if (!info.ok()) return done(info.status());
  metadata::Command command;
  command.mutable_change_restriction()->set_revoke(request.name());
  const metadata::Caller caller = done.caller();
  auto wait = [this, name = request.name(), client = info->host().restriction().client(),
               done = std::move(done)](const absl::StatusOr<ChangeAnswer>& changed) mutable {
    if (!changed.ok()) return done(changed.status());
    const auto progress = [this, client, min_serial = metadata::MinSerialOf(state(), client)] {
      return ProgressOfRevocation(leader_, client, min_serial);
    };
    metadata::Caller waiting = done.caller();
    auto report = [this, name, progress, done = std::move(done)](const absl::Status&) mutable {
      const RevocationProgress now = progress();
      if (!now.is_done()) {
        remedy::Steps steps = {remedy::Do::WAIT};
        if (now.waits_for_nodes_down()) {
          for (const uint32_t id : now.nodes_down)
            steps.push_back(
                remedy::Step(remedy::Do::RESTART, {remedy::kNode}).At(absl::StrCat("node ", id)));
        }
        return done(remedy::Advise(
            metadata::BusyForNow("host " + name + " may still be able to write: " + now.Obstacle()),
            "the revocation goes on, and this command shows when it is done", steps));
      }
      HostRevokeAnswer answer;
      answer.mutable_unconfirmed_nodes()->Add(now.nodes_down.begin(), now.nodes_down.end());
      answer.set_generation(generation());
      done(std::move(answer));
    };
    leader_.WaitUntil([progress](const auto&, const auto&) { return progress().is_done(); },
                      kAnswerTime, std::move(report), std::move(waiting));
  };
  Change(std::move(command), {std::move(wait), caller});
}

}  // namespace storpool::api
