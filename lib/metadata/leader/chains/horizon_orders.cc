#include "lib/metadata/leader/chains/horizon_orders.h"

#include <algorithm>
#include <utility>

namespace storpool::metadata {
namespace {

constexpr int kBasesPerMessageMax = 65536;

// A source reports this for a target that has no session.
bool IsIdle(const ResyncLeft& left) { return left.done_bytes() == 0 && left.left_bytes() == 0; }

}  // namespace

void HorizonOrders::OnApplied(const Events& events) {
  for (uint32_t chain : events.opened) {
    sent_.erase(chain);  // it counts for one epoch only (5.6)
    ForgetBasesOfOthers(chain);
    changed_.insert(chain);
  }
}

void HorizonOrders::OnNodeHere(const PeerState& peer, const std::set<uint32_t>& disks) {
  context_.live.ForgetBasesOfDisks(disks);
  for (const DiskHere& disk : peer.hello.node().disks()) {
    for (const ChainHere& here : disk.chains()) {  // its base, as far as metadata is told (5.6)
      MemberBase& base = context_.live.BaseOf(here.chain(), disk.id());
      base.set_chain(here.chain());
      base.set_epoch(here.epoch());
      base.set_disk(disk.id());
    }
  }
}

void HorizonOrders::OnBases(const PeerState& peer, const MemberBases& message) {
  if (message.bases_size() > kBasesPerMessageMax) return;
  if (message.resyncs_size() > kBasesPerMessageMax) return;
  for (const MemberBase& base : message.bases()) {
    const ChainRecord* chain = state_.FindChain(base.chain());
    if (chain == nullptr || !OwnsDisk(state_, peer, base.disk())) continue;
    context_.live.BaseOf(base.chain(), base.disk()) = base;
    changed_.insert(base.chain());
  }
  for (const ResyncLeft& left : message.resyncs()) {
    // Drops all reports of the chain; this message repeats those that still hold.
    const ResyncLeft* last = context_.live.resync(left.chain(), left.disk());
    if (IsIdle(left) && last != nullptr && last->epoch() == left.epoch()) {
      ForgetBasesOfOthers(left.chain());
    }
  }
  for (const ResyncLeft& left : message.resyncs()) {
    const ChainRecord* chain = state_.FindChain(left.chain());
    if (chain == nullptr || chain->config().named().epoch() != left.epoch()) continue;
    if (!IsIdle(left)) context_.live.SetResync(left);
  }
  if (!changed_.empty()) context_.changed();
}

void HorizonOrders::ForgetBasesOfOthers(uint32_t chain) {
  const ChainRecord* record = state_.FindChain(chain);
  std::set<uint32_t> members;
  if (record != nullptr) {
    for (const ChainMember& m : record->config().named().members()) members.insert(m.disk());
  }
  context_.live.BeginEpoch(chain, members);
}

void HorizonOrders::Send() {
  std::map<uint32_t, FromMetadata> by_node;
  for (uint32_t raw : std::exchange(changed_, {})) {
    const ChainRecord* chain = state_.FindChain(raw);
    if (chain == nullptr || !chain->config().named().opened()) continue;
    const ChainConfig& config = chain->config().named();
    uint64_t lowest = UINT64_MAX;
    for (const ChainMember& m : config.members()) {
      const MemberBase* base = context_.live.base(raw, m.disk());
      const DiskRecord* disk = state_.FindDisk(m.disk());
      const bool same_store = disk != nullptr && disk->disk().store() == m.store();
      lowest = std::min(lowest, base == nullptr || !same_store ? 0 : base->lowest_base());
    }
    uint64_t& sent = sent_[raw];
    if (lowest <= sent) continue;
    sent = lowest;
    for (const ChainMember& m : config.members()) {
      const DiskRecord* disk = state_.FindDisk(m.disk());
      Horizon& horizon = *by_node[disk->disk().node()].mutable_horizons()->add_horizons();
      horizon.set_chain(raw);
      horizon.set_epoch(config.epoch());
      horizon.set_version(lowest);
    }
  }
  for (const auto& [node, message] : by_node) {
    context_.peers.Send(PeerKind::kNode, node, message);
  }
}

}  // namespace storpool::metadata
