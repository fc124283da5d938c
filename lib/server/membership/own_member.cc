#include "lib/server/membership/own_member.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/digest.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/host.h"
#include "lib/env/tls/identity.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::server {

absl::StatusOr<OwnMember> OwnMemberAt(const std::string& host, int port) {
  const bool is_ipv6 = host.find(':') != std::string::npos && !host.starts_with('[');
  const std::string shown = is_ipv6 ? absl::StrCat("[", host, "]") : host;
  if (host.empty() || host == "0.0.0.0" || host == "::" || host == "[::]") {
    return absl::InvalidArgumentError(absl::StrCat(
        "\"", host,
        "\" is not an address that other machines can reach: specify this machine's address"));
  }
  return OwnMember{absl::StrCat(shown, ":", port), absl::StrCat(shown, ":", port + 1)};
}

std::string OwnMemberFolder(const std::string& folder) { return folder + "/etcd"; }

absl::StatusOr<env::EtcdMemberConfig> PrepareOwnMember(const std::string& folder,
                                                       const MetadataLogFile& file,
                                                       const ClusterKeys& keys) {
  SP_CHECK(file.etcd.own.has_value());
  const std::string own_folder = OwnMemberFolder(folder);
  SP_RETURN_IF_ERROR(embed::MakeFolder(own_folder));
  env::EtcdMemberConfig kept;
  kept.folder = own_folder + "/data";
  kept.name = file.daemon;
  kept.client_address = file.etcd.own->client_address;
  kept.peer_address = file.etcd.own->peer_address;
  kept.authority_path = own_folder + "/authority.pem";
  kept.certificate_path = own_folder + "/certificate.pem";
  kept.key_path = own_folder + "/key.pem";
  // Other members compare the address from which this one comes.
  std::vector<std::string> hosts = env::AddressesHere();
  const std::string host = env::HostOf(kept.client_address);
  if (std::ranges::find(hosts, host) == hosts.end()) hosts.push_back(host);
  const std::string name = absl::StrCat("storpool_metadata ", file.daemon);
  absl::StatusOr<env::Identity> identity = env::MakeIdentity(keys.used.key, name, hosts);
  if (!identity.ok()) return identity.status();
  if (keys.also_accepted) {
    identity->authority += env::MakeIdentity(keys.also_accepted->key, name, hosts)->authority;
  }
  SP_RETURN_IF_ERROR(env::WriteFileDurably(kept.authority_path, identity->authority));
  SP_RETURN_IF_ERROR(env::WriteFileDurably(kept.certificate_path, identity->certificate));
  SP_RETURN_IF_ERROR(env::WriteFileDurably(kept.key_path, identity->key));
  return kept;
}

EtcdPlace PlaceWithOwnMember(const env::EtcdMemberConfig& kept,
                             const std::vector<std::string>& members) {
  EtcdPlace place{members, kept.authority_path, kept.certificate_path, kept.key_path,
                  OwnMember{kept.client_address, kept.peer_address}};
  std::erase(place.members, kept.client_address);
  place.members.insert(place.members.begin(), kept.client_address);
  return place;
}

}  // namespace storpool::server
