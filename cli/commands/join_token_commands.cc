// cluster token, host NAME rekey, host NAME revoke: which hosts may come in.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "cli/commands/commands.h"
#include "lib/base/assign_or_return.h"

namespace storpool::cli {
namespace {

absl::StatusOr<Output> IssueJoinToken(Session& session, const Arguments& arguments) {
  JoinTokenCreateRequest request;
  request.set_lifetime_seconds(arguments.Number("valid"));
  if (arguments.Has("valid") && request.lifetime_seconds() == 0) {
    return UsageError("a token must be valid for at least a second");
  }
  if (arguments.Has("project") && !arguments.Has("restricted")) {
    return UsageError("only restricted hosts join a project; add 'restricted'");
  }
  request.set_restricted(arguments.Has("restricted") || arguments.Has("NAME"));
  request.set_project(arguments.Text("project"));
  request.set_host(arguments.Text("NAME"));
  SP_ASSIGN_OR_RETURN(const JoinTokenCreateAnswer answer, session.admin.Call(request));
  Output output;
  if (!request.host().empty()) {
    AddJoinCommand(answer, "give host " + request.host() + " a new token", "", output);
    output.text += "Whoever uses it first gets that host's volumes: keep it secret.\n";
  } else if (request.restricted()) {
    AddJoinCommand(answer, "add a restricted host", "", output);
    output.text += "The token admits any number of such hosts: keep it secret.\n";
  } else {
    AddMemberJoinCommands(answer, "", output);
  }
  return output;
}

// Empty also if the cluster does not say: nothing may hold up a revocation.
std::vector<std::string> VolumesOfRestrictedHost(Session& session, const std::string& name) {
  constexpr int64_t kAskSeconds = 3;
  HostListRequest host;
  host.set_name(name);
  const HostListAnswer hosts = session.admin.Call(host, kAskSeconds).value_or(HostListAnswer());
  std::vector<std::string> volumes;
  if (hosts.hosts().empty() || !hosts.hosts(0).host().has_restriction()) return volumes;
  AttachListRequest request;
  request.set_client(hosts.hosts(0).host().restriction().client());
  const AttachListAnswer list =
      session.admin.Call(request, kAskSeconds).value_or(AttachListAnswer());
  for (const Attachment& one : list.attachments()) volumes.push_back(one.volume_name());
  return volumes;
}

absl::StatusOr<Output> RevokeHost(Session& session, const Arguments& arguments) {
  HostRevokeRequest request;
  request.set_name(arguments.Text("NAME"));
  if (!Confirmed(session, "Host " + request.name() + " loses all its volumes at once.")) {
    return Declined();
  }
  const std::vector<std::string> volumes = VolumesOfRestrictedHost(session, request.name());
  const std::string exposed =
      volumes.empty() ? "" : "the host had access to these volumes: " + absl::StrJoin(volumes, " ");
  const absl::StatusOr<HostRevokeAnswer> revoked = session.admin.Call(request);
  // A revocation goes on after an error, so the next attempt may find no attachments.
  if (!revoked.ok() && !exposed.empty()) WarningsTo(session.world)(exposed);
  SP_ASSIGN_OR_RETURN(const HostRevokeAnswer answer, revoked);
  Output output{.data = {{"ok", true},
                         {"detached", volumes},
                         {"unconfirmedNodes", json::ArrayOf(answer.unconfirmed_nodes())}},
                .generation = answer.generation(),
                .text = exposed.empty() ? "OK\n" : "OK\n" + exposed + "\n"};
  if (answer.unconfirmed_nodes().empty()) return output;
  absl::StrAppend(&output.text, "the host cannot write through the nodes that are down (",
                  absl::StrJoin(answer.unconfirmed_nodes(), ", "),
                  "), which learn of the revocation when they return\n");
  return output;
}

Parameter ValidityParameter() {
  return {.word = "valid",
          .value = "TIME",
          .kind = Kind::kDuration,
          .help = "For how long; default: 1h, at most 7d."};
}

}  // namespace

void AddJoinCommand(const JoinTokenCreateAnswer& answer, const std::string& purpose,
                    const std::string& more, Output& output) {
  output.data["token"] = answer.token();
  output.data["tokenExpires"] = answer.expires_seconds();
  absl::StrAppend(
      &output.text, "To ", purpose, ", run this on it before ",
      absl::FormatTime("%Y-%m-%d %H:%M UTC", absl::FromUnixSeconds(answer.expires_seconds()),
                       absl::UTCTimeZone()),
      ":\n  storpoolctl cluster join ", answer.token(), more, "\n");
}

void AddMemberJoinCommands(const JoinTokenCreateAnswer& answer, const std::string& more,
                           Output& output) {
  AddJoinCommand(answer, "add a host", " disks DISK..." + more, output);
  absl::StrAppend(&output.text,
                  "Omit the disks on a host that only uses volumes. With sites, add 'site NAME'.\n",
                  "Two hosts, or two sites, need a witness for failover. On a third host, run:\n",
                  "  storpoolctl cluster join ", answer.token(), " witness\n",
                  "The token gives full access to the cluster: keep it secret.\n");
}

std::vector<Command> JoinTokenCommands() {
  return {
      {.pattern = "cluster token",
       .summary = "Print the command with which other hosts join",
       .parameters = {ValidityParameter(),
                      {.word = "restricted",
                       .kind = Kind::kFlag,
                       .help = "For hosts that only use volumes: they get no cluster secret, and "
                               "reach only what is attached to them. Needs feature level 5."},
                      {.word = "project",
                       .value = "PROJECT",
                       .help = "With restricted: the hosts belong to this project."}},
       .details =
           "Any number of hosts can use the token until it expires, or the secret is rotated.",
       .run = IssueJoinToken},
      {.pattern = "host NAME rekey",
       .summary = "Print the command that restricts a host, or gives a restricted one a new token",
       .parameters = {ValidityParameter()},
       .details = "Nothing changes until that command runs on the host. Its client then restarts, "
                  "and keeps its id and volumes. It also admits a revoked or reinstalled host "
                  "again. If the host had the cluster secret, rotate that afterwards.",
       .run = IssueJoinToken},
      {.pattern = "host NAME revoke",
       .summary = "End a restricted host's access, and detach its volumes by force",
       .details = "Names those volumes. Once it has returned, no write of that host succeeds. The "
                  "host may be down. "
                  "No rotation is needed. Undo it with host NAME rekey.",
       .run = RevokeHost},
  };
}

}  // namespace storpool::cli
