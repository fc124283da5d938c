#include "lib/backup/repository/markers.h"

#include <algorithm>
#include <iterator>
#include <optional>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"

namespace storpool::backup {
namespace {

constexpr char kClaims[] = "writer/", kHolds[] = "hold/", kSendMarks[] = "send/",
               kReports[] = "damaged-";

}  // namespace

std::string ClaimName(const std::string& cluster, uint64_t number) {
  return absl::StrCat(kClaims, cluster, "/", number);
}

absl::StatusOr<std::set<uint64_t>> ListClaims(ObjectStore& store, const std::string& cluster) {
  const std::string prefix = absl::StrCat(kClaims, cluster, "/");
  std::set<uint64_t> numbers;
  SP_RETURN_IF_ERROR(store.List(prefix, [&](const std::string& name, uint64_t) {
    uint64_t number = 0;
    if (absl::SimpleAtoi(name.substr(prefix.size()), &number)) numbers.insert(number);
  }));
  return numbers;
}

std::string HoldName(const Hold& hold) {
  return absl::StrCat(ObjectName(kHolds, hold.series, hold.number),
                      hold.is_origin ? "-origin-" : "-read-", hold.cluster);
}

absl::StatusOr<Holds> ListHolds(ObjectStore& store, const std::string& series) {
  Holds holds;
  const auto add = [&](const std::string& name, uint64_t) {
    const std::optional<ParsedName> parsed = ParseName(name);
    for (const bool is_origin : {false, true}) {
      if (!parsed.has_value()) return;
      Hold hold = {parsed->series, parsed->run.number, is_origin, ""};
      const std::string prefix = HoldName(hold);
      if (name.starts_with(prefix)) hold.cluster = name.substr(prefix.size());
      if (IsSeries(MetadataSeriesOf(hold.cluster))) holds.insert(hold);
    }
  };
  SP_RETURN_IF_ERROR(store.List(series.empty() ? kHolds : kHolds + series + "/", add));
  return holds;
}

const Hold* FindHold(const Holds& holds, const std::string& series, uint64_t number) {
  const auto it = holds.lower_bound({series, number, false, ""});
  return it != holds.end() && it->series == series && it->number == number ? &*it : nullptr;
}

std::string SendMarkName(const SendMark& mark) {
  std::string origin = IsSeries(mark.origin) ? "-" + mark.origin : "";
  std::ranges::replace(origin, '/', '-');
  return absl::StrCat(ObjectName(kSendMarks, mark.series, mark.order),
                      mark.is_running ? "-running" : "-stopped", origin);
}

absl::StatusOr<SendMarks> ListSendMarks(ObjectStore& store) {
  SendMarks marks;
  SP_RETURN_IF_ERROR(store.List(kSendMarks, [&](const std::string& name, uint64_t) {
    const std::optional<ParsedName> parsed = ParseName(name);
    if (!parsed.has_value()) return;
    for (const bool is_running : {false, true}) {
      SendMark mark = {parsed->series, parsed->run.number, is_running};
      const std::string prefix = SendMarkName(mark) + "-";
      if (name.starts_with(prefix)) mark.origin = name.substr(prefix.size());
      if (const size_t last = mark.origin.rfind('-'); last != std::string::npos) {
        mark.origin[last] = '/';
      }
      if (name == SendMarkName(mark)) marks.insert(mark);
    }
  }));
  return marks;
}

const SendMark* FindSendMark(const SendMarks& marks, const std::string& series) {
  const auto it = marks.upper_bound({series, UINT64_MAX, true});
  return it != marks.begin() && std::prev(it)->series == series ? &*std::prev(it) : nullptr;
}

std::string ReportName(const std::string& series, RunKey run) {
  return kReports + PackName(series, run, 0);
}

absl::StatusOr<std::set<RunKey>> ListReports(ObjectStore& store, const std::string& series) {
  std::set<RunKey> runs;
  const auto add = [&](const std::string& name, uint64_t) {
    const std::optional<ParsedName> parsed = ParseName(name.substr(sizeof kReports - 1));
    if (parsed && !parsed->leftover) runs.insert(parsed->run);
  };
  SP_RETURN_IF_ERROR(store.List(absl::StrCat(kReports, kPacks, series, "/"), add));
  return runs;
}

}  // namespace storpool::backup
