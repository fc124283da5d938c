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
    const absl::StatusOr<Standing> standing =
        StandingOf(*visitor, state().records(), clock_.WallSeconds());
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
  const auto created = self_.initial_token_seconds ? self_.initial_token_seconds() : std::nullopt;
  if (created && !state().cluster().security().initial_token_revoked()) {
    AccessToken& initial = *answer.add_tokens();
    initial.set_name(kInitialTokenName);
    initial.set_role(ACCESS_ROLE_ADMIN);
    initial.set_created_seconds(*created);
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const TokenCreateRequest& request, Done<TokenCreateAnswer> done) {
  if (self_.entropy == nullptr) {
    return done(
        absl::InternalError("this metadata server has no random source to generate tokens"));
  }
  constexpr uint64_t kLifetimeSecondsMax = uint64_t{100} * 365 * 24 * 3600;
  if (request.lifetime_seconds() > kLifetimeSecondsMax) {
    return done(metadata::InvalidParam("a token can be valid for 100 years at most"));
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
  if (request.lifetime_seconds() != 0) {
    record.mutable_token()->set_expires_seconds(record.token().created_seconds() +
                                                static_cast<int64_t>(request.lifetime_seconds()));
  }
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
  if (request.name() == kInitialTokenName &&
      !state().cluster().security().initial_token_revoked()) {
    command.mutable_change_security()->set_revoke_initial_token(true);
  } else {
    *command.mutable_delete_token() = request;
  }
  Change(std::move(command), std::move(done));
}

void Admin::Call(const AuditListRequest&, Done<AuditListAnswer> done) {
  done(absl::UnimplementedError("the audit log is served only at metadata's gRPC address"));
}

}  // namespace storpool::api
