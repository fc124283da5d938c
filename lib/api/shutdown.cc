// cluster shutdown: clients, then nodes, then metadata. Once begun, it does not need its caller.
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

// A daemon that takes longer is left running: the power may be about to fail.
constexpr Duration kStopWithin = Duration::Seconds(60);

absl::Status CheckCanShutDown(metadata::Leader& leader, const MetadataStatusAnswer& daemons) {
  using remedy::Do;
  const auto or_by_hand = [](const absl::Status& refusal) {
    return remedy::Advise(refusal, "stop all clients, then all metadata daemons, then all nodes",
                          {remedy::Step(Do::STOP, {remedy::kClient}).At("every client"),
                           remedy::Step(Do::STOP, {remedy::kMetadata}).At("every metadata daemon"),
                           remedy::Step(Do::STOP, {remedy::kNode}).At("every node")},
                          ", or ");
  };
  if (leader.state().cluster_level() < model::kHostsLevel) {
    return or_by_hand(remedy::Advise(
        metadata::Busy(absl::StrCat("this needs feature level ", model::kHostsLevel)),
        "see '{words}'", {"storpoolctl metadata level"}, ": "));
  }
  if (leader.host_orders().is_shutting_down())
    return metadata::Busy("the cluster is already shutting down");
  if (daemons.daemons().empty())
    return metadata::BusyForNow("this daemon has only just become the leader: try again");
  for (const MetadataStatusAnswer::Daemon& daemon : daemons.daemons()) {
    if (!daemon.runs() || daemon.process() != 0) continue;
    return or_by_hand(
        metadata::Busy(absl::StrCat("the metadata daemon at ", daemon.address(),
                                    " is still starting, or is embedded in a program that ",
                                    "takes no order to stop: try again")));
  }
  return absl::OkStatus();
}

absl::Status CheckIdle(const metadata::Leader& leader, Instant now) {
  for (const auto& [id, rates] : leader.live().activities().Volumes(now)) {
    const Volume* volume = leader.state().FindVolume(id);
    if (volume == nullptr || rates.reads_per_second() + rates.writes_per_second() == 0) continue;
    // The rates of a detached volume linger for some seconds.
    const auto attachment = leader.state().attachments().lower_bound({id, 0});
    if (attachment == leader.state().attachments().end() || attachment->first.first != id) continue;
    return metadata::BusyForNow(absl::StrCat(
        "volume ", leader.state().Shown(*volume).name(),
        " is being read or written: ", "stop all guests ('top' shows the load), or add 'force'"));
  }
  for (const auto& [id, node] : leader.state().nodes()) {
    if (!node.up() || leader.live().node(node.id()).up) continue;
    return metadata::BusyForNow(absl::StrCat(
        "node ", id, " is not connected: wait until it is back or marked down, or add 'force'"));
  }
  return absl::OkStatus();
}

// `then` gets the number of peers that were told to stop.
void StopPeers(metadata::Leader& leader, metadata::PeerKind kind,
               absl::AnyInvocable<void(uint32_t)> then) {
  metadata::HostOrders& orders = leader.host_orders();
  const uint32_t count = orders.StopAll(kind);
  leader.WaitUntil([&orders, kind](const auto&, const auto&) { return orders.HaveStopped(kind); },
                   kStopWithin,
                   [count, then = std::move(then)](const absl::Status&) mutable { then(count); });
}

void StopMetadata(metadata::Leader& leader, const MetadataStatusAnswer& daemons,
                  ClusterShutdownAnswer answer, Done<ClusterShutdownAnswer> done) {
  for (std::string& name : leader.host_orders().ConnectedPeers()) {
    answer.add_left_running(std::move(name));
  }
  metadata::Command command;
  for (const MetadataStatusAnswer::Daemon& daemon : daemons.daemons()) {
    command.mutable_stop_daemons()->add_processes(daemon.process());
    if (daemon.runs()) answer.add_metadata(daemon.address());
  }
  leader.Propose(std::move(command), [&leader, answer = std::move(answer),
                                      done = std::move(done)](const auto& result) mutable {
    if (result.ok()) return done(std::move(answer));
    leader.host_orders().CancelShutdown();
    done(result.status());
  });
}

}  // namespace

void Admin::Call(const ClusterShutdownRequest& request, Done<ClusterShutdownAnswer> done) {
  if (request.cluster_name() != state().cluster().name()) {
    return done(
        metadata::InvalidParam("a shutdown must name this cluster, " + state().cluster().name()));
  }
  absl::Status allowed = CheckCanShutDown(leader_, StatusOfMetadata());
  if (allowed.ok() && !request.force()) allowed = CheckIdle(leader_, clock_.Now());
  if (!allowed.ok()) return done(allowed);
  auto stop_nodes = [this, done = std::move(done)](uint32_t clients) mutable {
    auto stop_metadata = [this, clients, done = std::move(done)](uint32_t nodes) mutable {
      ClusterShutdownAnswer answer;
      answer.set_clients(clients);
      answer.set_nodes(nodes);
      answer.set_generation(generation());
      StopMetadata(leader_, StatusOfMetadata(), std::move(answer), std::move(done));
    };
    StopPeers(leader_, metadata::PeerKind::kNode, std::move(stop_metadata));
  };
  StopPeers(leader_, metadata::PeerKind::kClient, std::move(stop_nodes));
}

}  // namespace storpool::api
