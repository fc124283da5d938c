// Findings about mirrors that would fail together. New tables have no such mirrors, but fault sets
// can be named later, and drives can be moved between nodes.

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/health/disk_health.h"
#include "lib/health/host_remedies.h"
#include "lib/health/what_if.h"
#include "lib/metadata/leader/live/relocation.h"
#include "lib/metadata/state/chains/placing.h"

namespace storpool::health {
namespace {

std::map<std::string, metadata::NodeSet> FaultSetsOf(const metadata::State& state) {
  const metadata::Sites sites(state.records());
  std::map<std::string, metadata::NodeSet> fault_sets;
  for (const auto& [id, record] : state.disks()) {
    fault_sets[FaultSetOfDisk(record.disk().id(), state, sites)] |=
        metadata::OnlyNode(record.disk().node());
  }
  return fault_sets;
}

void RemedyByFaultSet(const metadata::State& state, const Table& table, FindingDraft& draft) {
  RemedyByOtherDomain(state, FaultSetsOf(state),
                      {table.place_head(), table.place_all(), table.place_tail()},
                      absl::StrCat("add a disk of another fault set: ", table.replication(),
                                   " fault sets with free space are needed"),
                      draft);
  draft.Remedy("if a host is in the wrong rack, correct that with 'host NAME rack RACK'",
               {"storpoolctl host list"});
}

// Under the automatic policy, a cluster that is too small to separate the copies is still healthy.
// Returns whether that is the case.
bool AddTooFewDomains(const metadata::State& state, const Table& table, Findings& findings) {
  const absl::StatusOr<placement::Policy> policy = metadata::PolicyOf(state, table);
  if (!policy.ok()) return false;
  const bool is_single = table.replication() == 1 && table.template_id() != 0 &&
                         table.template_id() == state.cluster().automatic().default_template() &&
                         !state.cluster().automatic().overridden();
  if ((policy->apart == placement::Level::kFaultSet || table.replication() == 1) && !is_single)
    return false;
  const bool of_racks = policy->apart == placement::Level::kNode;
  const std::string domain = of_racks ? "rack" : "host";
  const std::string subject = metadata::NameOfTable(state, table);
  findings
      .Add(Finding::WARNING, of_racks ? "too-few-racks" : "too-few-hosts", subject,
           is_single ? subject + " has only one copy"
                     : absl::StrCat("copies of ", subject, " share a ", domain))
      .Because(absl::StrCat("its disks are in only ",
                            policy->spans ? "two " + domain + "s" : "one " + domain))
      .Until(absl::StrCat("there is a ", domain,
                          " for each copy; the copies then spread by themselves"))
      .Remedy(absl::StrCat("get a token, and join a host with disks",
                           of_racks ? " in another rack; add 'rack RACK'" : ""),
              StepsToJoinWithDisks(state));
  return true;
}

}  // namespace

Findings OfFaultSets(const WhatIf& what_if) {
  const metadata::Leader& leader = what_if.view().leader;
  const metadata::State& state = leader.state();
  const std::map<std::string, metadata::NodeSet> fault_sets = FaultSetsOf(state);
  Findings findings;
  for (const auto& [id, table] : state.tables()) {
    if (AddTooFewDomains(state, table, findings)) continue;
    const WhatIf::Exposure crowding = what_if.ExposureOf(table.id(), metadata::Copies::kCurrent,
                                                         fault_sets, table.replication() - 1);
    if (crowding.chains.empty()) continue;
    const bool is_moving = std::ranges::any_of(crowding.chains, [&](uint32_t chain) {
      return metadata::IsMoving(*state.FindChain(chain));
    });
    const std::string subject = metadata::NameOfTable(state, table);
    FindingDraft draft = findings.Add(
        Finding::DEGRADED, "mirrors-share-fault-set", subject,
        absl::StrCat(crowding.chains.size(), " chains of ", subject, " have several mirrors in ",
                     absl::StrJoin(crowding.domains, ", ")));
    draft
        .Because(
            "a host joined, a fault set was changed or a drive was moved after the data was placed")
        .Until("the mirrors of each chain are in different fault sets");
    if (state.cluster().relocator_off()) {
      draft.Remedy("let the relocator move them", {"storpoolctl relocator on"});
    } else if (is_moving || leader.live().relocation_blocked().empty()) {
      draft.Remedy("wait; this command shows the time left",
                   {Do::WAIT, "storpoolctl governor status"});
    } else {
      RemedyByFaultSet(state, table, draft);
    }
  }
  return findings;
}

}  // namespace storpool::health
