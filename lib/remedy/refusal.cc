#include "lib/remedy/refusal.h"

#include <algorithm>
#include <string>

#include "absl/strings/cord.h"
#include "absl/strings/str_replace.h"

namespace storpool::remedy {
namespace {

constexpr char kPayload[] = "storpool.remedies";

absl::Status WithMessage(const absl::Status& status, const std::string& message) {
  absl::Status result(status.code(), message);
  status.ForEachPayload([&](auto url, const auto& payload) { result.SetPayload(url, payload); });
  return result;
}

bool IsForCaller(const RemedyStep& step) {
  return step.action() == RemedyStep::SET_OPTION || step.action() == RemedyStep::REPEAT;
}

absl::Status RenderSome(const absl::Status& status, bool for_caller,
                        const std::function<void(Remedy&)>& render) {
  Remedies remedies = RemediesOf(status);
  if (remedies.empty()) return status;
  std::string message(status.message());
  for (Remedy& remedy : remedies) {
    if (std::ranges::any_of(remedy.steps(), IsForCaller) != for_caller) continue;
    const std::string before = remedy.text();
    render(remedy);
    absl::StrReplaceAll({{before, remedy.text()}}, &message);
  }
  return WithRemedies(WithMessage(status, message), remedies);
}

}  // namespace

absl::Status Advise(const absl::Status& cause, const Remedy& remedy, const char* separator) {
  Remedies remedies = RemediesOf(cause);
  *remedies.Add() = remedy;
  return WithRemedies(WithMessage(cause, absl::StrCat(cause.message(), separator, remedy.text())),
                      remedies);
}

Remedies RemediesOf(const absl::Status& status) {
  ApiError error;
  error.ParseFromString(std::string(status.GetPayload(kPayload).value_or(absl::Cord())));
  return error.remedies();
}

absl::Status WithRemedies(absl::Status status, const Remedies& remedies) {
  ApiError error;
  *error.mutable_remedies() = remedies;
  if (!remedies.empty()) status.SetPayload(kPayload, absl::Cord(error.SerializeAsString()));
  return status;
}

absl::Status RenderForHosts(const absl::Status& status,
                            const std::function<void(Remedy&)>& render) {
  return RenderSome(status, /*for_caller=*/false, render);
}

absl::Status RenderForCaller(const absl::Status& status, const Runner& caller) {
  return RenderSome(status, /*for_caller=*/true,
                    [&caller](Remedy& remedy) { Render(caller, "", remedy); });
}

}  // namespace storpool::remedy
