// Commands for the rotation of the cluster secret, and for encryption on the wire and on disks.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/api/withdrawals.h"
#include "lib/health/security.h"
#include "lib/metadata/leader/leader.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

absl::Status CheckMayBegin(const SecretRotation& wanted, const SecurityStatusAnswer& status,
                           bool is_locked) {
  if (!is_locked) {
    return remedy::Advise(metadata::Busy("this cluster serves callers without any secret"),
                          "run '{command}' first", {"storpoolctl access lock"});
  }
  const bool is_repeated = wanted.fingerprint() == status.rotation().fingerprint();
  if (is_repeated || wanted.number() == status.secret_number() + 1) return absl::OkStatus();
  return metadata::InvalidParam(absl::StrCat(
      "the new secret must have number ", status.secret_number() + 1, ", not ", wanted.number()));
}

// Metadata daemons that run are never left behind: nobody could reach them afterwards.
absl::Status CheckPhaseIsComplete(SecurityStatusAnswer status, bool force) {
  std::vector<SecurityStatusAnswer::Pending> pending;
  for (const SecurityStatusAnswer::Pending& one : status.pending()) {
    if (!force || (one.is_metadata() && one.up())) pending.push_back(one);
  }
  if (pending.empty()) return absl::OkStatus();
  status.mutable_pending()->Assign(pending.begin(), pending.end());
  const absl::Status refusal = metadata::BusyForNow(health::DescribeRotation(status));
  if (std::ranges::none_of(pending, &SecurityStatusAnswer::Pending::up)) {
    return remedy::Advise(
        refusal, remedy::Option("to go on without those that are down, {}", {"force", "yes"}));
  }
  if (status.rotation().phase() != SecretRotation::ADD) return refusal;
  return remedy::Advise(refusal, "for the hosts that still need 'secret apply', see '{command}'",
                        {"storpoolctl explain"});
}

}  // namespace

void Admin::Call(const SecurityStatusRequest&, Done<SecurityStatusAnswer> done) {
  SecurityStatusAnswer answer = health::SecurityStatusOf(ViewOfHosts());
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const SecretRotateRequest& request, Done<ChangeAnswer> done) {
  const SecurityStatusAnswer status = health::SecurityStatusOf(ViewOfHosts());
  const SecretRotation::Phase phase = request.rotation().phase();
  metadata::Command command;
  SecretRotation& wanted = *command.mutable_change_security()->mutable_rotation();
  wanted = phase == SecretRotation::ADD ? request.rotation() : status.rotation();
  wanted.set_phase(phase);
  absl::Status allowed;
  if (phase == SecretRotation::NONE || !SecretRotation::Phase_IsValid(phase)) {
    allowed = metadata::InvalidParam("the phase must be ADD, SWITCH or RETIRE");
  } else if (phase == SecretRotation::ADD) {
    allowed = CheckMayBegin(wanted, status, state().cluster().locked());
  } else if (phase == status.rotation().phase() + 1) {
    allowed = CheckPhaseIsComplete(status, request.force());
    for (const SecurityStatusAnswer::Pending& one : status.pending()) {
      if (one.is_metadata() || state().cluster_level() < model::kProtectionLevel) continue;
      command.mutable_change_security()->add_left_behind(one.member());
    }
  }
  if (!allowed.ok()) return done(allowed);
  if (phase != SecretRotation::RETIRE) return Change(std::move(command), std::move(done));
  // The old secret may be thrown away afterwards, so the new one must open the metadata copy.
  AwaitCopies(leader_, clock_, /*version=*/0, kAnswerTime,
              [this, command = std::move(command), done = std::move(done)]() mutable {
                Change(std::move(command), std::move(done));
              });
}

void Admin::Call(const AccessEncryptRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  command.mutable_change_security()->set_encrypts(request.on());
  Change(std::move(command), std::move(done));
}

void Admin::Call(const DiskProtectRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  DiskProtection& wanted = *command.mutable_change_security()->mutable_disks();
  wanted = health::ProtectionOf(leader_);
  if (request.has_encrypted()) wanted.set_encrypted(request.encrypted());
  if (request.has_recovery_key()) wanted.set_recovery_key(request.recovery_key());
  Change(std::move(command), std::move(done));
}

}  // namespace storpool::api
