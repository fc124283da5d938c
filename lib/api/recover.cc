// The recovery of chains that are down.
#include "lib/api/admin.h"

namespace storpool::api {

void Admin::Call(const RecoverStatusRequest&, Done<RecoverAnswer> done) {
  done(absl::UnimplementedError("recovery is not available"));
}

void Admin::Call(const RecoverRequest&, Done<RecoverAnswer> done) {
  done(absl::UnimplementedError("recovery is not available"));
}

void Admin::Call(const RecoverDiscardRequest&, Done<ChangeAnswer> done) {
  done(absl::UnimplementedError("recovery is not available"));
}

}  // namespace storpool::api
