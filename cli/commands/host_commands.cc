// host list, rack, site, remove, cancelRemove, forget; site list; cluster shutdown.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/json/health.h"
#include "lib/json/hosts.h"
#include "lib/rpc/channel.h"

namespace storpool::cli {
namespace {

// One poll a second. Metadata may be unreachable while its leader is being removed.
constexpr int kBlockedPollsMax = 30;
constexpr int kExitPollsMax = 30;
constexpr int64_t kShutdownSeconds = 180;

std::string ProgressOfRemoval(const HostRemoval& removal) {
  std::string text = "forgetting its disks and daemons";
  if (removal.step() == HostRemoval::HAND_OVER) text = "handing over the metadata role";
  if (removal.step() == HostRemoval::DRAIN) {
    text = absl::StrCat("draining: ", removal.chains_left(), " chains, ",
                        FormatSize(removal.bytes_left()), " left");
  }
  if (!removal.waits_for().empty()) text += "; waiting for " + removal.waits_for();
  for (const std::string& obstacle : removal.obstacles()) text += "; " + obstacle;
  return text;
}

// Only disks that are up report their space.
template <class Info>
Cell SpaceCell(const Info& info, uint64_t bytes) {
  return info.usable_bytes() == 0 ? Cell("-", "0") : SizeCell(bytes);
}

absl::StatusOr<Output> ListHosts(Session& session, const Arguments&) {
  const absl::StatusOr<HostListAnswer> answer = session.admin.Call(HostListRequest());
  if (!answer.ok()) return answer.status();
  constexpr Table::Shown kIfAny = Table::Shown::kIfAny;
  Table table({{"host"},
               {"status"},
               {.title = "site", .may_break = true, .shown = kIfAny},
               {.title = "rack", .may_break = true},
               {.title = "address", .may_break = true, .spare = 2},
               {"metadata"},
               {.title = "nodes", .may_break = true, .spare = 3},
               {.title = "clients", .may_break = true, .spare = 4},
               {"disks up", Table::Align::kRight},
               {"size", Table::Align::kRight},
               {.title = "used", .align = Table::Align::kRight, .spare = 1},
               {.title = "restricted", .shown = kIfAny},
               {.title = "project", .shown = kIfAny}});
  Output output{.data = json::Json::array(), .generation = answer->generation()};
  for (const HostInfo& info : answer->hosts()) {
    const std::string& name = info.host().name();
    output.data.push_back(json::JsonOf(info));
    table.AddRow({name, json::StatusWordOf(info), info.host().site(),
                  absl::StrJoin(info.racks(), " "), absl::StrJoin(info.addresses(), " "),
                  json::MetadataRoleOf(info), absl::StrJoin(info.nodes(), " "),
                  absl::StrJoin(info.clients(), " "),
                  absl::StrCat(info.disks_up(), "/", info.disks_size()),
                  SpaceCell(info, info.usable_bytes()), SpaceCell(info, info.stored_bytes()),
                  info.host().has_restriction() ? "yes" : "", info.host().project()});
    if (info.has_removal())
      absl::StrAppend(&output.text, "host ", name, ": ", ProgressOfRemoval(info.removal()), "\n");
  }
  output.table = std::move(table);
  return output;
}

absl::StatusOr<Output> SetRack(Session& session, const Arguments& arguments) {
  HostUpdateRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_rack(arguments.Text("RACK") == "-" ? "" : arguments.Text("RACK"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> SetSite(Session& session, const Arguments& arguments) {
  HostUpdateRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_site(arguments.Text("SITE") == "-" ? "" : arguments.Text("SITE"));
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> ListSites(Session& session, const Arguments&) {
  SP_ASSIGN_OR_RETURN(const StatusAnswer status, session.admin.Call(StatusRequest()));
  if (!status.has_capacity()) SP_RETURN_IF_ERROR(CheckSeesCluster(session));
  Table table({{"site"},
               {"status"},
               {.title = "hosts", .may_break = true},
               {"metadata", Table::Align::kRight},
               {"size", Table::Align::kRight},
               {"used", Table::Align::kRight}});
  Output output{.data = json::Json::array(), .generation = status.generation()};
  for (const SiteInfo& site : status.capacity().sites()) {
    output.data.push_back(json::JsonOf(site));
    table.AddRow({site.name(), output.data.back()["status"].get<std::string>(),
                  absl::StrJoin(site.hosts(), " "), absl::StrCat(site.metadata_daemons()),
                  SpaceCell(site, site.usable_bytes()), SpaceCell(site, site.stored_bytes())});
  }
  output.table = std::move(table);
  if (output.data.empty() && status.has_capacity()) {
    output.text =
        "No host has a site. Set one with 'host NAME site SITE', or add a witness to two hosts; "
        "see 'help sites'.\n";
  }
  return output;
}

absl::StatusOr<HostInfo> AskForHost(Session& session, const std::string& name) {
  HostListRequest request;
  request.set_name(name);
  const absl::StatusOr<HostListAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  if (name.empty() || answer->hosts().empty()) return UsageError("specify a host of 'host list'");
  return answer->hosts(0);
}

absl::Status FollowRemoval(Session& session, const std::string& name) {
  std::string shown;
  for (int bad_polls = 0;; session.world.sleep(1)) {
    const absl::StatusOr<HostInfo> info = AskForHost(session, name);
    bad_polls = info.ok() && info->removal().obstacles().empty() ? 0 : bad_polls + 1;
    if (!info.ok() && bad_polls < kBlockedPollsMax) continue;
    if (!info.ok()) return info.status();
    if (info->host().state() == Host::REMOVED) return absl::OkStatus();
    if (!info->has_removal()) return BusyError("the removal of host " + name + " was cancelled");
    const std::string progress = ProgressOfRemoval(info->removal());
    if (bad_polls >= kBlockedPollsMax) {
      return BusyError(absl::StrCat("the removal of host ", name, " is blocked while ", progress,
                                    ". It continues by itself once that is resolved"));
    }
    if (std::exchange(shown, progress) != progress) session.world.err << progress << std::endl;
  }
}

absl::StatusOr<Output> RemoveHost(Session& session, const Arguments& arguments) {
  const std::string name = arguments.Text("NAME");
  const absl::StatusOr<HostInfo> info = AskForHost(session, name);
  if (!info.ok()) return info.status();
  const std::string question =
      absl::StrCat("Host ", name, " leaves the cluster with its ", info->nodes_size(), " nodes, ",
                   info->disks_size(), " disks and ", info->clients_size(), " clients.");
  if (info->host().state() == Host::ACTIVE && !Confirmed(session, question)) return Declined();
  HostRemoveRequest request;
  request.set_name(name);
  request.set_force(arguments.Has("force"));
  absl::StatusOr<ChangeAnswer> answer = session.admin.Call(request);
  if (!answer.ok() || arguments.Has("noWait")) return ChangeOutput(answer);
  SP_RETURN_IF_ERROR(FollowRemoval(session, name));
  // Asked again, metadata answers when the end of the removal is in the nodes' copies.
  if (const absl::Status stored = session.admin.Call(request).status(); !stored.ok()) {
    session.world.err << "warning: a metadata restore could still undo the removal; repeat the "
                         "command to check: "
                      << stored.message() << std::endl;
  }
  answer->set_info(
      absl::StrCat("host ", name, " is removed; if it was set up with 'cluster ",
                   "create' or 'cluster join', run 'storpoolctl cluster leave' on it"));
  return ChangeOutput(answer);
}

absl::StatusOr<Output> CancelHostRemoval(Session& session, const Arguments& arguments) {
  HostRemoveRequest request;
  request.set_name(arguments.Text("NAME"));
  request.set_cancel(true);
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> ForgetHost(Session& session, const Arguments& arguments) {
  HostForgetRequest request;
  request.set_name(arguments.Text("NAME"));
  return ChangeOutput(session.admin.Call(request));
}

// Returns those that still listen.
std::vector<std::string> AwaitMetadataExit(World& world, std::vector<std::string> addresses) {
  constexpr Duration kLimit = Duration::Seconds(2);
  for (int polls = 0; polls < kExitPollsMax && !addresses.empty(); ++polls) {
    world.sleep(1);
    std::erase_if(addresses, [&](const std::string& address) {
      const auto channel = world.connect(address, kLimit, rpc::Key());
      return !channel.ok() || !rpc::IsConnected(**channel, kLimit);
    });
  }
  return addresses;
}

absl::StatusOr<Output> ShutDownCluster(Session& session, const Arguments& arguments) {
  const absl::StatusOr<StatusAnswer> status = session.admin.Call(StatusRequest());
  if (!status.ok()) return status.status();
  if (!Confirmed(session, "All daemons of cluster " + status->cluster_name() + " stop."))
    return Declined();
  ClusterShutdownRequest request;
  request.set_cluster_name(status->cluster_name());
  request.set_force(arguments.Has("force"));
  if (session.world.err_is_terminal) session.world.err << "stopping clients, then nodes\n";
  const auto answer = session.admin.Call(request, kShutdownSeconds);
  if (!answer.ok()) return answer.status();
  if (session.world.err_is_terminal) session.world.err << "stopping metadata\n";
  std::vector<std::string> daemons(answer->metadata().begin(), answer->metadata().end());
  if (daemons.size() == 1) daemons = session.options.metadata;  // it may listen at 0.0.0.0
  std::vector<std::string> left(answer->left_running().begin(), answer->left_running().end());
  for (const std::string& address : AwaitMetadataExit(session.world, daemons)) {
    left.push_back("metadata at " + address);
  }
  return Output{
      .data = {{"ok", left.empty()},
               {"clients", answer->clients()},
               {"nodes", answer->nodes()},
               {"metadata", answer->metadata_size()},
               {"leftRunning", left}},
      .generation = answer->generation(),
      .text = left.empty()
                  ? "OK\nthe cluster is shut down; start its daemons in any order\n"
                  : absl::StrCat("the cluster is shut down, but these still run: ",
                                 absl::StrJoin(left, ", "), "; stop them on their hosts\n"),
      .all_well = left.empty(),
      .code_tells = true};
}

Command HostListCommand() {
  return {.pattern = "host list",
          .summary = "List the hosts with their sites, racks, daemons and disks",
          .details = "A host is named by its hostname, or by the setting STORPOOL_HOST.",
          .terms = {{"degraded", "Some of its daemons or disks are down."},
                    {"removed", "Its daemons are refused; see host NAME forget."},
                    {"restricted", "It has no cluster secret, and reaches only its own volumes."},
                    {"revoked", "It is restricted, and refused; see host NAME rekey."},
                    {"size", "The raw space of its disks that are up."},
                    {"witness",
                     "It has no disks, and votes in metadata without leading. An idle witness is "
                     "down, or not needed."}},
          .run = ListHosts};
}

}  // namespace

std::vector<Command> HostCommands() {
  return {
      HostListCommand(),
      {.pattern = "host NAME rack RACK",
       .summary = "Put a host into a rack (failure domain)",
       .values = {{.word = "RACK",
                   .value = "RACK",
                   .help = "Any name; - returns to the fault set in the host's configuration."}},
       .details = "Copies are placed in different racks, and data moves at once. To name several "
                  "racks, turn the relocator off meanwhile.",
       .example = "host host3 rack b",
       .run = SetRack},
      {.pattern = "host NAME site SITE",
       .summary = "Put a host into a site (the failure domain above racks)",
       .values = {{.word = "SITE", .value = "SITE", .help = "Any name; - for none."}},
       .details = "Once every host with data has a site, copies and metadata daemons spread over "
                  "the sites, and data moves. Two sites need a witness; see help sites. A host "
                  "without disks reads from the copies in its site.",
       .example = "host host3 site east",
       .run = SetSite},
      {.pattern = "site list",
       .summary = "List the sites with their hosts and space",
       .details = "Two hosts with a witness are a site each.",
       .terms = {{"down", "Metadata hears none of its hosts."},
                 {"cut off", "It does not reach another site, and serves no volume meanwhile."},
                 {"metadata", "How many metadata daemons it has."},
                 {"size", "The raw space of its disks that are up."}},
       .run = ListSites},
      {.pattern = "host NAME remove",
       .summary = "Drain a host and remove it from the cluster",
       .parameters = {{.word = "force",
                       .kind = Kind::kFlag,
                       .help = "Accept fewer than three metadata daemons, and, in a cluster made "
                               "by cluster create, fewer hosts than copies."},
                      {.word = "noWait",
                       .kind = Kind::kFlag,
                       .help = "Return once the removal has begun; host list shows the progress."}},
       .details = "Moves its data to other hosts, hands over its metadata role, then stops and "
                  "forgets its daemons. Volumes keep all their copies. The host may be down. The "
                  "removal continues if this command is interrupted; repeat it to see the "
                  "progress.",
       .example = "host host1 remove",
       .run = RemoveHost},
      {.pattern = "host NAME cancelRemove",
       .summary = "Keep a host that is being removed",
       .details = "Ends the soft eject of all its disks, so data moves back.",
       .run = CancelHostRemoval},
      {.pattern = "host NAME forget",
       .summary = "Delete the record of a removed or renamed host",
       .details = "Daemons of a removed host may then register again.",
       .run = ForgetHost},
      {.pattern = "cluster shutdown",
       .summary = "Stop all daemons on all hosts, keeping every copy current",
       .parameters = {{.word = "force",
                       .kind = Kind::kFlag,
                       .help = "Also if volumes are being read or written."}},
       .details = "Stop guests and unmount volumes first. Clients stop, then nodes, then metadata; "
                  "the hosts stay on. Attachments return at the next start. Exits with 4 if some "
                  "daemons or programs still run.",
       .run = ShutDownCluster},
  };
}

}  // namespace storpool::cli
