#include "lib/frontends/scsi/unit.h"

namespace storpool::scsi {

void Unit::Join(Nexus& nexus) {
  nexus.size_told_bytes_ = device_.info().size_bytes;
  nexuses_.push_back(&nexus);
}

void Unit::Leave(Nexus& nexus) {
  Release(nexus);
  std::erase(nexuses_, &nexus);
}

Result Unit::TakeAttention(Nexus& nexus) const {
  if (!nexus.attention_.good()) return std::exchange(nexus.attention_, kGood);
  const uint64_t size_bytes = device_.info().size_bytes;
  return std::exchange(nexus.size_told_bytes_, size_bytes) == size_bytes ? kGood : kCapacityChanged;
}

void Unit::Clear(const Nexus& by) {
  for (Nexus* nexus : nexuses_) {
    if (nexus->AbortAll() && nexus != &by && nexus->attention_.good()) {
      nexus->attention_ = kClearedByAnother;
    }
  }
}

void Unit::Reset() {
  holder_ = nullptr;
  for (Nexus* nexus : nexuses_) {
    nexus->AbortAll();
    nexus->attention_ = kWasReset;
  }
}

void Unit::RemoveStraggler() {
  if (--stragglers_ > 0) return;
  for (Nexus* nexus : nexuses_) nexus->OnQuiet();
}

}  // namespace storpool::scsi
