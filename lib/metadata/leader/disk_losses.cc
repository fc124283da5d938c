#include "lib/metadata/leader/disk_losses.h"

#include "absl/strings/str_cat.h"

namespace storpool::metadata {

void DiskLosses::OnFailed(const PeerState& peer, const DiskFailed& message) {
  const DiskRecord* record = state_.FindDisk(message.disk());
  if (!OwnsDisk(state_, peer, message.disk())) return;
  const bool known = record->failed_incarnation() == record->disk().incarnation();
  const bool in = record->disk().state() == Disk::UP;
  // One that an operator has taken out must not come back in this life.
  if (!in && (known || !record->ejected_by_operator())) return;
  failed_[message.disk()] = message.reason();
  if (!message.removed()) {
    context_.AddAlarm(NameOf(peer),
                      absl::StrCat("disk ", message.disk(), " failed: ", message.reason(),
                                   in ? "; it leaves its chains" : "; it is out already"));
  }
  context_.changed();
}

void DiskLosses::OnNodeHere(const std::set<uint32_t>& disks) {
  for (uint32_t disk : disks) failed_.erase(disk);
}

std::vector<uint32_t> DiskLosses::Tick(Instant now) {
  std::vector<uint32_t> lost;
  for (const auto& [id, record] : state_.disks()) {
    const uint32_t disk = static_cast<uint32_t>(id);
    if (record.disk().state() == Disk::UP) {
      down_since_.erase(disk);
    } else if (down_since_.try_emplace(disk, now).second) {
      lost.push_back(disk);
    }
  }
  std::erase_if(down_since_, [&](const auto& e) { return state_.FindDisk(e.first) == nullptr; });
  return lost;
}

void DiskLosses::ForgetUnknown() {
  std::erase_if(failed_, [&](const auto& f) { return state_.FindDisk(f.first) == nullptr; });
}

void DiskLosses::OnOut(const std::map<uint32_t, std::string>& disks) {
  for (const auto& [disk, reason] : disks) failed_.erase(disk);
}

std::set<uint32_t> DiskLosses::GivenUp(Instant now) const {
  std::set<uint32_t> gone;
  for (const auto& [disk, since] : down_since_) {
    if (now - since >= context_.options.rebuild_delay) gone.insert(disk);
  }
  return gone;
}

}  // namespace storpool::metadata
