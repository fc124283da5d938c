#include "lib/server/membership/etcd_place.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/env/posix/posix_reactor.h"

namespace storpool::server {
namespace {

constexpr Duration kAnswerLimit = Duration::Seconds(5);

env::EtcdOptions OptionsFor(const EtcdPlace& place) {
  env::EtcdOptions options;
  options.endpoints = place.members;
  options.authority_path = place.ca;
  options.certificate_path = place.certificate;
  options.key_path = place.key;
  options.probes_peer_ports = place.own.has_value();
  return options;
}

}  // namespace

absl::StatusOr<std::unique_ptr<env::EtcdStore>> ConnectEtcd(const EtcdPlace& place,
                                                            env::Reactor& reactor) {
  return env::EtcdStore::Make(reactor, OptionsFor(place));
}

std::string LogPrefix(const embed::ClusterFile& cluster) {
  return absl::StrCat("/storpool/", embed::FormatUuid(cluster.uuid), "/");
}

shared_log::SharedLog::Options SharedLogOptions(const embed::ClusterFile& cluster,
                                                const MetadataLogFile& file,
                                                const std::string& address) {
  shared_log::SharedLog::Options options;
  options.prefix = LogPrefix(cluster);
  options.daemon = file.daemon;
  options.joins = file.joins;
  options.address = address;
  return options;
}

absl::StatusOr<std::unique_ptr<env::EtcdHealth>> FollowEtcdHealth(const EtcdPlace& place,
                                                                  env::Reactor& reactor) {
  return env::EtcdHealth::Make(reactor, OptionsFor(place));
}

absl::Status CheckEtcd(const EtcdPlace& place) {
  env::PosixReactor reactor;
  const auto store = ConnectEtcd(place, reactor);
  if (!store.ok()) return store.status();
  const env::SharedStore::Transaction read{
      {}, {env::SharedStore::Operation::Read("/storpool/")}, {}};
  absl::Status last;
  for (size_t i = 0; i < place.members.size(); ++i) {
    std::optional<absl::Status> answer;
    (*store)->Commit(read, [&answer](const auto& result) { answer = result.status(); });
    reactor.RunUntil([&answer] { return answer.has_value(); }, kAnswerLimit);
    last = answer.value_or(absl::DeadlineExceededError("etcd does not answer"));
    if (last.ok()) return last;
  }
  return absl::Status(last.code(), absl::StrCat("cannot use etcd: ", std::string(last.message())));
}

}  // namespace storpool::server
