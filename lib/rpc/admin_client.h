// Sends admin commands to whichever metadata daemon answers. The command line, the library and CSI
// all use it; they differ only in time limits and wording. Any thread; blocks.
//
// Invariant: a change that may have been made is resent only if its row in lib/api/admin_methods.cc
// allows it. If its outcome stays unknown, the error says so.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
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

namespace storpool::rpc {

// Steady, so that a change of the wall clock ends no wait.
using Deadline = std::chrono::steady_clock::time_point;

// `timeout_ms` from now; negative: never.
Deadline DeadlineIn(int64_t timeout_ms);
// What is left until then, for calls that take a time: negative for never, else 0 or more.
Duration LeftUntil(Deadline deadline);

struct TimeLimit {
  // Keeps trying all addresses until then. None: gives up once no address has a leader, or 20 s
  // after the reply to a change was lost.
  std::optional<Deadline> deadline = std::nullopt;
  // Without a deadline: how long a daemon may take to answer; zero for ever.
  Duration answer = {};
};

// How a call ended.
struct CallOutcome {
  absl::StatusCode code = absl::StatusCode::kOk;
  ApiError error = {};
  std::string address = "";       // of the daemon that it is about
  bool is_answer = false;         // no other daemon would say anything else
  bool is_from_metadata = false;  // otherwise `error` has only gRPC's text
  bool was_sent = false;
  bool may_be_done = false;  // a change has failed, but may have been made
  // What metadata tells a caller without credentials: its uuid, and the path of its cluster file.
  std::string cluster = "", cluster_file = "";

  bool ok() const { return code == absl::StatusCode::kOk; }
};

// Whether AdminClient::Call has failed with this ApiError.reason.
bool HasReason(const absl::Status& status, const std::string& reason);

class AdminClient {
 public:
  using Message = google::protobuf::Message;
  using OnPiece = std::function<bool(const std::string& piece)>;
  // Returns a connected channel, or why there is none.
  using Connect = std::function<absl::StatusOr<std::shared_ptr<grpc::Channel>>(
      const std::string& address, Duration limit)>;

  struct Options {
    Connect connect;
    // For each round over the addresses, so that a host that is gone costs little, and a slow one
    // is still reached.
    std::vector<Duration> connect_limits;
    Duration connect_limit_of_only = {};  // if not zero, replaces them for a single address
    // Gets the address that has answered, and those of all daemons, separated by spaces. Returns
    // the addresses for later calls.
    std::function<std::vector<std::string>(const std::string& answered, const std::string& all)>
        learn = nullptr;
    std::function<void(const CallOutcome& lost)> on_resend = nullptr;  // once a call
  };

  // `metadata`: "host:port" of each daemon, at least one.
  AdminClient(std::vector<std::string> metadata, Options options);
  // With the library's settings. It learns the other daemons' addresses from answers.
  explicit AdminClient(const std::vector<std::string>& metadata, const Key& key = {});
  virtual ~AdminClient() = default;
  static Connect ConnectWith(Key key);

  // The simulator overrides these three. Code that polls the cluster uses the last two, so that it
  // runs there too.
  virtual CallOutcome Send(const Message& request, Message& answer, TimeLimit limit);
  virtual Deadline Now() const { return std::chrono::steady_clock::now(); }
  virtual void Pause(std::chrono::milliseconds time);

  // Gives the pieces of a metadata backup in order, until one is refused.
  CallOutcome SendBackup(const OnPiece& on_piece, TimeLimit limit);
  // Sets `level` to the cluster's feature level. Asks only while it is known to be below `wanted`.
  CallOutcome LearnLevel(uint32_t wanted, TimeLimit limit, uint32_t& level);
  std::vector<std::string> addresses() const;

  // The same in the library's words. kDeadlineExceeded begins with `what`, or else the name of the
  // request, and means that the outcome is unknown.
  absl::Status Call(const Message& request, Message& answer, Deadline deadline,
                    const std::string& what = "");
  template <class Request>
  absl::StatusOr<api::AnswerOf<Request>> Ask(const Request& request, int64_t timeout_ms = 30'000) {
    api::AnswerOf<Request> answer;
    const absl::Status status = Call(request, answer, DeadlineIn(timeout_ms));
    if (!status.ok()) return status;
    return answer;
  }
  absl::StatusOr<std::string> Backup(int64_t timeout_ms);
  // Whether the cluster has reached this feature level.
  absl::StatusOr<bool> HasLevel(uint32_t level, Deadline deadline);

 private:
  struct Sending {
    std::function<grpc::Status(grpc::Channel&, grpc::ClientContext&)> send;
    std::string request_id = "";  // for the header
    bool is_change = false;
    bool may_resend = true;
    bool is_recorded = false;  // in the log, so a refusal of a resent request shows it was not done
  };

  struct Progress;

  CallOutcome Query(const Message& request, Message& answer, TimeLimit limit);
  CallOutcome CheckKnowsFields(const Message& request, TimeLimit limit);
  CallOutcome Deliver(const Sending& sending, TimeLimit limit);
  CallOutcome TryAt(const std::string& address, const Sending& sending, Duration connect_limit,
                    TimeLimit limit);
  absl::Status InWords(const CallOutcome& outcome, const std::string& what) const;

  const Options options_;
  mutable std::mutex mutex_;             // guards addresses_
  std::vector<std::string> addresses_;   // the one that answered last comes first
  std::atomic<uint32_t> level_ = 0;      // as last seen; a cluster's level never falls
  std::atomic<uint32_t> level_max_ = 0;  // of the metadata that has said so
};

}  // namespace storpool::rpc
