#include "lib/node/notice_batcher.h"

#include <utility>
#include <variant>

namespace storpool::node {

NoticeBatcher::NoticeBatcher(env::Reactor& reactor, BufferPool& pool, Send send)
    : reactor_(reactor), pool_(pool), send_(std::move(send)) {}

bool NoticeBatcher::Add(const wire::Message& message) {
  if (const auto* progress = std::get_if<wire::Progress>(&message)) {
    Append(*progress);
  } else if (const auto* answer = std::get_if<wire::ConfirmAnswer>(&message)) {
    Append(*answer);
  } else if (const auto* question = std::get_if<wire::Confirm>(&message)) {
    if (questions_.full()) AppendQuestions();  // a full frame gains nothing by waiting
    questions_.Add(*question, pool_);
  } else {
    return false;
  }
  Schedule();
  return true;
}

// A reply is sent even if no chain has answered, so that a silent chain delays no other.
void NoticeBatcher::OnReceived(const wire::NoticeBatch& batch) {
  if (batch.is_reply) awaits_reply_ = false;
  if (batch.wants_reply) next_.is_reply = true;
  if (batch.is_reply || batch.wants_reply) Schedule();
}

// Whichever phase comes first: streams send in kForward and right after kSubmit.
void NoticeBatcher::Schedule() {
  reactor_.Schedule(env::Phase::kForward, this);
  reactor_.Schedule(env::Phase::kSubmit, this);
}

void NoticeBatcher::OnPhase(env::Phase) {
  reactor_.Unschedule(this);
  if (!awaits_reply_ && !questions_.empty()) {
    AppendQuestions();
    awaits_reply_ = next_.wants_reply = true;
  }
  if (next_.is_reply || !next_.notices.empty()) Flush();
}

void NoticeBatcher::Append(const wire::Notice& notice) {
  if (next_.notices.full()) Flush();
  next_.notices.Add(notice, pool_);
}

void NoticeBatcher::AppendQuestions() {
  for (const wire::Notice& question : questions_.span()) Append(question);
  questions_.Clear();
}

void NoticeBatcher::Flush() {
  send_(next_);
  next_.notices.Clear();
  next_.wants_reply = next_.is_reply = false;
}

}  // namespace storpool::node
