// What a member tells metadata about its secrets.
#pragma once

#include "lib/base/cluster_keys.h"
#include "lib/control/key_choice.h"
#include "storpool/v1/security.pb.h"

namespace storpool::control {

inline SecurityReport ReportOf(const ClusterKeys& keys) {
  SecurityReport report;
  report.set_secret_number(keys.used.number);
  report.set_used(keys.used.fingerprint());
  if (keys.also_accepted) report.set_also_accepted(keys.also_accepted->fingerprint());
  return report;
}

// With what it remembers of metadata's orders, which outlasts a restore.
inline SecurityReport ReportOf(const ClusterKeys& keys, const SecurityNote& note) {
  SecurityReport report = ReportOf(keys);
  report.set_wire(static_cast<WireEncryption>(note.wire));
  if (note.encrypts_disks) report.mutable_disks()->set_encrypted(true);
  if (!note.recovery_key.empty()) report.mutable_disks()->set_recovery_key(note.recovery_key);
  return report;
}

// The last phase of `rotation` that the member has completed.
inline SecretRotation::Phase CompletedPhase(const SecurityReport& report,
                                            const SecretRotation& rotation) {
  // Metadata was restored from before a later rotation.
  if (report.secret_number() > rotation.number()) return SecretRotation::RETIRE;
  if (report.also_accepted() == rotation.fingerprint()) return SecretRotation::ADD;
  if (report.used() != rotation.fingerprint()) return SecretRotation::NONE;
  return report.also_accepted() == 0 ? SecretRotation::RETIRE : SecretRotation::SWITCH;
}

}  // namespace storpool::control
