// Finds the handler of a request that comes as a message, and recognizes resent requests.
#include <map>
#include <memory>
#include <string_view>
#include <utility>

#include "lib/api/admin.h"
#include "lib/api/reconnects.h"
#include "lib/api/roles.h"
#include "lib/api/schedule_quota.h"
#include "lib/api/unanswered.h"
#include "lib/api/withdrawals.h"
#include "lib/api/wrapped_changes.h"
#include "lib/base/check.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/access/project_scope.h"
#include "lib/metadata/state/core/requests.h"
#include "lib/metadata/state/state.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

using google::protobuf::Message;

template <class Request, class Answer>
void RunOne(Admin& admin, const Message& request, std::shared_ptr<Message> answer,
            metadata::Caller caller, Commands::Ended ended) {
  auto take = [answer = std::move(answer),
               ended = std::move(ended)](absl::StatusOr<Answer> made) mutable {
    if (!made.ok()) return ended(made.status());
    static_cast<Answer&>(*answer) = *std::move(made);
    ended(absl::OkStatus());
  };
  admin.Call(static_cast<const Request&>(request), {std::move(take), std::move(caller)});
}

using Methods = std::map<const google::protobuf::Descriptor*,
                         void (*)(Admin&, const Message&, std::shared_ptr<Message>,
                                  metadata::Caller, Commands::Ended)>;

// Every method of storpool.Admin in service.proto: one that Admin has no Call for does not compile.
const Methods& AllMethods() {
  static const Methods* const all = new Methods{
#define SP_ADMIN_METHOD(name, Request, Answer) {Request::descriptor(), RunOne<Request, Answer>},
#include "storpool/v1/admin_methods.inc"
#undef SP_ADMIN_METHOD
  };
  return *all;
}

// The ID that a request carries in a field of its own; empty if it has none.
std::string RequestIdField(const Message& request) {
  const auto* field = request.GetDescriptor()->FindFieldByName("request_id");
  return field == nullptr ? "" : request.GetReflection()->GetString(request, field);
}

// A change that is resent may have deleted or renamed what it names.
absl::Status CheckScopeOf(const metadata::State& state, const Message& request,
                          const metadata::Caller& caller) {
  if (caller.project().empty()) return absl::OkStatus();
  metadata::Command named;
  NameRequest(RequestIdField(request), request, caller, named);
  if (named.has_request() && MethodOf(request).resend == AdminMethod::Resend::kWithId) {
    const auto done = metadata::FindDone(state, named.request());
    if (done.ok() && *done != nullptr) return absl::OkStatus();
  }
  SP_RETURN_IF_ERROR(metadata::CheckScope(state, caller.project(), request));
  return CheckRoomForSchedules(state, caller.project(), request);
}

// The state of another side may have tokens that this one has deleted, so none chooses a side.
// Metadata that was given up only explains itself and offers the ways out. For all else the caller
// tries its other addresses.
absl::Status CheckSides(const metadata::Leader& leader, const Message& request,
                        const metadata::Caller& caller) {
  const metadata::Visitor* visitor = caller.visitor();
  const bool has_token = visitor != nullptr && (visitor->key() == metadata::Visitor::TOKEN ||
                                                visitor->key() == metadata::Visitor::TOKEN_FILE);
  const auto* confirm = google::protobuf::DynamicCastToGenerated<RollbackConfirmRequest>(&request);
  if (confirm != nullptr && confirm->keep_this_side()) {
    if (!has_token) return absl::OkStatus();
    return absl::PermissionDeniedError(
        "no token can choose a side: run 'metadata keep' on a host with the cluster file");
  }
  const absl::Status runs = leader.history_guard().CheckNotGivenUp();
  if (runs.ok()) return runs;
  const std::string_view method = MethodOf(request).name;
  const bool is_allowed = method == "Status" || method == "MetadataStatus" ||
                          method == "ClusterLevel" || (!has_token && method == "ClusterLevelRaise");
  if (is_allowed && caller.project().empty()) return absl::OkStatus();
  return MarkUnanswered(absl::UnavailableError(runs.message()));
}

void Dispatch(Admin& admin, metadata::Leader& leader, const env::Clock& clock,
              const Message& request, std::shared_ptr<Message> answer,
              const metadata::Caller& caller, Commands::Ended ended) {
  // The scope is checked after the wait, in which a name may have passed to another project.
  const auto handler = [&admin, &leader, answer = std::move(answer), caller](const Message& asked,
                                                                             Commands::Ended done) {
    if (absl::Status allowed = CheckScopeOf(leader.state(), asked, caller); !allowed.ok()) {
      return done(std::move(allowed));
    }
    const auto method = AllMethods().find(asked.GetDescriptor());
    SP_CHECK(method != AllMethods().end());
    method->second(admin, asked, answer, caller, std::move(done));
  };
  RunAcrossReconnects(leader, clock, request, caller, handler, std::move(ended));
}

}  // namespace

void Admin::Run(const Message& request, std::shared_ptr<Message> answer, metadata::Caller caller,
                Ended ended) {
  if (IsWrapper(request)) {  // Its change comes here next, and is checked like any other.
    return AllMethods().at(request.GetDescriptor())(*this, request, std::move(answer),
                                                    std::move(caller), std::move(ended));
  }
  if (caller.visitor() != nullptr && caller.visitor()->key() == metadata::Visitor::TOKEN) {
    const absl::StatusOr<Standing> standing =
        Permit(*caller.visitor(), request, state(), clock_.WallSeconds());
    if (!standing.ok()) return ended(standing.status());
    caller = caller.InProject(standing->project);
  }
  if (absl::Status allowed = CheckSides(leader_, request, caller); !allowed.ok()) {
    return ended(std::move(allowed));
  }
  ended = [this, is_tenant = !caller.project().empty(),
           tell = std::move(ended)](const absl::Status& outcome) mutable {
    // A tenant cannot run the commands, and must not learn the hosts.
    tell(remedy::RenderForHosts(outcome, [&](Finding::Remedy& remedy) {
      is_tenant ? remedy.clear_commands() : Render(remedy);
    }));
  };
  if (caller.request_id().empty() || MethodOf(request).is_query()) {
    if (!caller.is_dry_run()) {
      ended =
          AfterWithdrawals(leader_, clock_, MethodOf(request), caller, answer, std::move(ended));
    }
    return Dispatch(*this, leader_, clock_, request, std::move(answer), caller, std::move(ended));
  }
  const std::string fingerprint = FingerprintOf(caller.request_id(), request) + caller.project();
  std::unique_ptr<Message> copy(request.New());
  copy->CopyFrom(request);
  auto run = [this, copy = std::move(copy), answer, caller = caller.WithRequestId(fingerprint)](
                 Ended done) { RunAttempt(*copy, answer, caller, std::move(done)); };
  attempts_.Run(fingerprint, {std::move(run), std::move(answer), std::move(ended)});
}

void Admin::RunAttempt(const Message& request, std::shared_ptr<Message> answer,
                       metadata::Caller caller, Ended ended) {
  ended = AfterWithdrawals(leader_, clock_, MethodOf(request), caller, answer, std::move(ended));
  const AdminMethod::Effect effect = MethodOf(request).effect;
  const bool is_raise = request.GetDescriptor() == ClusterLevelRaiseRequest::descriptor();
  if (effect == AdminMethod::Effect::kDirect) {
    // It runs to its end even if the connection breaks, so that a resent request gets its answer.
    caller = caller.Staying().WithRequestId("");
  } else if (state().cluster_level() < model::kRequestIdsLevel && !is_raise) {
    caller = caller.WithRequestId("");
  } else if (effect == AdminMethod::Effect::kLogged) {
    // The handler is skipped, because the change itself may make its checks fail.
    const auto done = metadata::FindDone(state().records(), RequestKeyOf(caller));
    if (done.ok() && *done != nullptr) {
      answer->CopyFrom(AnswerFrom((*done)->result()));
      return ended(absl::OkStatus());
    }
  }
  Dispatch(*this, leader_, clock_, request, std::move(answer), caller, std::move(ended));
}

}  // namespace storpool::api
