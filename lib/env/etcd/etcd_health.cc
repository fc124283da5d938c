#include "lib/env/etcd/etcd_health.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "lib/env/etcd/etcd_links.h"
#include "lib/env/etcd/etcd_member.h"
#include "lib/env/etcd/peer_packets.h"
#include "third_party/etcd/storpool/etcd.pb.h"

namespace storpool::env {
namespace {

constexpr Duration kAskEvery = Duration::Seconds(5);
constexpr Duration kAskSoon = Duration::Seconds(1);  // in a state that usually passes quickly
constexpr Duration kProbeEvery = Duration::Millis(500);
constexpr Duration kReadLinksEvery = Duration::Seconds(2);
constexpr Duration kStatusTimeout = Duration::Seconds(3);
constexpr uint64_t kDefaultQuotaBytes = uint64_t{2} << 30;  // members before 3.6 do not tell theirs
// A path with an MTU mismatch passes only small packets, and so no entries of etcd's log. Each
// question fills a jumbo frame.
constexpr size_t kProbeBytes = 9 << 10;
constexpr size_t kMembersMax = 32;

// One that refuses the question is there.
bool IsAway(const grpc::Status& status) {
  return status.error_code() == grpc::StatusCode::UNAVAILABLE ||
         status.error_code() == grpc::StatusCode::DEADLINE_EXCEEDED;
}

}  // namespace

// Among the errors of a member stand all alarms: "memberID:7 alarm:NOSPACE ".
std::vector<std::string> AlarmsIn(const etcd::StatusResponse& answer) {
  std::vector<std::string> alarms;
  for (const char* alarm : {"NOSPACE", "CORRUPT"}) {
    const std::string text = absl::StrCat("alarm:", alarm);
    if (std::ranges::any_of(answer.errors(), [&text](const std::string& error) {
          return absl::StrContains(error, text);
        })) {
      alarms.emplace_back(alarm);
    }
  }
  return alarms;
}

bool FitOneLog(EtcdProgress one, EtcdProgress other) {
  if (one.applied > other.applied) std::swap(one, other);
  return one.applied == 0 ||
         (one.revision <= other.revision &&
          static_cast<uint64_t>(other.revision - one.revision) <= other.applied - one.applied);
}

absl::StatusOr<std::unique_ptr<EtcdHealth>> EtcdHealth::Make(Reactor& reactor,
                                                             const EtcdOptions& options) {
  auto members = MembersOf(options);
  if (!members.ok()) return members.status();
  return std::unique_ptr<EtcdHealth>(new EtcdHealth(reactor, options, *std::move(members)));
}

EtcdHealth::EtcdHealth(Reactor& reactor, EtcdOptions options, std::vector<EtcdMember> members)
    : reactor_(reactor),
      options_(std::move(options)),
      members_(std::move(members)),
      known_(members_.size()),
      questions_(reactor, kStatusTimeout),
      ask_(reactor, [this] { AskAll(); }) {
  for (size_t i = 0; i < members_.size(); ++i) known_[i].health.address = members_[i].address;
  AskAll();
  options_.probes_peer_ports ? ProbeAll() : ReadLinks();
}

EtcdHealth::~EtcdHealth() = default;

// One round is no proof, because a member does not read the two numbers at the same instant.
void EtcdHealth::CompareLogs() {
  for (Known& member : known_) {
    const auto differing = std::ranges::count_if(
        known_, [&](const Known& other) { return !FitOneLog(member.progress, other.progress); });
    const bool is_apart = 2 * static_cast<size_t>(differing) > known_.size();
    member.health.diverged = std::exchange(member.was_apart, is_apart) && is_apart;
  }
  for (Known& member : known_) member.progress = {};
}

void EtcdHealth::AskAll() {
  CompareLogs();
  etcd::StatusRequest request;
  request.mutable_padding()->resize(kProbeBytes);
  for (size_t i = 0; i < members_.size(); ++i) {
    if (known_[i].has_left) continue;
    questions_.Ask<etcd::StatusResponse>(
        members_[i], "Maintenance/Status", request,
        [this, i](const grpc::Status& status, const etcd::StatusResponse& answer) {
          OnStatus(known_[i], status, answer);
        });
    questions_.Ask<etcd::MemberListResponse>(
        members_[i], "Cluster/MemberList", etcd::MemberListRequest(),
        [this](const grpc::Status& status, const etcd::MemberListResponse& answer) {
          if (!status.ok()) return;
          OnMemberList(answer);
          if (!options_.probes_peer_ports) AddUnnamed(answer);
        });
  }
  ask_.StartIn(kAskEvery);
}

void EtcdHealth::ProbeAll() {
  for (Known& member : known_) {
    if (!member.peer_port) continue;
    member.peer_port->Try();
    // Its destructor would wait for a request to a host that is off.
    if (member.health.answers && !member.peer_port->is_blocked())
      member.peer_packets->Try(reactor_.Now());
  }
  probe_.StartIn(kProbeEvery);
}

void EtcdHealth::ReadLinks() {
  if (links_ == nullptr) links_ = std::make_unique<EtcdLinks>(options_);
  std::map<uint64_t, std::string> addresses;
  for (const Known& member : known_) {
    if (member.id != 0 && member.health.answers && !member.has_left)
      addresses[member.id] = member.health.address;
  }
  links_->Poll(addresses);
  for (Known& member : known_) {
    member.health.links_are_unknown =
        addresses.contains(member.id) && links_->unknown().contains(member.id);
    member.health.unreached.clear();
    member.health.reached_by.clear();
    for (const auto& [id, address] : addresses) {
      if (links_->broken().contains({member.id, id})) member.health.unreached.push_back(address);
      if (!member.health.answers && links_->Connects(id, member.id))
        member.health.reached_by.push_back(address);
    }
  }
  read_links_.StartIn(kReadLinksEvery);
}

void EtcdHealth::OnStatus(Known& member, const grpc::Status& status,
                          const etcd::StatusResponse& answer) {
  EtcdMemberHealth& health = member.health;
  member.asked = true;
  if (!health.answers) health.answers_since = reactor_.Now();
  health.answers = !IsAway(status);
  health.leads = status.ok() && answer.leader() == answer.header().member_id();
  health.lacks_leader = status.ok() && answer.leader() == 0;
  health.alarms = AlarmsIn(answer);
  if (!status.ok()) return;
  member.id = answer.header().member_id();
  member.progress = {answer.raftappliedindex(), answer.header().revision()};
  health.learner = answer.islearner();
  if (health.learner || health.lacks_leader || !health.alarms.empty()) ask_.StartIn(kAskSoon);
  health.used_bytes = static_cast<uint64_t>(answer.dbsizeinuse());
  health.version = answer.version();
  health.database_bytes = static_cast<uint64_t>(answer.dbsize());
  health.quota_bytes =
      answer.dbsizequota() > 0 ? static_cast<uint64_t>(answer.dbsizequota()) : kDefaultQuotaBytes;
}

// The endpoints may be some of the members, but all of them vote.
void EtcdHealth::AddUnnamed(const etcd::MemberListResponse& answer) {
  const size_t named = options_.endpoints.size();
  for (size_t i = named; i < known_.size(); ++i)
    known_[i].has_left = !std::ranges::contains(answer.members(), known_[i].id, &etcd::Member::id);
  // An endpoint that has never answered may be any member, by another address.
  if (std::ranges::any_of(known_,
                          [](const Known& one) { return one.id == 0 && one.health.name.empty(); }))
    return;
  for (const etcd::Member& member : answer.members()) {
    const auto is_it = [&](const Known& one) {
      return one.id == member.id() || (one.id == 0 && one.health.name == member.name());
    };
    if (member.clienturls().empty() || std::ranges::any_of(known_, is_it) ||
        known_.size() >= kMembersMax)
      continue;
    EtcdOptions own = options_;
    own.endpoints = {member.clienturls(0).substr(member.clienturls(0).rfind('/') + 1)};
    absl::StatusOr<std::vector<EtcdMember>> made = MembersOf(own);
    if (!made.ok()) return;  // The files were usable at the start; the next round tries again.
    members_.push_back(std::move(made->front()));
    Known& known = known_.emplace_back();
    known.id = member.id();
    known.health.address = own.endpoints.front();
    ask_.StartIn(Duration());
  }
}

void EtcdHealth::OnMemberList(const etcd::MemberListResponse& answer) {
  for (const etcd::Member& member : answer.members()) {
    for (Known& known : known_) {
      const auto is_there = [&known](const std::string& url) {
        return absl::EndsWith(url, "//" + known.health.address);
      };
      if (known.id == member.id() || std::ranges::any_of(member.clienturls(), is_there)) {
        known.health.name = member.name();
        if (!known.health.answers) known.health.learner = member.islearner();
        if (!options_.probes_peer_ports || known.peer_port || member.peerurls().empty()) continue;
        const std::string& url = member.peerurls(0);
        known.peer_port =
            std::make_unique<PortProbe>(reactor_, url.substr(url.rfind('/') + 1), kStatusTimeout);
        known.peer_packets = std::make_unique<PeerPackets>(options_, url);
      }
    }
  }
}

std::vector<EtcdMemberHealth> EtcdHealth::members() const {
  std::vector<EtcdMemberHealth> result;
  for (const Known& known : known_) {
    if (!known.asked && result.size() < options_.endpoints.size()) return {};
    if (!known.asked || known.has_left) continue;
    result.push_back(known.health);
    if (!known.peer_port) continue;
    result.back().peer_port_is_blocked = known.peer_port->is_blocked() ||
                                         known.peer_port->loses_packets() ||
                                         known.peer_packets->are_lost();
    result.back().round_trip = known.peer_port->round_trip();
  }
  return result;
}

}  // namespace storpool::env
