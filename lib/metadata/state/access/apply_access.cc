// The lock of the cluster, and its tokens.
#include <algorithm>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/state/access/projects.h"
#include "lib/metadata/state/access/security.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/errors.h"

namespace storpool::metadata {
namespace {

constexpr size_t kTokensMax = 1000;
constexpr size_t kTokenNameBytesMax = 64;

bool IsTokenName(const std::string& name) {
  const auto fits = [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '-' || c == '_' || c == '.' || c == '@';
  };
  return !name.empty() && name.size() <= kTokenNameBytesMax && std::ranges::all_of(name, fits);
}

// 0: there is none.
uint64_t KeyOfToken(const Records& r, const std::string& name) {
  for (const auto& [key, record] : r.tokens.all()) {
    if (record.token().name() == name) return key;
  }
  return 0;
}

absl::Status CheckProjectOfToken(const Records& r, const AccessToken& token) {
  if (token.project().empty()) return absl::OkStatus();
  if (FindProject(r, token.project()) == nullptr) return NoProject(token.project());
  if (token.role() == ACCESS_ROLE_ADMIN) {
    return InvalidParam("a token of a project can have the role read or operate, but not admin");
  }
  return CheckLockedFor(r, "a token of a project");
}

}  // namespace

absl::Status Apply(Records& r, const AccessLockRequest& c, Outcome& out) {
  if (r.cluster.locked() != c.unlock()) return absl::OkStatus();
  const auto has_project = [](const auto& one) { return !one.second.token().project().empty(); };
  if (c.unlock() &&
      (!r.restricted_clients.empty() || std::ranges::any_of(r.tokens.all(), has_project))) {
    return Busy(
        "an unlocked cluster gives everybody full access; first remove the restricted hosts, and "
        "delete the tokens of projects");
  }
  ClusterRecord record = r.cluster;
  record.set_locked(!c.unlock());
  PutCluster(r, record);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const TokenRecord& c, Outcome& out) {
  const AccessToken& token = c.token();
  if (!IsTokenName(token.name())) {
    return InvalidParam(absl::StrCat("a token name must have 1 to ", kTokenNameBytesMax,
                                     " letters, digits and - _ . @"));
  }
  if (token.role() < ACCESS_ROLE_READ || token.role() > ACCESS_ROLE_ADMIN) {
    return InvalidParam(
        absl::StrCat("token ", token.name(), " needs a role: read, operate or admin"));
  }
  SP_RETURN_IF_ERROR(CheckProjectOfToken(r, token));
  if (KeyOfToken(r, token.name()) != 0) {
    return ObjectExists({kinds::kToken, token.name()},
                        absl::StrCat("token ", token.name(),
                                     " already exists; if its secret is lost, delete it first"));
  }
  if (r.tokens.all().size() >= kTokensMax) {
    return InsufficientResources(
        absl::StrCat("there are ", kTokensMax, " tokens: delete unused ones"));
  }
  r.tokens.Put(VersionNow(r), c);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

absl::Status Apply(Records& r, const TokenDeleteRequest& c, Outcome& out) {
  const uint64_t key = KeyOfToken(r, c.name());
  if (key == 0) {
    return ObjectDoesNotExist({kinds::kToken, c.name()},
                              absl::StrCat("token ", c.name(), " does not exist; see token list"));
  }
  r.tokens.Erase(key);
  BumpGeneration(r, out);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
