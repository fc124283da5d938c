// The audit log: who has asked for which change, from where, and how it ended. One object of JSON a
// line (docs/operations/security.md).
//
// Invariants: a change is logged before it is carried out. No line contains a secret. Text from the
// caller is bounded, and cannot leave its field.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "lib/api/roles.h"
#include "lib/env/clock.h"

namespace storpool::api {

class Audit {
 public:
  using Write = std::function<void(std::string_view line)>;

  // `clock` outlives it.
  Audit(const env::Clock& clock, Write write) : clock_(clock), write_(std::move(write)) {}

  // Returns the first argument of Ended. `id` is the same for all attempts at one request.
  std::string Asked(const std::string& who, const metadata::Visitor& visitor,
                    const google::protobuf::Message& request, const std::string& id = "");
  void Ended(const std::string& asked, const absl::Status& outcome);
  int64_t now_seconds() const { return clock_.WallSeconds(); }

 private:
  void Say(const std::string& asked, std::string_view result, std::string_view error);

  const env::Clock& clock_;
  const Write write_;
  int64_t time_s_ = 0;
  std::string time_;  // that in words, which take longer to make than the rest of a line
};

}  // namespace storpool::api
