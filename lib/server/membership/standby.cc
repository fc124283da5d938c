#include "lib/server/membership/standby.h"

#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/control/leader_search.h"
#include "lib/env/etcd/etcd_supervisor.h"
#include "lib/env/etcd/host_checks.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/host.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/rpc/admin_client.h"
#include "lib/server/config/address_book.h"
#include "lib/server/config/token_file.h"
#include "lib/server/listeners/host_keyring.h"
#include "lib/server/membership/metadata_sharing.h"
#include "lib/server/membership/own_member.h"
#include "lib/server/membership/ticket.h"
#include "lib/server/metadata_store/metadata_folder.h"

namespace storpool::embed {
namespace {

constexpr int64_t kStandbyCallMs = 3000;
constexpr int64_t kStandbyBackupMs = 60'000;
constexpr Duration kPollWhileGrowing = Duration::Millis(500);
constexpr Duration kPollWhileIdle = Duration::Seconds(2);

absl::Status TakeRole(const StandbyOptions& options, EtcdPlace etcd, rpc::AdminClient& admin) {
  const auto added = admin.Ask(MetadataAddRequest(), kStandbyCallMs);
  if (!added.ok()) return added.status();
  const absl::StatusOr<metadata::MetadataTicket> ticket = ParseTicket(added->ticket());
  if (!ticket.ok()) return ticket.status();
  SP_RETURN_IF_ERROR(env::CheckEtcdCanJoin(ticket->etcd_version()));
  MetadataJoinRequest join;
  join.set_ticket_id(ticket->id());
  const auto joined = admin.Ask(join, kStandbyCallMs);
  if (!joined.ok()) return joined.status();
  const absl::StatusOr<metadata::MetadataWelcome> welcome = OpenWelcome(*ticket, joined->sealed());
  if (!welcome.ok()) return welcome.status();
  const auto cluster = ParseClusterFile(welcome->cluster_file(), "of the metadata leader");
  if (!cluster.ok()) return cluster.status();
  const absl::StatusOr<std::string> backup = admin.Backup(kStandbyBackupMs);
  if (!backup.ok()) return backup.status();
  etcd.members = {welcome->etcd().begin(), welcome->etcd().end()};
  SP_RETURN_IF_ERROR(MakeFolder(options.folder));
  SP_RETURN_IF_ERROR(env::WriteFileDurably(TokenFilePath(options.folder), welcome->token() + "\n"));
  env::PosixEntropy entropy;
  return JoinMetadata(options.folder, *cluster, *backup, etcd, entropy);
}

// Returns how long to wait before the next offer. A host that cannot run etcd makes none.
absl::StatusOr<Duration> Offer(const StandbyOptions& options, const OwnMember& member) {
  SP_RETURN_IF_ERROR(env::FindEtcd().status());
  SP_RETURN_IF_ERROR(env::CheckCanListen(member.client_address));
  SP_RETURN_IF_ERROR(env::CheckCanListen(member.peer_address));
  const ClusterFile cluster = LoadClusterFile(options.cluster.path).value_or(options.cluster);
  const auto admin = ConnectAsMember(cluster, options.metadata, options.state_folder);
  StandbyStatusRequest request;
  request.set_host(options.host.empty() ? env::NameHere() : options.host);
  const auto answer = admin->Ask(request, kStandbyCallMs);
  if (!answer.ok()) return answer.status();
  if (!answer->invited()) return answer->growing() ? kPollWhileGrowing : kPollWhileIdle;
  options.log->Log(env::LogLevel::kInfo, "standby", "taking up the metadata role");
  EtcdPlace etcd;
  etcd.own = member;
  SP_RETURN_IF_ERROR(TakeRole(options, etcd, *admin));
  return Duration();
}

// So that the other hosts' standbys can join a restored daemon.
absl::Status ShareAgain(const StandbyOptions& options, const OwnMember& member) {
  SP_RETURN_IF_ERROR(env::FindEtcd().status());
  SP_RETURN_IF_ERROR(LoadClusterFile(ClusterFilePath(options.folder)).status());
  EtcdPlace etcd;
  etcd.own = member;
  env::PosixEntropy entropy;
  const absl::Status shared = ShareMetadata(options.folder, etcd, entropy);
  return absl::IsAlreadyExists(shared) ? SetWasShared(options.folder, false) : shared;
}

}  // namespace

std::unique_ptr<rpc::AdminClient> ConnectAsMember(const ClusterFile& cluster,
                                                  const std::vector<std::string>& metadata,
                                                  const std::string& state_folder) {
  rpc::Key key = rpc::Key::OfMember(
      std::make_shared<HostKeyring>(cluster, HostKeyring::Options{state_folder}));
  key.says = "host setup";
  const AddressBook book(state_folder, FormatUuid(cluster.uuid), metadata);
  return std::make_unique<rpc::AdminClient>(control::MergeAddresses(book.learned(), metadata), key);
}

absl::StatusOr<bool> AwaitMetadataRole(const StandbyOptions& options) {
  int port = 0;
  if (!absl::SimpleAtoi(options.listen.substr(options.listen.rfind(':') + 1), &port) || port <= 0) {
    return absl::InvalidArgumentError("a standby needs a fixed address: --listen=HOST:PORT");
  }
  const auto member = OwnMemberAt(env::HostOf(options.listen), port + kEtcdPortOffset);
  if (!member.ok()) return member.status();
  if (CheckNoStore(options.folder).ok()) {
    options.log->Log(env::LogLevel::kInfo, "standby",
                     absl::StrCat("there is no metadata in ", options.folder,
                                  "; waiting until the cluster needs this daemon"));
  }
  if (!CheckNoStore(options.folder).ok() && WasShared(options.folder)) {
    const absl::Status shared = ShareAgain(options, *member);
    if (!shared.ok()) {
      options.log->Log(env::LogLevel::kWarning, "standby",
                       absl::StrCat("no other daemon can join: ", shared.message()));
    }
  }
  Duration wait;
  absl::Status logged;
  while (CheckNoStore(options.folder).ok()) {
    if (!options.pause(wait)) return false;
    const absl::StatusOr<Duration> next = Offer(options, *member);
    if (std::exchange(logged, next.status()) != next.status() && !next.ok()) {
      options.log->Log(env::LogLevel::kWarning, "standby", std::string(next.status().message()));
    }
    wait = next.value_or(kPollWhileIdle);
  }
  return true;
}

}  // namespace storpool::embed
