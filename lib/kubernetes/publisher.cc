#include "lib/kubernetes/publisher.h"

#include <algorithm>
#include <ctime>
#include <set>
#include <utility>

#include "absl/strings/str_join.h"
#include "lib/api/join_token.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/tls/identity.h"
#include "lib/kubernetes/member.h"
#include "lib/kubernetes/roster.h"

namespace storpool::kubernetes {
namespace {

constexpr int64_t kJoinSeconds = 24 * 3600;
constexpr char kTokenKey[] = "token";

class Publisher {
 public:
  Publisher(Api& api, rpc::AdminClient& admin, const host::HostConfig& config,
            const MetadataStatusAnswer& metadata)
      : api_(api), admin_(admin), config_(config), keys_(embed::KeysOf(config.cluster)) {
    for (const auto& daemon : metadata.daemons()) addresses_.insert(daemon.address());
  }

  absl::Status PublishCluster(Secret& roster) {
    std::map<std::string, std::string> data = roster.data;
    data[kUuidKey] = embed::FormatUuid(config_.cluster.uuid);
    data[kClusterFileKey] = embed::FormatClusterFile(config_.cluster);
    const absl::StatusOr<std::string> token = FreshJoinToken(data[kJoinKey], /*restricted=*/false);
    data[kJoinKey] = token.value_or("");  // none is issued during a rotation
    SP_RETURN_IF_ERROR(api_.Write(roster, std::move(data)));
    return token.status();
  }

  absl::Status PublishForClients() {
    SP_ASSIGN_OR_RETURN(Secret secret, api_.Read("storpool-client"));
    SP_ASSIGN_OR_RETURN(const std::string token,
                        FreshJoinToken(secret.Get(kTokenKey), /*restricted=*/true));
    return api_.Write(secret, {{kTokenKey, token}});
  }

  // The token has the Secret's name.
  absl::Status PublishAccess(const std::string& name, AccessRole role) {
    SP_ASSIGN_OR_RETURN(Secret secret, api_.Read(name));
    std::string token = secret.Get(kTokenKey);
    if (token.empty() || IsRefused(token)) {
      SP_ASSIGN_OR_RETURN(token, ReplaceToken(name, role));
    }
    return api_.Write(secret, {{kTokenKey, token},
                               {"metadata", absl::StrJoin(addresses_, ",")},
                               {"authority.pem", env::ListenerAuthorities(keys_)}});
  }

 private:
  absl::StatusOr<std::string> FreshJoinToken(const std::string& present, bool restricted) {
    const JoinToken token = api::ParseJoinToken(present).value_or(JoinToken());
    const auto has_signed = [&token](const ClusterKey& key) {
      return token.authority_key() == env::ListenerAuthorityKey(key.key);
    };
    if (std::ranges::any_of(keys_, has_signed) &&
        token.claim().expires_seconds() > std::time(nullptr) + kJoinSeconds / 2 &&
        std::set<std::string>(token.addresses().begin(), token.addresses().end()) == addresses_) {
      return present;
    }
    JoinTokenCreateRequest request;
    request.set_lifetime_seconds(kJoinSeconds);
    request.set_restricted(restricted);
    SP_ASSIGN_OR_RETURN(const JoinTokenCreateAnswer answer, admin_.Ask(request, kCallMs));
    return answer.token();
  }

  bool IsRefused(const std::string& token) const {
    rpc::Key key;
    key.word = token;
    key.authority = env::ListenerAuthorities(keys_);
    key.host = rpc::kHostForMembers;
    rpc::AdminClient user({config_.address}, key);
    return absl::IsUnauthenticated(user.Ask(MaintenanceListRequest(), kCallMs).status());
  }

  absl::StatusOr<std::string> ReplaceToken(const std::string& name, AccessRole role) {
    SP_ASSIGN_OR_RETURN(const TokenListAnswer list, admin_.Ask(TokenListRequest(), kCallMs));
    if (std::ranges::count(list.tokens(), name, &AccessToken::name) > 0) {
      TokenDeleteRequest former;
      former.set_name(name);
      SP_RETURN_IF_ERROR(admin_.Ask(former, kCallMs).status());
    }
    TokenCreateRequest request;
    request.set_name(name);
    request.set_role(role);
    SP_ASSIGN_OR_RETURN(const TokenCreateAnswer answer, admin_.Ask(request, kCallMs));
    return answer.token();
  }

  Api& api_;
  rpc::AdminClient& admin_;
  const host::HostConfig& config_;
  const std::vector<ClusterKey> keys_;
  std::set<std::string> addresses_;  // of the metadata daemons
};

}  // namespace

absl::Status PublishSecrets(Api& api, Secret& roster, rpc::AdminClient& admin,
                            const host::HostConfig& config, const MetadataStatusAnswer& metadata) {
  Publisher publisher(api, admin, config, metadata);
  absl::Status status = publisher.PublishCluster(roster);
  if (roster.Get(kUuidKey) != embed::FormatUuid(config.cluster.uuid)) return status;
  status.Update(publisher.PublishForClients());
  status.Update(publisher.PublishAccess("storpool-csi", ACCESS_ROLE_OPERATE));
  status.Update(publisher.PublishAccess("storpool-monitoring", ACCESS_ROLE_READ));
  return status;
}

}  // namespace storpool::kubernetes
