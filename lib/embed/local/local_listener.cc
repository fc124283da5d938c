#include "lib/embed/local/local_listener.h"

#include <chrono>
#include <future>

#include "absl/strings/str_cat.h"
#include "lib/block/blank_check.h"
#include "storpool/v1/local.pb.h"

namespace storpool::embed {
namespace {

// The check may outlast the call: its requests wait for chains that are down.
absl::StatusOr<bool> IsBlank(ClientServer& client, const std::string& global_id,
                             const rpc::SocketCall& call) {
  std::promise<absl::StatusOr<bool>> promise;
  std::future<absl::StatusOr<bool>> blank = promise.get_future();
  const auto present = std::make_shared<bool>();
  client.WithDevice(
      "~" + global_id, [global_id, caller = std::weak_ptr(present),
                        promise = std::move(promise)](ClientServer::Device device) mutable {
        if (device == nullptr) {
          return promise.set_value(
              absl::NotFoundError(absl::StrCat("volume ~", global_id, " is not attached here")));
        }
        block::CheckBlank(
            std::move(device), [caller] { return !caller.expired(); },
            [promise = std::move(promise)](absl::StatusOr<bool> found) mutable {
              promise.set_value(std::move(found));
            });
      });
  while (blank.wait_for(std::chrono::milliseconds(100)) != std::future_status::ready) {
    if (!call.is_wanted()) return absl::CancelledError("the caller has gone");
  }
  return blank.get();
}

absl::Status AnswerLocally(ClientServer& client, rpc::SocketCall& call) {
  if (call.method() == "/storpool.Local/LocalStatus") {
    call.Send(client.LocalStatus().SerializeAsString());
    return absl::OkStatus();
  }
  if (call.method() != "/storpool.Local/LocalContent") {
    return absl::UnimplementedError(absl::StrCat("a client has no method ", call.method()));
  }
  LocalContentRequest request;
  if (!request.ParseFromString(call.request())) {
    return absl::InvalidArgumentError("the request is not a LocalContentRequest");
  }
  const absl::StatusOr<bool> blank = IsBlank(client, request.global_id(), call);
  if (!blank.ok()) return blank.status();
  LocalContentAnswer answer;
  answer.set_blank(*blank);
  call.Send(answer.SerializeAsString());
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::unique_ptr<rpc::SocketServer>> ServeLocally(ClientServer& client,
                                                                const std::string& path) {
  if (path.empty()) return nullptr;
  return rpc::SocketServer::Start(
      path, [&client](rpc::SocketCall& call) { return AnswerLocally(client, call); });
}

}  // namespace storpool::embed
