#include "lib/host/resumption.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <optional>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/base/size.h"
#include "lib/remedy/refusal.h"

namespace storpool::host {
namespace {

constexpr std::chrono::milliseconds kResumptionPoll{500};
// Large disks take minutes to open, and other hosts may need a command.
constexpr std::chrono::minutes kResumptionWaitMax{15};
// Chains may count as down until their mirrors have reported.
constexpr std::chrono::seconds kDownForGood{3};
constexpr std::chrono::seconds kNodeWait{40};  // A node tries its key again every 30 s.
constexpr size_t kNamesMax = 20;

std::string DescribeLoss(const RecoverAnswer& answer) {
  std::vector<std::string> losses;
  for (const RecoverAnswer::AffectedVolume& volume : answer.volumes()) {
    if (volume.loss() == RecoverAnswer::NOTHING) continue;
    std::string what = "its latest writes";
    if (volume.loss() == RecoverAnswer::RANGES) {
      what = absl::StrCat("up to ", FormatSize(volume.lost_bytes()), " of which no copy is left");
    } else if (volume.loss() == RecoverAnswer::WRITES_SINCE && volume.at_seconds() != 0) {
      what = absl::FormatTime("its writes since %Y-%m-%d %H:%M:%S UTC",
                              absl::FromUnixSeconds(volume.at_seconds()), absl::UTCTimeZone());
    }
    losses.push_back(
        absl::StrCat(volume.snapshot() ? "snapshot " : "volume ", volume.name(), " loses ", what));
  }
  return NameSome(losses);
}

class Resumption {
 public:
  Resumption(rpc::AdminClient& admin, const ResumptionOptions& options)
      : admin_(admin), options_(options) {}

  absl::StatusOr<Resumed> Run() {
    options_.on_step("Wait for the surviving nodes, and stop waiting for the lost ones");
    SP_RETURN_IF_ERROR(Await([this] { return EndRestore(); }));
    options_.on_step("Reopen the volumes");
    SP_RETURN_IF_ERROR(Await([this] { return LookAtChains(); }));
    SP_RETURN_IF_ERROR(Recover());
    SP_RETURN_IF_ERROR(AddStepsForService());
    AddStepsForHosts();
    return result_;
  }

 private:
  // What is still awaited; empty if nothing is.
  using Awaited = absl::StatusOr<std::string>;

  bool IsLost(const std::string& host) const { return std::ranges::count(options_.lost, host) > 0; }

  absl::Status Await(const std::function<Awaited()>& look) {
    const rpc::Deadline deadline = admin_.Now() + kResumptionWaitMax;
    for (;; admin_.Pause(kResumptionPoll)) {
      SP_ASSIGN_OR_RETURN(const std::string what, look());
      if (what.empty()) return absl::OkStatus();
      SP_RETURN_IF_ERROR(options_.on_wait(what));
      if (admin_.Now() < deadline) continue;
      return remedy::Advise(absl::DeadlineExceededError("timed out waiting for " + what),
                            "see '{command}'", {"storpoolctl explain"});
    }
  }

  absl::Status Look() {
    SP_ASSIGN_OR_RETURN(status_, admin_.Ask(StatusRequest()));
    SP_ASSIGN_OR_RETURN(hosts_, admin_.Ask(HostListRequest()));
    return absl::OkStatus();
  }

  // A node does not report while one of its disks lacks its key or journal.
  absl::Status CheckNoDiskStaysClosed() const {
    if (admin_.Now() - began_ < kNodeWait) return absl::OkStatus();
    SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_.Ask(DiskListRequest()));
    std::set<std::string> closed;
    for (const DiskInfo& info : list.disks()) {
      if (HasObject(info.disk().state_cause(), kinds::kJournal))
        closed.insert(absl::StrCat("disk ", info.disk().id()));
    }
    for (const Finding& finding : status_.findings()) {
      const bool is_closed = finding.kind() == "disk-locked" || closed.contains(finding.subject());
      if (!is_closed || IsLost(finding.host())) continue;
      remedy::Remedies remedies = finding.remedies();
      std::string text = "metadata waits for a disk that may have newer state: " + finding.text();
      for (const remedy::Remedy& one : remedies)
        absl::StrAppend(&text, "\n  - ", remedy::Format(one, "      "));
      for (remedy::Remedy& one : remedies) one.clear_commands();  // The message has them.
      return remedy::WithRemedies(absl::FailedPreconditionError(text + "\nDo one of these"),
                                  remedies);
    }
    return absl::OkStatus();
  }

  // Its client has found the restored metadata, so its node would have by now.
  absl::Status CheckNodeStarts(const HostInfo& host) {
    SP_ASSIGN_OR_RETURN(const ServiceListAnswer list, admin_.Ask(ServiceListRequest()));
    for (const Service& node : list.services()) {
      if (node.kind() != "server" || node.host() != host.host().name()) continue;
      if (node.up() || host.status() == HostInfo::DOWN) absent_since_.erase(node.id());
      const auto since = absent_since_.try_emplace(node.id(), admin_.Now()).first->second;
      if (admin_.Now() - since < kNodeWait) continue;
      const absl::Status refusal =
          remedy::Advise(absl::FailedPreconditionError(absl::StrCat(
                             "metadata waits for node ", node.id(),
                             ", which does not run, although its host ", node.host(), " does")),
                         remedy::AtNode(node.id(), remedy::Do::START, "start it"));
      return remedy::Advise(
          refusal, "if its drives are dead, '{command}' does without the writes that only they had",
          {{"storpoolctl service node $0 forget", node.id()}});
    }
    return absl::OkStatus();
  }

  Awaited EndRestore() {
    SP_RETURN_IF_ERROR(Look());
    if (!IsRestoring(status_)) return "";
    SP_RETURN_IF_ERROR(CheckNoDiskStaysClosed());
    std::vector<std::string> absent;
    for (const HostInfo& info : hosts_.hosts()) {
      if (!IsLost(info.host().name())) {
        if (info.nodes().empty() || info.status() == HostInfo::UP) continue;
        SP_RETURN_IF_ERROR(CheckNodeStarts(info));
        absent.push_back(info.host().name());
        continue;
      }
      for (const uint32_t node : info.nodes()) {
        ServiceForgetRequest request;
        request.set_node(node);
        // It is refused while a newer state is taken from the disks, or if the node is back.
        if (!forgotten_.contains(node) && admin_.Ask(request).ok()) forgotten_.insert(node);
      }
    }
    return absent.empty() ? "the nodes to report their disks" : "the disks of " + NameSome(absent);
  }

  Awaited LookAtChains() {
    SP_RETURN_IF_ERROR(Look());
    SP_ASSIGN_OR_RETURN(disks_, admin_.Ask(DiskListRequest()));
    const auto is_silent = [this](const DiskInfo& disk) {
      return disk.disk().state() == Disk::UP &&
             std::ranges::any_of(hosts_.hosts(), [&](const HostInfo& info) {
               return info.host().name() == disk.host() && info.status() == HostInfo::DOWN;
             });
    };
    if (std::ranges::any_of(disks_.disks(), is_silent)) return "the lost disks to be marked down";
    const uint32_t settled = status_.chains_open() + status_.chains_down();
    if (settled < status_.chains()) {
      down_since_.reset();
      return absl::StrCat(status_.chains() - settled, " chains to open");
    }
    if (status_.chains_down() == 0) return "";
    if (!down_since_) down_since_ = admin_.Now();
    return admin_.Now() - *down_since_ >= kDownForGood ? "" : "chains that are down";
  }

  absl::Status CheckSurvivorsAreUsed(const RecoverAnswer& plan) const {
    for (const DiskInfo& info : disks_.disks()) {
      const uint32_t id = info.disk().id();
      if (IsLost(info.host()) || info.disk().state() == Disk::UP ||
          std::ranges::count(plan.omitted_disks(), id) == 0) {
        continue;
      }
      return remedy::Advise(absl::FailedPreconditionError(
                                absl::StrCat("volumes stay down, because disk ", id, " of ",
                                             info.host(), " is out and may have their data")),
                            "bring it back or give it up as '{command}' shows, and {}",
                            {"storpoolctl explain", remedy::Do::REPEAT});
    }
    return absl::OkStatus();
  }

  absl::Status Recover() {
    SP_ASSIGN_OR_RETURN(const RecoverAnswer plan, admin_.Ask(RecoverStatusRequest()));
    if (plan.volumes().empty()) return absl::OkStatus();
    result_.still_down = CheckSurvivorsAreUsed(plan);
    if (!result_.still_down.ok()) return absl::OkStatus();
    const std::string loss = DescribeLoss(plan);
    if (!loss.empty() && !options_.accepts_loss(loss)) {
      result_.still_down = remedy::Advise(
          absl::FailedPreconditionError("volumes stay down, because only the lost hosts have some "
                                        "of their data; without those, " +
                                        loss),
          remedy::Option("join new hosts with the lost hosts' drives, or {} to give that data up",
                         {"force"}));
      return absl::OkStatus();
    }
    options_.on_step("Forget the lost disks, and continue from the surviving copies" +
                     (loss.empty() ? "" : ": " + loss));
    for (const DiskInfo& info : disks_.disks()) {
      if (!IsLost(info.host()) || info.disk().state() == Disk::UP) continue;
      DiskForgetRequest forget;
      forget.set_disk(info.disk().id());
      forget.set_force(true);
      SP_RETURN_IF_ERROR(admin_.Ask(forget).status());
    }
    RecoverRequest recover;
    recover.set_force(true);
    SP_RETURN_IF_ERROR(admin_.Ask(recover).status());
    result_.given_up = loss;
    down_since_.reset();
    SP_RETURN_IF_ERROR(Await([this] { return LookAtChains(); }));
    if (status_.chains_down() == 0) return absl::OkStatus();
    result_.still_down = remedy::Advise(absl::FailedPreconditionError("some chains are still down"),
                                        "see '{command}'", {"storpoolctl explain"});
    return absl::OkStatus();
  }

  void Add(const remedy::Remedy& step) { result_.next_steps.push_back(step); }

  // Each of these weakens a guarantee or takes a volume from a guest, so the operator decides.
  absl::Status AddStepsForService() {
    SP_ASSIGN_OR_RETURN(const TemplateListAnswer templates, admin_.Ask(TemplateListRequest()));
    const bool writes_wait =
        std::ranges::count(status_.findings(), "writes-wait", &Finding::kind) > 0;
    for (const TemplateInfo& info : templates.templates()) {
      if (!writes_wait || info.template_().min_copies() < 2) continue;
      Add(remedy::Make(absl::StrCat("writes wait for ", info.template_().min_copies(),
                                    " copies; to allow them before new hosts have joined"),
                       {{"storpoolctl template $0 update minCopies 1", info.template_().name()}}));
    }
    SP_ASSIGN_OR_RETURN(const AttachListAnswer attached, admin_.Ask(AttachListRequest()));
    std::set<uint32_t> clients;
    for (const HostInfo& info : hosts_.hosts()) {
      if (IsLost(info.host().name()) && info.status() == HostInfo::DOWN)
        clients.insert(info.clients().begin(), info.clients().end());
    }
    const auto is_stranded = [&](const auto& one) { return clients.contains(one.client()); };
    if (std::ranges::any_of(attached.attachments(), is_stranded)) {
      Add(remedy::Make(
          "to use a volume that is attached to a lost host elsewhere",
          {"storpoolctl attach list", "storpoolctl detach volume VOLUME all force yes"}));
    }
    for (const Finding& finding : status_.findings()) {
      if (finding.kind() != "security-unverified" && finding.kind() != "expiry-held") continue;
      Add(remedy::Make("check the tokens and the snapshots' expiry dates, and confirm them",
                       {"storpoolctl token list", "storpoolctl snapshot list",
                        "storpoolctl metadata confirmRollback"}));
      break;
    }
    return absl::OkStatus();
  }

  void AddStepsForHosts() {
    for (const HostInfo& info : hosts_.hosts()) {
      const std::string& name = info.host().name();
      if (!IsLost(name) || info.status() != HostInfo::DOWN || info.host().state() == Host::REMOVED)
        continue;
      const std::string text = "replace " + name + ", with the token of '{command}'";
      if (info.host().witness()) {
        Add(remedy::Make(text, {"storpoolctl cluster token",
                                {"storpoolctl cluster join TOKEN witness replace $0", name}}));
      } else {
        Add(remedy::Make(text, {"storpoolctl cluster token",
                                {"storpoolctl cluster join TOKEN replace $0 disks PATH", name}}));
      }
    }
  }

  rpc::AdminClient& admin_;
  const ResumptionOptions& options_;
  const rpc::Deadline began_ = admin_.Now();
  StatusAnswer status_;
  HostListAnswer hosts_;
  DiskListAnswer disks_;
  std::set<uint32_t> forgotten_;  // nodes
  std::map<uint32_t, rpc::Deadline> absent_since_;  // by node
  std::optional<rpc::Deadline> down_since_;
  Resumed result_;
};

}  // namespace

absl::StatusOr<Resumed> ResumeWithout(rpc::AdminClient& admin, const ResumptionOptions& options) {
  return Resumption(admin, options).Run();
}

bool IsRestoring(const StatusAnswer& status) {
  return std::ranges::count(status.findings(), "restoring", &Finding::kind) > 0;
}

std::string NameSome(std::vector<std::string> names) {
  if (const size_t all = names.size(); all > kNamesMax) {
    names.resize(kNamesMax);
    names.push_back(absl::StrCat("and ", all - kNamesMax, " more"));
  }
  return absl::StrJoin(names, ", ");
}

}  // namespace storpool::host
