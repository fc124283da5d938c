#include "lib/remedy/refusal.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/cord.h"

namespace storpool::remedy {
namespace {

constexpr char kRemediesPayload[] = "storpool.remedies", kLeadsPayload[] = "storpool.remedy_leads";

template <class Message>
Message PayloadOf(const absl::Status& status, const char* url) {
  Message message;
  message.ParseFromString(std::string(status.GetPayload(url).value_or(absl::Cord())));
  return message;
}

// The parts of a message: the text of each of the last remedies follows its lead.
struct Advice {
  explicit Advice(const absl::Status& status)
      : remedies(RemediesOf(status)), leads(PayloadOf<RemedyStep>(status, kLeadsPayload)) {
    // A message that was extended since must stay as it is.
    if (leads.words_size() > remedies.size() || Message().size() != status.message().size())
      leads.Clear();
  }

  std::string Message() const {
    std::string message;
    int index = remedies.size() - leads.words_size();
    for (const std::string& lead : leads.words())
      absl::StrAppend(&message, lead, remedies[index++].text());
    return message;
  }

  absl::Status ApplyTo(const absl::Status& status) const {
    absl::Status result(status.code(),
                        leads.words().empty() ? std::string(status.message()) : Message());
    status.ForEachPayload([&](auto url, const auto& payload) { result.SetPayload(url, payload); });
    ApiError error;
    *error.mutable_remedies() = remedies;
    result.SetPayload(kRemediesPayload, absl::Cord(error.SerializeAsString()));
    result.SetPayload(kLeadsPayload, absl::Cord(leads.SerializeAsString()));
    return result;
  }

  Remedies remedies;
  RemedyStep leads;  // only its list of words is used
};

bool IsForCaller(const Remedy& remedy) {
  return std::ranges::any_of(remedy.steps(), [](const RemedyStep& step) {
    return step.machine().empty() &&
           (step.action() == Do::SET_OPTION || step.action() == Do::REPEAT);
  });
}

absl::Status RenderSome(const absl::Status& status, bool for_caller,
                        const std::function<void(Remedy&)>& render) {
  Advice advice(status);
  if (advice.remedies.empty()) return status;
  for (Remedy& remedy : advice.remedies) {
    if (IsForCaller(remedy) == for_caller) render(remedy);
  }
  return advice.ApplyTo(status);
}

}  // namespace

absl::Status Advise(const absl::Status& cause, const Remedy& remedy, const char* separator) {
  Advice advice(cause);
  advice.leads.add_words(
      absl::StrCat(advice.leads.words().empty() ? cause.message() : "", separator));
  *advice.remedies.Add() = remedy;
  return advice.ApplyTo(cause);
}

absl::Status Advise(const absl::Status& cause, std::string text, const Steps& steps,
                    const char* separator) {
  return Advise(cause, Make(std::move(text), steps), separator);
}

Remedies RemediesOf(const absl::Status& status) {
  return PayloadOf<ApiError>(status, kRemediesPayload).remedies();
}

absl::Status WithRemedies(absl::Status status, const Remedies& remedies) {
  if (remedies.empty()) return status;
  Advice advice(absl::OkStatus());
  advice.remedies = remedies;
  const Remedy& last = *remedies.rbegin();
  if (const size_t size = status.message().size(); IsForCaller(last) && last.text().size() <= size)
    advice.leads.add_words(std::string(status.message().substr(0, size - last.text().size())));
  return advice.ApplyTo(status);
}

absl::Status RenderForHosts(const absl::Status& status,
                            const std::function<void(Remedy&)>& render) {
  return RenderSome(status, /*for_caller=*/false, render);
}

absl::Status RenderForCaller(const absl::Status& status, const Runner& caller) {
  return RenderSome(status, /*for_caller=*/true,
                    [&caller](Remedy& remedy) { remedy = RenderedFor(caller, remedy); });
}

}  // namespace storpool::remedy
