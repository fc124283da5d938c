// Findings about data that would not survive the loss of a host or a site although all is as its
// template asks.
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/health/host_remedies.h"
#include "lib/health/sites.h"
#include "lib/metadata/state/chains/accepted_risks.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/cluster_level.h"

namespace storpool::health {
namespace {

constexpr size_t kRebasesListedMax = 5;

using NodesByDomain = std::map<std::string, metadata::NodeSet>;

// Only those with disks, and none unless there are several.
NodesByDomain WithDisks(const WhatIf& what_if, const std::map<std::string, HostNames>& domains) {
  metadata::NodeSet with_disks = 0;
  for (const auto& [id, record] : what_if.view().leader.state().disks()) {
    with_disks |= metadata::OnlyNode(record.disk().node());
  }
  NodesByDomain found;
  for (const auto& [name, hosts] : domains) {
    if (const auto nodes = what_if.NodesOf(hosts) & with_disks; nodes != 0) found[name] = nodes;
  }
  return found.size() > 1 ? found : NodesByDomain();
}

struct Risk {
  const WhatIf& what_if;
  const Table& table;
  uint32_t needed;
  std::string kind;  // "host" or "site"
  const Template* own() const {
    return what_if.view().leader.state().FindTemplate(table.template_id());
  }
  // Its template, or one of the volumes with values of their own: the kind, and the name.
  std::pair<std::string, std::string> Owner() const {
    if (own() != nullptr) return {"template", own()->name()};
    const auto rank = [](const WhatIf::Use& use) {
      return std::pair(use.volume->deleted(), use.volume->snapshot());
    };
    const Volume& first = *std::ranges::min(what_if.UsesOf(table.id()), {}, rank).volume;
    return {first.snapshot() ? "snapshot" : "volume", metadata::NameOf(first)};
  }
};

void AddAcceptance(const Risk& risk, FindingDraft& draft) {
  const auto [noun, name] = risk.Owner();
  Steps steps = {
      noun == "template" ? remedy::Step("storpoolctl template $0 acceptRisk $1", name, risk.kind)
      : noun == "volume" ? remedy::Step("storpoolctl volume $0 acceptRisk $1", name, risk.kind)
                         : remedy::Step("storpoolctl snapshot $0 acceptRisk $1", name, risk.kind)};
  if (risk.what_if.view().leader.state().cluster_level() < model::kAcceptedRisksLevel) {
    steps.insert(steps.begin(), "storpoolctl metadata level raise");
  }
  draft.Remedy("if that is intended, accept the risk", steps);
}

void AddRemediesOfRisk(const Risk& risk, const NodesByDomain& domains, bool loses_data,
                       bool is_spread, FindingDraft& draft) {
  const auto [noun, name] = risk.Owner();
  if (!loses_data && noun == "volume" && risk.needed < kReplicationMax) {
    // The template's minCopies also protects its other volumes.
    draft.Remedy("keep more copies",
                 {{"storpoolctl volume $0 update replication $1", name, risk.needed + 1}});
  } else if (!loses_data) {
    draft.Remedy("accept writes to the copies that remain",
                 {{"storpoolctl template $0 update minCopies 1",
                   risk.own() != nullptr ? name : "TEMPLATE"}});
  } else if (risk.table.replication() > 1 || !is_spread) {
    RemedyByOtherDomain(risk.what_if.view().leader.state(), domains, {risk.table.place_tail()},
                        absl::StrCat("add disks of another ", risk.kind,
                                     risk.table.replication() > 1 ? "; the copies then spread"
                                                                  : "; then keep more copies"),
                        draft);
  } else if (risk.own() != nullptr) {
    draft.Remedy("keep more copies", {{"storpoolctl template $0 update replication $1 propagate",
                                       name, std::max(2u, risk.own()->replication())}});
  } else if (noun == "volume") {
    draft.Remedy("keep more copies", {{"storpoolctl volume $0 update replication 2", name}});
  }
  AddAcceptance(risk, draft);
}

std::string WhoseLoss(const Risk& risk, const WhatIf::Exposure& exposed) {
  return exposed.domains.size() > 3 ? "one " + risk.kind : absl::StrJoin(exposed.domains, " or ");
}

// Whether the loss of some host or site leaves a chain of the table with fewer than `least` copies.
bool IsExposed(const WhatIf& what_if, uint32_t table, uint32_t least) {
  const auto in = [&](const std::map<std::string, HostNames>& domains) {
    return !what_if
                .ExposureOf(table, metadata::Copies::kPlanned, WithDisks(what_if, domains), least)
                .chains.empty();
  };
  return in(what_if.domains().hosts) || in(what_if.domains().sites);
}

bool Accepts(const WhatIf& what_if, const Table& table, const std::string& kind) {
  const auto& planned = what_if.TopologyWith(metadata::Copies::kPlanned).tables->at(table.id());
  const AcceptedRisk accepted = metadata::AcceptedRiskOf(table, planned.needed);
  if (accepted.keeps_data() && IsExposed(what_if, table.id(), 1)) return false;
  // Whoever accepts the loss of a host has accepted that of its site.
  return accepted.host() || (kind == "site" && accepted.site());
}

// `clones` lie on the table of `own`, and read the table of `parent`.
void AddRiskOfClones(const Risk& own, const std::vector<const Volume*>& clones,
                     const std::string& parent, const std::string& whose_loss, Findings& findings) {
  const metadata::State& state = own.what_if.view().leader.state();
  const std::string subject = metadata::NameOfTable(state, own.table);
  FindingDraft draft = findings.Add(
      Finding::WARNING, "data-at-risk", subject,
      absl::StrCat(metadata::NameOf(*clones.front()),
                   clones.size() > 1 ? absl::StrCat(" and ", clones.size() - 1, " more") : "",
                   " of ", subject, " would lose data if ", whose_loss, " were lost"));
  draft
      .Because(absl::StrCat("a parent's data lies in ", parent,
                            ", and that risk is accepted only there"))
      .Until("the parent's data is copied, or the risk is accepted here too");
  Steps steps;
  for (const Volume* clone : clones) {
    if (steps.size() == kRebasesListedMax) break;
    if (state.records().operations_of.contains(clone->lineage())) continue;
    const std::string name = metadata::NameOf(*clone);
    steps.push_back(clone->snapshot() ? remedy::Step("storpoolctl snapshot $0 rebase", name)
                                      : remedy::Step("storpoolctl volume $0 rebase", name));
  }
  if (steps.empty()) {
    draft.Remedy("wait for the copy; this command shows it", {Do::WAIT, "storpoolctl task list"});
  } else {
    draft.Remedy("copy the parent's data", steps);
  }
  AddAcceptance(own, draft);
}

// An acceptance does not speak for clones in other tables. True if some have the risk.
bool AddInheritedRisks(const Risk& risk, const NodesByDomain& domains, Findings& findings) {
  const WhatIf& what_if = risk.what_if;
  const metadata::State& state = what_if.view().leader.state();
  const WhatIf::Exposure lost =
      what_if.ExposureOf(risk.table.id(), metadata::Copies::kPlanned, domains, 1);
  if (lost.chains.empty()) return false;
  std::map<uint32_t, std::vector<const Volume*>> clones;  // by their own table
  for (const WhatIf::Use& use : what_if.UsesOf(risk.table.id())) {
    const Table& own = *state.FindTable(state.FindLine(use.volume->lineage())->table());
    if (use.volume->deleted() || Accepts(what_if, own, risk.kind)) continue;
    std::vector<const Volume*>& of_table = clones[own.id()];
    if (of_table.empty() || of_table.back() != use.volume) of_table.push_back(use.volume);
  }
  for (const auto& [id, volumes] : clones) {
    AddRiskOfClones({what_if, *state.FindTable(id), 1, risk.kind}, volumes,
                    metadata::NameOfTable(state, risk.table), WhoseLoss(risk, lost), findings);
  }
  return !clones.empty();
}

// True if the table has this risk.
bool AddRisk(const Risk& risk, const NodesByDomain& domains, Findings& findings) {
  if (Accepts(risk.what_if, risk.table, risk.kind))
    return AddInheritedRisks(risk, domains, findings);
  const auto exposure = [&](uint32_t least) {
    return risk.what_if.ExposureOf(risk.table.id(), metadata::Copies::kPlanned, domains, least);
  };
  WhatIf::Exposure exposed = exposure(risk.needed);
  if (exposed.chains.empty()) return false;
  const std::string subject = metadata::NameOfTable(risk.what_if.view().leader.state(), risk.table);
  // What is in the trash can be neither changed nor accepted.
  const auto is_trash = [](const WhatIf::Use& use) { return use.volume->deleted(); };
  const auto& uses = risk.what_if.UsesOf(risk.table.id());
  if (uses.empty()) return false;
  if (std::ranges::all_of(uses, is_trash)) {
    findings
        .Add(Finding::NOTE, "trash-at-risk", subject,
             absl::StrCat("what the trash holds of ", subject,
                          " would not survive the loss of every ", risk.kind))
        .Because(
            "it has too few copies; it counts for what the cluster survives, and for maintenance")
        .Until("it is purged")
        .Remedy("wait, or purge it; this command lists it", {Do::WAIT, "storpoolctl trash list"});
    return true;
  }
  const WhatIf::Exposure lost = exposure(1);
  const bool loses_data = !lost.chains.empty();
  if (loses_data) exposed = lost;
  FindingDraft draft =
      findings.Add(Finding::WARNING, "data-at-risk", subject,
                   absl::StrCat(loses_data ? subject + " would lose data"
                                           : "writes to " + subject + " would stop",
                                " if ", WhoseLoss(risk, exposed), " were lost"));
  draft
      .Because(!loses_data ? absl::StrCat("its minCopies is ", risk.needed,
                                          ", and fewer copies would remain")
               : risk.table.replication() == 1
                   ? "it keeps only one copy"
                   : absl::StrCat("its placement groups do not let its copies spread over ",
                                  risk.kind, "s"))
      .Until("it would survive that, or the risk is accepted");
  AddRemediesOfRisk(risk, domains, loses_data, exposed.domains.size() > 1, draft);
  return true;
}

}  // namespace

bool RisksOnlyWrites(const WhatIf& what_if, const std::vector<uint32_t>& tables) {
  const auto& planned = *what_if.TopologyWith(metadata::Copies::kPlanned).tables;
  const auto stops = [&](uint32_t id) { return IsExposed(what_if, id, planned.at(id).needed); };
  const auto loses = [&](uint32_t id) { return IsExposed(what_if, id, 1); };
  return std::ranges::any_of(tables, stops) && std::ranges::none_of(tables, loses);
}

Findings OfRisks(const WhatIf& what_if, const Findings& known) {
  const metadata::State& state = what_if.view().leader.state();
  const NodesByDomain hosts = WithDisks(what_if, what_if.domains().hosts);
  const NodesByDomain sites = WithDisks(what_if, what_if.domains().sites);
  Findings findings;
  for (const auto& [id, table] : state.tables()) {
    const auto& planned = what_if.TopologyWith(metadata::Copies::kPlanned).tables->at(table.id());
    const std::string subject = metadata::NameOfTable(state, table);
    const auto says = [&](std::initializer_list<const char*> kinds) {
      return std::ranges::any_of(known.all(), [&](const Finding& finding) {
        return finding.subject() == subject && std::ranges::count(kinds, finding.kind()) > 0;
      });
    };
    if (planned.lineages == 0 || says({"too-few-hosts", "mirrors-share-fault-set"})) continue;
    if (AddRisk({what_if, table, planned.needed, "host"}, hosts, findings)) continue;
    if (says({"mirrors-in-too-few-sites", "site-loss-stops-writes"})) continue;
    AddRisk({what_if, table, planned.needed, "site"}, sites, findings);
  }
  return findings;
}

}  // namespace storpool::health
