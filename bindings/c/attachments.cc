#include "bindings/c/attachments.h"

#include "absl/strings/str_cat.h"
#include "lib/base/reasons.h"
#include "lib/model/cluster_level.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::capi {

absl::Status Attachments::Attach(const std::string& volume, Access access,
                                 Deadline deadline) const {
  if (access == Access::kExclusive) {  // older metadata would ignore the field
    const absl::StatusOr<bool> has_locks = admin_.HasLevel(model::kRecoveryLevel, deadline);
    if (!has_locks.ok()) return has_locks.status();
    if (!*has_locks) {
      return absl::UnimplementedError(
          absl::StrCat("locking volume ", volume, " needs feature level ", model::kRecoveryLevel,
                       "; upgrade all daemons, then run: storpoolctl metadata level raise"));
    }
  }
  AttachRequest request;
  request.set_volume(volume);
  request.set_client(client_.value());
  request.set_lease(lease_);
  request.set_rights(access == Access::kReadOnly ? READ_ONLY : READ_WRITE);
  request.set_write_lock(access == Access::kExclusive);
  request.set_no_wait(true);
  AttachAnswer answer;
  const absl::Status status = admin_.Call(request, answer, deadline, "attach " + volume);
  // Attached in the other mode: the C API calls that busy.
  if (!absl::IsAlreadyExists(status)) return status;
  return WithPayloadsOf(status, absl::FailedPreconditionError(status.message()));
}

absl::Status Attachments::Detach(const std::string& volume, Deadline deadline) const {
  DetachRequest request;
  request.set_volume(volume);
  request.set_client(client_.value());
  request.set_lease(lease_);
  ChangeAnswer answer;
  return admin_.Call(request, answer, deadline, "detach " + volume);
}

}  // namespace storpool::capi
