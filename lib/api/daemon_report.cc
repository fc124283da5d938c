// Fetches the log and settings of a node or client for a bug report.
#include <memory>
#include <utility>

#include "lib/api/admin.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/errors.h"

namespace storpool::api {
namespace {

constexpr Duration kReportPatience = Duration::Seconds(5);

}  // namespace

void Admin::Call(const DaemonReportRequest& request, Done<DaemonReportAnswer> done) {
  if (request.who_case() == DaemonReportRequest::WHO_NOT_SET) {
    return done(metadata::InvalidParam("give a node or a client"));
  }
  const auto asked =
      request.has_node()
          ? leader_.report_orders().Ask(metadata::PeerKind::kNode, request.node())
          : leader_.report_orders().Ask(metadata::PeerKind::kClient, request.client());
  if (!asked.ok()) return done(asked.status());
  metadata::Caller caller = done.caller();
  leader_.WaitUntil(
      [question = *asked](const metadata::State&, const metadata::LiveView&) {
        return question->answer.has_value();
      },
      kReportPatience,
      [question = *asked, done = std::move(done)](const absl::Status&) mutable {
        if (!question->answer) return done(metadata::Busy("it did not answer within 5 s"));
        DaemonReportAnswer answer;
        *answer.mutable_report() = *question->answer;
        done(std::move(answer));
      },
      std::move(caller));
}

}  // namespace storpool::api
