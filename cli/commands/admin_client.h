// rpc::AdminClient with the time limits, credentials and wording of the command line. Errors keep
// StorPool's name on their way (ApiErrorOf).
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/api/admin_methods.h"
#include "lib/base/types.h"
#include "lib/rpc/admin_client.h"
#include "lib/rpc/key.h"

namespace storpool::cli {

// The ApiError that a status carries, or one made from its code.
ApiError ApiErrorOf(const absl::Status& status);
// The same error, with `note` appended to its description.
absl::Status WithNote(const absl::Status& status, const std::string& note);
// A `busy` that is not transient.
absl::Status BusyError(const std::string& text);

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

  // `hooks` has the optional members of its type.
  AdminClient(std::vector<std::string> addresses, Connect connect, FindKey find_key,
              rpc::AdminClient::Options hooks = {});
  AdminClient(std::vector<std::string> addresses, Connect connect, rpc::Key key = {})
      : AdminClient(std::move(addresses), std::move(connect),
                    [key = std::move(key)](const Lock*) { return key; }) {}
  // Over a client that needs no key.
  explicit AdminClient(std::shared_ptr<rpc::AdminClient> client)
      : find_key_([](const Lock*) { return rpc::Key(); }), client_(std::move(client)) {}

  absl::Status Ask(const google::protobuf::Message& request, google::protobuf::Message& answer,
                   int64_t timeout_seconds = kTimeoutSeconds);
  template <class Request>
  absl::StatusOr<api::AnswerOf<Request>> Call(const Request& request,
                                              int64_t timeout_seconds = kTimeoutSeconds) {
    api::AnswerOf<Request> answer;
    const absl::Status status = Ask(request, answer, timeout_seconds);
    if (!status.ok()) return status;
    return answer;
  }

  // From now on a change is sent as a dry run, and then fails so that its command ends.
  void PreviewChanges() { previews_ = true; }
  bool previews() const { return previews_; }
  const std::optional<DryRunAnswer>& dry_run() const { return dry_run_; }
  // Changes are bound to this digest, until one has succeeded.
  void BindChange(std::string digest) { digest_ = std::move(digest); }

  // The last one that an answer had (api::WarningOf); empty if none had one.
  const std::string& warning() const { return warning_; }

  // A further remedy for the error that metadata cannot be reached.
  void set_last_resort(std::string text) { last_resort_ = std::move(text); }

  std::vector<std::string> addresses() const { return client_->addresses(); }
  // Calls only this daemon, with the same credentials.
  AdminClient At(const std::string& address) const { return {{address}, connect_, find_key_}; }

  // Gives the pieces of a backup in order, until one is refused.
  absl::Status Backup(const std::function<absl::Status(const std::string& piece)>& on_piece);

 private:
  absl::Status Send(const google::protobuf::Message& request, google::protobuf::Message& answer,
                    int64_t timeout_seconds);
  // Sends it once more if metadata wants a key, and one is found.
  absl::Status WithKey(const std::string& request, int64_t timeout_seconds,
                       const std::function<rpc::CallOutcome()>& send);

  const Connect connect_;
  const FindKey find_key_;
  const std::shared_ptr<rpc::Key> key_ = std::make_shared<rpc::Key>();  // for the next connection
  std::shared_ptr<rpc::AdminClient> client_;
  std::string warning_, last_resort_, digest_;
  bool previews_ = false;
  std::optional<DryRunAnswer> dry_run_;
};

}  // namespace storpool::cli
