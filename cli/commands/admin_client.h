// Calls metadata's Admin service: the addresses in turn until one answers. Errors keep StorPool's
// name on their way (ApiErrorOf).
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/api/admin_methods.h"
#include "lib/base/types.h"
#include "lib/rpc/key.h"

namespace grpc {
class Channel;
class ClientContext;
class Status;
}  // namespace grpc

namespace storpool::cli {

// The ApiError that a status carries, or one made from its code.
ApiError ApiErrorOf(const absl::Status& status);
// The same error, with `note` appended to its description.
absl::Status WithNote(const absl::Status& status, const std::string& note);
// A `busy` that is not transient.
absl::Status BusyError(const std::string& text);

// Requests that are no longer the same when they come again: their answer lost, they are not sent
// once more, for the change may have been made. What is made or taken away by its name is one of
// them: it would be called an error, or another of that name would go.
template <class Request>
bool OnlyOnce(const Request& request) {
  const std::string& name = request.GetDescriptor()->name();
  return name.ends_with("CreateRequest") || name.ends_with("DeleteRequest") ||
         name.ends_with("DetachRequest");
}
inline bool OnlyOnce(const VolumeUpdateRequest& request) { return request.size_add_bytes() > 0; }
// A revert that comes late takes away what was written since the first.
inline bool OnlyOnce(const VolumeRevertRequest&) { return true; }
inline bool OnlyOnce(const VolumeUndeleteRequest&) { return true; }
inline bool OnlyOnce(const TrashPurgeRequest&) { return true; }
inline bool OnlyOnce(const MetadataRemoveRequest&) { return true; }
inline bool OnlyOnce(const MetadataJoinRequest&) { return true; }
inline bool OnlyOnce(const ClusterShutdownRequest&) { return true; }
// One with a name is made once, and with it all others of the request.
inline bool OnlyOnce(const SnapshotCreateRequest& request) {
  return std::ranges::all_of(request.volumes(), [](const auto& one) { return one.name().empty(); });
}

class AdminClient {
 public:
  // As rpc::Dial.
  using Connect = std::function<absl::StatusOr<std::shared_ptr<grpc::Channel>>(
      const std::string& address, Duration limit, const rpc::Key& key)>;
  // What metadata tells who came without a key.
  struct Lock {
    std::string cluster;       // its uuid
    std::string cluster_file;  // a path on its machine
  };
  // The key to come with, maybe an empty one; if that is refused, one for `lock`.
  using FindKey = std::function<absl::StatusOr<rpc::Key>(const Lock* lock)>;
  static constexpr int64_t kTimeoutSeconds = 60;
  static constexpr int64_t kForEver = 0;

  AdminClient(std::vector<std::string> addresses, Connect connect, FindKey find_key)
      : addresses_(std::move(addresses)),
        connect_(std::move(connect)),
        find_key_(std::move(find_key)) {}
  AdminClient(std::vector<std::string> addresses, Connect connect, rpc::Key key = {})
      : AdminClient(std::move(addresses), std::move(connect),
                    [key = std::move(key)](const Lock*) { return key; }) {}

  template <class Request>
  absl::StatusOr<api::AnswerOf<Request>> Call(const Request& request,
                                              int64_t timeout_seconds = kTimeoutSeconds) {
    api::AnswerOf<Request> answer;
    const absl::Status status = Ask(request, OnlyOnce(request), timeout_seconds, answer);
    if (!status.ok()) return status;
    return answer;
  }

  // Gets the address that has answered, then those of all metadata daemons, separated by spaces.
  // Returns the addresses for later calls.
  using OnAddresses = std::function<std::vector<std::string>(const std::string& addresses)>;
  void LearnAddresses(OnAddresses on_addresses) { on_addresses_ = std::move(on_addresses); }
  const std::vector<std::string>& addresses() const { return addresses_; }
  // Calls only this daemon, with the same credentials.
  AdminClient At(const std::string& address) const { return {{address}, connect_, find_key_}; }

  // Gives the pieces of a backup in order, until one is refused.
  absl::Status Backup(const std::function<absl::Status(const std::string& piece)>& on_piece);

 private:
  struct Sending {
    std::string request;  // its name
    int64_t timeout_seconds;
    bool only_once = false;
  };
  struct Attempt {
    enum class Result { kFinal, kNoLeader, kUnreachable, kTimedOut };
    Result result;
    absl::Status status;
  };
  using Send = std::function<grpc::Status(grpc::Channel&, grpc::ClientContext&)>;

  absl::Status Ask(const google::protobuf::Message& request, bool only_once,
                   int64_t timeout_seconds, google::protobuf::Message& answer);
  absl::Status Try(const Sending& sending, const Send& send);
  absl::Status TryWith(const rpc::Key& key, const Sending& sending, const Send& send, Lock& lock);
  Attempt TryAt(const std::string& address, Duration limit, const rpc::Key& key,
                const Sending& sending, const Send& send, Lock& lock);

  std::vector<std::string> addresses_;
  OnAddresses on_addresses_;
  const Connect connect_;
  const FindKey find_key_;
};

}  // namespace storpool::cli
