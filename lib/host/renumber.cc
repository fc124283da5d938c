#include "lib/host/renumber.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/host.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/host/activation.h"
#include "lib/host/disk_keys.h"
#include "lib/host/intake.h"
#include "lib/host/metadata_directory.h"
#include "lib/host/network.h"
#include "lib/model/cluster_level.h"
#include "lib/remedy/refusal.h"
#include "lib/server/config/settings.h"
#include "lib/server/membership/metadata_sharing.h"
#include "lib/server/metadata_store/metadata_store.h"
#include "lib/server/process/program.h"

namespace storpool::host {
namespace {

constexpr int64_t kElectionPatienceMs = 15'000;

std::string WithIp(const std::string& address, const std::string& ip) {
  const std::string endpoint = Endpoint(ip, 0);
  return endpoint.substr(0, endpoint.rfind(':')) + address.substr(address.rfind(':'));
}

// `setting`: a list of [SCHEME://]HOST:PORT. None: it does not have `from`.
std::optional<std::string> MoveAddresses(const std::string& setting, const std::string& from,
                                         const std::string& to) {
  std::vector<std::string> addresses = server::SplitPaths(setting);
  bool has_any = false;
  for (std::string& one : addresses) {
    const size_t scheme = one.find("://"), start = scheme == std::string::npos ? 0 : scheme + 3;
    if (env::HostOf(one.substr(start)) != from || one.find(':', start) == std::string::npos)
      continue;
    one = one.substr(0, start) + WithIp(one, to);
    has_any = true;
  }
  return has_any ? std::optional(absl::StrJoin(addresses, ",")) : std::nullopt;
}

class Renumbering {
 public:
  Renumbering(const HostLayout& layout, const RenumberOptions& options, HostDaemons& daemons)
      : layout_(layout), options_(options), daemons_(daemons) {}

  absl::StatusOr<HostConfig> Run() {
    SP_ASSIGN_OR_RETURN(before_, LoadHostConfig(layout_));
    SP_ASSIGN_OR_RETURN(const auto lock, LockHost(layout_));
    if (!options_.dry_run) SP_RETURN_IF_ERROR(CheckDaemonsAreStopped(layout_));
    SP_RETURN_IF_ERROR(daemons_.CheckInstalled());
    SP_RETURN_IF_ERROR(CheckKeys());
    SP_RETURN_IF_ERROR(ChooseAddresses());
    SP_RETURN_IF_ERROR(PlanMetadata());
    SP_RETURN_IF_ERROR(PlanSettings());
    const absl::Status status = Carry();
    if (status.ok()) return config_;
    return remedy::Advise(status, remedy::Make("{} to continue", {remedy::Do::REPEAT}));
  }

 private:
  // A disk that is locked already must not keep the others down.
  absl::Status CheckKeys() const {
    size_t locked = 0;
    for (const std::string& path : before_.disks) {
      const absl::Status opens = CheckDiskWouldOpen(path, before_.disk_key);
      if (opens.ok()) continue;
      const DiskListAnswer list = ConnectAsHost(layout_, before_)
                                      ->Ask(DiskListRequest(), /*timeout_ms=*/1000)
                                      .value_or(DiskListAnswer());
      if (++locked < before_.disks.size() && FindServingDisk(list, before_.id, path) == nullptr)
        continue;
      const absl::Status refusal = remedy::Advise(
          opens, "restore its key, or let the recovery key set a new one with '{command}'",
          {{"storpoolctl disk key change $0 NEW_KEY key RECOVERY_KEY", path}});
      return remedy::Advise(
          refusal,
          "if no key is left, run '{command}', and join in this host's place with 'replace'",
          {"storpoolctl cluster leave force"});
    }
    return absl::OkStatus();
  }

  // What becomes of this host's metadata directory.
  enum class Folder { kStays, kMovesItsEtcd, kIsRestored, kIsSetAside };

  const std::string& folder() const { return before_.metadata_folder; }

  absl::Status ChooseAddresses() {
    config_ = before_;
    if (!options_.metadata.empty()) config_.metadata = options_.metadata;
    std::vector<std::string> others = config_.metadata;
    std::erase(others, before_.address);
    const std::string former = env::HostOf(before_.address);
    const bool keeps =
        options_.address.empty() && !former.empty() && ChooseAddress(former, "").ok();
    SP_ASSIGN_OR_RETURN(ip_, ChooseAddress(keeps ? former : options_.address,
                                           others.empty() ? "" : others.front()));
    if (!before_.runs_metadata()) return absl::OkStatus();
    config_.address = WithIp(before_.address, ip_);
    std::vector<std::string> addresses = {config_.address};
    if (!before_.witness) {
      addresses.push_back(config_.node_address = WithIp(before_.node_address, ip_));
    }
    if (ip_ == former) return absl::OkStatus();
    if (IsLoopbackIp(ip_) && !IsLoopbackIp(former)) {
      return absl::InvalidArgumentError("other hosts cannot reach " + ip_ +
                                        "; choose another address");
    }
    return OccupyPorts(addresses).status();
  }

  absl::Status PlanMetadata() {
    if (before_.cluster.is_restricted()) {
      const auto admin = ConnectAsHost(layout_, config_);
      return admin->Ask(RestrictedJoinRequest(), kElectionPatienceMs).status();
    }
    const bool has_store = !folder().empty() && HasStore(folder());
    if (has_store) {
      SP_ASSIGN_OR_RETURN(log_, server::LoadMetadataLogFile(folder()));
    } else if (!folder().empty() && HasStore(RestoredFolder(folder()))) {
      return ContinueAlone(Folder::kIsRestored);
    }
    const server::OwnMember* member = log_ && log_->etcd.own ? &*log_->etcd.own : nullptr;
    const bool moves = config_.address != before_.address;
    const bool is_only =
        !log_ ||
        (member != nullptr && std::ranges::all_of(log_->etcd.members, [member](const auto& one) {
           return one == member->client_address;
         }));
    if (has_store && is_only && options_.metadata.empty()) {
      return ContinueAlone(moves && member != nullptr ? Folder::kMovesItsEtcd : Folder::kStays);
    }
    if (log_ && member == nullptr) {  // An external etcd does not know this host by its address.
      std::ranges::replace(config_.metadata, before_.address, config_.address);
      return absl::OkStatus();
    }
    return AskMetadata(has_store);
  }

  absl::Status ContinueAlone(Folder how) {
    becomes_ = how;
    config_.metadata = {config_.address};
    return absl::OkStatus();
  }

  absl::Status AskMetadata(bool has_store) {
    const auto status =
        ConnectAsHost(layout_, config_)->Ask(MetadataStatusRequest(), kElectionPatienceMs);
    if (!status.ok() || status->stands_still()) {
      if (options_.alone && has_store) return ContinueAlone(Folder::kIsRestored);
      if (!status.ok() && !absl::IsDeadlineExceeded(status.status())) return status.status();
      return absl::UnavailableError(absl::StrCat(
          "metadata has no leader that this host can use (",
          status.ok() ? status->outlook() : std::string(status.status().message()),
          "); if it has moved, add 'metadata IP'; if most metadata hosts have new addresses and "
          "none continues alone yet, run this command with 'alone' on the one that ran last"));
    }
    if (options_.alone) {
      return absl::FailedPreconditionError(
          "metadata has a leader, so this host must not continue alone; omit 'alone'");
    }
    const bool moves = config_.address != before_.address;
    bool is_member = false;
    std::vector<std::string> down;
    config_.metadata.clear();
    for (const MetadataStatusAnswer::Daemon& daemon : status->daemons()) {
      const bool is_own =
          log_ ? daemon.name() == log_->daemon : has_store && daemon.address() == before_.address;
      const bool is_lost = !is_own && daemon.address() == before_.address && !daemon.runs();
      is_member = is_member || is_own;
      if ((is_own && moves) || is_lost) {
        daemon_to_remove_ = daemon.name();
        continue;
      }
      config_.metadata.push_back(daemon.address());
      if (!daemon.runs() && !is_own) down.push_back(daemon.address());
    }
    if (!daemon_to_remove_.empty() && 2 * down.size() >= config_.metadata.size()) {
      return absl::FailedPreconditionError(absl::StrCat(
          "metadata would lose its quorum without this host: first start the daemon at ",
          absl::StrJoin(down, ", ")));
    }
    if (has_store && (moves || !is_member)) becomes_ = Folder::kIsSetAside;
    return absl::OkStatus();
  }

  absl::Status PlanSettings() {
    SP_ASSIGN_OR_RETURN(const server::FileSettings files,
                        server::LoadSettings(layout_.settings, server::HostName()));
    changes_["STORPOOL_METADATA"] = absl::StrJoin(config_.metadata, ",");
    const std::string former = env::HostOf(before_.address);
    for (const char* key :
         {"STORPOOL_METADATA_LISTEN", "STORPOOL_METADATA_HTTP", "STORPOOL_METADATA_METRICS",
          "STORPOOL_NODE_LISTEN", "STORPOOL_NODE_METRICS", "STORPOOL_CLIENT_NBD",
          "STORPOOL_CLIENT_METRICS", "STORPOOL_CLIENT_ISCSI"}) {
      const auto found = files.values.find(key);
      if (found == files.values.end() || former.empty()) continue;
      if (const auto moved = MoveAddresses(found->second, former, ip_)) changes_[key] = *moved;
    }
    const auto sorted = [](std::vector<std::string> addresses) {
      std::ranges::sort(addresses);
      return addresses;
    };
    changes_anything_ =
        becomes_ != Folder::kStays || config_.address != before_.address ||
        (!options_.metadata.empty() && sorted(config_.metadata) != sorted(before_.metadata));
    SP_RETURN_IF_ERROR(CheckNotOverridden(layout_, changes_));
    return daemons_.CheckWouldStart(layout_, {.settings = changes_, .starts_daemons = true});
  }

  absl::Status Step(const std::string& text, const std::function<absl::Status()>& action) {
    options_.on_step(text);
    return options_.dry_run ? absl::OkStatus() : action();
  }

  absl::Status Carry() {
    if (!daemon_to_remove_.empty()) {
      SP_RETURN_IF_ERROR(
          Step("Remove this host's metadata daemon, which rejoins if it is needed", [&] {
            MetadataRemoveRequest request;
            request.set_daemon(daemon_to_remove_);
            request.set_force(true);
            return ConnectAsHost(layout_, config_)->Ask(request).status();
          }));
    }
    if (UsesSystemd(layout_) && changes_anything_) {
      SP_RETURN_IF_ERROR(
          Step("Stop the daemons, which interrupts the volumes attached here", StopSystemdDaemons));
    }
    if (becomes_ == Folder::kMovesItsEtcd) {
      SP_RETURN_IF_ERROR(
          Step("Move the only metadata daemon to " + ip_, [&] { return MoveEtcd(); }));
    } else if (becomes_ == Folder::kIsRestored) {
      SP_RETURN_IF_ERROR(
          Step("Restore metadata from " + folder() + ", to run alone until other hosts join",
               [&] { return Restore(); }));
    } else if (becomes_ == Folder::kIsSetAside) {
      SP_RETURN_IF_ERROR(
          Step("Move " + folder() + " aside", [&] { return SetFolderAside(folder()); }));
    }
    // The cluster keeps no address of a restricted host.
    const std::string own = config_.cluster.is_restricted() ? "" : "the address " + ip_ + " and ";
    SP_RETURN_IF_ERROR(Step(absl::StrCat("Write ", layout_.own_settings, ", with ", own,
                                         "metadata at ", changes_["STORPOOL_METADATA"]),
                            [&] { return WriteHostSettings(layout_, changes_); }));
    return Step("Start the daemons", [&] { return Start(); });
  }

  // The daemon shares its log again when it starts, with a new etcd member.
  absl::Status MoveEtcd() {
    server::MetadataLogFile file = log_.value_or(server::MetadataLogFile());
    const server::OwnMember former = file.etcd.own.value_or(server::OwnMember());
    file.etcd.own = {WithIp(former.client_address, ip_), WithIp(former.peer_address, ip_)};
    file.etcd.members.clear();
    SP_RETURN_IF_ERROR(embed::SetWasShared(folder(), true));
    SP_RETURN_IF_ERROR(server::SaveMetadataLogFile(folder(), file));
    env::PosixEntropy entropy;
    const auto log = env::FileLog::ToStderr(env::LogLevel::kError);
    return server::UnshareMetadata(folder(), entropy, *log);
  }

  absl::Status Restore() {
    if (!HasStore(folder())) return ReplaceFolder(folder(), nullptr);
    return ReplaceFolder(folder(), [this](const std::string& restored) {
      return embed::RestoreMetadata(folder(), restored);
    });
  }

  absl::Status Start() {
    if (!folder().empty() && HasStore(folder())) SP_RETURN_IF_ERROR(layout_.Give(folder()));
    SP_RETURN_IF_ERROR(daemons_.Start(config_));
    Activation activation(layout_, config_, daemons_);
    SP_RETURN_IF_ERROR(activation.AwaitDaemons());
    if (config_.cluster.is_restricted()) return absl::OkStatus();
    if (!daemon_to_remove_.empty()) SP_RETURN_IF_ERROR(activation.AwaitMetadata());
    // The cluster needs the record only to recognize a host that is reinstalled.
    const auto admin = ConnectAsHost(layout_, config_);
    SP_ASSIGN_OR_RETURN(
        const bool has_level,
        admin->HasLevel(model::kHostAddressLevel, rpc::DeadlineIn(kElectionPatienceMs)));
    HostListRequest request;
    request.set_name(config_.name);
    SP_ASSIGN_OR_RETURN(const HostListAnswer list, admin->Ask(request));
    if (!has_level || list.hosts().empty() || !list.hosts(0).host().has_enrollment())
      return absl::OkStatus();
    return activation.SetAddress(WithIp(list.hosts(0).host().enrollment().address(), ip_));
  }

  const HostLayout& layout_;
  const RenumberOptions& options_;
  HostDaemons& daemons_;
  HostConfig before_, config_;
  std::string ip_;
  std::optional<server::MetadataLogFile> log_;
  Folder becomes_ = Folder::kStays;
  std::string daemon_to_remove_;
  server::Settings changes_;
  bool changes_anything_ = true;  // that running daemons would have to follow
};

}  // namespace

absl::StatusOr<HostConfig> RenumberHost(const HostLayout& layout, const RenumberOptions& options,
                                        HostDaemons& daemons) {
  return Renumbering(layout, options, daemons).Run();
}

}  // namespace storpool::host
