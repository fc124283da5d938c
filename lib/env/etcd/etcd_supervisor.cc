#include "lib/env/etcd/etcd_supervisor.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/etcd/etcd_member.h"
#include "lib/env/etcd/etcd_upkeep.h"
#include "lib/env/etcd/host_checks.h"
#include "lib/env/etcd/request_timeout.h"
#include "lib/env/posix/host.h"
#include "third_party/etcd/storpool/etcd.pb.h"

namespace storpool::env {
namespace {

constexpr Duration kLookEvery = Duration::Seconds(1);
constexpr Duration kLookSoon = Duration::Millis(300);  // while it is coming in
constexpr Duration kStartAgain = Duration::Seconds(1);
constexpr Duration kListTimeout = Duration::Seconds(2);
constexpr Duration kStableAfter = Duration::Seconds(30);
// Doubles with each rejoin that did not help.
constexpr int kFailuresBeforeRejoin = 3;
constexpr int kDoublingsMax = 6;

// "https://10.0.0.1:7488" without what etcd writes before it.
std::string AddressOf(const std::string& url) {
  const size_t scheme = url.find("://");
  return scheme == std::string::npos ? url : url.substr(scheme + 3);
}

std::vector<EtcdPeer> PeersOf(const etcd::MemberListResponse& answer) {
  std::vector<EtcdPeer> peers;
  for (const etcd::Member& member : answer.members()) {
    EtcdPeer& peer = peers.emplace_back();
    peer.id = member.id();
    peer.name = member.name();
    if (member.peerurls_size() > 0) peer.peer_address = AddressOf(member.peerurls(0));
    for (const std::string& url : member.clienturls()) {
      peer.client_addresses.push_back(AddressOf(url));
    }
    peer.learns = member.islearner();
  }
  return peers;
}

std::vector<std::string> Addresses(const EtcdMemberConfig& kept,
                                   const std::vector<EtcdPeer>& members) {
  std::vector<std::string> addresses;
  for (const EtcdPeer& member : members) {
    addresses.insert(addresses.end(), member.client_addresses.begin(),
                     member.client_addresses.end());
  }
  std::ranges::sort(addresses);
  std::erase(addresses, kept.client_address);
  addresses.insert(addresses.begin(), kept.client_address);
  return addresses;
}

}  // namespace

absl::StatusOr<std::string> FindEtcd() {
  absl::StatusOr<std::string> program = FindProgram("etcd");
  if (program.ok()) return program;
  return absl::NotFoundError("etcd is not installed on this machine: apt install etcd-server");
}

absl::StatusOr<std::unique_ptr<EtcdSupervisor>> EtcdSupervisor::Start(Reactor& reactor,
                                                                      Options options,
                                                                      Events events) {
  absl::StatusOr<std::string> program = FindEtcd();
  if (!program.ok()) return program.status();
  std::vector<std::string> addresses = options.others;
  addresses.insert(addresses.begin(), options.kept.client_address);
  std::unique_ptr<EtcdSupervisor> supervisor(
      new EtcdSupervisor(reactor, std::move(options), std::move(events), *std::move(program)));
  SP_RETURN_IF_ERROR(supervisor->AskAt(std::move(addresses)));
  supervisor->upkeep_ =
      std::make_unique<EtcdUpkeep>(reactor, supervisor->asked_.front(), *supervisor->options_.log);
  return supervisor;
}

EtcdSupervisor::EtcdSupervisor(Reactor& reactor, Options options, Events events,
                               std::string program)
    : reactor_(reactor),
      options_(std::move(options)),
      events_(std::move(events)),
      program_(std::move(program)),
      questions_(reactor, kListTimeout),
      changes_(reactor, RequestTimeout::kMax),
      look_(reactor, [this] { Look(); }) {
  view_.enters = options_.enters;
  view_.founds = options_.enters && options_.others.empty();
  look_.StartIn(Duration());
}

absl::Status EtcdSupervisor::AskAt(std::vector<std::string> addresses) {
  EtcdOptions options;
  options.endpoints = std::move(addresses);
  options.authority_path = options_.kept.authority_path;
  options.certificate_path = options_.kept.certificate_path;
  options.key_path = options_.kept.key_path;
  auto members = MembersOf(options);
  if (!members.ok()) return members.status();
  asked_ = *std::move(members);
  return absl::OkStatus();
}

EtcdSupervisor::~EtcdSupervisor() = default;

const EtcdMember& EtcdSupervisor::NextAsked() { return asked_[next_asked_++ % asked_.size()]; }

void EtcdSupervisor::Look() {
  const bool ran = std::exchange(view_.runs, child_ != nullptr && child_->Running());
  if (ran && !view_.runs) return OnExit();
  if (view_.runs && reactor_.Now() - started_at_ > kStableAfter) {
    failures_ = rejoins_ = 0;
    error_.clear();
  }
  std::error_code unreadable;
  view_.has_data = std::filesystem::exists(options_.kept.folder, unreadable);
  const EtcdMember member = NextAsked();
  questions_.Ask<etcd::MemberListResponse>(
      member, "Cluster/MemberList", etcd::MemberListRequest(),
      [this, member](const grpc::Status& status, const etcd::MemberListResponse& answer) {
        if (status.ok()) OnMemberList(answer);
        // If the member answers while it does not run here, this machine is a clone.
        if (status.ok() && member.address == options_.kept.client_address) view_.is_broken = false;
        const EtcdStep step = NextStep(options_.kept, view_);
        if (status.ok() || step == EtcdStep::kRun) return Take(step, member);
        // If no member answers, the others may be waiting for this one: it must keep trying.
        if (next_asked_ % asked_.size() == 0) view_.is_broken = false;
        look_.StartIn(step == EtcdStep::kNone && !view_.enters ? kLookEvery : kLookSoon);
      });
}

void EtcdSupervisor::OnExit() {
  look_.StartIn(kStartAgain);
  if (const absl::Status host = CheckHost(); !host.ok())
    return SetError(std::string(host.message()));
  SetError(absl::StrCat("its etcd member exited and is restarting: ", child_->how_it_ended()));
  if (child_->was_killed()) return;
  view_.is_broken = ++failures_ >= kFailuresBeforeRejoin << std::min(rejoins_, kDoublingsMax);
  if (view_.is_broken) next_asked_ = 0;
}

absl::Status EtcdSupervisor::CheckHost() const {
  SP_RETURN_IF_ERROR(CheckCanListen(options_.kept.client_address));
  SP_RETURN_IF_ERROR(CheckCanListen(options_.kept.peer_address));
  return CheckSpaceForEtcd(options_.kept.folder);
}

void EtcdSupervisor::OnMemberList(const etcd::MemberListResponse& answer) {
  view_.members = PeersOf(answer);
  const EtcdPeer* const kept = FindKept(options_.kept, *view_.members);
  if (kept != nullptr) listed_id_ = kept->id;
  if (kept == nullptr || kept->name != options_.kept.name) return;
  // After failures, a removal that was asked for may still take effect.
  if (view_.runs && failures_ == 0 && std::exchange(view_.enters, false)) {
    view_.founds = false;
    events_.on_entered();
  }
  std::vector<std::string> addresses = Addresses(options_.kept, *view_.members);
  if (addresses == told_) return;
  told_ = std::move(addresses);
  if (const absl::Status asked = AskAt(told_); !asked.ok()) SetError(std::string(asked.message()));
  events_.on_members(told_);
}

void EtcdSupervisor::Take(EtcdStep step, const EtcdMember& answered) {
  switch (step) {
    case EtcdStep::kNone:
      break;
    case EtcdStep::kReplace:
      return view_.is_broken ? Replace(answered) : ReplaceIfSilent(answered);
    case EtcdStep::kAdd:
      return Add(answered);
    case EtcdStep::kRun:
      Run();
      break;
    case EtcdStep::kPromote: {
      etcd::MemberPromoteRequest request;
      request.set_id(listed_id_);
      return changes_.Ask<etcd::MemberPromoteResponse>(
          answered, "Cluster/MemberPromote", std::move(request),
          // Refused until it has all that the others have.
          [this](const grpc::Status&, const etcd::MemberPromoteResponse&) {
            look_.StartIn(kLookSoon);
          });
    }
    case EtcdStep::kRemoved:
      SetError("its etcd member was removed and has stopped");
      break;
  }
  look_.StartIn(view_.enters ? kLookSoon : kLookEvery);
}

// Another member is listed at this one's address. It may be lost, or it may still run there.
void EtcdSupervisor::ReplaceIfSilent(const EtcdMember& answered) {
  const auto refuse = [this](const std::string& why) {
    SetError(absl::StrCat("another etcd member has its address, and is not replaced: ", why,
                          "; delete this daemon's directory, and join with another address"));
    look_.StartIn(kLookEvery);
  };
  if (const absl::Status free = CheckCanListen(options_.kept.peer_address); !free.ok())
    return refuse(std::string(free.message()));
  questions_.Ask<etcd::MemberListResponse>(
      asked_.front(), "Cluster/MemberList", etcd::MemberListRequest(),
      [this, answered, refuse](const grpc::Status& status, const etcd::MemberListResponse&) {
        status.ok() ? refuse("it answers") : Replace(answered);
      });
}

void EtcdSupervisor::Replace(const EtcdMember& answered) {
  if (std::exchange(view_.is_broken, false)) {
    const absl::Status noted = events_.on_rejoin();
    SetError(noted.ok() ? "its etcd member keeps exiting: rejoining with the data of the others"
                        : std::string(noted.message()));
    if (!noted.ok()) return look_.StartIn(kLookEvery);
    view_.enters = true;
  }
  etcd::MemberRemoveRequest request;
  request.set_id(listed_id_);
  changes_.Ask<etcd::MemberRemoveResponse>(
      answered, "Cluster/MemberRemove", std::move(request),
      [this](const grpc::Status& status, const etcd::MemberRemoveResponse&) { OnChanged(status); });
}

void EtcdSupervisor::Add(const EtcdMember& answered) {
  // etcd allows one learner, so one that cannot start would keep all others out.
  if (const absl::Status host = CheckHost(); !host.ok()) {
    SetError(std::string(host.message()));
    return look_.StartIn(kLookEvery);
  }
  etcd::MemberAddRequest request;
  request.add_peerurls("https://" + options_.kept.peer_address);
  request.set_islearner(true);
  changes_.Ask<etcd::MemberAddResponse>(
      answered, "Cluster/MemberAdd", std::move(request),
      [this](const grpc::Status& status, const etcd::MemberAddResponse&) {
        OnChanged(status);
        if (!status.ok()) return;
        if (std::exchange(failures_, 0) > 0) ++rejoins_;
        view_.is_broken = false;
        error_.clear();
        std::error_code error;
        std::filesystem::remove_all(options_.kept.folder, error);
        if (error)
          SetError(absl::StrCat("cannot delete ", options_.kept.folder, ": ", error.message()));
      });
}

void EtcdSupervisor::OnChanged(const grpc::Status& status) {
  look_.StartIn(kLookSoon);
  if (status.ok()) {
    --next_asked_;  // Only the member that answered is sure to list the change already.
  } else {
    SetError(absl::StrCat("etcd does not accept this member: ", status.error_message()));
  }
}

void EtcdSupervisor::Run() {
  absl::StatusOr<std::unique_ptr<ChildProcess>> child =
      ChildProcess::Start(CommandOf(program_, options_.kept, view_));
  if (!child.ok()) return SetError(std::string(child.status().message()));
  child_ = *std::move(child);
  view_.runs = true;
  view_.is_broken = false;
  started_at_ = reactor_.Now();
}

// A clean stop would wait seconds for open streams, and block the reactor meanwhile.
absl::Status EtcdSupervisor::Restart() {
  std::vector<std::string> addresses;
  addresses.reserve(asked_.size());
  for (const EtcdMember& member : asked_) addresses.push_back(member.address);
  SP_RETURN_IF_ERROR(AskAt(std::move(addresses)));
  upkeep_ = std::make_unique<EtcdUpkeep>(reactor_, asked_.front(), *options_.log);
  if (!view_.runs) return absl::OkStatus();
  child_->Kill();
  Run();
  return absl::OkStatus();
}

void EtcdSupervisor::Remove(const std::string& name, const std::string& host,
                            absl::AnyInvocable<void(absl::Status)> done) {
  const EtcdMember member = NextAsked();
  questions_.Ask<etcd::MemberListResponse>(
      member, "Cluster/MemberList", etcd::MemberListRequest(),
      [this, member, name, host, done = std::move(done)](
          const grpc::Status& status, const etcd::MemberListResponse& answer) mutable {
        if (!status.ok()) return done(member.Error(status));
        const std::vector<EtcdPeer> members = PeersOf(answer);
        const auto found = std::ranges::find_if(members, [&](const EtcdPeer& one) {
          return one.name == name ||
                 (one.name.empty() && one.learns && HostOf(one.peer_address) == host);
        });
        if (found == members.end()) return done(absl::OkStatus());
        etcd::MemberRemoveRequest request;
        request.set_id(found->id);
        changes_.Ask<etcd::MemberRemoveResponse>(
            member, "Cluster/MemberRemove", std::move(request),
            [member, done = std::move(done)](const grpc::Status& removed,
                                             const etcd::MemberRemoveResponse&) mutable {
              done(removed.ok() ? absl::OkStatus() : member.Error(removed));
            });
      });
}

void EtcdSupervisor::SetError(const std::string& text) {
  if (std::exchange(error_, text) != text) {
    options_.log->Log(LogLevel::kWarning, "metadata", text);
  }
}

}  // namespace storpool::env
