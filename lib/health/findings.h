// What is not as it should be in a cluster, each with its cause, what ends it, and what to do: the
// one source of `status`, `explain`, the page and the metrics of health.
//
// Always holds: each kind has a section in docs/operations/troubleshooting.md. What is DEGRADED or
// worse is a reason of `status`, so a kind is never made worse: scripts wait for health.
#pragma once

#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "lib/health/chain_health.h"
#include "lib/metadata/leader/leader.h"
#include "lib/remedy/remedy.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::health {

using remedy::Do;
using remedy::Steps;

struct HostsView;
class WhatIf;

// Adds to one finding.
class FindingDraft {
 public:
  explicit FindingDraft(Finding& finding) : finding_(finding) {}

  FindingDraft& Because(std::string cause);
  FindingDraft& Until(std::string ends);
  FindingDraft& Since(int64_t seconds);
  // As remedy::Make.
  FindingDraft& Remedy(std::string text, const Steps& steps = {}, const std::string& machine = "") {
    return Remedy(remedy::Make(std::move(text), steps, machine));
  }
  FindingDraft& Remedy(const Finding::Remedy& remedy);
  // By a further disk of this node, in these groups.
  FindingDraft& RemedyByDisk(const metadata::State& state, uint32_t node,
                             const std::vector<std::string>& groups);
  // By lifting backgroundLimit, if there is one.
  FindingDraft& RemedyByLimit(const metadata::State& state);

 private:
  Finding& finding_;
};

class Findings {
 public:
  FindingDraft Add(Finding::Severity severity, std::string kind, std::string subject,
                   std::string text);
  void Append(Finding finding) { all_.push_back(std::move(finding)); }
  void Append(const Findings& more) { all_.insert(all_.end(), more.all_.begin(), more.all_.end()); }
  const std::deque<Finding>& all() const { return all_; }

 private:
  std::deque<Finding> all_;
};

// Ends the advice to start a node that may not have run since metadata was restored; else empty.
const char* OldMetadataCaution(const metadata::Leader& leader, uint32_t node);

// "node 3".
std::string Subject(const char* what, uint64_t id);
// Whether and when other disks take the chains of a disk that is out.
std::string WhenRebuilt(const metadata::Leader& leader, uint32_t disk, Instant now);

// "disk 301 of host host3": those that are to keep a copy of the chain, but are not up.
std::set<std::string> AwaitedDisks(const metadata::State& state,
                                   const metadata::ChainRecord& chain);

// Those below also count into `answer` what they look at.

// findings_of_services.cc
Findings OfNodes(const HostsView& view, Instant now, StatusAnswer& answer);
Findings OfClients(const HostsView& view, const std::map<std::string, HostInfo>& hosts,
                   StatusAnswer& answer);
Findings OfLinks(const HostsView& view);
Findings OfDuplicates(const metadata::Leader& leader);
Findings OfStarvation(const metadata::Leader& leader);
Findings OfMaintenance(const metadata::Leader& leader, Instant now);
Findings OfMetadata(const MetadataStatusAnswer& metadata);
Findings OfRestoration(const metadata::Leader& leader);

// findings_of_metadata.cc; part of OfMetadata
Findings OfMetadataLog(const MetadataStatusAnswer& status);

// findings_of_histories.cc. `address` and `folder` are the leader's own.
Findings OfHistories(const metadata::Leader& leader, const std::string& address,
                     const std::string& folder);

// findings_of_rollback.cc
Findings OfRollback(const metadata::Leader& leader);

// findings_of_copies.cc
Findings OfMetadataCopies(const metadata::Leader& leader);

// findings_of_disks.cc
Findings OfDisks(const metadata::Leader& leader, Instant now, StatusAnswer& answer);

// findings_of_keys.cc
Findings OfDiskKeys(const metadata::Leader& leader);

// findings_of_capacity.cc
Findings OfCapacity(const metadata::Leader& leader, StatusAnswer& answer);

// findings_of_chains.cc. `causes`: those of nodes, disks and links, whose remedies are theirs, too.
struct ChainFindings {
  Findings dangers;  // what stands still, or would be lost with one disk more
  Findings others;
  std::string effect;  // on volumes, "6 volumes have fewer copies"; empty if there is none
};
ChainFindings OfChains(const WhatIf& what_if, const Findings& causes, Instant now,
                       StatusAnswer& answer);

// findings_of_requests.cc. `causes`: as for OfChains.
Findings OfRequests(const metadata::Leader& leader, const Findings& causes, Instant now);

// findings_of_delays.cc; part of OfRequests
Findings OfDelays(const metadata::Leader& leader, Instant now);
// "node 3", "nodes 1 and 2".
std::string NameOfPart(metadata::Part part);
std::string HowOften(const metadata::Stalls::Tally& tally);

// findings_of_fault_sets.cc
Findings OfFaultSets(const WhatIf& what_if);

// findings_of_risks.cc. It leaves out the tables of which `known` says the same.
Findings OfRisks(const WhatIf& what_if, const Findings& known);
// Whether the loss of a host or site would stop writes to some of them, and cost none its data.
bool RisksOnlyWrites(const WhatIf& what_if, const std::vector<uint32_t>& tables);

// findings_of_tables.cc
Findings OfTables(const metadata::Leader& leader);

// findings_of_guests.cc
Findings OfGuestCertificates(const metadata::Leader& leader);

// findings_of_projects.cc
Findings OfProjects(const metadata::Leader& leader);

// findings_of_recovery.cc
Findings OfKeptCopies(const metadata::Leader& leader);
Findings OfLostRanges(const metadata::Leader& leader);

// findings_of_resyncs.cc
Findings OfStalledResyncs(const metadata::Leader& leader, Instant now);
// Why a disk may not serve yet even if it is in sync; empty if it may.
std::string WhyNotReadmitted(const metadata::Leader& leader, uint32_t disk, Instant now);

// findings_of_work.cc
Findings OfMoves(const metadata::Leader& leader);
Findings OfFills(const metadata::Leader& leader, Instant now);

}  // namespace storpool::health
