#include "lib/control/key_choice.h"

#include <algorithm>

namespace storpool::control {

SecurityNote WithOrder(SecurityNote note, const SecurityOrder& order) {
  const SecretRotation& rotation = order.rotation();
  const auto from = [&rotation](SecretRotation::Phase phase) {
    return rotation.phase() >= phase ? rotation.number() : std::max(rotation.number(), 1u) - 1;
  };
  note.used = std::max(note.used, from(SecretRotation::SWITCH));
  note.oldest_accepted = std::max(note.oldest_accepted, from(SecretRotation::RETIRE));
  if (WireEncryption_IsValid(order.wire())) note.wire = order.wire();
  if (order.has_disks()) {
    note.encrypts_disks = order.disks().encrypted();
    note.recovery_key = order.disks().recovery_key();
  }
  return note;
}

ClusterKeys ChooseKeys(const std::vector<ClusterKey>& secrets, const SecurityNote& note) {
  const ClusterKey &oldest = secrets.front(), &newest = secrets.back();
  if (oldest == newest || oldest.number < note.oldest_accepted) return {newest};
  return newest.number <= note.used ? ClusterKeys{newest, oldest} : ClusterKeys{oldest, newest};
}

ClusterKeys ChooseKeys(const std::vector<ClusterKey>& secrets, const SecurityNote& note,
                       const ClusterKeys& before) {
  ClusterKeys keys = ChooseKeys(secrets, note);
  const bool has_retired = std::ranges::any_of(before.accepted(), [&keys](const ClusterKey& key) {
    return key != keys.used && key != keys.also_accepted;
  });
  keys.retirements = before.retirements + (has_retired ? 1 : 0);
  return keys;
}

}  // namespace storpool::control
