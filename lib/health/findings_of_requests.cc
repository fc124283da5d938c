// Findings from a symptom: requests that are slow or do not complete, whatever the cause.

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/size.h"
#include "lib/health/findings.h"
#include "lib/health/hosts.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/model/client_ids.h"

namespace storpool::health {
namespace {

// Longer than any failover takes.
constexpr uint64_t kRequestStalledMs = 10'000;

// "disk 101 on node 1"
std::string DiskAndNode(const metadata::State& state, uint32_t disk) {
  const metadata::DiskRecord* record = state.FindDisk(disk);
  return Subject("disk", disk) +
         (record == nullptr ? "" : " on " + Subject("node", record->disk().node()));
}

std::vector<ChainMember> MirrorsOf(const metadata::State& state, const OpenRequest& request) {
  const metadata::ChainRecord* chain = state.FindChain(request.chain());
  if (chain == nullptr) return {};
  return metadata::ServingMembers(chain->config().named());
}

std::string DescribeWait(const metadata::State& state, const OpenRequest& request) {
  const auto describe = [&](std::string* out, const ChainMember& mirror) {
    out->append(DiskAndNode(state, mirror.disk()));
  };
  std::string chain = absl::StrCat("chain ", ToString(ChainId::FromRaw(request.chain())), " (",
                                   absl::StrJoin(MirrorsOf(state, request), ", ", describe), ")");
  switch (request.waits_for()) {
    case OpenRequest::RESPONSE:
      return "a response from " + (request.write() ? chain : DiskAndNode(state, request.disk()));
    case OpenRequest::CONNECTION:
      return "a connection to " + DiskAndNode(state, request.disk());
    case OpenRequest::FAILOVER:
      return chain + " to reopen with new members";
    case OpenRequest::COPIES:
      return chain + " to have minCopies mirrors";
    case OpenRequest::MAP:
      return "metadata to send the location of its data";
    case OpenRequest::SNAPSHOT:
      return "a snapshot to complete";
    default:
      return chain;
  }
}

// Whether a finding is about the network, or about a failed member of the request's chain.
bool MayExplain(const Finding& cause, const metadata::State& state, const OpenRequest& request) {
  if (cause.kind() == "link-bad") return true;
  const metadata::ChainRecord* chain = state.FindChain(request.chain());
  if (chain == nullptr || cause.severity() < Finding::DEGRADED) return false;
  return std::ranges::any_of(chain->config().named().members(), [&](const ChainMember& member) {
    const metadata::DiskRecord* disk = state.FindDisk(member.disk());
    return disk != nullptr && (cause.subject() == Subject("disk", member.disk()) ||
                               cause.subject() == Subject("node", disk->disk().node()));
  });
}

void AddRemedies(const metadata::State& state, const std::string& client,
                 const OpenRequest& request, const Findings& causes, FindingDraft draft) {
  for (const Finding& cause : causes.all()) {
    if (!cause.remedies().empty() && MayExplain(cause, state, request))
      draft.Remedy(cause.remedies(0));
  }
  // A restricted host cannot ask the cluster.
  draft.Remedy("look for an overloaded disk, a recent failure or a network fault",
               {remedy::Step("storpoolctl disk list performance").At(""),
                remedy::Step("storpoolctl alarm list").At(""), "storpoolctl doctor"},
               client);
}

void AddSlowRequests(const metadata::State& state, const std::string& client,
                     const metadata::SlowRequests& slow, const Findings& causes,
                     Findings& findings) {
  const OpenRequest& request = slow.last.oldest;
  const auto seconds = static_cast<uint64_t>((slow.last.at - slow.since).millis() / 1000);
  FindingDraft draft =
      findings.Add(Finding::WARNING, "requests-slow", client,
                   absl::StrCat("I/O is slow at ", client, ": for ", FormatSeconds(seconds),
                                ", requests have taken more than a second"));
  draft.Because("the last of them waited for " + DescribeWait(state, request))
      .Until("no request has been that slow for 3 s");
  AddRemedies(state, client, request, causes, draft);
}

void AddRecurringWaits(const metadata::State& state, const std::string& client,
                       const metadata::Stalls::Waits& waits, const Findings& causes,
                       Findings& findings) {
  constexpr size_t kCausesShown = 5;
  std::vector<std::string> parts;
  for (const metadata::Part part : waits.causes) {
    if (parts.size() < kCausesShown) parts.push_back(NameOfPart(part));
  }
  FindingDraft draft =
      findings.Add(Finding::WARNING, "requests-wait", client,
                   absl::StrCat("I/O keeps waiting at ", client, ": ", HowOften(waits),
                                parts.empty() ? "" : "; delayed by ", absl::StrJoin(parts, "; ")));
  draft
      .Because(waits.request.waits_for() == OpenRequest::WAIT_UNSPECIFIED
                   ? "no single host, disk or link explains these waits"
                   : "the last of them waited for " + DescribeWait(state, waits.request))
      .Until("requests have waited over a second fewer than three times in the last minute");
  AddRemedies(state, client, waits.request, causes, draft);
}

void AddStalledRequest(const metadata::State& state, const std::string& client,
                       const OpenRequest& request, uint64_t age_ms, const Findings& causes,
                       Findings& findings) {
  const Volume* volume = state.FindVolume(request.volume());
  FindingDraft draft = findings.Add(
      Finding::CRITICAL, "requests-stalled", client,
      absl::StrCat("I/O is stalled at ", client, request.write() ? ": a write to " : ": a read of ",
                   volume == nullptr ? "a deleted volume" : metadata::Called(*volume),
                   " has waited for ", FormatSeconds(age_ms / 1000)));
  draft.Because("it waits for " + DescribeWait(state, request))
      .Until("the client has no request older than " + FormatSeconds(kRequestStalledMs / 1000));
  AddRemedies(state, client, request, causes, draft);
}

void AddSilentClient(const std::string& client, uint64_t silent_ms, Findings& findings) {
  findings
      .Add(Finding::DEGRADED, "client-silent", client,
           absl::StrCat(client, " has sent no heartbeat for ", FormatSeconds(silent_ms / 1000),
                        ": its I/O may be stalled"))
      .Because("the process hangs, or its host is off or unreachable")
      .Until("it sends heartbeats again, or has no volumes attached")
      .Remedy("check its host and network; if the process hangs, restart it",
              {{Do::RESTART, {remedy::kClient}}}, client);
}

// A stall is no such case: it has its own finding, which ends with it.
bool KeepsBeingSlow(const metadata::SlowRequests& slow, Instant now) {
  return now - slow.last.at <= metadata::SlowRequests::kGapMax &&
         slow.last.oldest.age_ms() < kRequestStalledMs &&
         std::cmp_greater_equal((slow.last.at - slow.since).millis(), kRequestStalledMs);
}

bool HasAttachments(const metadata::State& state, uint32_t client) {
  const auto first = state.attachments_by_client().lower_bound({client, 0});
  return first != state.attachments_by_client().end() && first->first == client;
}

}  // namespace

// A request counts as open until its client reports otherwise, so the finding is never late.
Findings OfRequests(const metadata::Leader& leader, const Findings& causes, Instant now) {
  Findings findings = OfDelays(leader, now);
  const auto& other_waits = leader.live().stalls().other_waits();
  for (const auto& [id, client] : leader.state().clients()) {
    if (!leader.live().client(client.id()).up || !HasAttachments(leader.state(), client.id()))
      continue;
    const metadata::RequestReport report = leader.live().requests(client.id());
    const auto silent_ms = static_cast<uint64_t>((now - report.at).millis());
    const uint64_t age_ms = report.oldest.age_ms() + silent_ms;
    if (silent_ms >= kRequestStalledMs) {
      if (model::IsLeasedClientId(id)) continue;  // Its lease ends without an operator.
      if (IsClientCutOff(leader, client.id(), now)) continue;  // OfClients says so.
      AddSilentClient(Subject("client", id), silent_ms, findings);
    } else if (age_ms >= kRequestStalledMs) {
      AddStalledRequest(leader.state(), Subject("client", id), report.oldest, age_ms, causes,
                        findings);
    } else if (const auto slow = leader.live().slow_requests(client.id());
               KeepsBeingSlow(slow, now)) {
      AddSlowRequests(leader.state(), Subject("client", id), slow, causes, findings);
    } else if (const auto waits = other_waits.find(client.id()); waits != other_waits.end()) {
      AddRecurringWaits(leader.state(), Subject("client", id), waits->second, causes, findings);
    }
  }
  return findings;
}

}  // namespace storpool::health
