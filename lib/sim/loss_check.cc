#include "lib/sim/loss_check.h"

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/sim/admin_commands.h"

namespace storpool::sim {
namespace {

constexpr Duration kTakesEffectWithin = Duration::Seconds(15);

std::set<size_t> HostsWhere(HostCluster& hosts, const std::function<bool(const HostPlan&)>& holds) {
  std::set<size_t> found;
  for (size_t i = 0; i < hosts.plans().size(); ++i) {
    if (hosts.has_joined(i) && holds(hosts.plans()[i])) found.insert(i);
  }
  return found;
}

void AddLink(HostCluster& hosts, size_t one, size_t other, Random& random, DrawnLoss& loss) {
  const std::vector<HostPlan>& plans = hosts.plans();
  WhatIfRequest::Link& link = *loss.request.add_links();
  const auto end = [&](size_t host, std::string& name) {
    const std::string& site = plans[host].site;
    const bool is_site =
        !site.empty() && plans[one].site != plans[other].site && random.OneIn(1, 2);
    name = is_site ? site : hosts.NameOf(host);
    return is_site ? HostsWhere(hosts, [&](const HostPlan& plan) { return plan.site == site; })
                   : std::set{host};
  };
  const std::set<size_t> ones = end(one, *link.mutable_one());
  for (const size_t b : end(other, *link.mutable_other())) {
    for (const size_t a : ones) loss.links.insert(std::minmax(a, b));
  }
}

void AddPart(HostCluster& hosts, Random& random, DrawnLoss& loss) {
  const std::set<size_t> joined = HostsWhere(hosts, [](const HostPlan&) { return true; });
  const auto any = [&] {
    return *std::next(joined.begin(), static_cast<int64_t>(random.Below(joined.size())));
  };
  const size_t host = any(), other = any();
  const HostPlan& plan = hosts.plans()[host];
  const uint64_t dice = random.Below(10);
  if (dice < 4 && host != other) {
    AddLink(hosts, host, other, random, loss);
  } else if (dice == 4 && !plan.is_witness) {
    const auto disk = static_cast<uint32_t>(100 * (host + 1) + 1 + random.Below(plan.disks));
    loss.request.add_disks(disk);
    loss.disks.insert(disk);
    loss.domain = "disk";
  } else if (dice == 5 && !plan.rack.empty()) {
    const std::string name = (plan.site.empty() ? "" : plan.site + "/") + plan.rack;
    loss.request.add_racks(name);
    loss.hosts.merge(HostsWhere(
        hosts, [&](const HostPlan& p) { return p.site == plan.site && p.rack == plan.rack; }));
  } else if (dice >= 8 && !plan.site.empty()) {
    loss.request.add_sites(plan.site);
    loss.hosts.merge(HostsWhere(hosts, [&](const HostPlan& p) { return p.site == plan.site; }));
    if (!HostsWhere(hosts, [&](const HostPlan& p) {
           return !p.is_witness && p.site != plan.site;
         }).empty()) {
      loss.domain = "site " + plan.site;
    }
  } else {
    plan.is_witness ? loss.request.set_witness(true) : loss.request.add_hosts(hosts.NameOf(host));
    loss.hosts.insert(host);
    loss.domain = "host " + hosts.NameOf(host);
  }
}

absl::StatusOr<WhatIfAnswer> AskWhatIf(Cluster& cluster, WhatIfRequest request) {
  const Seams& seams = cluster.site().seams;
  if (seams.before_what_if) seams.before_what_if(request);
  absl::StatusOr<WhatIfAnswer> answer;
  cluster.metadata().admin().Call(request, [&](auto given) { answer = std::move(given); });
  if (answer.ok() && seams.after_what_if) seams.after_what_if(*answer);
  return answer;
}

std::set<std::string> HostsDown(Cluster& cluster) {
  std::set<std::string> down;
  cluster.metadata().admin().Call(HostListRequest(), [&](absl::StatusOr<HostListAnswer> answer) {
    if (!answer.ok()) return;
    for (const HostInfo& info : answer->hosts()) {
      if (info.status() == HostInfo::DOWN) down.insert(info.host().name());
    }
  });
  return down;
}

// The line of `status` must agree with the answer, which is then compared with the truth.
absl::Status CheckStatus(HostCluster& hosts, const DrawnLoss& loss, const WhatIfAnswer& answer) {
  const StatusAnswer status = StatusOf(hosts.cluster());
  if (loss.domain.empty() || hosts.volumes().empty()) return absl::OkStatus();
  const bool survives = answer.survives() && answer.metadata_continues();
  const Survival& line = status.survival();
  if (loss.domain == "disk" ? line.any_disk() && !survives
                            : survives == (std::ranges::count(line.except(), loss.domain) > 0)) {
    return absl::InternalError("promise: status says that it survives " + line.text());
  }
  const bool is_reported = std::ranges::any_of(status.findings(), [](const Finding& finding) {
    return finding.severity() >= Finding::WARNING && finding.subject().starts_with("template ");
  });
  const bool has_several =
      HostsWhere(hosts, [](const HostPlan& p) { return !p.is_witness; }).size() > 1;
  if (answer.lose_data() == 0 || !has_several || is_reported || !status.healthy()) {
    return absl::OkStatus();
  }
  return absl::InternalError("promise: no finding warns of the loss of data");
}

struct Comparison {
  const WhatIfAnswer& answer;
  bool is_informed;
  LossCounts& counts;
  std::set<std::string> down;  // hosts that the leader already reports as down

  WhatIfAnswer::OfVolume Said(const std::string& volume) const {
    const auto found = std::ranges::find(answer.volumes(), volume, &WhatIfAnswer::OfVolume::name);
    return found == answer.volumes().end() ? WhatIfAnswer::OfVolume() : *found;
  }
  absl::Status Check(const std::string& volume, const std::string& what, bool happens,
                     WhatIfAnswer::Effect from) const {
    const WhatIfAnswer::OfVolume said = Said(volume);
    if (said.effect() < from) {
      ++counts.promises;
      return happens ? absl::InternalError(absl::StrCat("promise: ", volume, " ", what))
                     : absl::OkStatus();
    }
    if (said.uncertain() || !is_informed) return absl::OkStatus();
    ++counts.alarms;
    return happens
               ? absl::OkStatus()
               : absl::InternalError(absl::StrCat("alarm: it is untrue that ", volume, " ", what));
  }
};

absl::Status CompareData(HostCluster& hosts, const DrawnLoss& loss, const Comparison& comparison) {
  const auto is_lost = [&loss](uint32_t disk) {
    return loss.disks.contains(disk) || loss.hosts.contains(HostCluster::HostOfDisk(disk));
  };
  for (const auto& [name, volume] : hosts.volumes()) {
    const std::vector<std::set<uint32_t>> mirrors = hosts.MirrorsOf(name);
    // Nodes that are down cannot say what they have.
    if (!comparison.is_informed || !StatusOf(hosts.cluster()).healthy()) break;
    const bool loses = std::ranges::any_of(mirrors, [&](const std::set<uint32_t>& disks) {
      return !disks.empty() && std::ranges::all_of(disks, is_lost);
    });
    SP_RETURN_IF_ERROR(comparison.Check(name, "loses data", loses, WhatIfAnswer::LOSES_DATA));
  }
  return absl::OkStatus();
}

absl::Status CompareService(HostCluster& hosts, const Comparison& comparison) {
  for (const auto& [name, volume] : hosts.volumes()) {
    for (const auto& [host, probe] : volume.probes) {
      const std::string on = hosts.NameOf(host);
      const bool is_cut_off = std::ranges::count(comparison.answer.cut_off_hosts(), on) > 0;
      if (!hosts.is_on(host) || !probe.attached() || comparison.down.contains(on)) continue;
      if (is_cut_off && comparison.Said(name).effect() == WhatIfAnswer::UNAFFECTED) continue;
      SP_RETURN_IF_ERROR(comparison.Check(name, "takes no writes on " + on, !probe.writes(),
                                          WhatIfAnswer::WRITES_WAIT));
      if (is_cut_off || comparison.Said(name).effect() >= WhatIfAnswer::STOPS) continue;
      SP_RETURN_IF_ERROR(
          comparison.Check(name, "is unreadable on " + on, !probe.reads(), WhatIfAnswer::STOPS));
    }
  }
  return absl::OkStatus();
}

bool TakesChanges(Cluster& cluster) {
  if (!cluster.metadata().running()) return false;
  SettingsUpdateRequest request;
  request.mutable_settings()->set_rebuild_deadline_seconds(3600 + cluster.events());
  const auto answer = AskApi(cluster.metadata(), cluster.events(), request);
  return cluster.Await(Duration::Seconds(3), [&] { return answer->came; }) && answer->status.ok();
}

// For the log: how many chains of each table have which members.
std::string ChainsOf(Cluster& cluster) {
  if (!cluster.metadata().running()) return "no leader";
  std::map<std::string, int> kinds;
  for (const auto& [id, chain] : cluster.metadata().leader().state().chains()) {
    std::string text =
        absl::StrCat("table ", id >> 16, " wants ", absl::StrJoin(chain.desired(), " "),
                     chain.config().named().opened() ? ", is open with" : ", waits for");
    for (const ChainMember& member : chain.config().named().members())
      absl::StrAppend(&text, " ", member.disk(), " ", ChainRole_Name(member.role()));
    ++kinds[text];
  }
  return absl::StrJoin(kinds, "; ", absl::PairFormatter(": "));
}

absl::Status Compare(HostCluster& hosts, const DrawnLoss& loss, const Comparison& comparison) {
  SP_RETURN_IF_ERROR(CompareData(hosts, loss, comparison));
  if (!hosts.cluster().site().seams.before_what_if && !hosts.cluster().site().seams.after_what_if) {
    SP_RETURN_IF_ERROR(CheckStatus(hosts, loss, comparison.answer));
  }
  for (const HostLink& link : loss.links) hosts.Cut(link, true);
  for (const uint32_t disk : loss.disks) hosts.FailDisk(disk);
  for (const size_t host : loss.hosts) hosts.SetPower(host, false);
  hosts.AskAll();
  hosts.Pass(kTakesEffectWithin - Duration::Seconds(1));
  hosts.AskAll();
  hosts.Pass(Duration::Seconds(1));
  SP_RETURN_IF_ERROR(CompareService(hosts, comparison));
  const bool continues = TakesChanges(hosts.cluster());
  if (continues == comparison.answer.metadata_continues()) return absl::OkStatus();
  if (!continues) return absl::InternalError("promise: metadata has stopped");
  return comparison.is_informed ? absl::InternalError("alarm: metadata goes on") : absl::OkStatus();
}

}  // namespace

DrawnLoss DrawLoss(HostCluster& hosts, Random& random) {
  DrawnLoss loss;
  AddPart(hosts, random, loss);
  if (!random.OneIn(1, 4)) return loss;
  AddPart(hosts, random, loss);
  loss.domain.clear();
  return loss;
}

absl::Status CheckLoss(HostCluster& hosts, const DrawnLoss& loss, bool is_informed,
                       LossCounts& counts) {
  const absl::StatusOr<WhatIfAnswer> answer = AskWhatIf(hosts.cluster(), loss.request);
  if (!answer.ok()) return answer.status();
  ++counts.losses;
  const std::string text =
      absl::StrCat("{", loss.request.ShortDebugString(), "} -> {", answer->ShortDebugString(), "}");
  hosts.cluster().site().log.Add("what if", text);
  hosts.cluster().site().log.Add(
      "metadata", hosts.cluster().metadata().admin().StatusOfMetadata().ShortDebugString());
  hosts.cluster().site().log.Add("chains", ChainsOf(hosts.cluster()));
  const absl::Status status =
      Compare(hosts, loss, {*answer, is_informed, counts, HostsDown(hosts.cluster())});
  if (status.ok()) return status;
  if (hosts.cluster().metadata().ready()) {
    const StatusAnswer now = StatusOf(hosts.cluster());
    for (const Finding& finding : now.findings())
      hosts.cluster().site().log.Add("finding", finding.text() + "; " + finding.cause());
  }
  hosts.cluster().site().log.Add("chains", ChainsOf(hosts.cluster()));
  return absl::InternalError(absl::StrCat("losses, ", status.message(), "; ", text));
}

}  // namespace storpool::sim
