#include "lib/metadata/leader/chains/ejection.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/base/reactor_address.h"
#include "lib/metadata/state/chains/maintenance.h"

namespace storpool::metadata {
namespace {

// A node refuses connections until shortly before it registers, and drops them when it registers
// with another disk. Reports of that are still arriving afterwards.
constexpr Duration kGraceAfterRegistration = Duration::Seconds(2);

// Attempts to connect that began while a peer was cut off from everybody fail until then.
constexpr Duration kGraceAfterSilence = Duration::Millis(2500);

// Otherwise the node itself is down, starting or stopping.
bool BlamesLink(const Suspect& message, const PeerFacts& node, Duration heartbeat, Instant now) {
  if (!node.up || node.stopped || now - node.last_heard >= heartbeat * 2) return false;
  if (message.error().empty()) return message.silent();  // from an older release
  return now - node.registered_at >= kGraceAfterRegistration;
}

}  // namespace

void Ejection::OnNodeHere(uint32_t node) {
  detection_.Heard(node, context_.Now());
  ejected_.erase(node);
}

void Ejection::OnNodeGone(uint32_t node, bool refused) {
  detection_.LinkDown(node, refused);
  if (refused) EjectGone(context_.Now());  // writes stand still until it is out
}

void Ejection::OnSuspect(const PeerState& peer, const Suspect& message) {
  const Instant now = context_.Now();
  const bool is_node = peer.kind == PeerKind::kNode;
  const std::string_view address = ReactorAddress::Parse(message.address()).node;
  const auto about = std::ranges::find_if(state_.nodes(), [&](const auto& entry) {
    return is_node ? entry.first == message.node() : entry.second.address() == address;
  });
  if (about == state_.nodes().end()) {  // It is about another metadata daemon.
    constexpr size_t kDaemonsMax = 16, kAddressBytesMax = 256;
    std::set<std::string>& unreached =
        (is_node ? context_.live.FactsOfNode(peer.id) : context_.live.FactsOfClient(peer.id))
            .unreached_daemons;
    if (!message.silent()) {
      unreached.erase(message.address());
    } else if (unreached.size() < kDaemonsMax && message.address().size() <= kAddressBytesMax) {
      unreached.insert(message.address());
    }
    return;
  }
  const uint32_t node = about->second.id();
  if (is_node && node == peer.id) return;
  if (is_node) detection_.Suspected(node, now);
  BadLinks& links =
      peer.is_restricted() ? context_.live.doubted_links() : context_.live.bad_links();
  // Nodes complain seconds apart, so ignoring one complaint would make a bad link look repaired.
  const bool is_known = is_node && about->second.up() && links.AreApart(peer.id, node);
  if (!is_known && !BlamesLink(message, context_.live.node(node), context_.options.heartbeat, now))
    return;
  const PeerFacts own = is_node ? context_.live.node(peer.id) : context_.live.client(peer.id);
  if (!is_known && message.silent() && own.back_at != Instant() &&
      now - own.back_at < kGraceAfterSilence) {
    return;
  }
  const bool news = is_node ? links.NodeComplains(peer.id, node, now, message.error())
                            : links.ClientComplains(peer.id, node, now, message.error());
  if (!news) return;
  context_.AddAlarm(NameOf(peer),
                    absl::StrCat("cannot reach node ", node, ", although both reach metadata: ",
                                 "check the network between them"));
  context_.changed();
}

void Ejection::Tick(Instant now) {
  EjectGone(now);
  context_.live.bad_links().ForgetOld(now);
  context_.live.doubted_links().ForgetOld(now);
}

void Ejection::EjectGone(Instant now) {
  std::set<uint32_t> up;
  for (const auto& [id, node] : state_.nodes()) {
    if (node.up()) up.insert(static_cast<uint32_t>(id));
  }
  for (uint32_t id : detection_.Tick(up, now, Sites(state_.records()), cuts_.was_handed_over())) {
    if ((cuts_.spared() & OnlyNode(id)) != 0 || !ejected_.insert(id).second) continue;
    if (context_.live.node(id).stopped || MaintenanceOf(state_, id) != nullptr) {
      context_.sink.Log(env::LogLevel::kInfo, "metadata",
                        absl::StrCat("node ", id, " was stopped: its disks leave their chains"));
      continue;
    }
    context_.AddAlarm("metadata",
                      absl::StrCat("node ", id, " does not answer: its disks leave their chains"));
  }
}

void Ejection::OnDown(const std::set<uint32_t>& nodes) {
  for (uint32_t node : nodes) {
    ejected_.erase(node);
    const Node* known = state_.FindNode(node);
    if (known == nullptr || known->up()) continue;  // it has joined again since
    // Whoever still speaks for it must join anew.
    context_.live.SetUp(context_.live.FactsOfNode(node), false);
    context_.peers.CloseOther(PeerKind::kNode, node, nullptr);
  }
}

}  // namespace storpool::metadata
