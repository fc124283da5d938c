#include "tests/bench/rows.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "lib/base/check.h"

namespace storpool::bench {
namespace {

std::vector<Group> SecurityGroups() {
  const Setup leases{.has_leases = true};
  return {
      {"tls",
       {"TLS", {.has_leases = true, .has_tls = true}},
       {"unencrypted", leases},
       {{"read-4k-qd32", 0.7},
        {"read-1m-qd8", 0.7},
        {"write-4k-qd32", 0.7},
        {"write-1m-qd8", 0.7}}},
      {"restricted",
       {"restricted host", {.has_leases = true, .is_restricted = true}},
       {"full member", leases},
       {{"read-4k-qd32", 0.97}, {"write-4k-qd32", 0.97}}},
      {"at-rest",
       {"encrypted disks", {.has_leases = true, .encrypts_disks = true}},
       {"unencrypted", leases},
       {{"read-4k-qd32", 0.85}, {"write-4k-qd32", 0.85}, {"read-1m-qd8"}, {"write-1m-qd8"}}},
  };
}

std::vector<Group> AllGroups() {
  using enum Route;
  using enum Setup::Data;
  const Setup usual, leases{.has_leases = true}, scattered{.data = kScattered, .has_leases = true};
  const Side client{"in-process client", usual};
  const Side vhost{"vhost-user-blk", usual, kVhost};
  const std::vector<Row> small = {{"read-4k-qd32"}, {"write-4k-qd32"}};
  const std::vector<Row> front_end = {{"read-4k-qd1"}, {"read-4k-qd32"}, {"write-4k-qd32"}};
  std::vector<Group> all = {
      {"guest", vhost, {"baseline", usual, kBaseline}, small},
      {"client",
       {"in-process client", leases},
       {"baseline", leases, kBaseline},
       {{"read-4k-qd1", 0.95},
        {"read-4k-qd32", 0.8},
        {"read-1m-qd8"},
        {"write-4k-qd1", 0.95},
        {"write-4k-qd32", 0.9},
        {"write-1m-qd8"}}},
      {"vhost", vhost, client, {{"read-4k-qd1"}, {"read-4k-qd32", 0.75}, {"write-4k-qd32"}}},
      {"nbd", {"NBD", usual, kNbd}, client, front_end},
      {"iscsi", {"iSCSI", usual, kIscsi}, client, front_end},
      {"library", {"C++ API", usual, kLibrary}, client, small},
      {"confirmed", {"confirmed reads", usual}, {"read leases", leases}, {{"read-4k-qd32", 0.8}}},
      {"mixed",
       {"beside large reads", usual, kNbd, /*has_neighbor=*/true},
       {"alone", usual, kNbd},
       {{"read-4k-qd1", 6}},
       Metric::kMeanLatency},
      {"reactors",
       {"four reactors", {.has_leases = true, .reactors = 4}},
       {"one reactor", {.has_leases = true, .reactors = 1}},
       {{"read-4k-qd128", 3.2}, {"write-4k-qd128", 2.8}},
       Metric::kPerBusiestThread},
      {"full",
       {"70% full", {.data = kAged}},
       {"fresh", usual},
       {{"write-4k-qd32", 0.8}, {"write-1m-qd8", 0.7}}},
      {"index",
       {"index beyond cache", scattered},
       {.name = "index cached", .setup = scattered, .data_divisor = 16},
       small},
      {"durable",
       client,
       {"baseline", usual, kBaseline},
       {{"write-4k-qd32"}},
       Metric::kP99Latency,
       Place::kExt4},
      {"against",
       {"this build", usual},
       {"other build", {.is_other_build = true}},
       {{"read-4k-qd1"},
        {"read-4k-qd32"},
        {"read-1m-qd8"},
        {"write-4k-qd1"},
        {"write-4k-qd32"},
        {"write-1m-qd8"}}},
  };
  std::ranges::copy(SecurityGroups(), std::back_inserter(all));
  return all;
}

// `name` is GROUP or GROUP/WORKLOAD.
absl::Status Select(const std::string& name, std::vector<Group>& selected) {
  const std::pair<std::string, std::string> parts = absl::StrSplit(name, absl::MaxSplits('/', 1));
  const std::vector<Group> all = AllGroups();
  const auto group = std::ranges::find(all, parts.first, &Group::name);
  if (group == all.end()) {
    return absl::InvalidArgumentError(absl::StrCat("there is no row '", name, "'; see --help"));
  }
  if (selected.empty() || selected.back().name != group->name) {
    selected.emplace_back(*group).rows.clear();
  }
  std::vector<Row>& rows = selected.back().rows;
  if (parts.second.empty()) {
    rows.insert(rows.end(), group->rows.begin(), group->rows.end());
  } else {
    const auto known = std::ranges::find(group->rows, parts.second, &Row::workload);
    rows.push_back(known == group->rows.end() ? Row{parts.second} : *known);
  }
  return absl::OkStatus();
}

absl::Status CheckGroup(const Group& group, const RowOptions& options) {
  if (group.reference.setup.is_other_build && options.other_programs.empty()) {
    return absl::InvalidArgumentError("the rows of 'against' need --against=DIRECTORY");
  }
  const uint32_t run_bytes = group.measured.setup.data == Setup::Data::kScattered ? 4096 : 1 << 20;
  for (const Row& row : group.rows) {
    const absl::StatusOr<Case> what = CaseOf(row, group.place);
    if (!what.ok() || run_bytes % what->block_bytes != 0 || what->depth > 128 ||
        2 * uint64_t{what->depth} * what->block_bytes > options.bench.volume_bytes) {
      return absl::InvalidArgumentError(
          absl::StrCat("'", row.workload, "' is not a workload for ", group.name,
                       ": use read|write-SIZE-qdDEPTH, with a size that divides ", run_bytes >> 10,
                       "k, a depth up to 128, and at most half of --volume-mib in flight"));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<Case> CaseOf(const Row& row, Place place) {
  return ParseCase(row.workload + (place == Place::kTmpfs ? "-r3-tmpfs" : "-r3-ext4"));
}

bool MeetsTarget(const Row& row, Metric metric, double ratio) {
  const bool is_latency = metric == Metric::kMeanLatency || metric == Metric::kP99Latency;
  return row.target == 0 || (is_latency ? ratio <= row.target : ratio >= row.target);
}

std::string RowUsage() {
  std::string usage =
      "usage: cluster_bench [--row=GROUP[/WORKLOAD]]... [--seconds=1] [--rounds=3] [--json]\n"
      "           [--volume-mib=256] [--on-disk] [--dir=DIR] [--programs=DIR] [--against=DIR]\n"
      "       cluster_bench --case=NAME... [OPTION]...\n"
      "A workload is written as read-4k-qd32. See tests/bench/README.md. The groups are:\n";
  for (const Group& group : AllGroups()) {
    absl::StrAppendFormat(&usage, "  %-10s %s : %s\n", group.name, group.measured.name,
                          group.reference.name);
  }
  return usage;
}

absl::StatusOr<RowOptions> ParseRowOptions(const std::vector<std::string>& arguments) {
  RowOptions options;
  bool is_on_disk = false;
  std::vector<std::string> shared = {"--seconds=1", "--rounds=3", "--volume-mib=256"};
  for (const std::string& argument : arguments) {
    const std::pair<std::string, std::string> parts =
        absl::StrSplit(argument, absl::MaxSplits('=', 1));
    const auto& [name, value] = parts;
    if (name == "--row") {
      SP_RETURN_IF_ERROR(Select(value, options.groups));
    } else if (name == "--against" && !value.empty()) {
      options.other_programs = value;
    } else if (argument == "--on-disk") {
      is_on_disk = true;
    } else if (name == "--disk-mib" || name == "--floor" || name == "--confirm-reads") {
      return absl::InvalidArgumentError(absl::StrCat(name, " needs --case"));
    } else if (ParseOptions({argument}).ok()) {
      shared.push_back(argument);
    } else {
      return absl::InvalidArgumentError(
          absl::StrCat("option '", argument, "' is unknown or wrong; see --help"));
    }
  }
  options.bench = *ParseOptions(shared);
  if (options.groups.empty()) {
    options.groups = AllGroups();
    std::erase_if(options.groups, [&](const Group& group) {
      return group.reference.setup.is_other_build == options.other_programs.empty();
    });
  }
  for (Group& group : options.groups) {
    if (is_on_disk) group.place = Place::kExt4;
    SP_RETURN_IF_ERROR(CheckGroup(group, options));
  }
  return options;
}

}  // namespace storpool::bench
