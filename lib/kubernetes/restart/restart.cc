#include "lib/kubernetes/restart/restart.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/admin_methods.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/health/voting.h"

namespace storpool::kubernetes {
namespace {

constexpr char kRestartDescription[] = "restart of its pod";
constexpr uint64_t kRestartSeconds = 30 * 60;  // so long its data is not rebuilt elsewhere
constexpr int kIdleChecksMax = 5;
constexpr uint32_t kChecksPerTurn = 5;

template <class Request>
absl::StatusOr<api::AnswerOf<Request>> Ask(const PodHost& host, const Request& request) {
  api::AnswerOf<Request> answer;
  SP_RETURN_IF_ERROR(host.call(request, answer));
  return answer;
}

bool LacksCopies(const StatusAnswer& status) {
  return status.chains_degraded() + status.chains_down() > 0;
}

// Whether metadata can spare this host as well as it could if nothing were wrong.
bool OthersHaveMetadata(const MetadataStatusAnswer& metadata, std::string_view own) {
  const auto is_own = [ip = own.substr(0, own.rfind(':'))](const health::Voting::Part& part) {
    return part.ip == ip;
  };
  health::Voting now(metadata), intact = health::Voting::Intact(metadata);
  return now.Lose(is_own).Leaders().size() >= intact.Lose(is_own).Leaders().size() &&
         now.Votes() >= intact.Votes();
}

const Maintenance* FindMaintenance(const MaintenanceListAnswer& list, uint32_t node) {
  const auto node_of = [](const auto& one) { return one.maintenance().node(); };
  const auto found = std::ranges::find(list.nodes(), node, node_of);
  return found == list.nodes().end() ? nullptr : &found->maintenance();
}

}  // namespace

absl::StatusOr<std::string> Departure::Check(const PodHost& host) {
  const uint32_t futile_before = std::exchange(futile_checks_, 0);
  const uint32_t clear_before = std::exchange(clear_checks_, 0);
  SP_ASSIGN_OR_RETURN(const auto status, Ask(host, StatusRequest()));
  SP_ASSIGN_OR_RETURN(const auto metadata, Ask(host, MetadataStatusRequest()));
  SP_ASSIGN_OR_RETURN(const auto list, Ask(host, MaintenanceListRequest()));
  SP_ASSIGN_OR_RETURN(const auto standby, Ask(host, StandbyStatusRequest()));
  const bool is_listed = FindMaintenance(list, host.id) != nullptr;
  const bool others_run = list.nodes_size() == (is_listed ? 1 : 0) &&
                          status.nodes_up() == status.nodes() &&
                          OthersHaveMetadata(metadata, host.address) && !standby.growing();
  // A witness has no node to put into maintenance, so it and the nodes watch each other first.
  const auto watch = [&]() -> absl::StatusOr<std::string> {
    if (clear_checks_ = clear_before + 1; clear_checks_ > kChecksPerTurn) return "";
    return absl::FailedPreconditionError("checking that no other host is stopping");
  };
  const bool has_witness =
      std::ranges::any_of(metadata.daemons(), &MetadataStatusAnswer::Daemon::witness);
  if (host.witness) {
    if (others_run) return watch();
    return absl::FailedPreconditionError("another host is down or in maintenance");
  }
  MaintenanceStatusRequest question;
  question.set_node(host.id);
  MaintenanceMargins& margins = *question.mutable_margins();
  margins.set_copies_lacking_max(1);
  if (!is_listed) margins.set_nodes_max(1);
  if (metadata.daemons_size() > 1 || standby.growing()) margins.set_metadata_spare_min(0);
  const absl::StatusOr<MaintenanceStatusAnswer> answer = Ask(host, question);
  if (absl::IsNotFound(answer.status())) return "";  // its node has never run, or was removed
  SP_RETURN_IF_ERROR(answer.status());
  if (!answer->may_stop()) {
    std::string obstacles = absl::StrJoin(answer->obstacles(), "; ");
    if (others_run && !LacksCopies(status) && !answer->passes_by_itself()) {
      futile_checks_ = futile_before + 1;
    }
    // Without a maintenance to exclude each other, hosts differ in how long they wait.
    if (futile_checks_ > kChecksPerTurn * host.id || status.nodes() == 1) return obstacles;
    return absl::FailedPreconditionError(obstacles);
  }
  if (is_listed) return has_witness ? watch() : "";
  MaintenanceSetRequest request;
  request.set_node(host.id);
  request.set_duration_seconds(kRestartSeconds);
  request.set_description(kRestartDescription);
  *request.mutable_margins() = margins;
  const absl::Status set = Ask(host, request).status();
  if (set.ok()) return has_witness ? watch() : "";
  return absl::FailedPreconditionError(set.message());
}

absl::Status Return::Check(const PodHost& host) {
  HostListRequest request;
  request.set_name(host.name);
  SP_ASSIGN_OR_RETURN(const auto hosts, Ask(host, request));
  if (std::ranges::count(hosts.hosts(), HostInfo::METADATA_DOWN, &HostInfo::metadata) > 0) {
    return absl::UnavailableError("waiting for storpool_metadata to start; see this pod's log");
  }
  if (host.witness) return absl::OkStatus();
  SP_ASSIGN_OR_RETURN(const auto services, Ask(host, ServiceListRequest()));
  if (std::ranges::none_of(services.services(), [&host](const Service& service) {
        return service.kind() == "server" && service.id() == host.id && service.up();
      })) {
    return absl::UnavailableError("waiting for storpool_node to start; see this pod's log");
  }
  SP_RETURN_IF_ERROR(CheckCopies(host));
  SP_ASSIGN_OR_RETURN(const auto list, Ask(host, MaintenanceListRequest()));
  const Maintenance* own = FindMaintenance(list, host.id);
  if (own == nullptr || own->description() != kRestartDescription) return absl::OkStatus();
  MaintenanceCompleteRequest complete;
  complete.set_node(host.id);
  return Ask(host, complete).status();
}

// Copies that are missing elsewhere, or on a dead drive, must not keep this host unready.
absl::Status Return::CheckCopies(const PodHost& host) {
  SP_ASSIGN_OR_RETURN(const auto disks, Ask(host, DiskListRequest()));
  SP_ASSIGN_OR_RETURN(const auto status, Ask(host, StatusRequest()));
  bool is_syncing = false;
  for (const DiskInfo& info : disks.disks()) {
    if (info.disk().node() != host.id) continue;
    if (info.has_opened_percent()) return absl::UnavailableError("waiting for its disks to open");
    is_syncing = is_syncing || info.chains_syncing() > 0;
  }
  idle_checks_ = is_syncing ? 0 : idle_checks_ + 1;
  if (!LacksCopies(status) || idle_checks_ > kIdleChecksMax) return absl::OkStatus();
  return absl::UnavailableError(
      "waiting for its copies to catch up; 'storpoolctl governor status' shows the progress");
}

}  // namespace storpool::kubernetes
