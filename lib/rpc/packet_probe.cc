#include "lib/rpc/packet_probe.h"

#include <google/protobuf/wrappers.pb.h>
#include <grpcpp/channel.h>
#include <grpcpp/client_context.h>

#include <chrono>
#include <system_error>
#include <utility>

#include "lib/rpc/admin_call.h"
#include "lib/rpc/channel.h"

namespace storpool::rpc {
namespace {

constexpr Duration kProbePacketsEvery = Duration::Seconds(10);  // Each costs a TLS handshake.

}  // namespace

PacketProbe::PacketProbe(std::string address, Key key, Duration timeout)
    : address_(std::move(address)), key_(std::move(key)), timeout_(timeout) {}

PacketProbe::~PacketProbe() {
  if (is_answered_.valid()) context_->TryCancel();
}

void PacketProbe::Try(Instant now) {
  if (is_answered_.valid()) {
    if (is_answered_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return;
    failures_ = is_answered_.get() ? 0 : failures_ + 1;
  }
  if (failures_ == 0 && now < due_) return;
  due_ = now + kProbePacketsEvery;
  context_ = std::make_unique<grpc::ClientContext>();
  context_->set_deadline(std::chrono::system_clock::now() +
                         std::chrono::nanoseconds(timeout_.nanos()));
  const auto call = [this] {
    google::protobuf::BytesValue request, answer;
    request.mutable_value()->resize(kPacketProbeBytes);
    const auto channel = MakeChannel(address_, timeout_ * 2, key_);
    const auto began = std::chrono::steady_clock::now();
    const grpc::StatusCode code =
        CallMethod(*channel, *context_, kPacketProbePath, request, answer).error_code();
    // The kernel gives up a connection with unacknowledged data before the deadline.
    const bool has_stalled =
        code == grpc::StatusCode::UNAVAILABLE &&
        std::chrono::steady_clock::now() - began >= std::chrono::nanoseconds(timeout_.nanos() / 2);
    return code != grpc::StatusCode::DEADLINE_EXCEEDED && !has_stalled;
  };
  try {
    is_answered_ = std::async(std::launch::async, call);
  } catch (const std::system_error&) {
    failures_ = 0;  // The process is out of threads, which says nothing about the network.
  }
}

}  // namespace storpool::rpc
