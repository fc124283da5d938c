#include "lib/control/outbox.h"

#include <optional>
#include <utility>

namespace storpool::control {
namespace {

std::optional<std::tuple<ToMetadata::MessageCase, uint32_t, uint32_t>> SubjectOf(
    const ToMetadata& message) {
  if (message.has_open_ready()) return {{message.message_case(), message.open_ready().chain(), 0}};
  if (message.has_level_failed())
    return {{message.message_case(), message.level_failed().chain(), 0}};
  if (!message.has_promotable()) return std::nullopt;
  return {{message.message_case(), message.promotable().chain(), message.promotable().disk()}};
}

}  // namespace

void Outbox::Add(const ToMetadata& message) {
  const std::optional<Subject> subject = SubjectOf(message);
  if (!subject.has_value()) return waiting_.push_back(message);
  ToMetadata*& place = repeated_[*subject];
  if (place == nullptr) place = &waiting_.emplace_back();
  *place = message;
}

ToMetadata Outbox::Take() {
  ToMetadata first = std::move(waiting_.front());
  waiting_.pop_front();
  if (const std::optional<Subject> subject = SubjectOf(first)) repeated_.erase(*subject);
  return first;
}

}  // namespace storpool::control
