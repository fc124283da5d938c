// Clients register, and leases of client ids end (design 5.8, 5.9).
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/restricted_hosts.h"
#include "lib/metadata/state/access/security.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/attachments/fences.h"
#include "lib/metadata/state/attachments/sessions.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster_level.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/model/client_ids.h"

namespace storpool::metadata {
namespace {

// The lowest free id, because disks keep a record for every id that was ever fenced.
absl::StatusOr<uint32_t> LeaseId(const Records& r, uint64_t process) {
  uint32_t lowest = model::kLeasedClientIdMin;
  for (auto it = r.clients.all().lower_bound(lowest); it != r.clients.all().end(); ++it) {
    const ClientRecord& client = it->second;
    if (client.lease() == process && !client.lease_ended()) return client.id();  // a retry
    if (client.id() == lowest) ++lowest;
  }
  // An id that looks free may have a holder that has not registered yet.
  if (const absl::Status ready = CheckNotRestoring(r); !ready.ok()) {
    return Busy(std::string(ready.message()));
  }
  if (lowest <= model::kLeasedClientIdMax) return lowest;
  return InsufficientResources("all leased client ids are in use; 'service list' shows by whom");
}

absl::StatusOr<uint32_t> IdOfJoining(const Records& r, const ClientJoined& c) {
  const uint32_t id = c.client().id();
  if (!c.client().leased()) {
    if (id >= 1 && id <= kClientIdMax) return id;
    return InvalidParam(absl::StrCat("client id ", id, " is not within 1 and ", kClientIdMax));
  }
  if (id == 0) return LeaseId(r, c.process());
  const bool is_newer_than_backup =
      r.cluster.restoring() && model::IsLeasedClientId(id) && !r.clients.contains(id);
  if (!is_newer_than_backup) SP_RETURN_IF_ERROR(CheckLease(r, id, c.process()));
  return id;
}

}  // namespace

absl::Status Apply(Records& r, const ClientJoined& c, Outcome& out) {
  const absl::StatusOr<uint32_t> id = IdOfJoining(r, c);
  if (!id.ok()) return id.status();
  SP_RETURN_IF_ERROR(CheckKnowsLevel(r, c.client().cluster_level_max()));
  SP_RETURN_IF_ERROR(CheckHostNotRemoved(r, c.host()));
  const ClientRecord* known = r.clients.Find(*id);
  const bool new_life = known == nullptr || known->process() != c.process();
  SP_RETURN_IF_ERROR(CheckSerial(r, c, *id, new_life));
  NoLongerLeftBehind(r, absl::StrCat("client ", *id));
  ClientRecord record;
  record.set_id(*id);
  record.set_name(c.client().name());
  record.set_process(c.process());
  record.set_host(c.host());
  if (known != nullptr && known->host() == c.host()) {
    record.set_since_version(known->since_version());
  } else if (HasProjectRules(r)) {
    record.set_since_version(VersionNow(r));
  }
  record.set_host_slot(c.host_slot());
  if (c.has_runner()) *record.mutable_runner() = c.runner();
  record.set_nbd_address(c.client().nbd_address());
  record.set_cluster_level_max(c.client().cluster_level_max());
  if (!new_life) *record.mutable_floors() = known->floors();
  if (c.client().leased()) {
    record.set_lease(c.process());
    out.result.set_id(*id);
  }
  r.clients.Put(*id, record);
  TouchAttachments(r, *id, out);
  out.result.set_changed(new_life);
  if (new_life) EndSessionsOf(r, *id, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const EndLease& c, Outcome& out) {
  const ClientRecord* known = r.clients.Find(c.client());
  if (known == nullptr || known->lease() != c.lease()) return absl::OkStatus();
  if (!known->lease_ended()) {
    ClientRecord record = *known;
    record.set_lease_ended(true);
    r.clients.Put(c.client(), std::move(record));
    DetachAllByForce(r, c.client(), out);
  }
  if (AttachedVolumes(r, c.client()).empty()) r.clients.Erase(c.client());
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
