#include "lib/server/membership/standby.h"

#include <filesystem>
#include <system_error>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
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
#include "lib/server/listeners/restricted_keyring.h"
#include "lib/server/membership/metadata_sharing.h"
#include "lib/server/membership/own_member.h"
#include "lib/server/membership/ticket.h"
#include "lib/server/metadata_store/metadata_folder.h"
#include "lib/server/metadata_store/metadata_log_file.h"

namespace storpool::server {
namespace {

constexpr int64_t kStandbyCallMs = 3000;
constexpr int64_t kStandbyBackupMs = 60'000;
constexpr Duration kPollWhileGrowing = Duration::Millis(500);
constexpr Duration kPollWhileIdle = Duration::Seconds(2);
constexpr Duration kPollWhileRunning = Duration::Seconds(5);
constexpr int64_t kRetirementPollMs = 1000;  // It delays a stop.
constexpr int64_t kRemovalMs = 15'000;

std::string RetiringPath(const StandbyOptions& options) { return options.folder + "/retiring"; }

bool IsRetiring(const StandbyOptions& options) {
  std::error_code ignored;
  return std::filesystem::exists(RetiringPath(options), ignored);
}

std::unique_ptr<rpc::AdminClient> ConnectAsStandby(const StandbyOptions& options) {
  const embed::ClusterFile cluster =
      embed::LoadClusterFile(options.cluster.path).value_or(options.cluster);
  return ConnectAsMember(cluster, options.metadata, options.state_folder);
}

StandbyStatusRequest StatusRequestOf(const StandbyOptions& options) {
  StandbyStatusRequest request;
  request.set_host(options.host.empty() ? env::NameHere() : options.host);
  return request;
}

// The directory is kept for its audit log.
absl::Status Retire(const StandbyOptions& options) {
  SP_ASSIGN_OR_RETURN(const auto file, LoadMetadataLogFile(options.folder));
  if (!file) return absl::FailedPreconditionError("its log is no longer shared");
  MetadataRemoveRequest request;
  request.set_daemon(file->daemon);
  request.set_force(true);
  const absl::Status removed = ConnectAsStandby(options)->Ask(request, kRemovalMs).status();
  if (!removed.ok() && !absl::IsNotFound(removed)) return removed;
  const std::string folder = embed::AbsoluteFolder(options.folder), aside = folder + ".retired";
  std::error_code ignored;  // What remains makes the next call fail.
  std::filesystem::remove_all(aside, ignored);
  return env::RenameDurably(folder, aside);
}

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
  const auto cluster = embed::ParseClusterFile(welcome->cluster_file(), "of the metadata leader");
  if (!cluster.ok()) return cluster.status();
  const absl::StatusOr<std::string> backup = admin.Backup(kStandbyBackupMs);
  if (!backup.ok()) return backup.status();
  etcd.members = {welcome->etcd().begin(), welcome->etcd().end()};
  SP_RETURN_IF_ERROR(embed::MakeFolder(options.folder));
  SP_RETURN_IF_ERROR(env::WriteFileDurably(TokenFilePath(options.folder), welcome->token() + "\n"));
  env::PosixEntropy entropy;
  return JoinMetadata(options.folder, *cluster, *backup, etcd, entropy);
}

// Returns how long to wait before the next offer. A host that cannot run etcd makes none.
absl::StatusOr<Duration> Offer(const StandbyOptions& options, const OwnMember& member) {
  SP_RETURN_IF_ERROR(env::FindEtcd().status());
  SP_RETURN_IF_ERROR(env::CheckCanListen(member.client_address));
  SP_RETURN_IF_ERROR(env::CheckCanListen(member.peer_address));
  const auto admin = ConnectAsStandby(options);
  const auto answer = admin->Ask(StatusRequestOf(options), kStandbyCallMs);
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
  SP_RETURN_IF_ERROR(embed::LoadClusterFile(embed::ClusterFilePath(options.folder)).status());
  EtcdPlace etcd;
  etcd.own = member;
  env::PosixEntropy entropy;
  const absl::Status shared = ShareMetadata(options.folder, etcd, entropy);
  return absl::IsAlreadyExists(shared) ? embed::SetWasShared(options.folder, false) : shared;
}

}  // namespace

std::unique_ptr<rpc::AdminClient> ConnectAsMember(const embed::ClusterFile& cluster,
                                                  const std::vector<std::string>& metadata,
                                                  const std::string& state_folder) {
  rpc::Key key = cluster.is_restricted() ? RestrictedKeyring(cluster, state_folder).KeyForMetadata()
                                         : rpc::Key::OfMember(std::make_shared<HostKeyring>(
                                               cluster, HostKeyring::Options{state_folder}));
  key.says = "host setup";
  const AddressBook book(state_folder, embed::FormatUuid(cluster.uuid), metadata);
  return std::make_unique<rpc::AdminClient>(control::MergeAddresses(book.learned(), metadata), key);
}

absl::StatusOr<bool> AwaitMetadataRole(const StandbyOptions& options) {
  int port = 0;
  if (!absl::SimpleAtoi(options.listen.substr(options.listen.rfind(':') + 1), &port) || port <= 0) {
    return absl::InvalidArgumentError("a standby needs a fixed address: --listen=HOST:PORT");
  }
  const auto member = OwnMemberAt(env::HostOf(options.listen), port + kEtcdPortOffset);
  if (!member.ok()) return member.status();
  // If that fails, the others may need this daemon's vote, so it runs again.
  if (const absl::Status retired = IsRetiring(options) ? Retire(options) : absl::OkStatus();
      !retired.ok()) {
    options.log->Log(env::LogLevel::kWarning, "standby",
                     absl::StrCat("cannot give up the metadata role yet: ", retired.message()));
  }
  if (embed::CheckNoStore(options.folder).ok()) {
    options.log->Log(env::LogLevel::kInfo, "standby",
                     absl::StrCat("there is no metadata in ", options.folder,
                                  "; waiting until the cluster needs this daemon"));
  }
  if (!embed::CheckNoStore(options.folder).ok() && embed::WasShared(options.folder)) {
    const absl::Status shared = ShareAgain(options, *member);
    if (!shared.ok()) {
      options.log->Log(env::LogLevel::kWarning, "standby",
                       absl::StrCat("no other daemon can join: ", shared.message()));
    }
  }
  Duration wait;
  absl::Status logged;
  while (embed::CheckNoStore(options.folder).ok()) {
    if (!options.pause(wait)) return false;
    const absl::StatusOr<Duration> next = Offer(options, *member);
    if (std::exchange(logged, next.status()) != next.status() && !next.ok()) {
      options.log->Log(env::LogLevel::kWarning, "standby", std::string(next.status().message()));
    }
    wait = next.value_or(kPollWhileIdle);
  }
  return true;
}

bool AwaitRetirement(const StandbyOptions& options) {
  while (options.pause(kPollWhileRunning)) {
    const auto answer = ConnectAsStandby(options)->Ask(StatusRequestOf(options), kRetirementPollMs);
    if (!answer.ok()) continue;
    // A removal that got as far as the etcd member shows as growth, and must be finished. Any other
    // failed one is given up, or the daemon would stop again and again although it is needed.
    if (!answer->retires() && !(answer->growing() && IsRetiring(options))) {
      std::error_code ignored;  // The next poll tries again.
      std::filesystem::remove(RetiringPath(options), ignored);
      continue;
    }
    const absl::Status noted = env::WriteFileDurably(RetiringPath(options), "");
    options.log->Log(noted.ok() ? env::LogLevel::kInfo : env::LogLevel::kWarning, "standby",
                     noted.ok() ? "giving up the metadata role to a host in another site"
                                : std::string(noted.message()));
    if (noted.ok()) return true;
  }
  return false;
}

}  // namespace storpool::server
