// access ..., token ...: who may do what.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "cli/commands/keys.h"
#include "cli/words/values.h"
#include "lib/base/check.h"
#include "lib/embed/metadata_folder.h"
#include "lib/env/tls/identity.h"
#include "lib/server/config/private_file.h"

namespace storpool::cli {
namespace {

constexpr uint64_t kCertificateDays = 365, kCertificateDaysMax = 3650;

absl::StatusOr<Output> ShowAccess(Session& session, const Arguments&) {
  const absl::StatusOr<AccessStatusAnswer> answer = session.admin.Call(AccessStatusRequest());
  if (!answer.ok()) return answer.status();
  const std::string role = api::NameOfRole(answer->role());
  return Output{
      .data = {{"locked", answer->locked()}, {"who", answer->who()}, {"role", role}},
      .generation = answer->generation(),
      .text = absl::StrCat(answer->locked() ? "locked" : "not locked", "; you are let in as ",
                           answer->who(), ", with the role ", role, "\n")};
}

absl::StatusOr<Output> LockCluster(Session& session, const Arguments&) {
  if (!Confirmed(session, "Whoever has neither a token nor the cluster file is refused then.")) {
    return Declined();
  }
  return ChangeOutput(session.admin.Call(AccessLockRequest()));
}

absl::StatusOr<Output> UnlockCluster(Session& session, const Arguments&) {
  if (!Confirmed(session,
                 "Whoever reaches metadata may then do everything, and take its secret.")) {
    return Declined();
  }
  AccessLockRequest request;
  request.set_unlock(true);
  return ChangeOutput(session.admin.Call(request));
}

absl::StatusOr<Output> ShowAuthority(Session& session, const Arguments&) {
  const absl::StatusOr<embed::ClusterFile> cluster = ClusterFileOf(session.options, session.world);
  if (!cluster.ok()) return cluster.status();
  const std::string authority = env::ListenerAuthority(SecretKey(cluster->secret));
  return LocalOutput({{"authority", authority}}, authority);
}

absl::StatusOr<Output> MakeCertificate(Session& session, const Arguments& arguments) {
  const absl::StatusOr<embed::ClusterFile> cluster = ClusterFileOf(session.options, session.world);
  if (!cluster.ok()) return cluster.status();
  const uint64_t days = arguments.Has("days") ? arguments.Number("days") : kCertificateDays;
  const auto lifetime_seconds = static_cast<int64_t>(days * 24 * 3600);
  const int64_t now = session.world.now_seconds();
  const absl::StatusOr<env::Identity> made = env::MakeListenerIdentity(
      SecretKey(cluster->secret), {arguments.Text("NAME"), {}, lifetime_seconds}, now);
  if (!made.ok()) return made.status();
  const std::string folder = arguments.Text("FOLDER");
  SP_RETURN_IF_ERROR(embed::MakeFolder(folder));
  SP_RETURN_IF_ERROR(embed::WritePrivateFile(folder + "/ca-cert.pem", made->authority));
  SP_RETURN_IF_ERROR(embed::WritePrivateFile(folder + "/client-key.pem", made->key));
  SP_RETURN_IF_ERROR(embed::WritePrivateFile(folder + "/client-cert.pem", made->certificate));
  return LocalOutput({{"ok", true}, {"folder", folder}, {"until", now + lifetime_seconds}},
                     absl::StrCat("OK\n", folder, ": good until ",
                                  FormatMoment(now + lifetime_seconds), " UTC\n"));
}

absl::StatusOr<Output> ListTokens(Session& session, const Arguments&) {
  const absl::StatusOr<TokenListAnswer> answer = session.admin.Call(TokenListRequest());
  if (!answer.ok()) return answer.status();
  Table table({{"name"}, {"role"}, {"created (UTC)"}});
  json::Json data = json::Json::array();
  for (const AccessToken& token : answer->tokens()) {
    const std::string role = api::NameOfRole(token.role());
    const int64_t created = token.created_seconds();
    table.AddRow({token.name(), role, Cell(FormatMoment(created), absl::StrCat(created))});
    data.push_back({{"name", token.name()}, {"role", role}, {"creationTimestamp", created}});
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

absl::StatusOr<Output> MakeToken(Session& session, const Arguments& arguments) {
  TokenCreateRequest request;
  request.set_name(arguments.Text("NAME"));
  for (const AccessRole role : {ACCESS_ROLE_READ, ACCESS_ROLE_OPERATE, ACCESS_ROLE_ADMIN}) {
    if (api::NameOfRole(role) == arguments.Text("role")) request.set_role(role);
  }
  const absl::StatusOr<TokenCreateAnswer> answer = session.admin.Call(request);
  if (!answer.ok()) return answer.status();
  return Output{.data = {{"ok", true}, {"token", answer->token()}},
                .generation = answer->generation(),
                .text = answer->token() + "\n"};
}

absl::StatusOr<Output> RemoveToken(Session& session, const Arguments& arguments) {
  TokenDeleteRequest request;
  request.set_name(arguments.Text("NAME"));
  return ChangeOutput(session.admin.Call(request));
}

}  // namespace

std::vector<Command> AccessCommands() {
  return {
      {.pattern = "access status",
       .summary = "Show whether the cluster is locked, and what you may do",
       .run = ShowAccess},
      {.pattern = "access lock",
       .summary = "Serve only who has a token or the cluster file, over TLS",
       .details = "New clusters begin so. An older one needs 'metadata level raise' first. Volumes "
                  "in use notice nothing; programs of releases without TLS are refused.",
       .run = LockCluster},
      {.pattern = "access unlock",
       .summary = "Serve whoever reaches metadata's port",
       .run = UnlockCluster},
      {.pattern = "access authority",
       .summary = "Print the certificate by which holders of tokens know the cluster",
       .details = "Needs the cluster file, and no server. It is no secret, and has no end.",
       .run = ShowAuthority},
      {.pattern = "access certificate NAME FOLDER",
       .summary = "Make what a client of NBD needs where storpool_client has --nbd_tls=cluster",
       .values = {{.word = "FOLDER",
                   .value = "FOLDER",
                   .kind = Kind::kPath,
                   .help = "Gets ca-cert.pem, client-cert.pem and client-key.pem, as QEMU and "
                           "libnbd want them."}},
       .parameters = {{.word = "days",
                       .value = "N",
                       .kind = Kind::kNumber,
                       .help = "For how long it is good; else 365. It cannot be taken back.",
                       .min = 1,
                       .max = kCertificateDaysMax}},
       .details = "Needs the cluster file, and no server.",
       .example = "access certificate host7 /etc/pki/qemu",
       .run = MakeCertificate},
      {.pattern = "token list", .summary = "List the tokens and their roles", .run = ListTokens},
      {.pattern = "token NAME create",
       .summary = "Make a token for gRPC, the JSON API and storpoolctl, and print it this once",
       .parameters = {{.word = "role",
                       .value = "read|operate|admin",
                       .kind = Kind::kChoice,
                       .help = "read changes nothing; operate may change volumes, snapshots, "
                               "attachments, keys and alarms; admin everything.",
                       .required = true,
                       .choices = {"read", "operate", "admin"}}},
       .example = "token openstack create role operate",
       .run = MakeToken},
      {.pattern = "token NAME delete NAME",
       .summary = "End a token at once; say its name twice",
       .run = RemoveToken},
  };
}

}  // namespace storpool::cli
