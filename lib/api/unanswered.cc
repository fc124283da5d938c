#include "lib/api/unanswered.h"

#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "lib/api/admin_methods.h"
#include "lib/metadata/state/errors.h"

namespace storpool::api {
namespace {

constexpr char kMarkUrl[] = "storpool.unanswered";

}  // namespace

absl::Status NoLeader() {
  return MarkUnanswered(metadata::BusyForNow("metadata has no leader now; try again"));
}

absl::Status LeaderLost(const google::protobuf::Message& request) {
  if (MethodOf(request).is_query()) return NoLeader();
  return MarkUnanswered(absl::UnknownError(absl::StrCat(
      "metadata's leader was lost before it answered ", request.GetDescriptor()->name(),
      ": check whether it took effect before you retry")));
}

absl::Status MarkUnanswered(absl::Status status) {
  status.SetPayload(kMarkUrl, absl::Cord());
  return status;
}

bool IsUnanswered(const absl::Status& status) { return status.GetPayload(kMarkUrl).has_value(); }

}  // namespace storpool::api
