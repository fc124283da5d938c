#include "lib/kubernetes/roster.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"

namespace storpool::kubernetes {
namespace {

constexpr char kFounderKey[] = "founder";

std::string ReportKey(const std::string& node) { return "node." + node; }

}  // namespace

Roster::Roster(std::map<std::string, std::string> data, std::set<std::string> nodes)
    : data_(std::move(data)), nodes_(std::move(nodes)) {}

std::string Roster::Get(const std::string& key) const {
  const auto found = data_.find(key);
  return found == data_.end() ? "" : found->second;
}

void Roster::Report(const std::string& node, const std::string& report) {
  data_.erase(ReportKey(node));
  if (!report.empty()) data_[ReportKey(node)] = report;
}

std::string Roster::Chosen() const {
  std::map<std::string, size_t> members;
  for (const std::string& node : nodes_) ++members[Get(ReportKey(node))];
  const size_t silent = members[""];
  members.erase("");
  members.erase(kBlank);
  if (members.contains(Get(kUuidKey))) return Get(kUuidKey);
  if (members.empty()) return "";
  // The nodes that have not reported could all belong to the runner-up.
  const auto count = [](const auto& entry) { return entry.second; };
  const auto largest = members.extract(std::ranges::max_element(members, {}, count));
  const size_t second = members.empty() ? 0 : std::ranges::max_element(members, {}, count)->second;
  return largest.mapped() >= second + silent ? largest.key() : "";
}

absl::Status Roster::CheckIsChosen(const std::string& uuid) const {
  const std::string chosen = Chosen();
  if (chosen.empty() || chosen == uuid) return absl::OkStatus();
  return absl::AlreadyExistsError(absl::StrCat("this node belongs to another cluster, ", uuid,
                                               ", than the other storage nodes, ", chosen));
}

std::string Roster::JoinToken() const { return Chosen() == Get(kUuidKey) ? Get(kJoinKey) : ""; }

absl::Status Roster::ClaimFounding(const std::string& node, bool has_drives) {
  std::vector<std::string> silent, members;
  for (const std::string& other : nodes_) {
    const std::string report = Get(ReportKey(other));
    if (report != kBlank) (report.empty() ? silent : members).push_back(other);
  }
  if (!Chosen().empty()) {
    return absl::UnavailableError(absl::StrCat("waiting for a join token from the cluster on ",
                                               absl::StrJoin(members, ", "),
                                               "; if this lasts, see the logs of their pods"));
  }
  if (!silent.empty()) {
    return absl::UnavailableError(absl::StrCat(
        "waiting for the pods on ", absl::StrJoin(silent, ", "),
        " to pass their checks; if this lasts, see their status, and the names in cluster.nodes"));
  }
  const std::string founder = Get(kFounderKey);
  if (!Get(kUuidKey).empty() || (!founder.empty() && !nodes_.contains(founder))) {
    return absl::FailedPreconditionError(absl::StrCat(
        "this installation had a cluster, but none of its nodes has it now; correct cluster.nodes ",
        "and directory or, for a new and empty cluster, delete the Secret ", kRosterSecret));
  }
  if (founder.empty() ? !has_drives : founder != node) {
    return absl::UnavailableError(absl::StrCat("waiting for ",
                                               founder.empty() ? "a node with drives" : founder,
                                               " to create the cluster"));
  }
  data_[kFounderKey] = node;
  return absl::OkStatus();
}

}  // namespace storpool::kubernetes
