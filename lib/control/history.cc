#include "lib/control/history.h"

#include <algorithm>
#include <cstdint>

namespace storpool::control {
namespace {

bool HasReplaced(const MetadataHistory& history, uint64_t id) {
  return id == 0 || std::ranges::count(history.replaced(), id) > 0;
}

}  // namespace

Kinship KinshipOf(const MetadataHistory& own, const MetadataHistory& other) {
  if (own.id() == other.id()) return Kinship::kSame;
  const bool is_former = HasReplaced(own, other.id());
  if (is_former == HasReplaced(other, own.id())) return Kinship::kRival;
  return is_former ? Kinship::kFormer : Kinship::kSuccessor;
}

void Replace(MetadataHistory& own, const MetadataHistory& other) {
  auto& replaced = *own.mutable_replaced();
  const auto add = [&](uint64_t id) {
    if (id == own.id() || HasReplaced(own, id)) return;
    if (replaced.size() >= kReplacedHistoriesMax) replaced.erase(replaced.begin());
    replaced.Add(id);
  };
  for (const uint64_t id : other.replaced()) add(id);
  add(other.id());
}

void TakeLater(MetadataHistory& known, const MetadataHistory& other) {
  const Kinship kinship = KinshipOf(known, other);
  if (kinship == Kinship::kSuccessor) {
    known.Clear();
    known.set_id(other.id());
  }
  if (kinship == Kinship::kSuccessor || kinship == Kinship::kSame) Replace(known, other);
}

}  // namespace storpool::control
