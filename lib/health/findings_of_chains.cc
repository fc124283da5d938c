// Findings about chains. Most of them follow from a node, a disk or a link, and have its remedies.

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/size.h"
#include "lib/health/disk_health.h"
#include "lib/health/host_remedies.h"
#include "lib/health/what_if.h"
#include "lib/metadata/leader/live/relocation.h"
#include "lib/metadata/state/chains/maintenance.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/cluster/enrollment.h"

namespace storpool::health {
namespace {

// The volumes that each finding is about.
struct Affected {
  std::set<uint64_t> down, unwritable, last_copy, degraded;
};

// One table, with what is needed to explain it.
struct TableCase {
  const WhatIf& what_if;
  const metadata::Leader& leader;
  const Findings& causes;
  const Table& table;
  const TableHealth& health;
  Instant now;
  Affected affected = {};

  std::string subject() const { return metadata::NameOfTable(leader.state(), table); }
  // As for WhatIf, every table counts until the cluster has any data.
  bool is_unused() const {
    const auto& lines_on = leader.state().records().lines_on;
    return !lines_on.empty() && !lines_on.contains(table.id());
  }
  std::string Chains(uint32_t count) const { return absl::StrCat(count, " chains of ", subject()); }
  std::set<uint64_t> VolumesWhere(absl::FunctionRef<bool(const ChainHealth&)> holds) const {
    const metadata::State& state = leader.state();
    std::vector<uint32_t> chains = state.ChainsOfTable(table.id());
    std::erase_if(chains, [&](uint32_t chain) {
      return !holds(
          HealthOf(chain, *state.FindChain(chain), table.replication(), state, leader.live()));
    });
    return what_if.VolumesOn(table.id(), chains);
  }
};

// "6 volumes have fewer copies"; empty for none.
std::string Phrase(const std::set<uint64_t>& volumes, const char* of_one, const char* of_several) {
  if (volumes.empty()) return "";
  return absl::StrCat(Counted(volumes.size(), "volume"), " ",
                      volumes.size() == 1 ? of_one : of_several);
}
std::string AreDown(const Affected& a) { return Phrase(a.down, "is down", "are down"); }
std::string AreUnwritable(const Affected& a) {
  return Phrase(a.unwritable, "takes no writes", "take no writes");
}
std::string HaveLastCopy(const Affected& a) {
  return Phrase(a.last_copy, "is down to one copy", "are down to one copy");
}
std::string AreDegraded(const Affected& a) {
  return Phrase(a.degraded, "has fewer copies", "have fewer copies");
}

std::string Before(const std::string& effect, const std::string& text) {
  return effect.empty() ? text : effect + ": " + text;
}

Affected AffectedOf(const TableCase& c, uint32_t min_copies) {
  Affected affected;
  if (c.health.down > 0)
    affected.down = c.VolumesWhere([](const ChainHealth& h) { return h.down; });
  if (c.health.degraded == 0) return affected;
  const auto with_fewer = [&c](uint32_t copies) {
    return c.VolumesWhere(
        [copies](const ChainHealth& h) { return h.degraded && !h.down && h.copies < copies; });
  };
  if (min_copies > 1) affected.unwritable = with_fewer(min_copies);
  std::erase_if(affected.unwritable, [&c](uint64_t id) {
    return metadata::MinCopiesOf(c.leader.state().records(), *c.leader.state().FindVolume(id)) < 2;
  });
  if (c.health.last_copies > 0) affected.last_copy = with_fewer(2);
  affected.degraded = with_fewer(c.table.replication());
  return affected;
}

// Each volume counts once, by the worst that holds for it.
std::string EffectOf(Affected all) {
  std::set<uint64_t> named;
  for (std::set<uint64_t>* volumes : {&all.down, &all.unwritable, &all.last_copy, &all.degraded}) {
    std::erase_if(*volumes, [&named](uint64_t id) { return !named.insert(id).second; });
  }
  std::vector phrases = {AreDown(all), AreUnwritable(all), HaveLastCopy(all), AreDegraded(all)};
  std::erase(phrases, "");
  return absl::StrJoin(phrases, ", ");
}

// Whether the disk that the finding is about has copies of this table that are kept aside.
bool KeepsCopies(const TableCase& c, const Finding& finding) {
  return std::ranges::any_of(c.leader.state().formers(), [&](const auto& entry) {
    const metadata::FormerRecord& former = entry.second;
    return former.kept_store() != 0 && former.chain() >> 16 == c.table.id() &&
           Subject("disk", former.disk()) == finding.subject();
  });
}

// The findings that explain why these disks do not serve.
std::vector<const Finding*> CausesOf(const TableCase& c, const std::set<uint32_t>& disks) {
  std::set<std::string> subjects;
  bool some_are_up = false;
  for (const uint32_t id : disks) {
    const metadata::DiskRecord* record = c.leader.state().FindDisk(id);
    if (record == nullptr) continue;
    if (record->disk().state() == Disk::UP) {
      some_are_up = true;
    } else {
      subjects.insert({Subject("disk", id), Subject("node", record->disk().node())});
    }
  }
  std::vector<const Finding*> found;
  for (const Finding& cause : c.causes.all()) {
    if (subjects.contains(cause.subject()) || (some_are_up && cause.kind() == "link-bad") ||
        (c.health.down == 0 && cause.kind() == "copies-kept-aside" && KeepsCopies(c, cause))) {
      found.push_back(&cause);
    }
  }
  return found;
}

// A new disk helps most where the table has the least room: on a node that it does not use, if any.
uint32_t NodeWithLeastRoom(const TableCase& c) {
  const metadata::State& state = c.leader.state();
  std::map<uint32_t, uint64_t> free_bytes;
  for (const auto& [id, node] : state.nodes()) {
    if (node.up()) free_bytes[node.id()] = 0;
  }
  for (const uint32_t id : state.DisksOfTable(c.table.id())) {
    const Disk& disk = state.FindDisk(id)->disk();
    const DiskRoom* room = c.leader.live().room(id);
    if (room != nullptr && disk.state() == Disk::UP)
      free_bytes[disk.node()] += room->free_bytes() + 1;
  }
  const auto least =
      std::ranges::min_element(free_bytes, {}, [](const auto& one) { return one.second; });
  return least == free_bytes.end() ? 0 : least->first;
}

// No disk that is waited for explains it, and the relocator finds no other.
bool LacksPlace(const TableCase& c) {
  const auto is_awaited = [&](uint32_t disk) {
    return c.leader.disk_losses().RebuildIn(disk, c.now).value_or(Duration()) > Duration();
  };
  const auto is_moving = [&](uint32_t chain) {
    return metadata::IsMoving(*c.leader.state().FindChain(chain));
  };
  return !c.leader.live().relocation_blocked().empty() &&
         std::ranges::none_of(c.leader.state().ChainsOfTable(c.table.id()), is_moving) &&
         std::ranges::none_of(c.health.missing_disks, is_awaited);
}

// Takes over the remedies of the causes. False if there is none.
bool ExplainByCauses(const TableCase& c, const std::set<uint32_t>& disks, FindingDraft draft) {
  const std::vector<const Finding*> causes = CausesOf(c, disks);
  std::vector<std::string> texts;
  std::set<std::string> offered;
  int64_t since = 0;
  for (const Finding* cause : causes) {
    texts.push_back(absl::StrCat(cause->subject(), " (", cause->kind(), ")"));
    since = std::max(since, cause->since_seconds());
    const Finding::Remedy& first = cause->remedies(0);
    if (offered.insert(remedy::Format(first, "")).second) draft.Remedy(first);
  }
  draft.Since(since).Because("it follows from " + absl::StrJoin(texts, ", "));
  return !causes.empty();
}

void ExplainLack(const TableCase& c, const std::set<uint32_t>& disks, FindingDraft draft) {
  const bool explained = ExplainByCauses(c, disks, draft);
  if (c.health.down == 0 && LacksPlace(c)) {
    draft.Because("no disk can take another mirror: " + c.leader.live().relocation_blocked());
    const metadata::State& state = c.leader.state();
    const auto nodes_up =
        std::ranges::count_if(state.nodes(), [](const auto& one) { return one.second.up(); });
    const std::set<std::string> groups = {c.table.place_head(), c.table.place_all(),
                                          c.table.place_tail()};
    // A further drive helps only where it can take a copy.
    if (std::cmp_greater_equal(nodes_up, c.table.replication()) || !explained)
      draft.RemedyByDisk(state, NodeWithLeastRoom(c), {groups.begin(), groups.end()});
    if (std::cmp_less(nodes_up, c.table.replication()) && !explained)
      draft.Remedy("or get a token, and join a host with disks", StepsToJoinWithDisks(state));
  } else if (!explained) {
    draft.Because("their new mirrors do not have all data yet")
        .RemedyByLimit(c.leader.state())
        .Remedy("wait; this command shows the time left",
                {Do::WAIT, "storpoolctl governor status"});
  }
}

uint32_t ChainsWithFewer(const TableCase& c, uint32_t copies) {
  const metadata::State& state = c.leader.state();
  uint32_t count = 0;
  for (const uint32_t chain : state.ChainsOfTable(c.table.id())) {
    const ChainHealth one =
        HealthOf(chain, *state.FindChain(chain), c.table.replication(), state, c.leader.live());
    count += !one.down && one.copies < copies;
  }
  return count;
}

void AddChainsDown(const TableCase& c, Findings& findings) {
  FindingDraft draft =
      findings.Add(Finding::CRITICAL, "chains-down", c.subject(),
                   Before(AreDown(c.affected), WhatIsDown("of " + c.subject(), c.health)));
  draft.Until("a disk that served them last is back, or they are recovered; their I/O waits");
  if (!ExplainByCauses(c, c.health.waited_for, draft)) {
    const metadata::State& state = c.leader.state();
    const bool keeps_id = state.cluster_level() >= metadata::kReplacementLevel &&
                          std::ranges::all_of(state.nodes(), [&state](const auto& node) {
                            return TakesBlankDrives(node.second.id(), state);
                          });
    draft.Because("the disks that served them last were forgotten or replaced")
        .Remedy("if one of those drives still works, add it on any host: nothing is lost then",
                {keeps_id ? remedy::Step("storpoolctl disk add OLD_DRIVE")
                          : "storpoolctl disk add OLD_DRIVE server NODE"});
  }
  draft
      .Remedy("if the disks are dead, see what continuing from the surviving copies would lose",
              {"storpoolctl recover"})
      .Remedy("only if you accept that loss", {"storpoolctl recover force yes"});
}

// "disk 101 (node 1, /dev/sdb, MODEL, SERIAL)"
std::string DescribeDrive(const TableCase& c, uint32_t id) {
  const metadata::DiskRecord& record = *c.leader.state().FindDisk(id);
  const DiskDevice& device = record.device();
  std::string text = absl::StrCat("disk ", id, " (node ", record.disk().node());
  for (const std::string& part : {device.path(), device.model(), device.serial()}) {
    if (!part.empty()) absl::StrAppend(&text, ", ", part);
  }
  return text + ")";
}

void AddLostWrites(const TableCase& c, Findings& findings) {
  std::vector<std::string> drives;
  drives.reserve(c.health.lost_writes.size());
  for (const uint32_t disk : c.health.lost_writes) drives.push_back(DescribeDrive(c, disk));
  findings
      .Add(Finding::CRITICAL, "mirrors-lost-writes", c.subject(),
           absl::StrCat(c.Chains(c.health.down_by_lost_writes),
                        " are down: all their mirrors have lost flushed writes (disks ",
                        absl::StrJoin(c.health.lost_writes, ", "),
                        "), probably in a power cut; see 'storpoolctl recover'"))
      .Because(absl::StrCat("records that were reported durable are missing on ",
                            absl::StrJoin(drives, ", "),
                            ": the drives or their controllers probably ignore flushes; bad "
                            "sectors or a restored disk image have the same effect"))
      .Until("an operator accepts the loss; their I/O waits")
      .Remedy("see which volumes are affected, then continue from the most advanced mirrors",
              {"storpoolctl recover", "storpoolctl recover force yes"});
}

void AddDangers(const TableCase& c, uint32_t min_copies, Findings& findings) {
  const TableHealth& health = c.health;
  if (health.down_by_lost_writes > 0) AddLostWrites(c, findings);
  if (c.is_unused()) return;
  if (health.down > health.down_by_lost_writes) AddChainsDown(c, findings);
  if (const uint32_t count = health.degraded == 0 ? 0 : ChainsWithFewer(c, min_copies); count > 0) {
    FindingDraft draft =
        findings.Add(Finding::CRITICAL, "writes-wait", c.subject(),
                     Before(AreUnwritable(c.affected),
                            absl::StrCat("writes to ", c.Chains(count),
                                         " wait: they have fewer than ", min_copies, " copies")));
    ExplainLack(c, health.missing_disks,
                draft.Until("enough mirrors serve, or the template asks for fewer"));
    draft.Remedy("allow writes with fewer copies",
                 {"storpoolctl template NAME update minCopies 1"});
  }
  if (health.last_copies > 0 && c.leader.state().records().lines_on.contains(c.table.id())) {
    ExplainLack(c, health.missing_disks,
                findings
                    .Add(Finding::CRITICAL, "last-copy", c.subject(),
                         Before(HaveLastCopy(c.affected),
                                absl::StrCat(c.Chains(health.last_copies),
                                             " have only one copy: they lack disks ",
                                             absl::StrJoin(health.missing_disks, ", "))))
                    .Until("another mirror serves"));
  }
}

// Of all resyncs and rebuilds together, since they share the disks. Empty if it is not known.
std::string TimeToRedundancy(const TableCase& c) {
  for (const uint32_t disk : c.health.missing_disks) {
    const std::string why = WhyNotReadmitted(c.leader, disk, c.now);
    if (!why.empty()) return "; " + why;
  }
  const metadata::LiveView& live = c.leader.live();
  const auto schedule = live.transfers().ScheduleFor(Duration(), c.now);
  const uint64_t rate = live.activities().copied_bytes_per_second();
  if (!schedule || rate == 0 || !live.transfers().Stalled(c.now).empty()) return "";
  return absl::StrCat("; at the current rate, all resyncs and rebuilds end in ",
                      FormatSeconds(schedule->left_bytes / rate + 1));
}

void AddSyncing(const TableCase& c, Findings& findings) {
  FindingDraft draft =
      findings.Add(Finding::DEGRADED, "chains-syncing", c.subject(),
                   Before(AreDegraded(c.affected), c.Chains(c.health.syncing) + " are syncing"));
  draft.Because("a mirror has returned and is receiving the writes that it missed")
      .Until(absl::StrCat("the resync completes; about ", FormatSize(c.health.syncing_bytes),
                          " are left", TimeToRedundancy(c)))
      .RemedyByLimit(c.leader.state())
      .Remedy("wait; this command shows the time left", {Do::WAIT, "storpoolctl governor status"});
}

void AddUnusable(const TableCase& c, uint32_t min_copies, Findings& findings) {
  const uint32_t count = c.health.down - c.health.down_by_lost_writes +
                         (c.health.degraded == 0 ? 0 : ChainsWithFewer(c, min_copies));
  if (count == 0) return;
  FindingDraft draft =
      findings.Add(Finding::DEGRADED, "empty-template-down", c.subject(),
                   absl::StrCat(c.subject(), " has no data, but new volumes would wait: ", count,
                                " of its chains lack the copies to take writes"));
  draft.Until("their disks are back");
  if (!ExplainByCauses(c, c.health.down > 0 ? c.health.waited_for : c.health.missing_disks,
                       draft)) {
    draft.Because("the disks that served them last were forgotten or replaced")
        .Remedy("let them continue on other disks",
                {"storpoolctl recover", "storpoolctl recover force yes"});
  }
}

void AddOthers(const TableCase& c, Findings& findings) {
  const TableHealth& health = c.health;
  if (health.chains - health.open > health.down) {
    findings
        .Add(Finding::DEGRADED, "chains-changing", c.subject(),
             c.Chains(health.chains - health.open - health.down) + " are changing members")
        .Because("a mirror has joined or left, and the mirrors are reconciling their last writes")
        .Until("the chains reopen, normally within seconds; their I/O waits")
        .Remedy("wait; if it persists, the alarms name the disk that is holding it up",
                {Do::WAIT, "storpoolctl alarm list"});
  }
  if (health.syncing > 0) return AddSyncing(c, findings);
  // With two copies by design, alerts that match these kinds apply beside last-copy.
  const uint32_t count = c.table.replication() == 2 ? health.last_copies : health.lack_one;
  if (count == 0) return;
  const std::string disks = absl::StrJoin(health.missing_disks, ", ");
  ExplainLack(c, health.missing_disks,
              findings
                  .Add(Finding::DEGRADED, LacksPlace(c) ? "no-place-for-mirror" : "chains-degraded",
                       c.subject(),
                       Before(AreDegraded(c.affected),
                              absl::StrCat(c.Chains(count), " lack a mirror",
                                           disks.empty() ? "" : ": disks " + disks)))
                  .Until("the mirror is back, or has been rebuilt on another disk"));
}

}  // namespace

ChainFindings OfChains(const WhatIf& what_if, const Findings& causes, Instant now,
                       StatusAnswer& answer) {
  const metadata::Leader& leader = what_if.view().leader;
  Affected all;
  ChainFindings findings;
  std::map<uint32_t, uint32_t> min_copies = metadata::MinCopiesOfTables(leader.state());
  std::vector<std::pair<const Table*, TableHealth>> tables;
  for (const auto& [id, table] : leader.state().tables()) {
    tables.emplace_back(&table, HealthOfTable(table, leader.state(), leader.live()));
  }
  // The summary quotes the first finding: data that is unavailable, and last a table without data.
  std::ranges::stable_sort(tables, std::greater(), [&leader](const auto& one) {
    return std::pair(leader.state().records().lines_on.contains(one.first->id()),
                     one.second.down > 0);
  });
  for (const auto& [table, health] : tables) {
    answer.set_chains(answer.chains() + health.chains);
    answer.set_chains_open(answer.chains_open() + health.open);
    answer.set_chains_degraded(answer.chains_degraded() + health.degraded);
    answer.set_chains_syncing(answer.chains_syncing() + health.syncing);
    answer.set_chains_down(answer.chains_down() + health.down);
    TableCase one{what_if, leader, causes, *table, health, now};
    one.affected = AffectedOf(one, min_copies[table->id()]);
    AddDangers(one, min_copies[table->id()], findings.dangers);
    if (one.is_unused()) AddUnusable(one, min_copies[table->id()], findings.others);
    AddOthers(one, findings.others);
    all.down.merge(one.affected.down);
    all.unwritable.merge(one.affected.unwritable);
    all.last_copy.merge(one.affected.last_copy);
    all.degraded.merge(one.affected.degraded);
  }
  findings.effect = EffectOf(std::move(all));
  return findings;
}

}  // namespace storpool::health
