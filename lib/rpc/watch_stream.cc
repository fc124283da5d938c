#include "lib/rpc/watch_stream.h"

#include <utility>

#include "lib/api/unanswered.h"
#include "lib/rpc/command_error.h"

namespace storpool::rpc {
namespace {

constexpr uint32_t kWaitSeconds = 10;
constexpr Duration kAskAgain = Duration::Millis(200);

}  // namespace

WatchStream::WatchStream(env::Reactor& reactor, api::Commands& commands, Parse parse,
                         std::shared_ptr<const metadata::Visitor> visitor)
    : reactor_(reactor),
      commands_(commands),
      caller_(metadata::Caller(present_).As(std::move(visitor))) {
  reactor_.Post([this, parse = std::move(parse)] {
    const absl::StatusOr<CallBudget::Charge> charge = parse(caller_, request_);
    if (!charge.ok()) return End(charge.status());
    charge_ = *charge;
    wait_seconds_ = request_.wait_seconds() == 0 ? kWaitSeconds : request_.wait_seconds();
    // Whoever begins "now" is told where that is, before anything can go wrong.
    request_.set_wait_seconds(0);
    again_ = std::make_unique<env::Timer>(reactor_, [this] { Ask(); });
    Ask();
  });
}

void WatchStream::Ask() {
  if (caller_.gone()) return End(absl::CancelledError("the caller has gone"));
  commands_.Call(
      request_,
      {[this](absl::StatusOr<ChangesAnswer> answer) { Take(std::move(answer)); }, caller_});
}

void WatchStream::Take(absl::StatusOr<ChangesAnswer> answer) {
  if (!answer.ok()) {
    return api::IsUnanswered(answer.status()) ? again_->StartIn(kAskAgain) : End(answer.status());
  }
  answer_ = *std::move(answer);
  *request_.mutable_after() = answer_.position();
  request_.set_wait_seconds(wait_seconds_);
  StartWrite(&answer_);
}

void WatchStream::OnWriteDone(bool ok) {
  reactor_.Post([this, ok] { ok ? Ask() : End(absl::CancelledError("the caller has gone")); });
}

// Later, since the timer that goes here may be what calls.
void WatchStream::End(const absl::Status& why) {
  reactor_.Post([this, why] {
    again_.reset();
    Finish(ToGrpc(why));
  });
}

}  // namespace storpool::rpc
