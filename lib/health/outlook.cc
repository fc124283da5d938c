// What the votes of metadata mean for people: the outlook, and links that are broken.
#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/health/metadata_health.h"
#include "lib/health/voting.h"

namespace storpool::health {
namespace {

bool IsRestarting(const MetadataStatusAnswer& status) {
  return std::ranges::any_of(status.daemons(), &MetadataStatusAnswer::Daemon::restarts_member);
}

// Empty if changes are possible.
std::string WhyNothingChanges(const MetadataStatusAnswer& status) {
  if (HasEtcdAlarm(status, "NOSPACE")) return "etcd is full";
  if (HasEtcdAlarm(status, "CORRUPT")) return "the etcd members have inconsistent data";
  if (status.etcd().empty() || std::ranges::any_of(status.etcd(), Votes) || IsRestarting(status)) {
    return "";
  }
  const auto answering =
      std::ranges::count_if(status.etcd(), &MetadataStatusAnswer::EtcdMember::answers);
  return absl::StrCat("etcd has no quorum: ", answering, " of ", status.etcd_size(),
                      " members answer",
                      answering >= QuorumOf(status) ? ", but they elect no leader" : "");
}

// The parts of which metadata cannot lose one, for people.
std::string WhoIsNeeded(const MetadataStatusAnswer& status, const Voting& voting) {
  const bool has_cut =
      std::ranges::any_of(status.daemons(), &MetadataStatusAnswer::Daemon::unreached_size) ||
      std::ranges::any_of(status.etcd(), &MetadataStatusAnswer::EtcdMember::unreached_members_size);
  if (!has_cut) {
    if (voting.Votes() > QuorumOf(status)) return "the leader";
    return std::ranges::count_if(status.daemons(), CanTakeOver) > 1
               ? "one more etcd member"
               : "one more daemon or etcd member";
  }
  std::vector<std::string> names;
  for (size_t i = 0; i < voting.parts().size(); ++i) {
    Voting after = voting;
    if (after.Lose([&](const Voting::Part& part) { return &part == &after.parts()[i]; })
            .Continues()) {
      continue;
    }
    const Voting::Part& part = voting.parts()[i];
    names.push_back(part.daemon != nullptr ? NameOfDaemon(*part.daemon)
                                           : "etcd at " + part.member->address());
  }
  return absl::StrJoin(names, " or ");
}

std::string WhatMayBeLost(const MetadataStatusAnswer& status) {
  if (IsRestarting(status)) return "an etcd member is restarting as planned";
  const Voting voting(status);
  const int spare = voting.Spare();
  if (spare > 0) {
    const bool is_sure =
        std::ranges::none_of(status.etcd(), &MetadataStatusAnswer::EtcdMember::links_are_unknown);
    return absl::StrCat("any ", spare == 1 ? "one" : absl::StrCat(spare), " may be lost",
                        is_sure ? ""
                                : ", if the etcd members reach each other; their /metrics cannot "
                                  "be read to check that");
  }
  return absl::StrCat("if ", WhoIsNeeded(status, voting), " is lost, nothing can be changed");
}

void AddLinkWarning(const std::string& ends, const std::string& cause, const std::string& until,
                    MetadataStatusAnswer& status) {
  AddWarning({.text = absl::StrCat("the link between ", ends, " is broken: ", status.outlook()),
              .cause = cause,
              .ends = until,
              .remedy = "fix the network between them (firewall, routes, MTU, cables)",
              .steps = {remedy::Do::REPAIR_NETWORK},
              .kind = "metadata-link",
              .subject = ends},
             status);
}

void AddLinksOfDaemons(MetadataStatusAnswer& status) {
  const auto& daemons = status.daemons();
  std::set<std::pair<int, int>> links;
  for (int from = 0; from < daemons.size(); ++from) {
    for (const std::string& name : daemons[from].unreached()) {
      const auto to = std::ranges::find(daemons, name, &MetadataStatusAnswer::Daemon::name);
      const auto index = static_cast<int>(to - daemons.begin());
      if (to == daemons.end() || !links.insert(std::minmax(from, index)).second) continue;
      AddLinkWarning(
          NameOfDaemon(daemons[from]) + " and " + NameOfDaemon(*to),
          absl::StrCat("both metadata daemons run, but that at ", daemons[from].address(),
                       " does not reach the etcd ports of that at ", to->address(),
                       ", or the link is slow, loses packets or passes only small ones"),
          "the link has worked for 20 s", status);
    }
  }
}

void AddLinksOfMembers(MetadataStatusAnswer& status) {
  std::set<std::pair<std::string, std::string>> links;
  for (const MetadataStatusAnswer::EtcdMember& member : status.etcd()) {
    for (const std::string& other : member.unreached_members())
      links.insert(std::minmax(member.address(), other));
  }
  for (const auto& [one, other] : links) {
    AddLinkWarning(absl::StrCat("etcd at ", one, " and etcd at ", other),
                   "both members run, but have no connection between their peer ports",
                   "they are connected again", status);
  }
}

}  // namespace

void NoteUnreached(const std::string& daemon, const std::vector<std::string>& addresses,
                   absl::FunctionRef<bool(const std::string& address)> is_settled,
                   MetadataStatusAnswer& status) {
  auto& daemons = *status.mutable_daemons();
  const auto from = std::ranges::find(daemons, daemon, &MetadataStatusAnswer::Daemon::name);
  if (from == daemons.end() || !from->runs()) return;
  for (MetadataStatusAnswer::EtcdMember& member : *status.mutable_etcd()) {
    if (std::ranges::count(addresses, member.address()) == 0) continue;
    member.add_unreached_from(daemon);
    if (status.etcd_is_own() && member.answers() && member.name() != daemon &&
        is_settled(member.address())) {
      from->add_unreached(member.name());
    }
  }
}

void AddOutlook(MetadataStatusAnswer& status) {
  const std::string why = WhyNothingChanges(status);
  status.set_stands_still(!why.empty());
  status.set_outlook(why.empty() ? WhatMayBeLost(status) : "nothing can be changed now: " + why);
  AddLinksOfDaemons(status);
  AddLinksOfMembers(status);
}

std::string NameOfDaemon(const MetadataStatusAnswer::Daemon& daemon) {
  if (daemon.host().empty()) return "the metadata daemon at " + daemon.address();
  return (daemon.witness() ? "the witness " : "") + daemon.host();
}

bool IsCutFromLeader(const MetadataStatusAnswer& status,
                     const MetadataStatusAnswer::Daemon& daemon) {
  const auto leader = std::ranges::find_if(status.daemons(), &MetadataStatusAnswer::Daemon::leads);
  return daemon.runs() && leader != status.daemons().end() &&
         std::ranges::count(daemon.unreached(), leader->name()) > 0;
}

}  // namespace storpool::health
