#include "lib/env/etcd/etcd_supervisor.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/env/etcd/etcd_member.h"
#include "lib/env/posix/host.h"
#include "third_party/etcd/storpool/etcd.pb.h"

namespace storpool::env {
namespace {

constexpr Duration kLookEvery = Duration::Seconds(1);
constexpr Duration kLookSoon = Duration::Millis(300);  // while it is coming in
constexpr Duration kStartAgain = Duration::Seconds(1);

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
  return supervisor;
}

EtcdSupervisor::EtcdSupervisor(Reactor& reactor, Options options, Events events,
                               std::string program)
    : options_(std::move(options)),
      events_(std::move(events)),
      program_(std::move(program)),
      questions_(reactor),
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
  if (ran && !view_.runs) {
    Say(absl::StrCat("its etcd member exited and is restarting: ", child_->how_it_ended()));
    return look_.StartIn(kStartAgain);
  }
  const EtcdMember member = NextAsked();
  questions_.Ask<etcd::MemberListResponse>(
      member, "Cluster/MemberList", etcd::MemberListRequest(),
      [this, member](const grpc::Status& status, const etcd::MemberListResponse& answer) {
        if (status.ok()) OnMemberList(answer);
        const EtcdStep step = NextStep(options_.kept, view_);
        look_.StartIn(view_.enters || step == EtcdStep::kPromote ? kLookSoon : kLookEvery);
        Take(step, member);
      });
}

void EtcdSupervisor::OnMemberList(const etcd::MemberListResponse& answer) {
  view_.members = PeersOf(answer);
  const EtcdPeer* const kept = FindKept(options_.kept, *view_.members);
  if (kept != nullptr) listed_id_ = kept->id;
  if (kept == nullptr || kept->name != options_.kept.name) return;
  if (view_.runs && std::exchange(view_.enters, false)) {
    view_.founds = false;
    events_.on_entered();
  }
  std::vector<std::string> addresses = Addresses(options_.kept, *view_.members);
  if (addresses == told_) return;
  told_ = std::move(addresses);
  if (const absl::Status asked = AskAt(told_); !asked.ok()) Say(std::string(asked.message()));
  events_.on_members(told_);
}

void EtcdSupervisor::Take(EtcdStep step, const EtcdMember& answered) {
  const auto report = [this](const grpc::Status& status) {
    if (!status.ok())
      Say(absl::StrCat("etcd does not accept this member: ", status.error_message()));
  };
  switch (step) {
    case EtcdStep::kNone:
      return;
    case EtcdStep::kReplace: {
      etcd::MemberRemoveRequest request;
      request.set_id(listed_id_);
      return questions_.Ask<etcd::MemberRemoveResponse>(
          answered, "Cluster/MemberRemove", std::move(request),
          [report](const grpc::Status& status, const etcd::MemberRemoveResponse&) {
            report(status);
          });
    }
    case EtcdStep::kAdd: {
      etcd::MemberAddRequest request;
      request.add_peerurls("https://" + options_.kept.peer_address);
      request.set_islearner(true);
      return questions_.Ask<etcd::MemberAddResponse>(
          answered, "Cluster/MemberAdd", std::move(request),
          [report](const grpc::Status& status, const etcd::MemberAddResponse&) { report(status); });
    }
    case EtcdStep::kRun:
      return Run();
    case EtcdStep::kPromote: {
      etcd::MemberPromoteRequest request;
      request.set_id(listed_id_);
      return questions_.Ask<etcd::MemberPromoteResponse>(
          answered, "Cluster/MemberPromote", std::move(request),
          // Refused until it has all that the others have.
          [](const grpc::Status&, const etcd::MemberPromoteResponse&) {});
    }
    case EtcdStep::kRemoved:
      return Say("its etcd member was removed and has stopped");
  }
}

void EtcdSupervisor::Run() {
  absl::StatusOr<std::unique_ptr<ChildProcess>> child =
      ChildProcess::Start(CommandOf(program_, options_.kept, view_));
  if (!child.ok()) return Say(std::string(child.status().message()));
  child_ = *std::move(child);
  view_.runs = true;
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
        questions_.Ask<etcd::MemberRemoveResponse>(
            member, "Cluster/MemberRemove", std::move(request),
            [member, done = std::move(done)](const grpc::Status& removed,
                                             const etcd::MemberRemoveResponse&) mutable {
              done(removed.ok() ? absl::OkStatus() : member.Error(removed));
            });
      });
}

void EtcdSupervisor::Say(const std::string& text) {
  if (std::exchange(said_, text) != text) {
    options_.log->Log(LogLevel::kWarning, "metadata", text);
  }
}

}  // namespace storpool::env
