#include "lib/metadata/leader/volumes/line_orders.h"

#include <map>
#include <utility>

#include "lib/metadata/leader/live/sections.h"

namespace storpool::metadata {
namespace {

constexpr size_t kOrderBytes = 1 << 20;  // far below a message's limit

std::set<uint32_t> NodesOfTable(const State& state, uint32_t table) {
  std::set<uint32_t> nodes;
  for (uint32_t disk : state.DisksOfTable(table)) nodes.insert(state.FindDisk(disk)->disk().node());
  return nodes;
}

}  // namespace

void LineOrders::OnApplied(const Events& events) {
  changed_.insert(events.lines.begin(), events.lines.end());
  all_changed_ = all_changed_ || !events.named.empty();
}

void LineOrders::OnNodeHere(uint32_t node, const std::set<uint32_t>& disks) {
  lines_.OnNodeHere(node, disks);
  all_changed_ = true;
}

void LineOrders::Send() {
  if (std::exchange(all_changed_, false)) changed_.merge(WithWork());
  Order(std::exchange(changed_, {}));
  for (const FormerParent& former : state_.cluster().former_parents()) {
    if (!lines_.IsDurable(state_, former.lineage(), former.version())) continue;
    RetireLayers retire;
    retire.set_lineage(former.lineage());
    retire.set_durable(former.version());
    Propose(retire);
  }
}

// To each node with a disk in a line's table: the line while there is work on it, and what changes
// after that; a node that has registered since then waits for the next work.
void LineOrders::Order(const std::set<uint64_t>& lineages) {
  std::map<uint32_t, FromMetadata> by_node;
  const auto send = [this](uint32_t node, FromMetadata& message) {
    context_.peers.Send(PeerKind::kNode, node, message);
    message.Clear();
  };
  for (uint64_t lineage : lineages) {
    const Line* line = state_.FindLine(lineage);
    if (line == nullptr || line->dropped()) {  // that is a drop, with an order of its own
      lines_.Forget(lineage);
      continue;
    }
    const bool work = state_.HasWork(lineage);
    // A new volume concerns no node, and its table may have thousands of chains to look through.
    const bool is_news = work || lines_.WasOrdered(lineage);
    for (uint32_t node : is_news ? NodesOfTable(state_, line->table()) : std::set<uint32_t>()) {
      const uint32_t known = lines_.Ordered(node, lineage);
      if (known >= line->version() || (!work && known == 0)) continue;
      if (context_.peers.Find(PeerKind::kNode, node) == nullptr) continue;
      *by_node[node].mutable_lines()->add_lines() = LineFor(state_, lineage, known);
      lines_.OnOrdered(node, lineage, line->version());
      if (by_node[node].ByteSizeLong() > kOrderBytes) send(node, by_node[node]);
    }
    if (!work) lines_.Rest(lineage);
  }
  for (auto& [node, message] : by_node) {
    if (message.has_lines()) send(node, message);
  }
}

std::set<uint64_t> LineOrders::WithWork() const {
  std::set<uint64_t> lineages;
  for (const auto& [key, removed] : state_.removed_layers()) lineages.insert(key.first);
  for (const FormerParent& former : state_.cluster().former_parents()) {
    lineages.insert(former.lineage());
  }
  for (const auto& [id, operation] : state_.operations()) {
    for (const auto& one : operation.snapshots()) lineages.insert(one.snapshot().lineage());
  }
  return lineages;
}

void LineOrders::OnKept(const PeerState& peer, const LinesKept& message) {
  if (!OwnsDisk(state_, peer, message.disk())) return;
  for (const LineKept& kept : message.lines()) {
    if (!state_.HasWork(kept.lineage())) continue;
    lines_.OnKept(message.disk(), kept);
    Retire(kept.lineage());
  }
  context_.changed();
}

void LineOrders::Retire(uint64_t lineage) {
  const auto first = state_.removed_layers().lower_bound({lineage, 0});
  const uint32_t applied = lines_.Applied(state_, lineage);
  bool ready = false;
  auto it = first;
  for (; it != state_.removed_layers().end() && it->first.first == lineage; ++it) {
    ready = ready || it->second.removed().changed() <= applied;
  }
  if (!ready) return;
  RetireLayers retire;
  retire.set_lineage(lineage);
  retire.set_applied(applied);
  Propose(retire);
}

void LineOrders::Propose(const RetireLayers& retire) {
  const uint64_t lineage = retire.lineage();
  if (!retiring_.insert(lineage).second) return;
  Command command;
  *command.mutable_retire_layers() = retire;
  context_.propose(std::move(command), [this, lineage](absl::StatusOr<CommandResult>) {
    retiring_.erase(lineage);
    context_.changed();
  });
}

}  // namespace storpool::metadata
