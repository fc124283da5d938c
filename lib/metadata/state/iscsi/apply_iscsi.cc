// The settings of iSCSI, where its addresses are, and reservations (design 9.9).
#include <utility>

#include "lib/base/check.h"
#include "lib/metadata/state/access/metadata_budget.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/iscsi/iscsi.h"
#include "lib/metadata/state/iscsi/iscsi_draft.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {

absl::Status Apply(Records& r, const IscsiChangeRequest& c, Outcome& out) {
  IscsiDraft draft(r);
  for (const IscsiCommand& command : c.commands()) SP_RETURN_IF_ERROR(draft.Take(command));
  absl::StatusOr<IscsiSettings> settings = draft.Finish();
  if (!settings.ok()) return settings.status();
  SP_RETURN_IF_ERROR(CheckIscsiBudget(r, *settings));
  for (const uint64_t volume : draft.deleted_targets()) r.reservations.Erase(volume);
  for (const IscsiTarget& target : settings->targets()) {
    const Volume& known = *r.volumes.Find(target.volume());
    if (!known.scsi_name().empty()) continue;
    Volume named = known;
    named.set_scsi_name(ScsiNameOf(r, known));
    r.volumes.Put(target.volume(), std::move(named));
  }
  r.iscsi.Put(0, *std::move(settings));
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const MoveAddresses& c, Outcome&) {
  IscsiSettings settings = IscsiOf(r);
  for (IscsiPortalGroup& group : *settings.mutable_portal_groups()) {
    for (IscsiAddress& address : *group.mutable_addresses()) {
      const auto moved = std::ranges::find(c.addresses(), address.ip(), &IscsiAddress::ip);
      if (moved == c.addresses().end()) continue;
      address.set_controller(moved->controller());
      address.set_moves(moved->moves());
    }
  }
  r.iscsi.Put(0, std::move(settings));
  return absl::OkStatus();
}

// Only the one session that writes the volume may, so nobody else has to be told.
absl::Status Apply(Records& r, const KeepReservations& c, Outcome&) {
  const AttachmentRecord* known = r.attachments.Find({c.volume(), c.client()});
  if (known == nullptr || known->attachment().generation() != c.generation() ||
      known->attachment().rights() != READ_WRITE) {
    return Busy("this session does not write the volume");
  }
  const ScsiReservations* kept = r.reservations.Find(c.volume());
  if (kept != nullptr && kept->SerializeAsString() == c.reservations().SerializeAsString()) {
    return absl::OkStatus();  // A repetition gets the answer that was lost.
  }
  const Volume& volume = *r.volumes.Find(c.volume());
  if (!CheckOneWriter(r, volume).ok()) {
    return Busy(absl::StrCat(
        Called(volume),
        " is attached to other writers, which a reservation cannot exclude; detach them"));
  }
  r.reservations.Put(c.volume(), c.reservations());
  return absl::OkStatus();
}

}  // namespace storpool::metadata
