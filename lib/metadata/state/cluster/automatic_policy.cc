#include "lib/metadata/state/cluster/automatic_policy.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/chains/chain_tables.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/chains/table_size.h"
#include "lib/metadata/state/cluster/hosts.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/metadata/state/commands.h"
#include "lib/metadata/state/core/find_by_name.h"
#include "lib/metadata/state/restore/restoring.h"
#include "lib/placement/even.h"

namespace storpool::metadata {
namespace {

constexpr char kDefaultName[] = "default";  // of the template and of its placement group
constexpr uint32_t kDefaultCopies = 3;
constexpr uint32_t kDefaultMinCopies = 2;

// With id 0 before it is created; none if the policy no longer controls it.
std::optional<Template> ControlledTemplate(const Records& r) {
  const AutomaticPolicy& policy = r.cluster.automatic();
  if (!r.cluster.has_automatic() || policy.overridden()) return std::nullopt;
  if (const Template* known = r.templates.Find(policy.default_template())) return *known;
  if (policy.default_template() != 0 || FindTemplate(r, kDefaultName) != nullptr) {
    return std::nullopt;
  }
  Template planned;
  planned.set_place_head(kDefaultName);
  planned.set_place_all(kDefaultName);
  planned.set_place_tail(kDefaultName);
  return planned;
}

std::vector<placement::Disk> DisksOfTemplate(const Records& r, const Template& t) {
  const PlacementGroup* group = FindGroup(r, t.place_all());
  if (group == nullptr) return {};
  std::vector<placement::Disk> disks = PlaceableDisks(r);
  std::erase_if(disks, [group](const placement::Disk& disk) {
    return !std::binary_search(group->disks().begin(), group->disks().end(), disk.id.value());
  });
  return disks;
}

// Also those that are down, but not those that are being removed. A host that waits for its only
// disk to be replaced keeps a third copy from being given up, but does not ask for one.
size_t HostsOfTemplate(const Records& r, const Template& t) {
  const PlacementGroup* group = FindGroup(r, t.place_all());
  if (group == nullptr) return 0;
  std::set<uint32_t> with_disks, in_group;
  for (const auto& [id, record] : r.disks.all()) {
    with_disks.insert(record.disk().node());
    if (std::ranges::binary_search(group->disks(), id)) in_group.insert(record.disk().node());
  }
  std::set<std::string> hosts;
  for (const auto& [id, node] : r.nodes.all()) {
    const bool waits = !with_disks.contains(id) && t.replication() == kDefaultCopies;
    if (!in_group.contains(id) && !waits) continue;
    if (StateOfHost(r, node.host()) == Host::ACTIVE) hosts.insert(node.host());
  }
  return hosts.size();
}

bool ServesAllCopies(const Records& r, const Template& t) {
  return std::ranges::all_of(ChainsOfTable(r, t.table()), [&r](uint32_t chain) {
    const ChainConfig& config = r.chains.Find(chain)->config().named();
    return config.opened() && std::ranges::count(config.members(), CHAIN_ROLE_SERVING,
                                                 &ChainMember::role) >= kDefaultCopies;
  });
}

// Unlike `propagate`, this keeps the limits of the template's volumes.
absl::Status GrowTemplate(Records& r, Template t, const AdvancePolicy& step, Outcome& out) {
  const uint32_t former = t.table();
  t.set_replication(step.replication());
  if (step.table_disks() != 0 && !r.lines_on.contains(former)) {
    const absl::StatusOr<uint32_t> table = MakeTable(r, PolicyOfTemplate(t), out);
    if (!table.ok()) return table.status();
    t.set_table(*table);
  } else {
    Table table = *r.tables.Find(former);
    table.set_replication(step.replication());
    r.tables.Put(former, table);
  }
  r.templates.Put(t.id(), t);
  EraseTableIfUnused(r, former, out);
  UpdateTemplate change;
  change.mutable_update()->set_name(t.name());
  change.mutable_update()->set_min_copies(step.min_copies());
  return Apply(r, change, out);
}

}  // namespace

std::optional<AdvancePolicy> NextPolicyStep(const Records& r) {
  std::optional<Template> t = ControlledTemplate(r);
  if (!t || r.cluster.restoring()) return std::nullopt;
  const auto disks = static_cast<uint32_t>(DisksOfTemplate(r, *t).size());
  AdvancePolicy step;
  step.set_replication(std::max(t->replication(), std::min(disks, kDefaultCopies)));
  const bool is_pair = r.cluster.automatic().had_witness() && HostsOfTemplate(r, *t) <= 2;
  if (is_pair) step.set_replication(std::min(step.replication(), 2u));
  const bool needs_last_copy = is_pair || Sites(r).all().size() == 2;
  step.set_min_copies(needs_last_copy ? 0 : t->min_copies());
  // A table cannot grow, but while it is empty a larger one costs nothing.
  if (!r.lines_on.contains(t->table()) && disks > r.cluster.automatic().table_disks()) {
    step.set_table_disks(disks);
  }
  if (step.table_disks() != 0 || step.replication() != t->replication()) {
    Template changed = *t;
    changed.set_replication(step.replication());
    if (CheckPolicy(r, PolicyOfTemplate(changed)).ok()) return step;
    if (!needs_last_copy) return std::nullopt;
    step.set_replication(t->replication());
    step.clear_table_disks();
  }
  if (needs_last_copy) return t->min_copies() == 0 ? std::nullopt : std::optional(step);
  if (t->replication() < kDefaultCopies || t->min_copies() != 0 || !ServesAllCopies(r, *t)) {
    return std::nullopt;
  }
  step.set_min_copies(kDefaultMinCopies);
  return step;
}

uint32_t TableAboutToLoseCopies(const Records& r) {
  const std::optional<AdvancePolicy> step = NextPolicyStep(r);
  if (!step) return 0;
  const std::optional<Template> t = ControlledTemplate(r);
  return t && step->replication() < t->replication() ? t->table() : 0;
}

// Sized for at least three hosts like those that are there.
uint32_t ChainsOfDefaultTable(const Records& r, const AdvancePolicy& step) {
  const std::optional<Template> t = ControlledTemplate(r);
  if (!t || step.table_disks() == 0) return 0;
  std::set<NodeId> hosts;
  uint64_t bytes = 0;
  for (const placement::Disk& disk : DisksOfTemplate(r, *t)) {
    hosts.insert(disk.node);
    bytes += disk.size_bytes;
  }
  std::vector<placement::Disk> disks(step.table_disks() * kDefaultCopies /
                                     std::clamp<size_t>(hosts.size(), 1, kDefaultCopies));
  placement::Group group;
  for (placement::Disk& disk : disks) {
    disk.id = DiskId(static_cast<uint16_t>(group.disks.size()));
    group.disks.push_back(disk.id);
  }
  uint32_t chains = placement::ChainsForTable(disks, {kDefaultCopies, group, group, group}, {});
  while (chains > kChainsPerTableFirst && kBytesPerMirrorMin * chains * step.replication() > bytes)
    chains /= 2;
  return chains;
}

void NoteOverride(Records& r, uint32_t id, const TemplateUpdateRequest& update) {
  const bool places = update.has_replication() || update.has_min_copies() ||
                      update.has_place_head() || update.has_place_all() || update.has_place_tail();
  if (!places || !r.cluster.has_automatic() || id != r.cluster.automatic().default_template()) {
    return;
  }
  ClusterRecord cluster = r.cluster;
  cluster.mutable_automatic()->set_overridden(true);
  PutCluster(r, cluster);
}

absl::Status Apply(Records& r, const AdvancePolicy& c, Outcome& out) {
  SP_RETURN_IF_ERROR(CheckNotRestoring(r));
  AutomaticPolicy policy = r.cluster.automatic();
  if (const std::optional<Template> t = ControlledTemplate(r); t && c.replication() != 0) {
    CreateTemplate create;
    create.set_name(kDefaultName);
    create.set_replication(c.replication());
    SP_RETURN_IF_ERROR(t->id() == 0 ? Apply(r, create, out) : GrowTemplate(r, *t, c, out));
    if (t->id() == 0) policy.set_default_template(FindTemplate(r, kDefaultName)->id());
    policy.set_table_disks(std::max(policy.table_disks(), c.table_disks()));
  }
  ClusterRecord cluster = r.cluster;
  *cluster.mutable_automatic() = policy;
  PutCluster(r, cluster);
  return absl::OkStatus();
}

}  // namespace storpool::metadata
