// Commands about who may do what: the lock, and tokens.
#include <string>
#include <utility>

#include "lib/api/admin.h"
#include "lib/api/keys.h"
#include "lib/api/roles.h"
#include "lib/metadata/leader/leader.h"

namespace storpool::api {

void Admin::Call(const AccessStatusRequest&, Done<AccessStatusAnswer> done) {
  AccessStatusAnswer answer;
  answer.set_locked(state().cluster().locked());
  answer.set_generation(generation());
  if (const metadata::Visitor* visitor = done.caller().visitor()) {
    const absl::StatusOr<Standing> standing = StandingOf(*visitor, state().records());
    if (!standing.ok()) return done(standing.status());
    answer.set_who(standing->who);
    answer.set_role(standing->role);
  }
  done(std::move(answer));
}

void Admin::Call(const AccessLockRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_lock() = request;
  Change(std::move(command), std::move(done));
}

void Admin::Call(const TokenListRequest&, Done<TokenListAnswer> done) {
  TokenListAnswer answer;
  for (const auto& [key, record] : state().records().tokens.all()) {
    *answer.add_tokens() = record.token();
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const TokenCreateRequest& request, Done<TokenCreateAnswer> done) {
  if (self_.entropy == nullptr) {
    return done(
        absl::InternalError("this metadata server has no random source to generate tokens"));
  }
  const std::string& key = state().cluster().secret();
  TokenCreateAnswer answer;
  answer.set_token(
      MakeToken({reinterpret_cast<const uint8_t*>(key.data()), key.size()}, *self_.entropy));
  metadata::Command command;
  metadata::TokenRecord& record = *command.mutable_create_token();
  record.mutable_token()->set_name(request.name());
  record.mutable_token()->set_role(request.role());
  record.mutable_token()->set_created_seconds(clock_.WallSeconds());
  record.set_digest(DigestOfToken(answer.token()));
  Change(std::move(command), [answer = std::move(answer), done = std::move(done)](
                                 const absl::StatusOr<ChangeAnswer>& made) mutable {
    if (!made.ok()) return done(made.status());
    answer.set_generation(made->generation());
    done(std::move(answer));
  });
}

void Admin::Call(const TokenDeleteRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_delete_token() = request;
  Change(std::move(command), std::move(done));
}

void Admin::Call(const AuditListRequest&, Done<AuditListAnswer> done) {
  done(absl::UnimplementedError("the audit log is served only at metadata's gRPC address"));
}

}  // namespace storpool::api
