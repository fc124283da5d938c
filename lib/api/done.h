// Takes the one answer to an admin command, and knows for whom: what a command waits for ends when
// its caller goes. What takes something away is answered within 10 s, unless the caller has said
// how long he waits: it is done, or `busy` with what it waits for; then it goes on, and the same
// command says how far it is.
#pragma once

#include <concepts>
#include <cstdint>
#include <type_traits>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "lib/base/types.h"
#include "lib/metadata/leader/core/caller.h"

namespace storpool::api {

// With a tick of metadata and the way there and back, less than 10 s.
inline constexpr Duration kAnswerTime = Duration::Millis(9500);

// `asked_seconds` 0: nothing was said.
inline Duration TimeToAnswer(uint32_t asked_seconds) {
  return asked_seconds == 0 ? kAnswerTime : Duration::Seconds(asked_seconds);
}

template <class Answer>
class Done {
 public:
  // `take` is called once, with an absl::StatusOr<Answer>.
  template <class Take>
    requires(!std::same_as<std::remove_cvref_t<Take>, Done> &&
             std::invocable<Take&, absl::StatusOr<Answer>>)
  Done(Take&& take, metadata::Caller caller = {})  // NOLINT: as any callable
      : take_(std::forward<Take>(take)), caller_(std::move(caller)) {}

  void operator()(absl::StatusOr<Answer> answer) { take_(std::move(answer)); }
  const metadata::Caller& caller() const { return caller_; }

 private:
  absl::AnyInvocable<void(absl::StatusOr<Answer>)> take_;
  metadata::Caller caller_;
};

}  // namespace storpool::api
