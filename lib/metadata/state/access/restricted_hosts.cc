#include "lib/metadata/state/access/restricted_hosts.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/digest.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/security.h"
#include "lib/metadata/state/attachments/fences.h"
#include "lib/metadata/state/cluster/enrollment.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

void RaiseMinSerial(Records& r, uint32_t client, uint64_t min_serial, Outcome& out) {
  if (min_serial <= MinSerialOf(r, client)) return;
  Revocation revocation;
  revocation.set_client(client);
  revocation.set_min_serial(min_serial);
  r.revocations.Put(client, std::move(revocation));
  Touch(r, "disks", out);
  BumpGeneration(r, out);
}

// Volumes are attached by the names of clients, too.
bool IsHostNameTaken(const Records& r, const std::string& name) {
  const auto has_it = [&name](const auto& entry) {
    return entry.second.host() == name || entry.second.name() == name;
  };
  return FindHost(r, name) != nullptr || std::ranges::any_of(r.nodes.all(), has_it) ||
         std::ranges::any_of(r.clients.all(), has_it);
}

absl::StatusOr<Host> PlanNewRestrictedHost(const Records& r, const RestrictedJoinRequest& request) {
  const std::string &name = request.name(), &project = request.claim().restriction().project();
  SP_RETURN_IF_ERROR(CheckHostName(name));
  SP_RETURN_IF_ERROR(CheckHostNotRemoved(r, name));
  if (IsHostNameTaken(r, name)) {
    return remedy::Advise(
        ObjectExists({kinds::kHost, name}, "the cluster has a host named " + name),
        "{} or, if this is that host, use the token of '{command}'",
        {{remedy::Do::SET_OPTION, {"hostname", "NAME"}}, {"storpoolctl host $0 rekey", name}});
  }
  const Project* owner = FindProject(r, project);
  if (!project.empty() && owner == nullptr) return NoProject(project);
  if (owner != nullptr && owner->id() != request.claim().restriction().project_id()) {
    return remedy::Advise(
        absl::UnauthenticatedError("this token is of a former project named " + project),
        "get another with '{command}'",
        {{"storpoolctl cluster token restricted project $0", project}});
  }
  SP_RETURN_IF_ERROR(CheckRackName(request.rack()));
  SP_RETURN_IF_ERROR(CheckSiteName(request.site()));
  SP_ASSIGN_OR_RETURN(const uint32_t client, ChooseHostId(r, /*former=*/0, /*has_disks=*/false));
  Host host;
  host.set_name(name);
  host.set_rack(request.rack());
  host.set_site(request.site());
  host.set_project(project);
  host.mutable_restriction()->set_client(client);
  return host;
}

absl::StatusOr<Host> PlanRekey(const Records& r, const JoinTokenRedeemRequest::Restriction& claim) {
  SP_ASSIGN_OR_RETURN(const uint32_t client, ClientToRestrict(r, claim.host()));
  if (MinSerialOf(r, client) > claim.issued_version()) {
    return remedy::Advise(absl::UnauthenticatedError("this token was used, or host " +
                                                     claim.host() + " has been revoked since"),
                          "get another with '{command}'",
                          {{"storpoolctl host $0 rekey", claim.host()}});
  }
  Host host;
  if (const Host* known = FindHost(r, claim.host())) host = *known;
  if (!host.has_restriction() && r.clients.Find(client)->since_version() > claim.issued_version()) {
    return remedy::Advise(
        absl::UnauthenticatedError("this token is of a former host named " + claim.host()),
        "get another with '{command}'", {{"storpoolctl host $0 rekey", claim.host()}});
  }
  host.set_name(claim.host());
  host.mutable_restriction()->set_client(client);
  return host;
}

absl::Status JoinRestricted(Records& r, const RestrictedJoinRequest& request, Outcome& out) {
  SP_ASSIGN_OR_RETURN(Host host, PlanRestrictedJoin(r, request));
  if (RestrictedHostOfToken(r, request.token_digest()) != nullptr) return absl::OkStatus();
  host.mutable_restriction()->set_serial(VersionNow(r));
  PutHost(r, host, out);
  // Also for a new host: its id may have had a holder that a restore has forgotten.
  RaiseMinSerial(r, host.restriction().client(), VersionNow(r), out);
  return absl::OkStatus();
}

absl::Status RevokeHost(Records& r, const std::string& name, Outcome& out) {
  const Host* host = FindHost(r, name);
  if (host == nullptr || !host->has_restriction()) {
    return remedy::Advise(
        InvalidParam(
            "host " + name +
            " is not restricted: it has the cluster secret, so only a rotation ends its access"),
        "begin one with '{command}', and do not give that host the new file",
        {"storpoolctl secret rotate start FILE"});
  }
  // Each time, so that the tokens of an earlier rekey are void.
  RevokeKey(r, *host, out);
  if (r.clients.contains(host->restriction().client())) {
    DetachAllByForce(r, host->restriction().client(), out);
  }
  return absl::OkStatus();
}

// The metadata copy's attachments count only for clients that are known.
void RestoreHost(Records& r, const Host& found, Outcome& out) {
  const Host* known = FindHost(r, found.name());
  Host host = known != nullptr ? *known : found;
  host.set_project(found.project());
  host.clear_restriction();
  if (found.has_restriction()) *host.mutable_restriction() = found.restriction();
  PutHost(r, host, out);
  BumpGeneration(r, out);
  if (!found.has_restriction() || r.clients.contains(found.restriction().client())) return;
  ClientRecord client;
  client.set_id(found.restriction().client());
  client.set_name(found.name());
  client.set_host(found.name());
  client.set_cluster_level_max(r.cluster.level());
  r.clients.Put(client.id(), client);
}

}  // namespace

const Host* RestrictedHostOfClient(const Records& r, uint32_t client) {
  const Host* newest = nullptr;
  auto it = r.restricted_clients.lower_bound({client, 0});
  for (; it != r.restricted_clients.end() && it->first == client; ++it) {
    const Host* host = r.hosts.Find(it->second);  // A restore may bring back a former holder.
    if (newest == nullptr || newest->restriction().serial() < host->restriction().serial()) {
      newest = host;
    }
  }
  return newest;
}

const Host* RestrictedHostOfToken(const Records& r, const std::string& digest) {
  for (const auto& [client, key] : r.restricted_clients) {
    const Host* host = r.hosts.Find(key);
    if (host->restriction().token_digest() == digest) return host;
  }
  return nullptr;
}

uint64_t MinSerialOf(const Records& r, uint32_t client) {
  const Revocation* revocation = r.revocations.Find(client);
  return revocation == nullptr ? 0 : revocation->min_serial();
}

bool IsRevoked(const Records& r, const Host& host) {
  return host.has_restriction() &&
         host.restriction().serial() < MinSerialOf(r, host.restriction().client());
}

absl::Status CheckNotRevoked(const Records& r, uint32_t client) {
  const Host* host = RestrictedHostOfClient(r, client);
  if (host == nullptr || !IsRevoked(r, *host)) return absl::OkStatus();
  return remedy::Advise(InvalidParam("host " + host->name() + " is revoked"),
                        "to admit it again, run '{command}'",
                        {{"storpoolctl host $0 rekey", host->name()}});
}

absl::StatusOr<uint32_t> ClientToRestrict(const Records& r, const std::string& name) {
  SP_RETURN_IF_ERROR(CheckHostNotRemoved(r, name));
  const Host* host = FindHost(r, name);
  if (host != nullptr && host->has_restriction()) return host->restriction().client();
  const auto is_there = [&name](const auto& entry) { return entry.second.host() == name; };
  const auto refuse = [&name](const std::string& why) {
    return InvalidParam(absl::StrCat("host ", name, " cannot be restricted: ", why));
  };
  if (std::ranges::any_of(r.nodes.all(), is_there) ||
      (host != nullptr && (host->witness() || !host->enrollment().disks().empty()))) {
    return refuse("its node or metadata daemon needs the cluster secret");
  }
  std::vector<uint32_t> clients;
  for (const auto& entry : r.clients.all()) {
    if (is_there(entry)) clients.push_back(entry.second.id());
  }
  if (clients.empty()) return refuse("no client has registered from it; see 'host list'");
  if (clients.size() > 1) {
    return refuse(absl::StrCat("it has clients ", absl::StrJoin(clients, ", "),
                               "; stop and forget all but one"));
  }
  if (ControllersOf(IscsiOf(r)).contains(clients.front())) {
    return refuse("an iSCSI controller needs the cluster secret; delete its portals first");
  }
  return clients.front();
}

absl::StatusOr<Host> PlanRestrictedJoin(const Records& r, const RestrictedJoinRequest& request) {
  SP_RETURN_IF_ERROR(CheckNotRestoring(r));
  SP_RETURN_IF_ERROR(CheckLockedFor(r, "a restricted host"));
  if (request.token_digest().size() != sizeof(Digest)) {
    return InvalidParam("the digest of a host token has 32 bytes");
  }
  if (const Host* joined = RestrictedHostOfToken(r, request.token_digest())) {
    SP_RETURN_IF_ERROR(CheckNotRevoked(r, joined->restriction().client()));
    return *joined;
  }
  SP_RETURN_IF_ERROR(CheckNotRotating(r));
  const JoinTokenRedeemRequest::Restriction& claim = request.claim().restriction();
  SP_ASSIGN_OR_RETURN(
      Host host, claim.host().empty() ? PlanNewRestrictedHost(r, request) : PlanRekey(r, claim));
  host.mutable_restriction()->set_token_digest(request.token_digest());
  return host;
}

// A host that is being converted keeps its process until it restarts with the new file.
absl::Status CheckSerial(const Records& r, const ClientJoined& joined, uint32_t id,
                         bool is_new_life) {
  const Host* host = RestrictedHostOfClient(r, id);
  SP_RETURN_IF_ERROR(CheckNotRevoked(r, id));
  if (joined.serial() == (host == nullptr ? 0 : host->restriction().serial())) {
    return absl::OkStatus();
  }
  if (joined.serial() != 0) return Busy("its token has been replaced; restart it");
  if (!is_new_life) return absl::OkStatus();
  return InvalidParam(absl::StrCat("client ", id, " belongs to the restricted host ", host->name(),
                                   "; start it with that host's file, or choose another id"));
}

void RevokeKey(Records& r, const Host& host, Outcome& out) {
  if (host.has_restriction()) RaiseMinSerial(r, host.restriction().client(), VersionNow(r), out);
}

absl::Status Apply(Records& r, const ChangeRestriction& c, Outcome& out) {
  if (c.has_join()) return JoinRestricted(r, c.join(), out);
  if (c.has_revoke()) return RevokeHost(r, c.revoke(), out);
  if (c.has_restored()) RestoreHost(r, c.restored(), out);
  if (c.has_found()) RaiseMinSerial(r, c.found().client(), c.found().min_serial(), out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
