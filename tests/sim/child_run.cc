#include "tests/sim/child_run.h"

#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "tests/repairs/repair_run.h"

namespace storpool::sim {
namespace {

// An endless loop in the product is a failure like any other.
constexpr rlim_t kCpuSecondsMax = 600;

struct Child {
  RunOptions options;
  std::FILE* result = std::tmpfile();
  std::FILE* said = std::tmpfile();  // what it prints as it is stopped
};

RunReport RunWithRepairs(const RunOptions& options) {
  RunReport report = Run(options);
  if (!report.status.ok() || !options.features.Has(Feature::kRepairs)) return report;
  const RepairResult repairs = RunRepairs(
      options.seed, {.verbose = options.verbose, .is_aged = options.features.Has(Feature::kAged)});
  report.counts.work[Feature::kRepairs] = static_cast<uint64_t>(repairs.steps);
  report.status = repairs.status;
  if (!repairs.status.ok()) report.details = repairs.notes + "\n";
  return report;
}

[[noreturn]] void RunAndTell(const Child& child) {
  const rlimit cpu = {kCpuSecondsMax, kCpuSecondsMax + 1};
  ::setrlimit(RLIMIT_CPU, &cpu);
  if (!child.options.verbose) ::dup2(::fileno(child.said), STDERR_FILENO);
  const RunReport report = RunWithRepairs(child.options);
  std::fwrite(&report.counts, sizeof report.counts, 1, child.result);
  std::fputc(report.status.ok() ? 1 : 0, child.result);
  const std::string error = report.status.ToString() + "\n" + report.details;
  std::fwrite(error.data(), 1, error.size(), child.result);
  ::_exit(std::fflush(child.result) == 0 ? 0 : 3);
}

std::string ReadAndClose(std::FILE* file) {
  std::rewind(file);
  std::string all;
  std::array<char, 65536> piece;
  for (size_t n; (n = std::fread(piece.data(), 1, piece.size(), file)) > 0;) {
    all.append(piece.data(), n);
  }
  std::fclose(file);
  return all;
}

ChildReport ReportOf(const Child& child, int status) {
  const std::string result = ReadAndClose(child.result);
  const std::string text = ReadAndClose(child.said);
  ChildReport report;
  if (!WIFEXITED(status) || WEXITSTATUS(status) != 0 || result.size() <= sizeof report.counts) {
    report.error =
        absl::StrCat("the process was stopped (",
                     WIFEXITED(status) ? "exit" : ::strsignal(WTERMSIG(status)), "): ", text);
    return report;
  }
  std::memcpy(&report.counts, result.data(), sizeof report.counts);
  report.ok = result[sizeof report.counts] != 0;
  const std::string rest = result.substr(sizeof report.counts + 1);
  const size_t line = rest.find('\n');
  report.error = rest.substr(0, line);
  report.details = rest.substr(line + 1);
  return report;
}

}  // namespace

void RunInChildren(size_t jobs, const std::function<std::optional<RunOptions>()>& next,
                   const std::function<void(const RunOptions&, const ChildReport&)>& report) {
  std::map<pid_t, Child> children;
  while (true) {
    while (children.size() < jobs) {
      std::optional<RunOptions> options = next();
      if (!options) break;
      Child child{*std::move(options)};
      SP_CHECK(child.result != nullptr && child.said != nullptr);
      std::fflush(nullptr);
      const pid_t pid = ::fork();
      SP_CHECK(pid >= 0);
      if (pid == 0) RunAndTell(child);
      children.emplace(pid, std::move(child));
    }
    if (children.empty()) return;
    int status = 0;
    const auto ended = children.extract(::wait(&status));
    SP_CHECK(!ended.empty());
    report(ended.mapped().options, ReportOf(ended.mapped(), status));
  }
}

ChildReport RunInChild(const RunOptions& options) {
  std::optional<RunOptions> left = options;
  ChildReport result;
  RunInChildren(
      1, [&left] { return std::exchange(left, std::nullopt); },
      [&result](const RunOptions&, const ChildReport& report) { result = report; });
  return result;
}

bool IsLongTest() { return std::getenv("STORPOOL_TEST_LONG") != nullptr; }

std::string ReplayCommand(const RunOptions& options) {
  std::string command = absl::StrCat("bazel run //tests/sim -- --seed=", options.seed);
  if (options.features != Features::Draw(options.seed)) {
    absl::StrAppend(&command, " --features=", options.features.ToString());
  }
  if (options.load_time != RunOptions().load_time) {
    absl::StrAppend(&command, " --seconds=", options.load_time.millis() / 1000);
  }
  return command + " --verbose";
}

}  // namespace storpool::sim
