#include "lib/csi/cluster.h"

#include "absl/strings/str_cat.h"
#include "lib/base/reasons.h"
#include "lib/model/cluster_level.h"

namespace storpool::csi {

absl::Status StatusForCsi(const ApiError& error) {
  using Code = absl::StatusCode;
  const std::string& name = error.name();
  const std::string& reason = error.reason();
  Code code = Code::kUnavailable;
  if (error.unanswered()) return {code, error.descr()};
  if (name == "objectDoesNotExist" || reason == reasons::kNoSuchClient) {
    code = Code::kNotFound;
  } else if (name == "insufficientResources" || reason == reasons::kTooManyAttachments) {
    code = Code::kResourceExhausted;
  } else if (name == "invalidParam") {
    code = reason == reasons::kSmallerThanParent ? Code::kOutOfRange : Code::kInvalidArgument;
  } else if (name == "objectExists") {
    code = Code::kAlreadyExists;
  } else if (name == "busy") {
    code = error.transient() ? Code::kAborted : Code::kFailedPrecondition;
  }
  return {code, error.descr()};
}

absl::StatusOr<std::string> NameIfFit(Cluster& cluster) {
  const absl::StatusOr<ClusterLevelAnswer> level = cluster.Call(ClusterLevelRequest());
  if (!level.ok()) return level.status();
  if (level->level() < model::kContainersLevel) {
    return absl::FailedPreconditionError(
        absl::StrCat("the cluster is at feature level ", level->level(), ", and this needs ",
                     model::kContainersLevel, ": storpoolctl metadata level raise"));
  }
  const absl::StatusOr<StatusAnswer> status = cluster.Call(StatusRequest());
  if (!status.ok()) return status.status();
  return status->cluster_name();
}

}  // namespace storpool::csi
