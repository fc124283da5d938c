// Findings about what guests feel again and again: stalls, packet loss and long round trips.

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "lib/health/findings.h"
#include "lib/metadata/state/cluster/sites.h"

namespace storpool::health {
namespace {

using metadata::Part;
using metadata::Stalls;

// Of one kind. More would say nothing new, and there may be thousands of links.
constexpr size_t kLinkFindingsMax = 8;
constexpr char kUntilCalm[] = "it has happened fewer than three times in the last minute";

std::string NearEndOf(Part link) {
  return Subject(link.kind == Part::kNodeLink ? "node" : "client", link.id);
}

std::string TenthsOf(Duration time) {
  return absl::StrFormat("%.1f s", static_cast<double>(time.millis()) / 1000);
}

std::string StallsText(const Stalls::Recurring& stalls) {
  return absl::StrCat(stalls.is_felt ? "guests waited " : "it stood still ", HowOften(stalls));
}

// Links that are one problem to the operator, with the worst of them.
struct LinkGroup {
  std::string subject;
  std::string ends;  // for people
  Part worst;
  uint32_t figure = 0;
};

class LinkGroups {
 public:
  explicit LinkGroups(const metadata::Leader& leader)
      : live_(leader.live()), sites_(leader.state()) {}

  // The worst first. Links between the same two sites are one group, and so are all links if they
  // meet at one host.
  std::vector<LinkGroup> Of(const std::map<Part, uint32_t>& links) const {
    const std::string hub = CommonHost(links);
    std::map<std::string, LinkGroup> groups;
    for (const auto& [link, figure] : links) {
      LinkGroup one = GroupOf(link, hub);
      LinkGroup& group = groups.try_emplace(one.subject, one).first->second;
      if (figure < group.figure) continue;
      group.worst = link;
      group.figure = figure;
    }
    std::vector<LinkGroup> sorted;
    sorted.reserve(groups.size());
    for (const auto& [subject, group] : groups) sorted.push_back(group);
    std::ranges::stable_sort(sorted, std::greater(), &LinkGroup::figure);
    sorted.resize(std::min(sorted.size(), kLinkFindingsMax));
    return sorted;
  }

 private:
  std::pair<std::string, std::string> HostsOf(Part link) const {
    return {(link.kind == Part::kNodeLink ? live_.node(link.id) : live_.client(link.id)).host,
            live_.node(link.node).host};
  }

  // Empty unless exactly one host is an end of all links.
  std::string CommonHost(const std::map<Part, uint32_t>& links) const {
    std::map<std::string, size_t> ends;
    for (const auto& [link, figure] : links) {
      const auto [near, far] = HostsOf(link);
      if (near == far) return "";
      ++ends[near];
      ++ends[far];
    }
    std::erase_if(ends, [&links](const auto& one) { return one.second != links.size(); });
    return ends.size() == 1 ? ends.begin()->first : "";
  }

  LinkGroup GroupOf(Part link, const std::string& hub) const {
    const auto [near, far] = HostsOf(link);
    const std::set<std::string> sites = {sites_.OfHost(near), sites_.OfHost(far)};
    const bool spans_sites = sites.size() == 2 && !sites.contains("");
    if (spans_sites && hub.empty()) {
      const std::string both = absl::StrJoin(sites, " and ");
      if (!sites_.are_named()) return {both, both, link};
      return {both, absl::StrCat(both, " (hosts ", near, " and ", far, ")"), link};
    }
    if (!hub.empty()) return {"host " + hub, absl::StrCat("host ", hub, " and the others"), link};
    const std::string subject = NameOfPart(link);
    if (near.empty() || far.empty() || near == far) return {subject, subject, link};
    return {subject, absl::StrCat(subject, " (hosts ", near, " and ", far, ")"), link};
  }

  const metadata::LiveView& live_;
  const metadata::Sites sites_;
};

// Such a link has its own finding.
bool IsBroken(const metadata::Leader& leader, Part link) {
  const metadata::LiveView& live = leader.live();
  if (!live.node(link.node).up) return true;
  if (link.kind == Part::kNodeLink) {
    return !live.node(link.id).up || live.bad_links().AreApart(link.id, link.node);
  }
  const auto clients = live.bad_links().clients();
  return clients.contains(link.id) && clients.at(link.id).contains(link.node);
}

void AddNetworkRemedy(const std::string& machine, FindingDraft draft) {
  draft.Remedy("check cables, ports, bonds and other traffic on the path; this command tests it",
               {Do::REPAIR_NETWORK, "storpoolctl doctor"}, machine);
}

void AddStallingDaemon(Part part, const Stalls::Recurring& stalls, Findings& findings) {
  const std::string subject = NameOfPart(part);
  FindingDraft draft = findings.Add(
      Finding::WARNING, part.kind == Part::kNode ? "node-stalls" : "client-stalls", subject,
      absl::StrCat(subject, stalls.did_not_run ? "" : ", or the network to it,",
                   " keeps stalling: ", StallsText(stalls)));
  draft
      .Because(stalls.did_not_run
                   ? "its process did not run at those times"
                   : "it did not answer at those times: its machine was paused, it restarted, or "
                     "its network was interrupted")
      .Until(kUntilCalm)
      .Remedy("find what stops it: swapping, a CPU quota, or a hypervisor that pauses the machine",
              {Do::REPAIR_HOST}, subject);
  if (!stalls.did_not_run) AddNetworkRemedy(subject, draft);
}

void AddStallingDrive(Part part, const Stalls::Recurring& stalls, Findings& findings) {
  findings
      .Add(Finding::WARNING, "disk-stalls", Subject("disk", part.id),
           absl::StrCat(NameOfPart(part), " of node ", part.node,
                        " keeps stalling: ", StallsText(stalls)))
      .Because("the drive did not answer at those times, although its node was running")
      .Until(kUntilCalm)
      .Remedy("check the drive (cable, 'dmesg', other users of it); replace it if that goes on",
              {Do::REPAIR_HOST, "storpoolctl disk list performance"}, Subject("node", part.node));
}

void AddStallingMetadata(const Stalls::Recurring& stalls, Findings& findings) {
  findings
      .Add(Finding::WARNING, "metadata-stalls", "metadata",
           "metadata keeps delaying I/O: " + StallsText(stalls))
      .Because("requests waited for a snapshot or the cluster map, or metadata heard few nodes")
      .Until(kUntilCalm)
      .Remedy("check the leader's host, its network and the drive of its log",
              {"storpoolctl metadata status", "storpoolctl doctor"});
}

}  // namespace

std::string NameOfPart(Part part) {
  switch (part.kind) {
    case Part::kNode:
      return Subject("node", part.id);
    case Part::kClient:
      return Subject("client", part.id);
    case Part::kDisk:
      return Subject("disk", part.id);
    case Part::kJournal:
      return Subject("the journal of disk", part.id);
    case Part::kNodeLink:
      return absl::StrCat("nodes ", part.id, " and ", part.node);
    case Part::kClientLink:
      return absl::StrCat("client ", part.id, " and node ", part.node);
    case Part::kMetadata:
      break;
  }
  return "metadata";
}

std::string HowOften(const Stalls::Tally& tally) {
  return absl::StrCat(tally.times, " times in the last minute, ", TenthsOf(tally.sum),
                      " in all and up to ", TenthsOf(tally.longest));
}

Findings OfDelays(const metadata::Leader& leader, Instant now) {
  Findings findings;
  const auto& recurring = leader.live().stalls().recurring();
  std::map<Part, uint32_t> stalling_links;
  for (const auto& [part, stalls] : recurring) {
    if (part.kind == Part::kNode || part.kind == Part::kClient) {
      AddStallingDaemon(part, stalls, findings);
    } else if (part.kind == Part::kDisk || part.kind == Part::kJournal) {
      AddStallingDrive(part, stalls, findings);
    } else if (part.kind == Part::kMetadata) {
      AddStallingMetadata(stalls, findings);
    } else {
      stalling_links[part] = static_cast<uint32_t>(stalls.sum.millis());
    }
  }
  const LinkGroups groups(leader);
  const auto add = [&findings](const char* kind, const LinkGroup& group, const std::string& what) {
    const FindingDraft draft =
        findings.Add(Finding::WARNING, kind, group.subject,
                     absl::StrCat("the network between ", group.ends, " ", what));
    AddNetworkRemedy(NearEndOf(group.worst), draft);
    return draft;
  };
  for (const LinkGroup& group : groups.Of(stalling_links)) {
    add("link-stalls", group, "keeps stalling: " + StallsText(recurring.at(group.worst)))
        .Because(NameOfPart(group.worst) + " heard each other late, although both were running")
        .Until(kUntilCalm);
  }
  const metadata::LinkQuality& quality = leader.live().link_quality();
  std::map<Part, uint32_t> losses = quality.Losses(now);
  std::erase_if(losses, [&leader](const auto& one) { return IsBroken(leader, one.first); });
  for (const LinkGroup& group : groups.Of(losses)) {
    add("link-loses-packets", group,
        absl::StrFormat("loses %.1f %% of its packets", group.figure / 10.0))
        .Because("TCP retransmits between " + NameOfPart(group.worst) +
                 ", and requests wait for that")
        .Until("less than 1 % has been lost for a minute");
  }
  for (const LinkGroup& group : groups.Of(quality.LongRoundTrips(now))) {
    add("link-slow", group,
        absl::StrFormat("has a round trip of %.1f ms, above the limit of %d ms",
                        group.figure / 1000.0, metadata::LinkQuality::kRoundTripUsMax / 1000))
        .Because("no ping between " + NameOfPart(group.worst) +
                 " was faster for 20 s, and each write waits for all its copies")
        .Until("a round trip is within the limit");
  }
  return findings;
}

}  // namespace storpool::health
