#include "lib/metadata/leader/chains/cut_watch.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/metadata/leader/live/serving_group.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// The complaints of nodes about one fault mostly arrive within this time of each other.
constexpr Duration kComplaintsSpread = Duration::Seconds(1);
// A client notices later: its first large request stalls, the node hangs up on it, and only the
// next attempt to connect fails. That is awaited before a chain is left with a single mirror.
constexpr Duration kClientsNoticeWithin = Duration::Millis(2500);
// A link that was bad before this leader began is reported at the next attempt to connect.
constexpr Duration kAttemptsApartMax = Duration::Millis(4500);

constexpr Duration kSilentAfter = Duration::Millis(1500);
constexpr Duration kRegistersWithin = Duration::Millis(2500);  // with a new leader
// So long after a node's last heartbeat, no other one reports having heard it unless it runs.
constexpr Duration kReportsLag = Duration::Seconds(3);
constexpr Duration kSparedMax = Duration::Seconds(6);
constexpr Duration kTakenWithin = Duration::Millis(1250);  // an offer, by a daemon that runs
constexpr Duration kOfferAgainAfter = Duration::Seconds(1);

}  // namespace

void CutWatch::Start(Instant now) {
  awake_since_ = last_tick_ = now;
  const std::vector<std::string> note = absl::StrSplit(log_.NoteOfOffer(), ',');
  Worth worth = {};
  for (size_t i = 0; i < worth.size(); ++i) {
    if (note.size() != worth.size() + 1 || !absl::SimpleAtoi(note[i + 1], &worth[i])) return;
  }
  former_.emplace(note[0], worth);
}

void CutWatch::Tick(Instant now) {
  if (now - std::exchange(last_tick_, now) > context_.options.ejection / 3) awake_since_ = now;
  DecideCompany(now);
  if (context_.state.cluster_level() < model::kHandoverLevel) return;
  const Silence silence = SilentNodes(now);
  if (silence.all == 0 && now - awake_since_ > kSparedMax) former_.reset();
  if (silence.all != 0 && silence.recent == 0 && now < next_offer_) return;
  next_offer_ = now + kOfferAgainAfter;
  OfferLead(silence, now);
}

Duration CutWatch::SilenceOf(const PeerFacts& facts, Instant now) const {
  return now - std::max(facts.last_heard, awake_since_);
}

bool CutWatch::IsSilent(const PeerFacts& facts, Instant now) const {
  const bool is_met = facts.last_heard > awake_since_;
  return SilenceOf(facts, now) >= (is_met ? kSilentAfter : kRegistersWithin);
}

Topology CutWatch::Now(const std::vector<DaemonHost>& daemons) const {
  Topology topology = TopologyOf(context_.state, context_.live, Copies::kCurrent);
  for (const DaemonHost& daemon : daemons) {
    topology.daemons.push_back(topology.NodesOfHost(daemon.host));
  }
  return topology;
}

std::vector<Instant> CutWatch::OnsetsOfBadLinks() const {
  const BadLinks& links = context_.live.bad_links();
  std::vector<Instant> onsets;
  for (const NodePair& ends : links.nodes()) onsets.push_back(links.BadSince(ends));
  for (const auto& [client, nodes] : links.clients()) {
    for (const uint32_t node : nodes) onsets.push_back(links.BadSince(client, node));
  }
  return onsets;
}

// Two nodes that are both heard here do not hear each other, and neither has complained yet.
bool CutWatch::AwaitsComplaints(Instant now) const {
  std::map<uint32_t, NodeSet> heard;
  for (const auto& [id, node] : context_.state.nodes()) {
    const PeerFacts facts = context_.live.node(node.id());
    if (facts.up && !IsSilent(facts, now)) heard[node.id()] = facts.heard_nodes.value_or(~0ull);
  }
  for (const auto& [one, by_one] : heard) {
    for (const auto& [other, by_other] : heard) {
      if (one != other && (by_one & OnlyNode(other)) == 0 &&
          !context_.live.bad_links().AreApart(one, other)) {
        return true;
      }
    }
  }
  return false;
}

void CutWatch::DecideCompany(Instant now) {
  LiveView& live = context_.live;
  std::vector<Instant> onsets = OnsetsOfBadLinks();
  if (onsets.empty() && live.doubted_links().clients().empty()) return live.SetCompany({});
  Topology present = Now(context_.options.daemons());
  for (const auto& [id, node] : context_.state.nodes()) {
    if (SilenceOf(live.node(node.id()), now) < context_.options.ejection) continue;
    present.up &= ~OnlyNode(node.id());
  }
  std::erase_if(onsets, [this](Instant onset) { return onset <= settled_until_; });
  const Duration age = onsets.empty() ? Duration() : now - std::ranges::min(onsets);
  if (age >= kComplaintsSpread && (age >= kAttemptsApartMax || !AwaitsComplaints(now))) {
    Topology whole = present;
    AddBadLinks(context_.state, live, now, whole);
    if (age >= kClientsNoticeWithin || !LeavesLastCopy(whole, CompanyOf(whole))) {
      settled_until_ = now;
    }
  }
  AddBadLinks(context_.state, live, settled_until_, present);
  live.SetCompany(CompanyOf(present));
}

bool CutWatch::IsWholeHostSilent(const std::string& host, const Topology& topology,
                                 Instant now) const {
  const auto speaks = [&](const PeerFacts& facts) { return facts.up && !IsSilent(facts, now); };
  for (const auto& [id, client] : context_.state.clients()) {
    const PeerFacts facts = context_.live.client(client.id());
    if (facts.host == host && speaks(facts)) return false;
  }
  return (topology.NodesOfHost(host) & topology.up) == 0;
}

// `topology` is this leader's, on the nodes `own`. The nodes of a host that it hears say whom they
// hear. Of a silent host it assumes the best: if that is wrong, the offer is not taken, or the lead
// comes back.
Topology CutWatch::AsHeardBy(const std::string& host, Topology topology, NodeSet own,
                             NodeSet silent) const {
  const NodeSet there = topology.NodesOfHost(host);
  NodeSet heard = (there & silent) != 0 ? silent : 0;
  for (NodeSet rest = topology.up; rest != 0; rest &= rest - 1) {
    const NodeSet node = OnlyNode(FirstNode(rest));
    const NodeSet reported = context_.live.node(FirstNode(rest)).heard_nodes.value_or(0);
    topology.cuts.Add(node, silent & ~reported);
    if ((node & there) != 0) heard |= silent & reported;
  }
  for (const NodeSet site : topology.sites) {
    if ((site & own) != 0 && (site & silent) == 0 && (there & silent) != 0) own |= site;
  }
  topology.cuts.Add(own & ~silent, silent);
  topology.up |= heard;
  topology.former_group = 0;
  return SeenFrom(host, std::move(topology));
}

CutWatch::Silence CutWatch::SilentNodes(Instant now) const {
  Silence silence{.last_word = awake_since_};
  for (const auto& [id, node] : context_.state.nodes()) {
    const PeerFacts facts = context_.live.node(node.id());
    if (facts.stopped || (node.up() && !IsSilent(facts, now))) continue;
    silence.all |= OnlyNode(node.id());
    if (!node.up() || SilenceOf(facts, now) >= kSparedMax) continue;
    silence.recent |= OnlyNode(node.id());
    if (facts.last_heard <= awake_since_) silence.unmet |= OnlyNode(node.id());
    silence.last_word = std::max(silence.last_word, facts.last_heard);
  }
  return silence;
}

CutWatch::Worth CutWatch::WorthOf(Topology topology) {
  std::erase_if(topology.clients, [&topology](const auto& client) {
    return client.second.home != 0 && (client.second.home & topology.up) == 0;
  });
  const GroupRank rank = BestGroup(topology).rank;
  return {rank.volumes, rank.chains, rank.attachments};
}

void CutWatch::OfferLead(const Silence& silence, Instant now) {
  spared_ = 0;
  const std::vector<DaemonHost> daemons =
      silence.all == 0 ? std::vector<DaemonHost>() : context_.options.daemons();
  const auto own = std::ranges::find_if(daemons, &DaemonHost::leads);
  if (daemons.size() < 2 || own == daemons.end()) {
    offered_since_.reset();
    is_withdrawn_.reset();
    log_.OfferLead({}, "");
    return;
  }
  Topology here = Now(daemons);
  here.up &= ~silence.all;
  AddBadLinks(context_.state, context_.live, now, here);
  const NodeSet beside = here.NodesOfHost(own->host);
  for (NodeSet rest = here.up; rest != 0; rest &= rest - 1) {
    const NodeSet node = OnlyNode(FirstNode(rest));
    const std::optional<NodeSet> heard = context_.live.node(FirstNode(rest)).heard_nodes;
    here.cuts.Add(node, here.up & ~heard.value_or(here.up));  // before anybody has complained
    // It runs and can reach this host, so it is still looking for the leader.
    if ((node & beside) != 0) spared_ |= silence.unmet & heard.value_or(0);
  }
  const Worth worth = WorthOf(here);
  std::vector<std::string> better;
  bool awaits = false;
  for (const DaemonHost& daemon : daemons) {
    const NodeSet there = here.NodesOfHost(daemon.host);
    const bool is_heard = (there & here.up) != 0;
    if (daemon.leads || there == 0 || (!is_heard && !IsWholeHostSilent(daemon.host, here, now))) {
      continue;
    }
    Worth other = WorthOf(AsHeardBy(daemon.host, here, beside, silence.all));
    const bool is_former = former_ && former_->first == daemon.host;
    if (is_former) other = std::min(other, former_->second);
    // Guests decide only for a host that has just fallen silent. After a change of the leader that
    // is mostly the former leader's, which is dead.
    const NodeSet fallen = silence.recent & (is_former ? ~NodeSet{0} : ~silence.unmet);
    if (is_heard || (there & fallen) == 0) other.back() = worth.back();
    if (other <= worth) continue;
    awaits = awaits || is_heard;
    const Instant reported =
        context_.live.node(FirstNode(is_heard ? there & here.up : there)).last_heard;
    if (!is_heard || reported - silence.last_word >= kReportsLag) better.push_back(daemon.host);
  }
  offered_since_ = better.empty() ? std::nullopt : std::optional(offered_since_.value_or(now));
  // An offer that was not taken is withdrawn before anybody is ejected. A daemon that took it
  // amid the ejection would find some chains on each side.
  const bool has_lapsed =
      offered_since_ && now - *offered_since_ >= kTakenWithin && silence.recent != 0 && !awaits;
  if (has_lapsed) better.clear();
  if (has_lapsed != (is_withdrawn_ != nullptr)) {
    is_withdrawn_ = has_lapsed ? std::make_shared<bool>(false) : nullptr;
    if (has_lapsed) log_.WhenConfirmed([is_withdrawn = is_withdrawn_] { *is_withdrawn = true; });
  }
  const bool may_pass =
      log_.OfferLead(better, absl::StrCat(own->host, ",", absl::StrJoin(worth, ",")));
  const bool may_be_taken = has_lapsed ? !*is_withdrawn_ : offered_since_.has_value();
  if (may_pass && (awaits || may_be_taken)) spared_ = silence.recent;
}

}  // namespace storpool::metadata
