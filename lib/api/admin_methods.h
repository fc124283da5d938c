// Describes each method of storpool.Admin and storpool.Backups: its answer, the role that it needs,
// what it changes, and whether it may be resent. Servers and clients both decide by this.
//
// Invariant: a method in the proto files without a row in admin_methods.cc does not compile.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "storpool/v1/admin.pb.h"

namespace storpool {
// Only the users of storpool.Backups need its header.
// NOLINTBEGIN(bugprone-macro-parentheses): the arguments are type names
#define SP_ADMIN_METHOD(name, Request, Answer) \
  class Request;                               \
  class Answer;
// NOLINTEND(bugprone-macro-parentheses)
#include "storpool/v1/backup_methods.inc"
#undef SP_ADMIN_METHOD
}  // namespace storpool

namespace storpool::api {

// Declared only.
#define SP_ADMIN_METHOD(name, Request, Answer) Answer AnswerTo(const Request&);
#include "storpool/v1/admin_methods.inc"
#include "storpool/v1/backup_methods.inc"
#undef SP_ADMIN_METHOD

template <class Request>
using AnswerOf = decltype(AnswerTo(std::declval<const Request&>()));

struct AdminMethod {
  enum class Access : uint8_t {
    kNobody,
    kRead,
    kOperate,
    kAdmin,
    // Needs an admin's credentials even in an unlocked cluster, so that operators cannot lock
    // themselves out and strangers cannot create tokens for later.
    kCredentials,
    // The request itself proves the right, and the command checks it.
    kTicket,
    kJoinToken,
  };
  // Which tokens may call it.
  enum class Scope : uint8_t {
    kCluster,
    // Also those of a project. Its fields have classes (lib/metadata/state/access/project_scope.h),
    // and its handler shows a project only its own objects.
    kProject,
  };
  // This decides how a repeated request ID is recognized (repeats.h).
  enum class Effect : uint8_t {
    kQuery,
    kLogged,    // one log command, whose result is the answer
    kFollowed,  // one log command; the handler then waits for its effect, or adds to the answer
    kComposed,  // admin commands, of which the last records the ID (lib/backup/admin)
    kDirect,    // carried out by the leader or a node; only that leader remembers the ID
  };
  // What a client may do when a reply is lost.
  enum class Resend : uint8_t {
    kNever,
    kWithId,  // only if the cluster records the request's ID
    kAlways,  // a second execution does no harm
  };
  // Whether a change is accepted while the metadata log is nearly full, or stalled.
  enum class Log : uint8_t {
    kReserve,  // may use the space that is reserved for incidents
    kSpace,    // waits for free space
    kUnused,   // works even if the log is stalled
  };

  std::string_view name;
  Access access = Access::kNobody;
  Scope scope = Scope::kCluster;
  Effect effect = Effect::kDirect;
  Resend resend = Resend::kNever;
  Log log = Log::kReserve;

  bool is_query() const { return effect == Effect::kQuery; }
  bool is_open_to_projects() const { return scope == Scope::kProject; }
};

std::span<const AdminMethod> AllAdminMethods();
// For any other message: a change that nobody may make.
AdminMethod MethodOf(const google::protobuf::Message& request);

// The field that says that a withdrawal of access could be undone by a restore; nullptr if this
// kind of answer has none.
std::string* WarningOf(google::protobuf::Message& answer);

// "read", "operate", "admin".
std::string NameOfRole(AccessRole role);

// Leaves only whether there are any.
void HideSecrets(IscsiChap& chap);

}  // namespace storpool::api
