#include "lib/rpc/authenticator.h"

#include <grpcpp/server_context.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/api/keys.h"
#include "lib/rpc/headers.h"

namespace storpool::rpc {
namespace {

constexpr char kBearer[] = "Bearer ";
constexpr size_t kSaysBytesMax = 160;

}  // namespace

Authenticator::Authenticator(Cluster cluster) : cluster_(std::move(cluster)) {}

void Authenticator::OnConnection(int fd, Connection connection) {
  const std::lock_guard lock(mutex_);
  connections_[absl::StrCat("fd:", fd)] = std::move(connection);
}

Authenticator::Connection Authenticator::ConnectionOf(const std::string& peer) const {
  const std::lock_guard lock(mutex_);
  const auto found = connections_.find(peer);
  return found == connections_.end() ? Connection{peer} : found->second;
}

// During a rotation a member may send two words.
bool Authenticator::IsMember(const std::string& words) const {
  if (!words.starts_with(api::kMemberWordPrefix)) return false;
  const std::pair<std::string, std::string> sent = absl::StrSplit(words, absl::MaxSplits(',', 1));
  return std::ranges::any_of(cluster_.keyring->keys().accepted(), [&sent](const ClusterKey& key) {
    const std::string word = api::MemberWord(key.key);
    return api::IsSameKey(sent.first, word) || api::IsSameKey(sent.second, word);
  });
}

bool Authenticator::IsToken(const std::string& word, const std::string& digest) const {
  const std::lock_guard lock(mutex_);
  if (api::IsSameKey(digest, sealed_digest_)) return true;
  if (!cluster_.is_sealed(word)) return false;
  sealed_digest_ = digest;
  return true;
}

std::shared_ptr<const metadata::Visitor> Authenticator::Identify(
    const grpc::ServerContextBase& context) const {
  using metadata::Visitor;
  const Headers& headers = context.client_metadata();
  const Connection connection = ConnectionOf(context.peer());
  auto visitor = std::make_shared<Visitor>();
  visitor->set_from(connection.from);
  visitor->set_says(absl::CHexEscape(HeaderOf(headers, "user-agent").substr(0, kSaysBytesMax)));
  std::string word = HeaderOf(headers, "authorization");
  if (!connection.is_secured || word.empty()) return visitor;
  if (absl::StartsWithIgnoreCase(word, kBearer)) word.erase(0, sizeof kBearer - 1);
  if (IsMember(word)) {
    visitor->set_key(Visitor::SECRET);
    if (headers.contains(kVisitorHeader) &&
        !visitor->ParseFromString(HeaderOf(headers, kVisitorHeader))) {
      visitor->set_key(Visitor::WRONG);
    }
  } else if (word.starts_with(api::kHostTokenPrefix)) {
    visitor->set_key(Visitor::HOST);
    visitor->set_token_digest(api::DigestOfToken(word));
  } else if (std::string digest = api::DigestOfToken(word); IsToken(word, digest)) {
    visitor->set_key(Visitor::TOKEN);
    visitor->set_token_digest(std::move(digest));
  } else {
    visitor->set_key(Visitor::WRONG);
  }
  return visitor;
}

void Authenticator::ShowWay(const absl::Status& outcome, grpc::ServerContextBase& context) const {
  if (!absl::IsUnauthenticated(outcome)) return;
  context.AddTrailingMetadata(kClusterHeader, cluster_.uuid);
  context.AddTrailingMetadata(kClusterFileHeader, cluster_.file);
}

}  // namespace storpool::rpc
