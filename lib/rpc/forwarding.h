// The gRPC headers of an admin command that one metadata daemon forwards to the leader.
#pragma once

#include <cstdint>
#include <optional>

namespace grpc {
class CallbackServerContext;
class ClientContext;
}  // namespace grpc

namespace storpool::rpc {

// The command comes from a daemon, not from who gave it: it is not passed on a second time.
void MarkForwarded(grpc::ClientContext& context);
bool IsForwarded(const grpc::CallbackServerContext& context);

// With its answer: the generation of the cluster's configuration, for the JSON API.
void SetGeneration(grpc::CallbackServerContext& context, uint64_t generation);
// Once the call has ended; none if the daemon did not say.
std::optional<uint64_t> GenerationOf(const grpc::ClientContext& context);

}  // namespace storpool::rpc
