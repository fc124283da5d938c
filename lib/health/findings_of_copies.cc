// The metadata copy on the data disks is incomplete or outdated on half of the nodes or more.
#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/base/size.h"
#include "lib/health/findings.h"
#include "lib/metadata/state/restore/copy_stream.h"
#include "lib/model/metadata_copy.h"

namespace storpool::health {
namespace {

using NodeCopy = metadata::MetadataCopies::OfNode;

// The nodes that `is_lacking` chooses, unless most nodes remain.
std::vector<NodeCopy> HalfOrMore(std::vector<NodeCopy> all, const auto& is_lacking) {
  const size_t fine = std::erase_if(all, [&](const NodeCopy& one) { return !is_lacking(one); });
  if (fine > all.size()) all.clear();
  return all;
}

void RemedyByBackups(FindingDraft& draft) {
  draft.Remedy("meanwhile, back up metadata after each change",
               {"storpoolctl metadata backup FILE"});
}

void AddNarrowedCopy(const metadata::State& state, const std::vector<NodeCopy>& nodes,
                     bool has_only_access, Findings& findings) {
  const NodeCopy& largest = *std::ranges::max_element(nodes, {}, &NodeCopy::room_bytes);
  const uint64_t needed = metadata::CopyBytesOf(
      state, has_only_access ? MetadataCopyExtent::WITHOUT_BUCKETS : MetadataCopyExtent::WHOLE);
  FindingDraft draft =
      has_only_access
          ? findings.Add(Finding::WARNING, "copy-access-only", "metadata",
                         "the metadata copy on the disks keeps only access records current: a "
                         "restore or rebuild would lose other changes of the configuration")
          : findings.Add(Finding::WARNING, "copy-without-buckets", "metadata",
                         "the metadata copy on the disks lacks the key-value buckets of users: a "
                         "restore would take them from the backup, and a rebuild would lose them");
  // A narrowed copy becomes wider again only with a sixteenth of the room to spare.
  const bool fits = needed <= largest.room_bytes - largest.room_bytes / 16;
  draft.Because(absl::StrCat(
      "it needs ", FormatSize(needed), ", and ", nodes.size(), " nodes ",
      fits ? "lack free space for it" : "have room for at most " + FormatSize(largest.room_bytes)));
  draft.Until("it fits on most nodes");
  if (fits) {
    draft.Remedy("free space on the disks", {"storpoolctl disk list", Do::BY_HAND});
  } else if (has_only_access) {
    draft.Remedy("delete snapshots, volumes and tags that you do not need",
                 {"storpoolctl snapshot list", Do::BY_HAND});
  } else {
    draft.Remedy("delete key-value data that you do not need, through the API", {Do::BY_HAND});
  }
  if (!fits && needed < model::kMetadataCopyRoomBytesMax) {
    draft.Remedy("add a larger disk to most nodes: the copy may take 1/32 of it",
                 {Do::SUPPLY_DRIVE});
  }
  RemedyByBackups(draft);
}

void AddOutdatedCopy(const std::vector<NodeCopy>& nodes, size_t all, Findings& findings) {
  FindingDraft draft = findings.Add(
      Finding::WARNING, "copy-outdated", "metadata",
      absl::StrCat("the metadata copy is not kept current on ", nodes.size(), " of ", all,
                   " nodes with disks: a restore could undo changes, also withdrawals of access"));
  const auto failing = std::ranges::find_if(nodes, &NodeCopy::is_connected);
  if (failing == nodes.end()) {
    const std::string first = Subject("node", nodes.front().node);
    draft.Because("these nodes are down")
        .Remedy("start the nodes that are down, such as " + first, {{Do::RESTART, {remedy::kNode}}},
                first);
  } else {
    draft
        .Because(absl::StrCat(Subject("node", failing->node), " cannot store it: ", failing->error))
        .Remedy("bring back or replace disks that are out, and free space on those that are full",
                {"storpoolctl disk list", Do::BY_HAND});
  }
  draft.Until("most nodes store it again");
  RemedyByBackups(draft);
}

}  // namespace

Findings OfMetadataCopies(const metadata::Leader& leader) {
  Findings findings;
  const metadata::State& state = leader.state();
  if (state.cluster().restoring()) return findings;
  const std::vector<NodeCopy> all = leader.metadata_copies().Report();
  const auto outdated = HalfOrMore(all, [&state](const NodeCopy& one) {
    const Node* node = state.FindNode(one.node);
    return one.is_connected ? !one.error.empty() : node == nullptr || !node->up();
  });
  if (!outdated.empty()) AddOutdatedCopy(outdated, all.size(), findings);
  for (const auto scope : {MetadataCopyExtent::ACCESS, MetadataCopyExtent::WITHOUT_BUCKETS}) {
    const auto narrowed =
        HalfOrMore(all, [scope](const NodeCopy& one) { return one.scope >= scope; });
    if (narrowed.empty()) continue;
    AddNarrowedCopy(state, narrowed, scope == MetadataCopyExtent::ACCESS, findings);
    break;
  }
  return findings;
}

}  // namespace storpool::health
