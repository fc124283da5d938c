#include "lib/rpc/forwarding.h"

#include <grpcpp/client_context.h>
#include <grpcpp/server_context.h>

#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace storpool::rpc {
namespace {

constexpr char kForwarded[] = "storpool-passed";
constexpr char kGeneration[] = "storpool-generation";

}  // namespace

void MarkForwarded(grpc::ClientContext& context) { context.AddMetadata(kForwarded, "1"); }

bool IsForwarded(const grpc::CallbackServerContext& context) {
  return context.client_metadata().contains(kForwarded);
}

void SetGeneration(grpc::CallbackServerContext& context, uint64_t generation) {
  context.AddTrailingMetadata(kGeneration, absl::StrCat(generation));
}

std::optional<uint64_t> GenerationOf(const grpc::ClientContext& context) {
  const auto& metadata = context.GetServerTrailingMetadata();
  const auto it = metadata.find(kGeneration);
  uint64_t generation = 0;
  if (it == metadata.end() ||
      !absl::SimpleAtoi(std::string(it->second.data(), it->second.size()), &generation)) {
    return std::nullopt;
  }
  return generation;
}

}  // namespace storpool::rpc
