// Compare and write (design 9.8). A head that refuses has written nothing, but may have compared
// with a write that is voided later, or may be a head no more. So "it differs" is said only of what
// a read has shown; if that is what was expected, the head is asked anew.
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/client/volume/volume.h"

namespace storpool::client {

absl::Status Volume::CheckCompare(const block::BlockIo& io) const {
  SP_CHECK(io.payload.size() == io.size_bytes && io.target.size() == io.size_bytes);
  if (!compares_) {
    return absl::UnimplementedError(absl::StrCat(
        "volume ", name(), " cannot compare and write yet: storpoolctl metadata level raise"));
  }
  if (io.offset_bytes % kBlockBytes + io.size_bytes <= kBlockBytes) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("volume ", name(), " compares and writes within one block of 4 KiB only"));
}

void Volume::SendCompare(const Request& request, wire::WriteRequest write) {
  // An older node, started by mistake, serves no chain: the lane will ask another one.
  if (!request.sent_to->Takes(wire::FrameType::kCompareRequest)) return;
  write.expected = wire::ExpectationOf(request.call->io->target);
  request.sent_to->Send(wire::CompareRequest{std::move(write)});
}

void Volume::GoOnComparing(Call* call) {
  const block::BlockIo& io = *call->io;
  const Buffer found = std::exchange(call->found, {});
  if (ended_.ok() && absl::IsFailedPrecondition(call->status)) {
    call->status = absl::OkStatus();
    call->found = context_.pool.Allocate(io.size_bytes);
    return AddParts(call, RequestKind::kRead, io.size_bytes);
  }
  if (found.empty() || !call->status.ok()) return Finish(call);
  if (std::ranges::equal(found.span(), io.target)) {
    return AddParts(call, RequestKind::kCompare, io.size_bytes);
  }
  std::ranges::copy(found.span(), io.target.begin());
  call->status = absl::FailedPreconditionError(
      absl::StrCat("volume ", name(), " does not match the expected data at ", io.offset_bytes));
  Finish(call);
}

}  // namespace storpool::client
