#include "lib/rpc/backup_service.h"

#include <type_traits>
#include <utility>

#include "lib/backup/admin/calls.h"
#include "lib/rpc/command_error.h"

namespace storpool::rpc {

template <class Request>
void BackupService::Run(UnaryCall& call) {
  metadata::Caller caller = CallerOf(call, authenticator_);
  Request request;
  const absl::Status screened = screen_(request, caller);
  const absl::StatusOr<CallBudget::Charge> charge =
      screened.ok() ? budget_.Parse(call.request(), request) : screened;
  auto end = [this, &call, charge](const absl::StatusOr<api::AnswerOf<Request>>& answer) {
    authenticator_.ShowWay(answer.status(), call.context());
    if (!answer.ok()) return call.Finish(ToGrpc(answer.status()));
    call.Answer(*answer, budget_.Add(answer->ByteSizeLong()));
  };
  if (!charge.ok()) return end(charge.status());
  caller = backup::CallerFor(request, caller);
  if constexpr (std::is_same_v<Request, BackupScheduleChangeRequest>) {
    request.mutable_schedule()->set_created_seconds(reactor_.clock().WallSeconds());
  }
  backup::Call(commands_, request, {std::move(end), caller});
}

template <class Request>
void BackupService::Add(const char* path) {
  AddUnary(path, [this](UnaryCall& call) { reactor_.Post([this, &call] { Run<Request>(call); }); });
}

BackupService::BackupService(env::Reactor& reactor, api::Commands& commands,
                             const Authenticator& authenticator, AdminService::Screen screen)
    : reactor_(reactor),
      commands_(commands),
      authenticator_(authenticator),
      screen_(std::move(screen)) {
#define SP_ADMIN_METHOD(name, Request, Answer) Add<Request>("/storpool.Backups/" #name);
#include "storpool/v1/backup_methods.inc"
#undef SP_ADMIN_METHOD
}

}  // namespace storpool::rpc
