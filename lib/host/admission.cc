#include "lib/host/admission.h"

#include <sys/stat.h>

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "lib/api/keys.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/host/issuer.h"
#include "lib/host/layout.h"
#include "lib/host/setup.h"
#include "lib/host/start_check.h"
#include "lib/metadata/state/errors.h"

namespace storpool::host {
namespace {

// The last digits of a host token tell of which join token it came.
std::string MarkOf(const JoinToken& token) {
  return absl::BytesToHexString(api::DigestOfToken(token.claim().signature()).substr(0, 6));
}

std::string PendingPath(const std::string& path) { return path + ".new"; }

std::string ChooseHostToken(const JoinToken& token, const std::string& path) {
  for (const std::string& earlier : {PendingPath(path), path}) {
    const absl::StatusOr<embed::ClusterFile> file = embed::LoadClientFile(earlier);
    if (file.ok() && Admission::HasMade(token, *file)) return file->host.token;
  }
  env::PosixEntropy entropy;
  return absl::StrCat(std::string(api::kHostTokenPrefix),
                      absl::BytesToHexString(embed::DrawSecret(entropy)), MarkOf(token));
}

absl::Status CheckMayReplace(const std::string& path, bool is_running, Admission& admission) {
  if (!PathExists(path)) {
    if (!is_running) return absl::OkStatus();
    return absl::FailedPreconditionError(
        absl::StrCat("the client of host ", admission.name, " is running, but there is no ", path,
                     "; give the path of its --cluster, or first stop or revoke it"));
  }
  const absl::StatusOr<embed::ClusterFile> loaded = embed::LoadClientFile(path);
  if (!loaded.ok()) {
    return absl::AlreadyExistsError(
        absl::StrCat(path, " exists, and is not a cluster file that only its owner can read"));
  }
  const embed::ClusterFile& there = *loaded;
  if (there.host.token == admission.file.host.token) return absl::OkStatus();
  if (there.uuid != admission.file.uuid) {
    return absl::AlreadyExistsError(
        absl::StrCat(path, " belongs to another cluster, ", there.name));
  }
  if (admission.token.claim().restriction().host().empty()) {
    return absl::AlreadyExistsError(absl::StrCat("this host already has ", path,
                                                 "; to replace that, join with the token of ",
                                                 "'storpoolctl host NAME rekey'"));
  }
  if (there.is_restricted() && there.host.client != admission.file.host.client) {
    return absl::AlreadyExistsError(absl::StrCat("the token is for host ", admission.name, ", but ",
                                                 path, " is of another host"));
  }
  admission.replaces_secret = !there.is_restricted();
  return absl::OkStatus();
}

// The code tells, so that released daemons, which give no reason, are understood too.
absl::StatusOr<RestrictedJoinAnswer> AskToJoin(rpc::AdminClient& issuer,
                                               const RestrictedJoinRequest& request) {
  absl::StatusOr<RestrictedJoinAnswer> answer = issuer.Ask(request);
  if (!absl::IsAlreadyExists(answer.status())) return answer;
  return metadata::Because(kHostNameTaken, answer.status());
}

}  // namespace

bool Admission::HasMade(const JoinToken& token, const embed::ClusterFile& file) {
  return file.host.token.ends_with(MarkOf(token));
}

absl::StatusOr<Admission> Admission::Plan(const JoinToken& token, const std::string& path,
                                          const RestrictedJoinRequest& wish) {
  if (!token.claim().has_restriction()) {
    return absl::InvalidArgumentError(
        "this token is for full members; get another with 'storpoolctl cluster token restricted'");
  }
  Admission plan;
  plan.token = token;
  SP_ASSIGN_OR_RETURN(plan.metadata, ReachableAddresses(token));
  plan.file.path = path;
  plan.file.host = {0, ChooseHostToken(token, path), token.authority_key()};
  plan.request = wish;
  *plan.request.mutable_claim() = token.claim();
  plan.request.set_token_digest(api::DigestOfToken(plan.file.host.token));
  RestrictedJoinRequest trial = plan.request;
  trial.set_dry_run(true);
  SP_ASSIGN_OR_RETURN(const auto issuer, ConnectToIssuer(token, plan.metadata));
  SP_ASSIGN_OR_RETURN(const RestrictedJoinAnswer answer, AskToJoin(*issuer, trial));
  std::copy_n(answer.cluster().begin(), std::min(answer.cluster().size(), plan.file.uuid.size()),
              plan.file.uuid.begin());
  plan.file.name = answer.cluster_name();
  plan.file.host.client = answer.client();
  plan.name = answer.name();
  SP_RETURN_IF_ERROR(CheckMayReplace(path, answer.client_is_up(), plan));
  SP_RETURN_IF_ERROR(CheckUsersOfFileWouldStart(plan.file, /*starts_daemons=*/true));
  for (const std::string& address : token.addresses()) {
    if (std::ranges::count(plan.metadata, address) == 0) plan.metadata.push_back(address);
  }
  return plan;
}

absl::Status Admission::Carry(std::optional<std::pair<uid_t, gid_t>> owner) {
  if (struct stat there; stat(file.path.c_str(), &there) == 0) owner = {there.st_uid, there.st_gid};
  const std::string pending = PendingPath(file.path);
  const auto write = [&] {
    return env::WriteFileDurably(pending, embed::FormatClusterFile(file), {.owner = owner});
  };
  SP_RETURN_IF_ERROR(write());
  SP_ASSIGN_OR_RETURN(const auto issuer, ConnectToIssuer(token, metadata));
  SP_ASSIGN_OR_RETURN(const RestrictedJoinAnswer answer, AskToJoin(*issuer, request));
  // Another host may have taken the planned id.
  if (std::exchange(file.host.client, answer.client()) != answer.client()) {
    SP_RETURN_IF_ERROR(write());
  }
  return env::RenameDurably(pending, file.path);
}

}  // namespace storpool::host
