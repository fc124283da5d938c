#include "lib/metadata/state/access/security.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/digest.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

absl::Status SeeRotation(const char* cause) {
  return remedy::Advise(Busy(cause), "see '{command}'", {"storpoolctl secret rotate status"});
}

absl::Status AdvanceRotation(const SecretRotation& wanted, SecretRotation& rotation) {
  if (wanted.phase() == SecretRotation::ADD) {
    if (wanted.fingerprint() == 0) return InvalidParam("the new secret needs a fingerprint");
    if (wanted.fingerprint() == rotation.fingerprint()) return absl::OkStatus();
    if (rotation.phase() == SecretRotation::SWITCH || wanted.number() < rotation.number() ||
        (rotation.phase() == SecretRotation::RETIRE && wanted.number() == rotation.number())) {
      return SeeRotation("finish the present rotation first");
    }
    rotation = wanted;
    return absl::OkStatus();
  }
  if (rotation.phase() == SecretRotation::NONE || wanted.fingerprint() != rotation.fingerprint()) {
    return SeeRotation("no such rotation has begun");
  }
  if (wanted.phase() > rotation.phase() + 1) {
    return remedy::Advise(Busy("the old secret is still in use"), "run '{command}' first",
                          {"storpoolctl secret rotate switch"});
  }
  rotation.set_phase(std::max(rotation.phase(), wanted.phase()));
  return absl::OkStatus();
}

}  // namespace

WireEncryption NextWireStep(const SecurityRecord& security) {
  const int next = security.order().wire() + (security.encrypts() ? 1 : -1);
  return WireEncryption_IsValid(next) ? static_cast<WireEncryption>(next) : security.order().wire();
}

absl::Status CheckLockedFor(const Records& r, const std::string& what) {
  if (r.cluster.locked()) return absl::OkStatus();
  return remedy::Advise(
      Busy(what + " would be no limit while the cluster serves callers without credentials"),
      "run '{command}' first", {"storpoolctl access lock"});
}

absl::Status CheckNotRotating(const Records& r) {
  const SecretRotation::Phase phase = r.cluster.security().order().rotation().phase();
  if (phase != SecretRotation::ADD && phase != SecretRotation::SWITCH) return absl::OkStatus();
  return remedy::Advise(
      Busy("nothing can join while the cluster secret is being rotated"),
      "continue with '{command}'; if that waits for a lost host, 'storpoolctl explain' shows how "
      "to go on",
      {{"storpoolctl secret rotate $0", phase == SecretRotation::ADD ? "switch" : "retire"}});
}

void NoLongerLeftBehind(Records& r, const std::string& member) {
  if (std::ranges::count(r.cluster.security().left_behind(), member) == 0) return;
  ClusterRecord cluster = r.cluster;
  auto& members = *cluster.mutable_security()->mutable_left_behind();
  members.erase(std::ranges::find(members, member));
  PutCluster(r, cluster);
}

absl::Status CheckDiskEncryption(const Records& r, const DiskRecord& disk) {
  if (disk.device().encrypted()) return absl::OkStatus();
  for (const auto& [id, group] : r.groups.all()) {
    if (group.encrypted_only() && std::ranges::count(group.disks(), disk.disk().id()) > 0) {
      return InvalidParam(absl::StrCat("it is not encrypted, which placement group ", group.name(),
                                       " demands; format it with a key"));
    }
  }
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const ChangeSecurity& c, Outcome& out) {
  ClusterRecord cluster = r.cluster;
  SecurityRecord& security = *cluster.mutable_security();
  if (c.has_rotation()) {
    SP_RETURN_IF_ERROR(
        AdvanceRotation(c.rotation(), *security.mutable_order()->mutable_rotation()));
  }
  if (c.has_encrypts()) security.set_encrypts(c.encrypts());
  if (c.has_wire() && c.wire() == NextWireStep(security)) {
    security.mutable_order()->set_wire(c.wire());
  }
  if (c.revoke_initial_token()) security.set_initial_token_revoked(true);
  if (c.has_disks()) {
    const std::string& key = c.disks().recovery_key();
    if (!key.empty() && key.size() != sizeof(Digest)) {
      return InvalidParam("the public half of a recovery key has 32 bytes");
    }
    *security.mutable_order()->mutable_disks() = c.disks();
  }
  for (const std::string& member : c.left_behind()) {
    if (std::ranges::count(security.left_behind(), member) == 0) security.add_left_behind(member);
  }
  if (security.SerializeAsString() == r.cluster.security().SerializeAsString()) {
    return absl::OkStatus();
  }
  PutCluster(r, cluster);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
