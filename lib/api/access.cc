// Commands about who may do what: the lock, and tokens.
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/api/keys.h"
#include "lib/api/roles.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/access/projects.h"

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
    if (const Project* project = metadata::FindProject(state(), standing->project)) {
      answer.set_project(project->name());
      answer.set_prefix(project->prefix());
    }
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
  if (absl::Status s = CheckTokensAreCurrent(state().records()); !s.ok()) return done(s);
  constexpr uint64_t kLifetimeSecondsMax = uint64_t{100} * 365 * 24 * 3600;
  if (request.lifetime_seconds() > kLifetimeSecondsMax) {
    return done(metadata::InvalidParam("a token can be valid for 100 years at most"));
  }
  // Only the token's digest is stored, so a resent request derives the same token from its ID.
  std::string seed = done.caller().request_id();
  if (seed.empty()) seed = absl::StrCat(self_.entropy->Next(), "-", self_.entropy->Next());
  const auto text_of = [key = state().cluster().secret(), seed](const AccessToken& token) {
    return MakeToken({reinterpret_cast<const uint8_t*>(key.data()), key.size()},
                     absl::StrCat(seed, " ", token.created_seconds()),
                     token.project().empty() ? kTokenPrefix : kProjectTokenPrefix);
  };
  metadata::Command command;
  metadata::TokenRecord& record = *command.mutable_create_token();
  record.mutable_token()->set_name(request.name());
  record.mutable_token()->set_role(request.role());
  record.mutable_token()->set_project(request.project());
  record.mutable_token()->set_created_seconds(clock_.WallSeconds());
  if (request.lifetime_seconds() != 0) {
    record.mutable_token()->set_expires_seconds(record.token().created_seconds() +
                                                static_cast<int64_t>(request.lifetime_seconds()));
  }
  record.set_digest(DigestOfToken(text_of(record.token())));
  const metadata::Caller caller = done.caller();
  auto report = [this, text_of,
                 done = std::move(done)](const absl::StatusOr<ChangeAnswer>& made) mutable {
    if (!made.ok()) return done(made.status());
    TokenCreateAnswer answer;
    answer.set_generation(made->generation());
    for (const auto& [key, known] : state().records().tokens.all()) {
      answer.set_token(text_of(known.token()));
      if (DigestOfToken(answer.token()) == known.digest()) return done(std::move(answer));
    }
    done(metadata::ObjectDoesNotExist("the token was created, and has been deleted since"));
  };
  Change(std::move(command), {std::move(report), caller});
}

void Admin::Call(const TokenDeleteRequest& request, Done<ChangeAnswer> done) {
  if (absl::Status s = CheckTokensAreCurrent(state().records()); !s.ok()) return done(s);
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
