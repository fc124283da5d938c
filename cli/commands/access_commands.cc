// access ..., token ...: who may do what.
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "cli/commands/keys.h"
#include "cli/commands/watch.h"
#include "cli/words/values.h"
#include "lib/base/check.h"
#include "lib/embed/metadata_folder.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/tls/identity.h"
#include "lib/server/config/address_book.h"
#include "lib/server/listeners/host_keyring.h"

namespace storpool::cli {
namespace {

constexpr uint64_t kCertificateDays = 365, kCertificateDaysMax = 3650;

absl::StatusOr<Output> ShowAccess(Session& session, const Arguments&) {
  const absl::StatusOr<AccessStatusAnswer> answer = session.admin.Call(AccessStatusRequest());
  if (!answer.ok()) return answer.status();
  const std::string role = api::NameOfRole(answer->role());
  Output output{
      .data = {{"locked", answer->locked()}, {"who", answer->who()}, {"role", role}},
      .generation = answer->generation(),
      .text = absl::StrCat(answer->locked() ? "locked" : "not locked", "; you are connected as ",
                           answer->who(), ", with the role ", role, "\n")};
  if (answer->project().empty()) return output;
  output.data.update({{"project", answer->project()}, {"prefix", answer->prefix()}});
  absl::StrAppend(&output.text, "you see only project ", answer->project(),
                  ", whose new names begin with ", answer->prefix(), "\n");
  return output;
}

absl::StatusOr<Output> ShowEncryption(Session& session, const Arguments&) {
  const absl::StatusOr<SecurityStatusAnswer> answer = session.admin.Call(SecurityStatusRequest());
  if (!answer.ok()) return answer.status();
  const uint32_t unencrypted = answer->unencrypted_connections();
  const bool is_reached = answer->encrypts()
                              ? answer->wire() == WIRE_ENCRYPTION_REQUIRED && unencrypted == 0
                              : answer->wire() == WIRE_ENCRYPTION_OFF;
  const std::string line = absl::StrCat(
      "encryption on the wire is ", is_reached ? "" : "being switched ",
      answer->encrypts() ? "on" : "off", ": ", unencrypted, " unencrypted connections");
  return Output{.data = {{"encrypt", answer->encrypts()},
                         {"switching", !is_reached},
                         {"unencryptedConnections", unencrypted}},
                .generation = answer->generation(),
                .text = line + "\n",
                .work_goes_on = !is_reached,
                .progress = line};
}

absl::StatusOr<Output> SetEncryption(Session& session, const Arguments& arguments) {
  if (!arguments.Has("SETTING")) return ShowEncryption(session, arguments);
  AccessEncryptRequest request;
  request.set_on(arguments.Text("SETTING") == "on");
  SP_RETURN_IF_ERROR(session.admin.Call(request).status());
  return Await(session, [&] { return ShowEncryption(session, arguments); });
}

absl::StatusOr<Output> LockCluster(Session& session, const Arguments&) {
  if (!Confirmed(session, "Callers without a token or the cluster file will be rejected.")) {
    return Declined();
  }
  return ChangeOutput(session.admin.Call(AccessLockRequest()));
}

absl::StatusOr<Output> UnlockCluster(Session& session, const Arguments&) {
  if (!Confirmed(session,
                 "Anyone who can reach metadata will have full access, including to the cluster "
                 "secret.")) {
    return Declined();
  }
  AccessLockRequest request;
  request.set_unlock(true);
  return ChangeOutput(session.admin.Call(request));
}

// Both of a rotation, unless this host has retired the old one.
std::string AuthoritiesOf(const embed::ClusterFile& cluster, const World& world) {
  const server::HostKeyring keyring(cluster,
                                    {server::StateFolder(world.Setting("STORPOOL_STATE_FOLDER"))});
  return env::ListenerAuthorities(keyring.keys().accepted());
}

absl::StatusOr<Output> ShowAuthority(Session& session, const Arguments&) {
  const absl::StatusOr<embed::ClusterFile> cluster = ClusterFileOf(session.options, session.world);
  if (!cluster.ok()) return cluster.status();
  const std::string authority = AuthoritiesOf(*cluster, session.world);
  return LocalOutput({{"authority", authority}}, authority);
}

absl::StatusOr<Output> MakeCertificate(Session& session, const Arguments& arguments) {
  const absl::StatusOr<embed::ClusterFile> cluster = ClusterFileOf(session.options, session.world);
  if (!cluster.ok()) return cluster.status();
  const uint64_t days = arguments.Has("days") ? arguments.Number("days") : kCertificateDays;
  const auto lifetime_seconds = static_cast<int64_t>(days * 24 * 3600);
  const int64_t now = session.world.now_seconds();
  const absl::StatusOr<env::Identity> made = env::MakeListenerIdentity(
      KeysOf(*cluster).back().key, {arguments.Text("NAME"), {}, lifetime_seconds}, now);
  if (!made.ok()) return made.status();
  const std::string folder = arguments.Text("FOLDER");
  SP_RETURN_IF_ERROR(embed::MakeFolder(folder));
  SP_RETURN_IF_ERROR(
      env::WriteFileDurably(folder + "/ca-cert.pem", AuthoritiesOf(*cluster, session.world)));
  SP_RETURN_IF_ERROR(env::WriteFileDurably(folder + "/client-key.pem", made->key));
  SP_RETURN_IF_ERROR(env::WriteFileDurably(folder + "/client-cert.pem", made->certificate));
  return LocalOutput({{"ok", true}, {"folder", folder}, {"until", now + lifetime_seconds}},
                     absl::StrCat("OK\n", folder, ": valid until ",
                                  FormatMoment(now + lifetime_seconds), " UTC\n"));
}

absl::StatusOr<Output> ListTokens(Session& session, const Arguments&) {
  const absl::StatusOr<TokenListAnswer> answer = session.admin.Call(TokenListRequest());
  if (!answer.ok()) return answer.status();
  Table table({{"name"},
               {"role"},
               {"created (UTC)"},
               {"expires (UTC)"},
               {.title = "project", .shown = Table::Shown::kIfAny}});
  json::Json data = json::Json::array();
  for (const AccessToken& token : answer->tokens()) {
    const std::string role = api::NameOfRole(token.role());
    const int64_t created = token.created_seconds();
    const int64_t expires = token.expires_seconds();
    table.AddRow(
        {token.name(), role, Cell(FormatMoment(created), absl::StrCat(created)),
         expires == 0 ? Cell("never", "") : Cell(FormatMoment(expires), absl::StrCat(expires)),
         token.project()});
    data.push_back({{"name", token.name()}, {"role", role}, {"creationTimestamp", created}});
    if (expires != 0) data.back()["expiryTimestamp"] = expires;
    if (!token.project().empty()) data.back()["project"] = token.project();
  }
  return Output{.data = data, .generation = answer->generation(), .table = table};
}

absl::StatusOr<Output> MakeToken(Session& session, const Arguments& arguments) {
  TokenCreateRequest request;
  request.set_name(arguments.Text("NAME"));
  for (const AccessRole role : {ACCESS_ROLE_READ, ACCESS_ROLE_OPERATE, ACCESS_ROLE_ADMIN}) {
    if (api::NameOfRole(role) == arguments.Text("role")) request.set_role(role);
  }
  request.set_project(arguments.Text("project"));
  request.set_lifetime_seconds(arguments.Number("valid"));
  if (arguments.Has("valid") && request.lifetime_seconds() == 0) {
    return UsageError("a token must be valid for at least a second");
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
       .summary = "Show whether authentication is required (locked), and your role",
       .run = ShowAccess},
      {.pattern = "access lock",
       .summary = "Require authentication: a token or the cluster file, over TLS",
       .may_preview = true,
       .details = "New clusters are locked by default. An older cluster needs 'metadata level "
                  "raise' first. I/O is not affected; releases without TLS are rejected.",
       .run = LockCluster},
      {.pattern = "access unlock",
       .summary = "Turn off authentication on metadata's port",
       .run = UnlockCluster},
      {.pattern = "access encrypt [SETTING]",
       .summary = "Show or switch the encryption of all connections to nodes",
       .values =
           {{.word = "SETTING",
             .value = "SETTING",
             .kind = Kind::kChoice,
             .help = "on or off; without it, shows the setting and counts unencrypted connections.",
             .choices = {"on", "off"}}},
       .may_preview = true,
       .details = "Works online and needs feature level 4. Members reconnect with TLS; then nodes "
                  "refuse all other connections. A host's STORPOOL_ENCRYPTION can only add to it.",
       .run = SetEncryption},
      {.pattern = "access authority",
       .summary = "Print the certificate of the cluster's certificate authority (CA)",
       .details = "Token users need it to verify the server. It is public and does not expire, but "
                  "changes with the secret: during a rotation both are printed. "
                  "Works offline with the cluster file.",
       .run = ShowAuthority},
      {.pattern = "access certificate NAME FOLDER",
       .summary = "Issue a TLS client certificate for NBD (storpool_client --nbd_tls=cluster)",
       .values = {{.word = "FOLDER",
                   .value = "FOLDER",
                   .kind = Kind::kPath,
                   .help = "Output directory for ca-cert.pem, client-cert.pem and client-key.pem, "
                           "as QEMU and libnbd expect them."}},
       .parameters =
           {{.word = "days",
             .value = "N",
             .kind = Kind::kNumber,
             .help = "Validity period; default: 365. Only a rotation of the secret revokes it.",
             .min = 1,
             .max = kCertificateDaysMax}},
       .details = "Works offline with the cluster file.",
       .example = "access certificate host7 /etc/pki/qemu",
       .run = MakeCertificate},
  };
}

std::vector<Command> TokenCommands() {
  return {
      {.pattern = "token list",
       .summary = "List the tokens, their roles and their expiry",
       .terms = {{"json-api:initial", "The token in the file token of the metadata directory."}},
       .run = ListTokens},
      {.pattern = "token NAME create",
       .summary = "Create an authentication token for gRPC, the JSON API and storpoolctl; it is "
                  "shown only once",
       .parameters =
           {{.word = "role",
             .value = "read|operate|admin",
             .kind = Kind::kChoice,
             .help = "read is read-only; operate may change volumes, snapshots, "
                     "attachments, backups, keys and alarms; admin has full access.",
             .required = true,
             .choices = {"read", "operate", "admin"}},
            {.word = "valid",
             .value = "TIME",
             .kind = Kind::kDuration,
             .help = "For how long, such as 90d; default: for ever. Needs feature level 4."},
            {.word = "project",
             .value = "PROJECT",
             .help = "It sees and changes only this project's objects. Not with the role admin."}},
       .example = "token openstack create role operate project cloud",
       .run = MakeToken},
      {.pattern = "token NAME delete NAME",
       .summary = "Revoke a token immediately; repeat its name to confirm",
       .run = RemoveToken},
  };
}

}  // namespace storpool::cli
