// Sends the progress reports and read confirmations of all chains to one peer in one frame per
// turn, and keeps one frame of questions in flight (design 5.2.3, 5.4).
//
// Invariant: a notice is only ever delayed, or lost with its connection. None is changed, merged or
// answered here, so no read depends on this class for its safety.
#pragma once

#include "absl/functional/any_invocable.h"
#include "lib/env/reactor.h"
#include "lib/wire/messages.h"

namespace storpool::node {

// Lives as long as one connection.
class NoticeBatcher final : private env::PhaseHook {
 public:
  // The batch is valid during the call only.
  using Send = absl::AnyInvocable<void(const wire::NoticeBatch& batch)>;

  NoticeBatcher(env::Reactor& reactor, BufferPool& pool, Send send);
  NoticeBatcher(const NoticeBatcher&) = delete;
  NoticeBatcher& operator=(const NoticeBatcher&) = delete;
  ~NoticeBatcher() override { reactor_.Unschedule(this); }

  // False if the message is not a notice.
  bool Add(const wire::Message& message);
  // Call after delivering the notices of a received batch.
  void OnReceived(const wire::NoticeBatch& batch);

 private:
  void OnPhase(env::Phase phase) override;
  void Schedule();
  void Append(const wire::Notice& notice);
  void AppendQuestions();
  void Flush();

  env::Reactor& reactor_;
  BufferPool& pool_;
  Send send_;
  wire::NoticeBatch next_;
  wire::NoticeList questions_;  // join `next_` when no reply is outstanding
  bool awaits_reply_ = false;
};

}  // namespace storpool::node
