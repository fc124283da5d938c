#include "lib/host/continuation.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <optional>
#include <set>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/embed/disks/drive_contents.h"
#include "lib/env/nvme/any_disk.h"
#include "lib/env/posix/background_call.h"
#include "lib/env/posix/durable_file.h"
#include "lib/env/posix/host.h"
#include "lib/host/activation.h"
#include "lib/host/drive_copy.h"
#include "lib/host/metadata_directory.h"
#include "lib/host/network.h"
#include "lib/host/survivors.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/remedy/refusal.h"
#include "lib/server/membership/port_probe.h"
#include "lib/server/membership/standby.h"
#include "lib/server/metadata_store/metadata_log_file.h"
#include "lib/server/metadata_store/metadata_store.h"

namespace storpool::host {
namespace {

constexpr int64_t kLeaderPatienceMs = 3000;
constexpr std::chrono::seconds kNoteWaitEvery{10};

std::string MarkOf(const std::string& folder) { return folder + "/continuing"; }

absl::Status MarkContinuing(const std::string& folder, const std::vector<std::string>& lost) {
  return env::WriteFileDurably(MarkOf(folder), absl::StrJoin(lost, "\n"));
}

// Only its owner can read a PCI drive, and any drive may hang.
bool MayHoldDisk(const std::string& path) {
  if (env::nvme::IsPciDrive(embed::PlaceOf(path).path)) return true;
  env::BackgroundCall<bool> read([path] { return embed::DiskAt(path).cluster.has_value(); });
  return read.HasEnded(Duration::Seconds(10)) && read.Take();
}

class Continuation {
 public:
  Continuation(const HostLayout& layout, const ContinueOptions& options, HostDaemons& daemons)
      : layout_(layout), options_(options), daemons_(daemons) {}

  absl::StatusOr<Continued> Run() {
    SP_ASSIGN_OR_RETURN(config_, LoadHostConfig(layout_));
    SP_ASSIGN_OR_RETURN(const auto lock, LockHost(layout_));
    SP_RETURN_IF_ERROR(daemons_.CheckInstalled());
    SP_RETURN_IF_ERROR(Plan());
    has_drives_ = std::ranges::any_of(config_.disks, MayHoldDisk);
    SP_RETURN_IF_ERROR(PlanSettings());
    SP_RETURN_IF_ERROR(Confirm());
    const absl::Status status = Carry();
    if (!status.ok())
      return remedy::Advise(status, remedy::Make("{} to continue", {remedy::Do::REPEAT}));
    result_.lost = survivors_.lost;
    result_.volumes_at_risk = survivors_.exposed;
    return result_;
  }

 private:
  const std::string& folder() const { return config_.metadata_folder; }

  absl::Status Plan() {
    known_ = ConnectAsHost(layout_, config_)->addresses();
    if (config_.disks.empty()) {
      return remedy::Advise(
          absl::FailedPreconditionError("this host has no disks, so it cannot lead; run this "
                                        "command on a surviving host that has some"),
          "if all of those were reinstalled, run '{command}' here, and '{command}' on one of them",
          {"storpoolctl cluster leave force", "storpoolctl cluster rebuild disks PATH"});
    }
    SP_RETURN_IF_ERROR(ReadState());
    const Leader leader = FindLeader();
    const bool is_only = HasStore(folder()) && voters_.size() == 1;
    // Also a restore or rebuild that was begun otherwise, and waits for a lost host.
    // Once other daemons have joined, only a repeat with the same options goes on.
    const bool repeats = is_only || options_.force || !options_.without.empty();
    const bool has_begun =
        (repeats && PathExists(MarkOf(folder()))) || copy_.records.cluster.restoring();
    is_restored_ = is_staged_ || (has_begun && HasStore(folder()) && (is_only || leader));
    if (is_restored_) return PlanRest();
    if (leader) return HasLeader(*leader);
    if (is_only) {
      return remedy::Advise(absl::FailedPreconditionError(
                                "this host runs the only metadata daemon, which needs no quorum"),
                            "start it", {{remedy::Do::START, {remedy::kMetadata}}});
    }
    if (!has_state_) return HasNoState();
    SP_ASSIGN_OR_RETURN(survivors_,
                        FindSurvivors(copy_.records, config_.name, answering_, options_.without));
    return CheckOtherDaemons();
  }

  // A host that only stood by has the copy on its disks, which its node must release.
  absl::Status ReadState() {
    is_staged_ = !HasStore(folder()) && PathExists(MarkOf(RestoredFolder(folder())));
    if (!is_staged_ && !HasStore(folder())) {
      unread_ = ReadDriveCopy(config_.disks, config_.disk_key, config_.cluster, copy_);
      has_state_ = unread_.ok();
      return absl::OkStatus();
    }
    const std::string source = is_staged_ ? RestoredFolder(folder()) : folder();
    SP_ASSIGN_OR_RETURN(const auto log, server::LoadMetadataLogFile(source));
    if (log && !log->etcd.own) {
      return absl::FailedPreconditionError(
          "metadata keeps its log in an external etcd; restore the quorum of that, or see "
          "'storpoolctl help metadata restore'");
    }
    if (log) voters_.insert(log->etcd.members.begin(), log->etcd.members.end());
    voters_.insert(log && log->etcd.own ? log->etcd.own->client_address : "");
    has_state_ = true;
    return embed::ReadMetadataRecords(source, copy_.records);
  }

  using Leader = std::optional<MetadataStatusAnswer>;

  // Also asks hosts that this one does not know to run metadata: one may have continued already.
  Leader FindLeader() {
    std::vector<std::string> addresses = AddressesOfHosts(copy_.records), daemons;
    addresses.insert(addresses.end(), known_.begin(), known_.end());
    answering_ = {addresses.begin(), addresses.end()};
    for (const std::string& one : server::FindUnreachable({answering_.begin(), answering_.end()})) {
      answering_.erase(one);
    }
    std::set<std::string> candidates(known_.begin(), known_.end());
    for (const auto& [key, host] : copy_.records.hosts.all())
      candidates.insert(host.enrollment().address());
    std::ranges::set_intersection(candidates, answering_, std::back_inserter(daemons));
    if (daemons.empty()) return std::nullopt;
    const auto status = server::ConnectAsMember(config_.cluster, daemons, layout_.state)
                            ->Ask(MetadataStatusRequest(), kLeaderPatienceMs);
    if (!status.ok() || status->stands_still()) return std::nullopt;
    // A leader needs some seconds to notice that it is alone.
    const auto& all = status->daemons();
    const auto answers = [this](const auto& one) { return answering_.contains(one.address()); };
    const auto is_own = [this](const auto& one) {
      return one.leads() && one.address() == config_.address;
    };
    if (std::ranges::any_of(all, is_own) && 2 * std::ranges::count_if(all, answers) <= all.size())
      return std::nullopt;
    return *status;
  }

  absl::Status HasLeader(const MetadataStatusAnswer& status) const {
    const auto& all = status.daemons();
    const auto leader = std::ranges::find_if(all, &MetadataStatusAnswer::Daemon::leads);
    const std::string at = leader == all.end() ? config_.address : leader->address();
    const absl::Status refusal =
        absl::FailedPreconditionError("metadata has a quorum, and its leader at " + at +
                                      ", so this host must not continue alone");
    const bool is_member =
        std::ranges::count(all, config_.address, &MetadataStatusAnswer::Daemon::address) > 0;
    if (is_member || (!HasStore(folder()) && std::ranges::count(known_, at) > 0))
      return remedy::Advise(refusal, "see '{command}'", {"storpoolctl explain"});
    return remedy::Advise(refusal, "follow it with '{command}'",
                          {{"storpoolctl cluster renumber metadata $0", at}});
  }

  absl::Status HasNoState() const {
    const auto daemon = std::ranges::find_if(
        known_, [this](const std::string& address) { return answering_.contains(address); });
    absl::Status refusal = absl::FailedPreconditionError(
        absl::StrCat("this host has no metadata directory, and cannot read the copy on its disks (",
                     unread_.message(), ")"));
    if (daemon != known_.end()) {
      const std::string ip = env::HostOf(*daemon);
      refusal = remedy::Advise(
          refusal, remedy::Make("unless " + ip + " is the witness, run this command there",
                                {"storpoolctl cluster continue"}, ip));
    }
    return remedy::Advise(refusal, "to continue from this host, stop its daemons, and {}",
                          {{remedy::Do::STOP, {remedy::kNode}}, remedy::Do::REPEAT});
  }

  // A daemon that was removed may still answer.
  bool Votes(const std::string& address) const {
    int port = 0;
    return absl::SimpleAtoi(address.substr(address.rfind(':') + 1), &port) &&
           voters_.contains(Endpoint(env::HostOf(address), port + server::kEtcdPortOffset));
  }

  // Which survivor restores does not matter: metadata takes the newest copy of any surviving disk.
  absl::Status CheckOtherDaemons() const {
    std::vector<std::string> running;
    for (const std::string& name : survivors_.with_log) {
      const Host* host = metadata::FindHost(copy_.records, name);
      if (host == nullptr || !answering_.contains(host->enrollment().address())) continue;
      if (Votes(host->enrollment().address())) running.push_back(name);
      if (HasStore(folder()) || host->witness()) continue;
      return remedy::Advise(
          absl::FailedPreconditionError("host " + name +
                                        " has the newest metadata, and this one has none"),
          remedy::Make("start this host's daemons again, and run this command there",
                       {remedy::Step(remedy::Do::START, {remedy::kNode}).At(""),
                        "storpoolctl cluster continue"},
                       name));
    }
    if (running.empty() || !HasStore(folder()) || 2 * (running.size() + 1) <= voters_.size())
      return absl::OkStatus();
    return remedy::Advise(
        absl::FailedPreconditionError(absl::StrCat("metadata also runs on ", NameSome(running),
                                                   ", which makes a quorum with this host")),
        "start this host's daemons, or repair the network; only if etcd cannot be brought back, "
        "stop the other metadata daemons, and {}",
        {{remedy::Do::START, {remedy::kMetadata}}, remedy::Do::REPEAT});
  }

  // Hosts that were confirmed stay lost, unless they have been replaced.
  absl::Status PlanRest() {
    std::ifstream mark(MarkOf(is_staged_ ? RestoredFolder(folder()) : folder()));
    std::set<std::string> lost(std::istream_iterator<std::string>(mark), {});
    SP_ASSIGN_OR_RETURN(const Survivors now,
                        FindSurvivors(copy_.records, config_.name, answering_, {}));
    std::erase_if(lost, [&](const auto& name) { return std::ranges::count(now.lost, name) == 0; });
    // Once the restore has ended, such a host may have been back meanwhile.
    is_confirmed_ = options_.without.empty() && !lost.empty() &&
                    (is_staged_ || copy_.records.cluster.restoring());
    lost.insert(options_.without.begin(), options_.without.end());
    SP_ASSIGN_OR_RETURN(survivors_, FindSurvivors(copy_.records, config_.name, answering_,
                                                  {lost.begin(), lost.end()}));
    is_confirmed_ = is_confirmed_ || survivors_.lost.empty();
    return absl::OkStatus();
  }

  // The former addresses stay, because hosts look there for metadata that comes back.
  absl::Status PlanSettings() {
    if (std::ranges::count(config_.metadata, config_.address) == 0) {
      config_.metadata = known_;
      std::erase(config_.metadata, config_.address);
      config_.metadata.insert(config_.metadata.begin(), config_.address);
      changes_["STORPOOL_METADATA"] = absl::StrJoin(config_.metadata, ",");
    }
    SP_RETURN_IF_ERROR(CheckNotOverridden(layout_, changes_));
    return daemons_.CheckWouldStart(layout_, {changes_, config_.cluster, /*starts_daemons=*/true});
  }

  bool restores() const { return !is_restored_ || is_staged_; }

  absl::Status Confirm() {
    if (!options_.dry_run && restores()) SP_RETURN_IF_ERROR(CheckDaemonsAreStopped(layout_));
    // An earlier call may still have read the drives, so their loss needs its own confirmation.
    if (is_confirmed_ && has_drives_) return absl::OkStatus();
    const std::string risk =
        DescribeRisk(survivors_) +
        (has_drives_ ? "" : "No drive of this host can be read, so its disks count as lost too.\n");
    if (options_.dry_run || options_.force || options_.confirm || !options_.without.empty()) {
      options_.on_note(risk);
      if (options_.dry_run || options_.force || !options_.confirm) return absl::OkStatus();
      return options_.confirm("This cannot be undone.") ? absl::OkStatus()
                                                        : absl::CancelledError("declined");
    }
    const absl::Status refusal = absl::FailedPreconditionError("nothing was changed yet. " + risk);
    if (survivors_.lost.empty())
      return remedy::Advise(refusal, remedy::Option("To go on, {}", {"force"}), "");
    std::vector<std::string> words = survivors_.lost;
    words.insert(words.begin(), "without");
    return remedy::Advise(refusal, remedy::Option("To go on, {}", words), "");
  }

  absl::Status Step(const std::string& text, const std::function<absl::Status()>& action) {
    options_.on_step(text);
    return options_.dry_run ? absl::OkStatus() : action();
  }

  absl::Status Restore(const std::string& restored) const {
    SP_RETURN_IF_ERROR(HasStore(folder())
                           ? embed::RestoreMetadata(folder(), restored)
                           : RestoreDriveCopy(copy_.disks, config_.cluster, restored));
    SP_RETURN_IF_ERROR(MarkContinuing(restored, survivors_.lost));
    return layout_.Give(restored);
  }

  absl::Status Carry() {
    // Other survivors know this host's address only if it has run metadata.
    const bool is_known = has_log() && !is_restored_;
    std::vector<std::string> followers = is_known ? survivors_.with_log : survivors_.others;
    if (!is_known) followers.append_range(survivors_.clients);
    if (restores() && UsesSystemd(layout_))
      SP_RETURN_IF_ERROR(Step("Stop the daemons", StopSystemdDaemons));
    if (restores()) {
      const std::string source = has_log() ? folder() : "the copy on the disks";
      SP_RETURN_IF_ERROR(Step("Restore metadata from " + source + ", to run alone", [this] {
        if (is_staged_) SP_RETURN_IF_ERROR(layout_.Give(RestoredFolder(folder())));
        if (is_staged_) return ReplaceFolder(folder(), nullptr);
        return ReplaceFolder(folder(), std::bind_front(&Continuation::Restore, this));
      }));
    }
    const std::shared_ptr admin =
        server::ConnectAsMember(config_.cluster, {config_.address}, layout_.state);
    SP_RETURN_IF_ERROR(Step("Start the daemons", [&] {
      if (!restores()) SP_RETURN_IF_ERROR(MarkContinuing(folder(), survivors_.lost));
      if (!changes_.empty()) SP_RETURN_IF_ERROR(WriteHostSettings(layout_, changes_));
      HostConfig running = config_;
      if (!has_drives_) {  // A node without a drive does not start, as on a witness.
        running.disks.clear();
        running.witness = true;
      }
      SP_RETURN_IF_ERROR(daemons_.Start(running));
      return Activation(admin, running, daemons_).AwaitDaemons();
    }));
    const bool is_restoring = restores() || copy_.records.cluster.restoring();
    if (is_restoring && embed::KeysOf(config_.cluster).size() > 1 &&
        copy_.records.cluster.security().order().rotation().phase() == SecretRotation::ADD) {
      options_.on_note(
          absl::StrCat("The secret is being rotated, and metadata now accepts only the new one. "
                       "Copy ",
                       layout_.cluster_file,
                       " to each other host that has not applied it, and run there:\n"
                       "  storpoolctl secret apply FILE\n"));
    }
    if (is_restoring && !followers.empty()) {
      options_.on_note(
          absl::StrCat(is_restored_ ? "Unless it has followed, run this on " : "Run this on ",
                       NameSome(followers), ":\n  ", "storpoolctl cluster renumber metadata ",
                       config_.address, "\n"));
    }
    if (!options_.dry_run) return Resume(*admin);
    options_.on_step("Wait for the surviving nodes, and reopen the volumes without the lost ones");
    return absl::OkStatus();
  }

  bool has_log() const { return copy_.disks.disks().empty(); }

  absl::Status Resume(rpc::AdminClient& admin) {
    const auto accepts_loss = [this](const std::string& loss) {
      return options_.force || (options_.confirm &&
                                options_.confirm("Without the lost hosts' drives, " + loss + "."));
    };
    auto on_wait = [&, next = admin.Now() + kNoteWaitEvery](const std::string& what) mutable {
      if (admin.Now() >= next) {
        options_.on_note("   waiting for " + what + "\n");
        next = admin.Now() + kNoteWaitEvery;
      }
      return daemons_.Check();
    };
    std::vector<std::string> lost = survivors_.lost;
    if (!has_drives_) lost.push_back(config_.name);
    SP_ASSIGN_OR_RETURN(result_.resumed,
                        ResumeWithout(admin, {lost, accepts_loss, options_.on_step, on_wait}));
    std::error_code ignored;  // A mark that stays only lets a later call find nothing to do.
    if (result_.resumed.still_down.ok()) std::filesystem::remove(MarkOf(folder()), ignored);
    return absl::OkStatus();
  }

  const HostLayout& layout_;
  const ContinueOptions& options_;
  HostDaemons& daemons_;
  Continued result_;
  HostConfig& config_ = result_.config;
  std::vector<std::string> known_;  // metadata's addresses
  std::set<std::string> answering_;
  DriveCopy copy_;  // only its records, if there is a metadata directory
  bool has_state_ = false;
  absl::Status unread_;           // why not
  std::set<std::string> voters_;  // the addresses of etcd's members
  bool is_restored_ = false;      // by an earlier call
  bool is_staged_ = false;        // but not yet in its place
  bool is_confirmed_ = false;
  bool has_drives_ = true;  // that can be read
  Survivors survivors_;
  server::Settings changes_;
};

}  // namespace

absl::StatusOr<Continued> ContinueCluster(const HostLayout& layout, const ContinueOptions& options,
                                          HostDaemons& daemons) {
  return Continuation(layout, options, daemons).Run();
}

}  // namespace storpool::host
