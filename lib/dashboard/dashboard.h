// What metadata serves beside its APIs: the dashboard at /, its data and actions, and /metrics.
//
// Invariants: a change needs a token, also in an unlocked cluster, and must come from the page's
// own origin. The page loads nothing from elsewhere.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "lib/api/commands.h"
#include "lib/dashboard/history.h"
#include "lib/env/reactor.h"
#include "lib/http/call.h"
#include "lib/http/message.h"

namespace storpool::dashboard {

// Refuses what no token makes acceptable, before the body is read.
std::optional<http::Response> CheckHead(const http::Head& head);

class Dashboard {
 public:
  // Reads the audit log of the metadata daemon at `address`. `done` may run on any thread.
  using ReadAudit = std::function<void(const std::string& address, const AuditListRequest& request,
                                       api::Done<AuditListAnswer> done)>;

  // On `reactor`. `guarded` checks the callers, and `own` answers this daemon.
  // Both must not answer after the end of this.
  Dashboard(env::Reactor& reactor, api::Commands& guarded, api::Commands& own,
            ReadAudit read_audit);

  // Any thread. Answers once, from any thread.
  void Serve(const http::Request& request, metadata::Caller caller, http::Reply reply);
  // On the reactor, before `own` or this ends.
  void StopRecording() { timer_.Stop(); }

 private:
  void Record();
  absl::StatusOr<http::Run> ReadPost(const http::Request& request, bool has_token) const;
  // nullptr: the path needs nothing from metadata.
  http::Run ReadGet(std::string_view path) const;
  http::Run AskForHistory(std::string_view subject) const;
  http::Run AskForAudit(std::string address, std::string page) const;

  env::Reactor& reactor_;
  api::Commands &guarded_, &own_;
  const ReadAudit read_audit_;
  History history_;  // each daemon keeps its own, so that it outlasts a change of the leader
  env::Timer timer_;
  bool is_recording_ = false;  // an answer is due
};

}  // namespace storpool::dashboard
