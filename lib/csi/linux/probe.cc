#include "lib/csi/linux/probe.h"

#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>

#include <chrono>

#include "absl/strings/str_cat.h"
#include "lib/csi/words.h"
#include "lib/rpc/admin_call.h"
#include "lib/rpc/channel.h"

namespace storpool::csi {

absl::Status ProbeDriver(const std::string& path) {
  constexpr int kLimitSeconds = 10;
  const auto channel = rpc::MakeChannel("unix:" + path, Duration::Seconds(kLimitSeconds));
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + std::chrono::seconds(kLimitSeconds));
  ProbeResponse response;
  const grpc::Status status =
      rpc::CallMethod(*channel, context, "/csi.v1.Identity/Probe", Nothing(), response);
  if (status.ok()) return absl::OkStatus();
  return absl::UnavailableError(
      absl::StrCat("no driver answers at ", path, ": ", status.error_message()));
}

}  // namespace storpool::csi
