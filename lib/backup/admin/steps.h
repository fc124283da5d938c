// Chains the admin commands of one call. The first error ends the call.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "lib/api/commands.h"
#include "lib/backup/state/state.h"

namespace storpool::backup {

// Copies refer to the same call.
struct Steps {
  api::Commands& commands;
  metadata::Caller caller;
  std::function<void(const absl::Status&)> fail;

  // `then` also gets errors.
  template <class Request>
  void Try(const Request& request,
           std::function<void(const absl::StatusOr<api::AnswerOf<Request>>&)> then) const {
    commands.Call(request, {std::move(then), caller});
  }
  template <class Request>
  void Ask(const Request& request, std::function<void(const api::AnswerOf<Request>&)> then) const {
    Try(request, [fail = fail, then = std::move(then)](const auto& answer) {
      answer.ok() ? then(*answer) : fail(answer.status());
    });
  }

  // A bucket that does not exist has no values and version 0.
  void ReadBucket(const std::string& bucket,
                  std::function<void(const KeyValueReadAnswer&)> then) const;
  void ReadState(std::function<void(const State&)> then) const;
  // Repeats `change` on the newest state until no other writer comes between. Skips it if the
  // caller's request ID is recorded already, so a call with an ID may use this only once.
  void ChangeState(std::function<absl::Status(State&)> change,
                   std::function<void(const State&)> then) const;
};

template <class Answer>
struct StepsTo : Steps {
  std::function<void(Answer)> answer;  // adds the generation
};

template <class Answer>
StepsTo<Answer> Begin(api::Commands& commands, api::Done<Answer> done) {
  const auto shared = std::make_shared<api::Done<Answer>>(std::move(done));
  return {{commands, shared->caller(), [shared](const absl::Status& error) { (*shared)(error); }},
          [shared, &commands](Answer answer) {
            answer.set_generation(commands.generation());
            (*shared)(std::move(answer));
          }};
}

}  // namespace storpool::backup
