#include "lib/host/activation.h"

#include <algorithm>
#include <chrono>
#include <set>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/host/lost_host.h"

namespace storpool::host {
namespace {

constexpr char kDefaultGroup[] = "default";
constexpr std::chrono::seconds kActivationStep{120};
constexpr int64_t kActivationCallMs = 5000;
constexpr std::chrono::milliseconds kActivationPoll{250};

bool IsFlash(const Disk& disk) { return disk.device_class() != "hdd"; }

bool IsInDefaultGroup(const DiskInfo& info) {
  return std::ranges::count(info.placement_groups(), kDefaultGroup) != 0;
}

std::string SiteOfNode(const HostListAnswer& hosts, uint32_t node) {
  for (const HostInfo& info : hosts.hosts()) {
    if (std::ranges::count(info.nodes(), node) != 0) return info.host().site();
  }
  return "";
}

// Whether the node has a site that the default group would lack, if it kept to one kind of disk.
bool IsSiteNeeded(const DiskListAnswer& list, const HostListAnswer& hosts, uint32_t node,
                  bool flash) {
  std::set<std::string> sites;
  for (const DiskInfo& info : list.disks()) {
    if (IsInDefaultGroup(info) && IsFlash(info.disk()) == flash)
      sites.insert(SiteOfNode(hosts, info.disk().node()));
  }
  const std::string own = SiteOfNode(hosts, node);
  return !own.empty() && !sites.contains(own) && sites.size() < kReplicationMax;
}

}  // namespace

DisksByGroup GroupsForNode(const DiskListAnswer& list, const HostListAnswer& hosts, uint32_t node) {
  DisksByGroup groups;
  std::vector<uint32_t> flash, hard;
  std::set<uint32_t> other_nodes;
  bool others_use_flash = false;
  for (const DiskInfo& info : list.disks()) {
    const Disk& disk = info.disk();
    if (disk.node() == node && disk.state() == Disk::UP) {
      if (!disk.device_class().empty()) groups[disk.device_class()].push_back(disk.id());
      (IsFlash(disk) ? flash : hard).push_back(disk.id());
    } else if (IsInDefaultGroup(info)) {
      other_nodes.insert(disk.node());
      others_use_flash = others_use_flash || IsFlash(disk);
    }
  }
  const bool wants_flash = others_use_flash || other_nodes.empty();
  std::vector<uint32_t> chosen = wants_flash ? flash : hard;
  if (chosen.empty() &&
      (other_nodes.size() < kReplicationMax || IsSiteNeeded(list, hosts, node, wants_flash))) {
    chosen = wants_flash ? hard : flash;
  }
  if (!chosen.empty()) groups[kDefaultGroup] = chosen;
  return groups;
}

std::string DescribeDefaultGroup(const DiskListAnswer& list, const HostListAnswer& hosts,
                                 uint32_t node) {
  std::set<bool> own, others;  // whether disks of the group are flash
  for (const DiskInfo& info : list.disks()) {
    if (IsInDefaultGroup(info))
      (info.disk().node() == node ? own : others).insert(IsFlash(info.disk()));
  }
  if (others.empty()) return "";
  if (own.empty()) return "Its disks are not in placement group default, which has another kind.\n";
  const bool flash = *own.begin();
  if (flash ? others.contains(true) : !others.contains(true)) return "";
  const std::string site = SiteOfNode(hosts, node);
  return absl::StrCat(
      "Its ", flash ? "flash" : "hard", " disks are in placement group default beside ",
      flash ? "hard" : "flash", " disks, so that ",
      IsSiteNeeded(list, hosts, node, !flash) ? "site " + site : "this host", " holds a copy.\n",
      "Writes to the default template wait for the hard disks, and so do some reads.\n");
}

absl::Status PlaceInGroups(rpc::AdminClient& admin, DisksByGroup groups,
                           const std::function<bool(uint32_t disk)>& is_left_out) {
  for (auto& [name, disks] : groups) {
    if (is_left_out) std::erase_if(disks, is_left_out);
    PlacementGroupUpdateRequest request;
    request.set_name(name);
    request.mutable_add_disks()->Add(disks.begin(), disks.end());
    if (!disks.empty()) SP_RETURN_IF_ERROR(admin.Ask(request).status());
  }
  return absl::OkStatus();
}

std::string Activation::FindReason() {
  const StatusAnswer status =
      admin_->Ask(StatusRequest(), kActivationCallMs).value_or(StatusAnswer());
  // The disks that it has joined with come before those of a host that it replaces.
  HostListRequest own;
  own.set_name(config_.name);
  std::set<std::string> disks;
  const HostListAnswer hosts = admin_->Ask(own, kActivationCallMs).value_or(HostListAnswer());
  for (const HostInfo& info : hosts.hosts()) {
    for (const uint32_t id : info.host().enrollment().disks())
      disks.insert(absl::StrCat("disk ", id));
  }
  auto finding = std::ranges::find_if(
      status.findings(), [&disks](const Finding& one) { return disks.contains(one.subject()); });
  if (finding == status.findings().end())
    finding = std::ranges::find(status.findings(), config_.name, &Finding::host);
  if (finding == status.findings().end()) finding = status.findings().begin();
  if (finding == status.findings().end()) return "see the logs of this host's daemons";
  return finding->text() + "; see 'storpoolctl explain'";
}

template <class Request>
absl::StatusOr<api::AnswerOf<Request>> Activation::Await(
    const std::string& what, const std::function<bool(const api::AnswerOf<Request>&)>& condition) {
  const rpc::Deadline deadline = admin_->Now() + kActivationStep;
  for (;;) {
    auto answer = admin_->Ask(Request(), kActivationCallMs);
    SP_RETURN_IF_ERROR(daemons_.Check());
    if (answer.ok() && condition(*answer)) return answer;
    if (admin_->Now() >= deadline) {
      return absl::DeadlineExceededError(
          absl::StrCat("timed out waiting for ", what, ": ",
                       answer.ok() ? FindReason() : answer.status().message()));
    }
    admin_->Pause(kActivationPoll);
  }
}

absl::Status Activation::AwaitDaemons() {
  if (config_.cluster.is_restricted()) {
    const auto is_up = [](const RestrictedJoinAnswer& answer) { return answer.client_is_up(); };
    return Await<RestrictedJoinRequest>("this host's client", is_up).status();
  }
  const auto runs_here = [this](const Service& service) {
    return service.kind() != "metadata" && service.id() == config_.id && service.up();
  };
  const auto all_run = [&](const ServiceListAnswer& list) {
    return std::ranges::count_if(list.services(), runs_here) >= (config_.disks.empty() ? 1 : 2);
  };
  return Await<ServiceListRequest>("this host's daemons", all_run).status();
}

absl::Status Activation::SetRack(const std::string& rack) {
  HostUpdateRequest request;
  request.set_name(config_.name);
  request.set_rack(rack);
  return admin_->Ask(request).status();
}

absl::Status Activation::SetSite(const std::string& site) {
  HostUpdateRequest request;
  request.set_name(config_.name);
  request.set_site(site);
  return admin_->Ask(request).status();
}

absl::Status Activation::SetAddress(const std::string& address) {
  HostUpdateRequest request;
  request.set_name(config_.name);
  request.set_address(address);
  return admin_->Ask(request).status();
}

absl::Status Activation::EndRotation() {
  SP_ASSIGN_OR_RETURN(const SecurityStatusAnswer status, admin_->Ask(SecurityStatusRequest()));
  if (status.rotation().phase() == SecretRotation::NONE) return absl::OkStatus();
  for (const SecretRotation::Phase phase : {SecretRotation::SWITCH, SecretRotation::RETIRE}) {
    if (phase <= status.rotation().phase()) continue;
    SecretRotateRequest request;
    request.mutable_rotation()->set_phase(phase);
    request.set_force(true);
    SP_RETURN_IF_ERROR(admin_->Ask(request).status());
  }
  return absl::OkStatus();
}

absl::Status Activation::PlaceDisks(const Replacing& replacing) {
  const auto serves_here = [this](const DiskInfo& info) {
    return info.disk().node() == config_.id && info.disk().state() == Disk::UP;
  };
  const auto list = Await<DiskListRequest>("this host's disks", [&](const DiskListAnswer& answer) {
    return std::ranges::count_if(answer.disks(), serves_here) >= std::ssize(config_.disks);
  });
  if (!list.ok()) return list.status();
  const auto hosts =
      Await<HostListRequest>("the hosts", [](const HostListAnswer&) { return true; });
  if (!hosts.ok()) return hosts.status();
  std::vector<uint32_t> lost;
  for (const HostInfo& info : hosts->hosts()) {
    if (info.host().name() == config_.name) lost = LostDisksOf(*list, info.host().enrollment());
  }
  const DisksByGroup inherited = GroupsOfLostDisks(*list, config_.id, lost, replacing.resumes);
  const auto has_inherited = [&inherited](uint32_t disk) {
    return std::ranges::any_of(inherited, [disk](const auto& group) {
      return std::ranges::count(group.second, disk) > 0;
    });
  };
  SP_RETURN_IF_ERROR(PlaceInGroups(*admin_, inherited));
  SP_RETURN_IF_ERROR(
      PlaceInGroups(*admin_, GroupsForNode(*list, *hosts, config_.id), has_inherited));
  for (const uint32_t disk : lost) {
    DiskForgetRequest forget;
    forget.set_disk(disk);
    forget.set_force(replacing.force);
    const absl::Status forgotten = admin_->Ask(forget).status();
    if (replacing.is_asked) SP_RETURN_IF_ERROR(forgotten);
  }
  const auto is_settled = [](const StandbyStatusAnswer& answer) { return !answer.placing(); };
  return Await<StandbyStatusRequest>("the default template", is_settled).status();
}

absl::Status Activation::AwaitMetadata() {
  const auto is_settled = [](const StandbyStatusAnswer& answer) { return !answer.growing(); };
  return Await<StandbyStatusRequest>("metadata to run on three hosts", is_settled).status();
}

}  // namespace storpool::host
