#include "lib/node/granted_requests.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/base/host_keys.h"
#include "lib/model/seals.h"
#include "lib/placement/locate.h"

namespace storpool::node {
namespace {

// Of one connection: the sessions of a client, each with all its parents, nearly twice over.
constexpr size_t kGrantsMax = 1 << 16;
static_assert(kGrantsMax > kAttachmentsPerClientMax * (kForeignParentsMax + 1));

absl::Status NotGranted(const char* what, const Session& session, ChainId chain) {
  return absl::PermissionDeniedError(absl::StrCat("sent a ", what, " outside its grants (volume ",
                                                  session.volume.value(), ", chain ",
                                                  ToString(chain), ")"));
}

}  // namespace

absl::Status GrantedRequests::Add(const wire::Grant& shown, const ClusterKeys& keys) {
  const model::Grant& grant = shown.grant;
  const auto has_sealed = [&](const ClusterKey& key) {
    return IsSameSeal(shown.seal, model::SealOfGrant(key, host_.serial, grant));
  };
  if (grant.key.session.client.value() != host_.client ||
      std::ranges::none_of(keys.accepted(), has_sealed)) {
    return absl::PermissionDeniedError("showed a grant that metadata has not sealed for it");
  }
  if (reads_.size() >= kGrantsMax) return absl::ResourceExhaustedError("has shown too many grants");
  reads_.emplace(grant.key, grant.table);
  if (grant.writes) writes_.insert_or_assign(grant.key.session, grant);
  return absl::OkStatus();
}

absl::Status GrantedRequests::Check(const wire::WriteRequest& write,
                                    const model::ChainConfig* config) const {
  const auto found = writes_.find(write.session);
  if (found == writes_.end() || found->second.key.lineage != write.lineage ||
      found->second.table != write.chain.table()) {
    return NotGranted("write", write.session, write.chain);
  }
  // The head refuses another epoch by itself; the client may then know another size of the table.
  // Until a split's children open it names no epoch, and a new member has adopted none.
  if (config == nullptr || config->epoch != write.epoch || config->epoch == Epoch() ||
      config->inherited) {
    return absl::OkStatus();
  }
  const uint32_t chains = std::max(config->split.chains, found->second.first_chains);
  if (placement::Locate(write.lineage, write.chunk, chains) == write.chain.index()) {
    return absl::OkStatus();
  }
  return NotGranted("write", write.session, write.chain);
}

absl::Status GrantedRequests::Check(const wire::ReadRequest& read) const {
  const auto found = reads_.find(model::GrantKey{read.session, read.lineage, read.layer});
  if (found != reads_.end() && found->second == read.chain.table()) return absl::OkStatus();
  return NotGranted("read", read.session, read.chain);
}

absl::Status GrantedRequests::Check(const wire::WriteClaim& claim) const {
  const auto found = writes_.find(claim.session);
  if (found != writes_.end() && found->second.table == claim.chain.table()) return absl::OkStatus();
  return NotGranted("claim", claim.session, claim.chain);
}

}  // namespace storpool::node
