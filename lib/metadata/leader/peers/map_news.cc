#include "lib/metadata/leader/peers/map_news.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/leader/live/sections.h"

namespace storpool::metadata {
namespace {

constexpr size_t kSectionBytesPerMessage = 1 << 20;  // far below gRPC's limit of 4 MiB
constexpr int kFewAttachments = 64;
constexpr Duration kTimePerAttachment = Duration::Micros(50);

// Until a disk has registered, the state may have been rolled back unnoticed (6.15). A client would
// then reuse a session, and chains would take its new writes for repeats of old ones.
bool AwaitsFirstDisk(const Context& context, const PeerState& peer) {
  if (peer.kind != PeerKind::kClient) return false;
  const auto& attached = context.state.records().attachments_by_client;
  const auto first = attached.lower_bound({peer.id, 0});
  if (first == attached.end() || first->first != peer.id) return false;
  return std::ranges::none_of(context.state.disks(), [&](const auto& disk) {
    return context.live.device(disk.second.disk().id()) != nullptr;
  });
}

}  // namespace

void MapNews::OnApplied(const Events& events) {
  news_.insert(events.sections.begin(), events.sections.end());
}

void MapNews::AskAgain() {
  for (const auto& [arrival, peer] : context_.peers.all()) peer->sections.AskAgain();
}

void MapNews::OnSubscribe(PeerState& peer, const Subscribe& message) {
  const auto lost = std::ranges::count_if(message.sections(), [&](const SectionVersion& s) {
    const uint64_t lineage = LineageOfSection(s.section());
    return state_.IsLost(lineage) && state_.FindLine(lineage) == nullptr &&
           state_.FindLostLine(lineage) == nullptr;
  });
  if (lost > 0 && peer.kind == PeerKind::kNode && !state_.cluster().restoring()) {
    context_.AddAlarm(
        NameOf(peer),
        absl::StrCat("has ", lost,
                     " volumes that the last restore of metadata did not "
                     "find; they stay on its disks, and 'metadata rescan' finds them"));
  }
  const size_t max = peer.kind == PeerKind::kNode ? kNodeSubscriptionsMax : kSubscriptionsMax;
  std::vector<std::string> unknown, surplus;
  for (const SectionVersion& wanted : message.sections()) {
    if (peer.sections.Add(wanted, max)) continue;
    (IsSection(wanted.section()) ? surplus : unknown).push_back(wanted.section());
  }
  if (!unknown.empty()) {
    context_.AddAlarm(NameOf(peer),
                      absl::StrCat("asks for ", unknown.size(),
                                   " invalid sections of the map, such as ", unknown.back()));
  }
  if (!surplus.empty()) {
    context_.AddAlarm(
        NameOf(peer),
        absl::StrCat("asks for ", surplus.size(), " sections of the map more than the ", max,
                     " that it may follow; it is not told of ", surplus.back(), ", for one"));
  }
  context_.changed();
}

void MapNews::OnHeartbeat(uint32_t client, const Heartbeat& message) {
  const std::string mine = AttachmentsSectionName(client);
  for (const SectionVersion& known : message.sections()) {
    if (known.section() != mine) continue;
    PeerFacts& facts = context_.live.FactsOfClient(client);
    if (known.version() >= state_.SectionVersion(mine)) {
      facts.generation = state_.cluster().generation();
    }
    if (std::exchange(facts.map_version, known.version()) != known.version()) context_.changed();
  }
}

// To some clients their attachments always come whole: one that has many is told once of many
// changes.
void MapNews::Push() {
  std::set<std::string> news = std::exchange(news_, {});
  const Instant now = context_.Now();
  for (const auto& [arrival, peer] : context_.peers.all()) {
    if (!peer->registered) continue;
    if (AwaitsFirstDisk(context_, *peer)) {
      news_.insert(news.begin(), news.end());
      continue;
    }
    if (peer->kind == PeerKind::kClient && now < peer->attachments_from) {
      const auto own = news.extract(AttachmentsSectionName(peer->id));
      if (!own.empty()) {
        news_.insert(own.value());
        if (!push_.active()) push_.StartAt(peer->attachments_from);
      }
    }
    Send(*peer, peer->sections.TakeNews(state_, news));
  }
}

void MapNews::Send(PeerState& peer, std::vector<Section> sections) {
  FromMetadata message;
  size_t bytes = 0;
  for (Section& section : sections) {
    const int attachments = section.attachments().attachments_size();
    if (attachments > kFewAttachments) {
      peer.attachments_from = context_.Now() + kTimePerAttachment * attachments;
    }
    if (peer.kind == PeerKind::kClient && section.has_disks()) {
      section.mutable_disks()->clear_revocations();
    }
    const size_t more = section.ByteSizeLong();
    if (bytes > 0 && bytes + more > kSectionBytesPerMessage) {
      peer.link->Send(message);
      message.Clear();
      bytes = 0;
    }
    bytes += more;
    message.mutable_sections()->set_version(state_.version());
    *message.mutable_sections()->add_sections() = std::move(section);
  }
  if (bytes > 0) peer.link->Send(message);
}

}  // namespace storpool::metadata
