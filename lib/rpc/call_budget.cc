#include "lib/rpc/call_budget.h"

#include <grpcpp/impl/codegen/proto_utils.h>

#include "lib/metadata/state/errors.h"

namespace storpool::rpc {
namespace {

constexpr size_t kCallOverheadBytes = 4096;

absl::Status RequestTooLarge() {
  return metadata::InsufficientResources("the request is too large; split it into several calls");
}

}  // namespace

absl::StatusOr<CallBudget::Charge> CallBudget::Parse(grpc::ByteBuffer bytes,
                                                     google::protobuf::Message& request) {
  if (bytes.Length() > kRequestBytesMax) return RequestTooLarge();
  if (!grpc::SerializationTraits<google::protobuf::Message>::Deserialize(&bytes, &request).ok()) {
    return absl::InternalError("the request is not a valid " + request.GetTypeName());
  }
  const size_t cost = kCallOverheadBytes + request.SpaceUsedLong();
  if (2 * cost > kBytes) return RequestTooLarge();
  if (*used_ + 2 * cost > kBytes) {
    return metadata::BusyForNow("too many calls are in progress; try again");
  }
  return Add(cost);
}

CallBudget::Charge CallBudget::Add(size_t bytes) {
  *used_ += bytes;
  return {used_.get(), [used = used_, bytes](const void*) { *used -= bytes; }};
}

}  // namespace storpool::rpc
