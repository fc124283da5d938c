#include "lib/metadata/leader/restore/metadata_copies.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "lib/model/cluster_level.h"
#include "lib/model/metadata_copy.h"

namespace storpool::metadata {
namespace {

constexpr size_t kCopiesPerNode = 2;
constexpr size_t kCopyBytesPerTurn = 1u << 20;  // The leader's other work comes in between.
constexpr Duration kLookAtCopiesEvery = Duration::Millis(200);

// A leader that was rolled back learns of it only from a node that is ahead. A copy that it wrote
// before could have a higher version than the newest state, and be taken in its place.
bool AwaitsMostNodes(const Context& context,
                     const std::map<uint32_t, std::vector<const Disk*>>& disks_by_node) {
  size_t connected = 0;
  bool awaits_one = false;
  for (const auto& [node, disks] : disks_by_node) {
    const bool is_connected = context.peers.Find(PeerKind::kNode, node) != nullptr;
    connected += is_connected;
    awaits_one = awaits_one || (!is_connected && !disks.empty());
  }
  return awaits_one && 2 * connected <= disks_by_node.size();
}

}  // namespace

std::vector<ClusterKey> SecretsOf(const Context& context) {
  if (context.options.keys) return context.options.keys().accepted();
  ClusterKey first;
  const std::string& secret = context.state.cluster().secret();
  std::copy_n(secret.begin(), std::min(secret.size(), first.key.size()), first.key.begin());
  return {first};
}

bool MetadataCopies::IsActive() const {
  return state_.cluster_level() >= model::kWholeCopyLevel && !state_.cluster().restoring();
}

void MetadataCopies::OnApplied() {
  // No copy is continued across a restore: it may be of the history that was lost.
  if (!IsActive()) return keys_.Begin(state_.version());
  for (const auto& change : ChangesOfLastCommand(state_.records().batch)) {
    keys_.OnChanged(change, state_.version());
  }
}

void MetadataCopies::OnNodeHere(const PeerState& peer) {
  for (const DiskHere& disk : peer.hello.node().disks()) {
    const auto& copies = peer.hello.copies();
    const auto stored = std::ranges::find(copies, disk.id(), &StoredMetadataCopy::disk);
    writers_[disk.id()].Reset(stored == copies.end() ? StoredMetadataCopy() : *stored);
  }
  std::erase_if(writers_,
                [this](const auto& one) { return state_.FindDisk(one.first) == nullptr; });
  look_at_ = {};
}

void MetadataCopies::OnAnswer(const PeerState& peer, const MetadataCopyAnswer& answer) {
  const auto writer = writers_.find(answer.stored().disk());
  if (writer == writers_.end() || !OwnsDisk(state_, peer, writer->first)) return;
  writer->second.OnAnswer(answer, context_.Now());
  look_at_ = {};
  context_.changed();
}

void MetadataCopies::OnDamaged(uint32_t disk) {
  if (const auto writer = writers_.find(disk); writer != writers_.end()) writer->second.OnDamaged();
}

void MetadataCopies::Hurry() {
  hurried_version_ = state_.version();
  look_at_ = {};
  context_.changed();
}

std::map<uint32_t, std::vector<const Disk*>> MetadataCopies::DisksByNode() const {
  std::map<uint32_t, std::vector<const Disk*>> nodes;
  for (const auto& [id, record] : state_.disks()) {
    std::vector<const Disk*>& disks = nodes[record.disk().node()];
    if (record.disk().state() == Disk::UP) disks.push_back(&record.disk());
  }
  for (auto& [node, disks] : nodes)
    std::ranges::stable_sort(disks, std::greater(), &Disk::size_bytes);
  return nodes;
}

CopyWriter::Goal MetadataCopies::GoalOf(const Disk& disk,
                                        std::map<CopyScope, uint64_t>& sizes) const {
  CopyWriter::Goal goal{.room_bytes = model::MetadataCopyRoomBytes(disk.size_bytes())};
  const CopyScope stored = writers_.at(disk.id()).stored().head().newest().scope();
  for (const CopyScope scope : {MetadataCopyExtent::WHOLE, MetadataCopyExtent::WITHOUT_BUCKETS,
                                MetadataCopyExtent::ACCESS}) {
    if (!sizes.contains(scope)) sizes[scope] = CopyBytesOf(state_, scope);
    goal.scope = scope;
    goal.size_bytes = sizes[scope];
    // A state near the limit is not written anew at each change.
    if (goal.size_bytes <= goal.room_bytes - (scope < stored ? goal.room_bytes / 16 : 0)) break;
  }
  return goal;
}

void MetadataCopies::Send() {
  const Instant now = context_.Now();
  if (now < look_at_ || !IsActive() || !state_.records().batch.empty()) return;
  look_at_ = now + kLookAtCopiesEvery;
  const std::vector<ClusterKey> secrets = SecretsOf(context_);
  std::vector<uint64_t> fingerprints;
  fingerprints.reserve(secrets.size());
  for (const ClusterKey& secret : secrets) fingerprints.push_back(secret.fingerprint());
  const CopyEncoder encoder(state_, secrets);
  const CopyWriter::Source source{state_, keys_, encoder, fingerprints, hurried_version_, now};
  std::map<CopyScope, uint64_t> sizes;
  const auto nodes = DisksByNode();
  if (orders_ == 0 && AwaitsMostNodes(context_, nodes)) return;
  auto next = nodes.lower_bound(first_node_);
  for (size_t seen = 0, bytes = 0; seen < nodes.size() && bytes < kCopyBytesPerTurn; ++seen) {
    if (next == nodes.end()) next = nodes.begin();
    const auto& [node, disks] = *next++;
    first_node_ = node + 1;
    const PeerState* peer = context_.peers.Find(PeerKind::kNode, node);
    if (peer != nullptr) bytes += SendToNode(*peer, disks, source, sizes);
  }
}

size_t MetadataCopies::SendToNode(const PeerState& peer, const std::vector<const Disk*>& disks,
                                  const CopyWriter::Source& source,
                                  std::map<CopyScope, uint64_t>& sizes) {
  size_t bytes = 0, place = 0;
  MetadataCopyExtent newest;  // of the disks before
  for (const Disk* disk : disks) {
    CopyWriter& writer = writers_[disk->id()];
    const MetadataCopyExtent own = writer.stored().head().newest();
    std::optional<MetadataCopyOrder> order;
    if (place++ < kCopiesPerNode) {
      order = writer.NextOrder(source, GoalOf(*disk, sizes));
      if (own.version() > newest.version()) newest = own;
    } else if (newest.version() >= own.version() && newest.scope() <= own.scope()) {
      order = writer.DiscardOrder(source.now);
    }
    if (!order) continue;
    bytes += order->data().size();
    order->set_replaces_notes(newest.version() != 0);
    SendOrder(peer, disk->id(), *std::move(order));
  }
  return bytes;
}

void MetadataCopies::SendOrder(const PeerState& peer, uint32_t disk, MetadataCopyOrder order) {
  // Above the ids of an earlier leader's orders, whose answers may still come.
  order.set_id(context_.options.term << 40 | ++orders_);
  order.set_disk(disk);
  writers_[disk].OnSent(order.id(), context_.Now());
  FromMetadata message;
  *message.mutable_copy() = std::move(order);
  peer.link->Send(message);
}

MetadataCopies::Spread MetadataCopies::SpreadOf(uint64_t version) const {
  const uint64_t secret = SecretsOf(context_).back().fingerprint();
  Spread spread;
  for (const auto& [node, disks] : DisksByNode()) {
    bool has = false, is_written = false;
    for (size_t i = 0; i < std::min(disks.size(), kCopiesPerNode); ++i) {
      const auto writer = writers_.find(disks[i]->id());
      if (writer == writers_.end()) continue;
      const StoredMetadataCopy& stored = writer->second.stored();
      has = has || (stored.head().newest().version() >= version && !stored.damaged() &&
                    std::ranges::count(stored.head().secrets(), secret) > 0);
      is_written = is_written || writer->second.error().empty();
    }
    const bool is_connected = context_.peers.Find(PeerKind::kNode, node) != nullptr;
    ++spread.with_disks;
    spread.have += has;
    spread.may_get += has || (IsActive() && is_connected && is_written);
  }
  return spread;
}

std::vector<MetadataCopies::OfNode> MetadataCopies::Report() const {
  std::vector<OfNode> report;
  if (state_.cluster_level() < model::kWholeCopyLevel) return report;
  for (const auto& [node, disks] : DisksByNode()) {
    OfNode& one = report.emplace_back();
    one.node = node;
    one.is_connected = context_.peers.Find(PeerKind::kNode, node) != nullptr;
    one.error = "none of its disks is up";
    const auto rank = [](const OfNode& of) {
      return std::tuple(of.error.empty(), of.version != 0, -of.scope, of.version);
    };
    for (size_t i = 0; i < std::min(disks.size(), kCopiesPerNode); ++i) {
      const auto writer = writers_.find(disks[i]->id());
      if (writer == writers_.end()) continue;
      const MetadataCopyExtent& newest = writer->second.stored().head().newest();
      const OfNode candidate{node,
                             one.is_connected,
                             newest.version(),
                             newest.scope(),
                             model::MetadataCopyRoomBytes(disks.front()->size_bytes()),
                             writer->second.error()};
      if (i == 0 || rank(candidate) > rank(one)) one = candidate;
    }
  }
  return report;
}

}  // namespace storpool::metadata
