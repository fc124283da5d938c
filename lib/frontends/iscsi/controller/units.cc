#include "lib/frontends/iscsi/controller/units.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/model/scsi_name.h"

namespace storpool::controller {
namespace {

scsi::Reservations ReservationsIn(const ScsiReservations& kept) {
  scsi::Reservations all{kept.generation(), static_cast<uint8_t>(kept.type()), {}};
  for (const auto& one : kept.registrations()) {
    all.registrations.push_back(
        {{one.initiator(), static_cast<uint16_t>(one.port())}, one.key(), one.holds()});
  }
  return all;
}

ScsiReservations MessageOf(const scsi::Reservations& all) {
  ScsiReservations kept;
  kept.set_generation(all.generation);
  kept.set_type(all.type);
  for (const scsi::Registration& one : all.registrations) {
    ScsiReservations::Registration& added = *kept.add_registrations();
    added.set_initiator(one.nexus.initiator);
    added.set_port(one.nexus.port);
    added.set_key(one.key);
    added.set_holds(one.holds);
  }
  return kept;
}

}  // namespace

void Units::Add(const Attachment& attachment, block::BlockDevice& device) {
  const VolumeId volume(attachment.volume());
  Entry& entry = entries_[volume];
  entry.attachment = attachment;
  entry.device = std::make_shared<block::SwitchDevice>(reactor_, device.pool());
  entry.device->SetBacking(&device);
  entry.unit =
      std::make_shared<scsi::Unit>(entry.device, ReservationsIn(attachment.reservations()),
                                   std::bind_front(&Units::Keep, this, volume, entry.device.get()));
  scsi::UnitName& name = entry.unit->identity().name;
  const bool is_told = attachment.scsi_name().size() == name.size();  // from level 3 on
  std::ranges::copy(
      is_told ? attachment.scsi_name() : model::ScsiNameOf(cluster_uuid_, volume.value()),
      name.begin());
}

void Units::Remove(VolumeId volume) {
  const auto removed = entries_.extract(volume);
  if (!removed.empty()) removed.mapped().device->End(absl::CancelledError("it is detached"));
}

const Units::Entry* Units::Find(VolumeId volume) const {
  const auto it = entries_.find(volume);
  return it == entries_.end() ? nullptr : &it->second;
}

// A change that is unanswered may have been refused for its old generation, so it is sent again.
void Units::OnNewSession(const Attachment& attachment) {
  const auto it = entries_.find(VolumeId(attachment.volume()));
  if (it == entries_.end()) return;
  Entry& entry = it->second;
  entry.attachment = attachment;
  if (!entry.unanswered) return;
  entry.unanswered->mutable_keep()->set_generation(attachment.generation());
  send_(*entry.unanswered);
}

bool Units::Keep(VolumeId volume, const block::BlockDevice* device,
                 const scsi::Reservations& next) {
  const auto it = entries_.find(volume);
  if (it == entries_.end() || it->second.device.get() != device) return false;
  const uint32_t generation = it->second.attachment.generation();
  FromController message;
  message.mutable_keep()->set_volume(volume.value());
  message.mutable_keep()->set_generation(generation);
  *message.mutable_keep()->mutable_reservations() = MessageOf(next);
  if (!send_(message)) return false;
  it->second.unanswered = std::move(message);
  return true;
}

void Units::OnRegistered() {
  for (const auto& [volume, entry] : entries_) {
    if (entry.unanswered) send_(*entry.unanswered);
  }
}

void Units::OnKept(const ReservationsKept& kept) {
  const auto it = entries_.find(VolumeId(kept.volume()));
  if (it == entries_.end() || it->second.attachment.generation() != kept.generation()) return;
  if (!kept.error().empty())
    log_.Log(env::LogLevel::kWarning, "iscsi",
             absl::StrCat("a reservation is refused: ", kept.error()));
  it->second.unanswered.reset();
  it->second.unit->OnKept(kept.error().empty());
}

}  // namespace storpool::controller
