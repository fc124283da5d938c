#include "lib/metadata/leader/live/chain_company.h"

namespace storpool::metadata {

void Cuts::Add(NodeSet ones, NodeSet others) {
  if (ones == 0 || others == 0) return;
  for (NodeSet rest = ones | others; rest != 0; rest &= rest - 1) {
    const NodeSet node = OnlyNode(FirstNode(rest));
    const NodeSet far = ((ones & node) != 0 ? others : 0) | ((others & node) != 0 ? ones : 0);
    from_[FirstNode(rest)] |= far & ~node;
    ends_ |= far & ~node;
  }
}

NodeSet Cuts::From(NodeSet nodes) const {
  NodeSet far = 0;
  for (NodeSet rest = nodes & ends_; rest != 0; rest &= rest - 1) far |= from_[FirstNode(rest)];
  return far;
}

NodeSet ChainCompany::Unheard(uint32_t table) const {
  const auto found = unheard_.find(table);
  return found == unheard_.end() ? 0 : found->second;
}

bool ChainCompany::IsAvoidedAtEnds(uint32_t table, uint32_t node) const {
  const auto doubted = doubted_.find(table);
  const bool doubts = doubted != doubted_.end() && !unheard_.contains(table);
  return ((doubts ? doubted->second : Unheard(table)) & OnlyNode(node)) != 0;
}

// Outside the group the lower id stays, so that all chains keep the same mirrors.
NodeSet ChainCompany::Together(NodeSet nodes) const {
  if (cuts_.empty()) return nodes;
  NodeSet stay = nodes & group_;
  for (NodeSet rest = nodes & ~group_; rest != 0; rest &= rest - 1) {
    const NodeSet node = OnlyNode(FirstNode(rest));
    if ((cuts_.From(node) & stay) == 0) stay |= node;
  }
  return stay;
}

// With two that clients hear, those are head and tail.
NodeSet ChainCompany::Staying(uint32_t table, NodeSet nodes) const {
  const NodeSet stay = Together(nodes), heard = stay & ~Unheard(table);
  return std::has_single_bit(heard) && !keep_several_.contains(table) ? heard : stay;
}

bool ChainCompany::MayJoin(uint32_t table, uint32_t node, NodeSet nodes, NodeSet planned) const {
  const NodeSet own = OnlyNode(node);
  const NodeSet awaited = planned & group_ & ~Unheard(table) & ~cuts_.From(nodes);
  return (cuts_.From(own) & (nodes | awaited)) == 0 && (Staying(table, nodes | own) & own) != 0;
}

}  // namespace storpool::metadata
