#include "lib/metadata/state/cluster/enrollment.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/model/names.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

// The first id of 1..`max` that is not taken, from `first` on and wrapping around; 0 if none.
uint32_t FirstFreeId(const std::set<uint32_t>& taken, uint32_t first, uint32_t max) {
  for (uint32_t i = 0; i < max; ++i) {
    const uint32_t id = (first - 1 + i) % max + 1;
    if (!taken.contains(id)) return id;
  }
  return 0;
}

bool HasDaemons(const Records& r, const std::string& name) {
  const auto runs_there = [&name](const auto& entry) { return entry.second.host() == name; };
  return std::ranges::any_of(r.nodes.all(), runs_there) ||
         std::ranges::any_of(r.clients.all(), runs_there);
}

absl::Status CheckReplacement(const Records& r, const HostEnrollRequest& request) {
  const std::string &lost = request.replaces(), &name = request.name();
  const Host* host = FindHost(r, lost);
  if (host == nullptr && !HasDaemons(r, lost)) {
    return ObjectDoesNotExist({kinds::kHost, lost},
                              "host " + lost + " does not exist; 'host list' shows all");
  }
  if (StateOfHost(r, lost) == Host::REMOVED) return absl::OkStatus();
  if (host == nullptr || !host->has_enrollment() || host->has_restriction()) {
    return remedy::Advise(InvalidParam("host " + lost + " is restricted, or was set up by hand"),
                          "join under another name without 'replace', then run '{command}'",
                          {{"storpoolctl host $0 remove", lost}});
  }
  const bool has_disks = !host->enrollment().disks().empty();
  if (request.witness() != host->witness() || request.disks().empty() == has_disks) {
    return InvalidParam(absl::StrCat(
        "host ", lost,
        host->witness() ? " is the witness, so its replacement needs 'witness' and no disks"
        : has_disks     ? " has disks, so its replacement needs 'disks'"
                    : " is only a client, so its replacement takes neither disks nor 'witness'"));
  }
  const Host* other = FindHost(r, name);
  if (name == lost || (other != nullptr ? other->state() == Host::REMOVED : !HasDaemons(r, name))) {
    return absl::OkStatus();
  }
  return remedy::Advise(
      ObjectExists({kinds::kHost, name}, "the cluster has another host named " + name),
      remedy::Option("{}", {"hostname", "NAME"}));
}

// `former_name`: that of its record so far.
absl::Status CheckNewcomer(const Records& r, const Host& host, const std::string& former_name,
                           const std::string& address) {
  const std::string& name = host.name();
  if (host.state() == Host::REMOVING) {
    return remedy::Advise(Busy("host " + name + " is being removed"),
                          "join when that has finished; if it waits for this host, run '{command}'",
                          {{"storpoolctl host $0 cancelRemove", name}});
  }
  const remedy::Step rename(remedy::Do::SET_OPTION, {"hostname", "NAME"}),
      remove("storpoolctl host $0 remove", name);
  if (host.has_restriction()) {
    return remedy::Advise(
        ObjectExists({kinds::kHost, name}, "the cluster has a restricted host named " + name),
        "{}, or first run '{command}'", {rename, remove});
  }
  const bool has_daemons = HasDaemons(r, name);
  if (host.witness() && host.enrollment().address() != address) {
    return remedy::Advise(
        ObjectExists({kinds::kHost, name},
                     "host " + name + " is the witness, at " + host.enrollment().address()),
        "to replace it, first run '{command}'", {{"storpoolctl host $0 remove force", name}});
  }
  if ((has_daemons || host.has_enrollment()) && host.enrollment().address() != address) {
    return remedy::Advise(
        ObjectExists({kinds::kHost, name}, "the cluster has another host named " + name),
        "if this is that host, wait until it shows as down, and name its drives; if that host is "
        "lost, {}; otherwise {}, or remove the other one with '{command}'",
        {{remedy::Do::SET_OPTION, {"replace", name}},
         rename,
         has_daemons ? remove : remedy::Step("storpoolctl host $0 forget", name)});
  }
  for (const auto& [key, other] : r.hosts.all()) {
    if (other.name() == former_name || other.enrollment().address() != address) continue;
    return remedy::Advise(
        ObjectExists({kinds::kHost, other.name()}, address + " belongs to host " + other.name()),
        "{} or, if this is that host, 'hostname " + other.name() + "'; if that host is lost, {}",
        {{remedy::Do::SET_OPTION, {"address", "IP"}},
         {remedy::Do::SET_OPTION, {"replace", other.name()}}});
  }
  return absl::OkStatus();
}

// `host` is its record so far.
absl::Status CheckRole(const Records& r, const Host& host, const std::string& former_name,
                       const HostEnrollRequest& request) {
  const std::string& name = host.name();
  if (request.witness() && !request.disks().empty()) {
    return InvalidParam("a witness has no disks; omit 'disks', or omit 'witness' to store data");
  }
  const bool has_other_role = !host.enrollment().disks().empty() || !DisksOfHost(r, name).empty();
  if (request.witness() ? has_other_role : host.witness()) {
    return remedy::Advise(
        ObjectExists(
            {kinds::kHost, name},
            "host " + name + (host.witness() ? " is the witness, so add 'witness'" : " has disks")),
        "to change its role, first run '{command}'", {{"storpoolctl host $0 remove", name}});
  }
  return request.witness() ? CheckNoOtherWitness(r, former_name) : absl::OkStatus();
}

// Forgotten disks that served a chain last. Until that is recovered, their drives may come back.
std::set<uint32_t> AwaitedForgottenDisks(const Records& r) {
  std::set<uint32_t> disks;
  if (r.cluster.level() < kReplacementLevel) return disks;
  for (const auto& [id, chain] : r.chains.all()) {
    for (const ChainMember& member : LastOpened(chain).members()) {
      if (member.role() == CHAIN_ROLE_SERVING && r.disks.Find(member.disk()) == nullptr)
        disks.insert(member.disk());
    }
  }
  return disks;
}

absl::Status ChooseDiskIds(const Records& r, const HostEnrollRequest& request,
                           Host::Enrollment& enrollment) {
  std::set<uint32_t> own(enrollment.disks().begin(), enrollment.disks().end());
  std::set<uint32_t> taken(request.disks().begin(), request.disks().end());
  for (const auto& [key, record] : r.disks.all()) {
    const Disk& disk = record.disk();
    taken.insert(disk.id());
    own.erase(disk.id());
    if (disk.node() == enrollment.id() && disk.id() != 0) own.insert(disk.id());
  }
  for (const auto& [key, host] : r.hosts.all()) {
    if (host.name() == request.name()) continue;
    taken.insert(host.enrollment().disks().begin(), host.enrollment().disks().end());
  }
  for (const uint32_t id : AwaitedForgottenDisks(r)) {
    taken.insert(id);
    own.insert(id);
  }
  enrollment.clear_disks();
  // Above the host's highest, because a drive that was replaced may still turn up with its id.
  uint32_t first = enrollment.id() * kDiskIdsPerHost + 1;
  if (r.cluster.level() >= kReplacementLevel) {
    const uint32_t last = first + kDiskIdsPerHost - 2;
    const auto above = taken.upper_bound(last);
    if (above != taken.begin() && *std::prev(above) < last)
      first = std::max(first, *std::prev(above));
  }
  for (uint32_t id : request.disks()) {
    if (own.erase(id) == 0) id = FirstFreeId(taken, first, kDiskIdMax);
    if (id == 0) return InsufficientResources("all disk ids are in use; forget unused disks first");
    taken.insert(id);
    enrollment.add_disks(id);
  }
  return absl::OkStatus();
}

// `lost` is a copy, because its record changes.
void TakePlaceOf(Records& r, const Host& lost, const Host& host, Outcome& out) {
  for (const uint32_t disk : DisksOfHost(r, lost.name())) {
    const bool is_kept = std::ranges::count(host.enrollment().disks(), disk) > 0;
    // An earlier attempt may have left this drive out.
    const bool was_left_out = !std::ranges::contains(lost.enrollment().disks(), disk) &&
                              r.disks.Find(disk)->disk().soft_eject() == Disk::SOFT_EJECT_ON;
    if (is_kept && lost.state() != Host::REMOVING && !was_left_out) continue;
    UpdateDisk update;
    update.set_disk(disk);
    update.set_soft_eject(is_kept ? Disk::SOFT_EJECT_OFF : Disk::SOFT_EJECT_ON);
    SP_CHECK(Apply(r, update, out).ok());
  }
  for (auto [id, client] : std::map(r.clients.all())) {
    if (client.host() != lost.name()) continue;
    client.set_since_version(VersionNow(r));  // Tokens for the lost host are not for this one.
    r.clients.Put(id, client);
  }
  if (lost.name() == host.name()) return;
  const auto rename = [&](auto& collection) {
    for (auto [id, daemon] : std::map(collection.all())) {
      if (daemon.host() != lost.name()) continue;
      daemon.set_host(host.name());
      collection.Put(id, daemon);
    }
  };
  rename(r.nodes);
  rename(r.clients);
  // If the lost machine starts again, its daemons are refused.
  Host removed;
  removed.set_name(lost.name());
  removed.set_state(Host::REMOVED);
  PutHost(r, removed, out);
}

}  // namespace

const Host* ReplacedHost(const Records& r, const HostEnrollRequest& request) {
  const Host* host = FindHost(r, request.replaces());
  return host != nullptr && host->state() != Host::REMOVED ? host : nullptr;
}

// Node ids are scarce, so hosts without disks get the ids above them.
absl::StatusOr<uint32_t> ChooseHostId(const Records& r, uint32_t former, bool has_disks) {
  const uint32_t max = has_disks ? kNodeIdMax : kClientIdMax;
  if (former != 0 && former <= max) return former;
  std::set<uint32_t> taken;
  for (const auto& [id, node] : r.nodes.all()) taken.insert(node.id());
  for (const auto& [id, client] : r.clients.all()) taken.insert(client.id());
  for (const auto& [key, host] : r.hosts.all()) {
    taken.insert({host.enrollment().id(), host.restriction().client()});
  }
  if (const uint32_t id = FirstFreeId(taken, has_disks ? 1 : kNodeIdMax + 1, max)) return id;
  return InsufficientResources(absl::StrCat("all ", max, has_disks ? " node" : " client",
                                            " ids are in use; remove a host first"));
}

absl::Status CheckRackName(const std::string& rack) {
  if (rack.empty() || model::ValidateGroupName(rack).ok()) return absl::OkStatus();
  return InvalidParam(
      absl::StrCat("\"", rack, "\" is not a valid rack name; use letters, digits, _ and -"));
}

absl::StatusOr<Host> PlanEnrollment(const Records& r, const HostEnrollRequest& request) {
  SP_RETURN_IF_ERROR(CheckNotRestoring(r));
  SP_RETURN_IF_ERROR(CheckHostName(request.name()));
  SP_RETURN_IF_ERROR(CheckRackName(request.rack()));
  SP_RETURN_IF_ERROR(CheckHostAddress(request.address()));
  if (!request.replaces().empty()) SP_RETURN_IF_ERROR(CheckReplacement(r, request));
  const Host* lost = ReplacedHost(r, request);
  const std::string& former_name = lost != nullptr ? lost->name() : request.name();
  const Host* known = FindHost(r, former_name);
  Host host = known == nullptr || known->state() == Host::REMOVED ? Host() : *known;
  host.set_name(request.name());
  if (lost != nullptr) {
    host.set_state(Host::ACTIVE);
    host.clear_removal_forced();
  }
  if (lost != nullptr || (request.dry_run() && request.moves() && host.has_enrollment())) {
    host.mutable_enrollment()->set_address(request.address());
  }
  SP_RETURN_IF_ERROR(CheckNewcomer(r, host, former_name, request.address()));
  SP_RETURN_IF_ERROR(CheckRole(r, host, former_name, request));
  SP_RETURN_IF_ERROR(CheckSiteName(request.site()));
  host.set_witness(request.witness());
  if (!request.rack().empty()) host.set_rack(request.rack());
  if (!request.site().empty()) host.set_site(request.site());
  if (!request.disks().empty() && host.site().empty()) {
    SP_RETURN_IF_ERROR(CheckHasSite(r, host.name(), remedy::Option("{}", {"site", "NAME"})));
  }
  Host::Enrollment& enrollment = *host.mutable_enrollment();
  const absl::StatusOr<uint32_t> id = ChooseHostId(r, enrollment.id(), !request.disks().empty());
  if (!id.ok()) return id.status();
  enrollment.set_id(*id);
  enrollment.set_address(request.address());
  SP_RETURN_IF_ERROR(ChooseDiskIds(r, request, enrollment));
  return host;
}

absl::Status Apply(Records& r, const HostEnrollRequest& c, Outcome& out) {
  const absl::StatusOr<Host> host = PlanEnrollment(r, c);
  if (!host.ok()) return host.status();
  if (const Host* lost = ReplacedHost(r, c)) TakePlaceOf(r, Host(*lost), *host, out);
  PutHost(r, *host, out);
  if (c.witness() && r.cluster.has_automatic()) {
    ClusterRecord cluster = r.cluster;
    cluster.mutable_automatic()->set_had_witness(true);
    PutCluster(r, cluster);
  }
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
