// Makes a change once, however often its request is resent with the same request ID.
//
// The log records the ID together with the change (lib/metadata/state/core/requests.h), so a new
// leader knows it. The leader also keeps recent answers in memory, which covers changes outside the
// log.
#pragma once

#include <cstddef>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "absl/functional/any_invocable.h"
#include "lib/api/commands.h"

namespace storpool::metadata {
class Command;
class RequestKey;
}  // namespace storpool::metadata

namespace storpool::api {

// A digest of both, so that an ID that is reused for another request matches nothing.
std::string FingerprintOf(const std::string& id, const google::protobuf::Message& request);
// What the log records. It does not reveal the caller's ID, from which tokens are derived.
metadata::RequestKey RequestKeyOf(const metadata::Caller& caller);

// Records the caller's project and request ID, if it has them, in the command.
void NameRequest(const metadata::Caller& caller, metadata::Command& command);
// For a request with the field `request_id`, whose value `id` takes precedence.
void NameRequest(const std::string& id, const google::protobuf::Message& request,
                 const metadata::Caller& caller, metadata::Command& command);

// Runs the attempts at one request one after the other, until one succeeds. Later attempts get its
// answer. Reactor thread only.
class Attempts {
 public:
  struct Attempt {
    absl::AnyInvocable<void(Commands::Ended)> run;  // fills `answer`
    std::shared_ptr<google::protobuf::Message> answer;
    Commands::Ended ended;
  };

  void Run(const std::string& fingerprint, Attempt attempt);

 private:
  void Remember(const std::string& fingerprint, std::string answer);

  std::map<std::string, std::optional<Attempt>> running_;  // with the attempt that is next
  std::map<std::string, std::string> answers_;
  std::deque<std::string> by_age_;  // the keys of answers_
  size_t answers_bytes_ = 0;
};

}  // namespace storpool::api
