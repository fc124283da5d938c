// One renderer for each way of running the daemons.
#include <algorithm>
#include <optional>

#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "lib/remedy/remedy.h"

namespace storpool::remedy {
namespace {

// The commands of a step, or its words within the text. None: it cannot be taken there.
using Lines = std::optional<std::vector<std::string>>;

Lines Line(std::string line) { return std::vector{std::move(line)}; }
std::string WordsOf(const RemedyStep& step) { return absl::StrJoin(step.words(), " "); }
std::string FirstWord(const RemedyStep& step) { return step.words().empty() ? "" : step.words(0); }

bool IsCommand(const RemedyStep& step, const char* first, const char* second) {
  return step.action() == Do::STORPOOLCTL && step.words_size() > 1 && step.words(0) == first &&
         step.words(1) == second;
}

std::string CommandOf(const RemedyStep& step) {
  const auto quote = [](std::string* out, const std::string& word) { *out += ShellWord(word); };
  return (step.action() == Do::STORPOOLCTL ? "storpoolctl " : "") +
         absl::StrJoin(step.words(), " ", quote);
}

Lines ForSystemd(const RemedyStep& step) {
  const std::string units = WordsOf(step);
  switch (step.action()) {
    case Do::STORPOOLCTL:
    case Do::PROGRAM:
      // It writes into the daemon's directory.
      return Line((IsCommand(step, "metadata", "share") ? "runuser -u storpool -- " : "") +
                  CommandOf(step));
    case Do::START:
      return Line("systemctl start " + units);
    case Do::STOP:
      return Line("systemctl stop " + units);
    case Do::RESTART:
      return Line("systemctl restart " + units);
    case Do::ENABLE:
      return Line("systemctl enable --now " + units);
    case Do::DISABLE:
      return Line("systemctl disable --now " + units);
    case Do::READ_LOG:
      return Line("'journalctl -u " + units + "'");
    case Do::RESERVE_CORES:
      return std::vector<std::string>{"storpoolctl cg conf", "systemctl daemon-reload"};
    case Do::SET_OPTION:
      if (FirstWord(step) == "disks") return Line("'lsblk' lists the drives");
      return Line("add '" + (FirstWord(step) == "erase" ? "erase" : units) + "'");
    case Do::REPEAT:
      return Line("repeat the command");
    default:
      return std::vector<std::string>();
  }
}

// The command runs all daemons of its host, but no bridge.
Lines ForClusterRun(const RemedyStep& step, const std::string& directory) {
  const std::string option = directory.empty() ? "" : " directory " + ShellWord(directory);
  const std::string stop = "# stop 'storpoolctl cluster run', such as with Ctrl-C";
  const std::string start = "storpoolctl cluster run" + option;
  switch (step.action()) {
    case Do::STORPOOLCTL:
      if (IsCommand(step, "cluster", "renumber")) return Line(CommandOf(step) + option);
      return directory.empty() ? ForSystemd(step) : Line(CommandOf(step));
    case Do::START:
      return Line(start);
    case Do::STOP:
    case Do::DISABLE:
      return Line(stop);
    case Do::RESTART:
      return std::vector{stop, start};
    case Do::ENABLE:
      return Line(WordsOf(step) + (directory.empty()
                                       ? ""
                                       : " --config=" + ShellWord(directory + "/storpool.conf")));
    case Do::READ_LOG:
      return Line(
          absl::StrCat("the output of 'storpoolctl cluster run', or ",
                       ShellWord(absl::StrCat(directory.empty() ? "/var/lib/storpool" : directory,
                                              "/", WordsOf(step), ".log"))));
    case Do::RESERVE_CORES:
      return Line("# keep other programs off its cores, such as with taskset");
    default:
      return ForSystemd(step);
  }
}

std::string OptionInChart(const RemedyStep& step) {
  const std::string option = FirstWord(step);
  if (option == "port") return "set cluster.port";
  if (option == "hostname") return "rename the node";
  if (option == "disks") return "correct cluster.nodes, or the node's annotation";
  if (option != "erase" || step.words_size() < 3)
    return "set this node's " + option + " in cluster.nodes";
  // storpoolctl erases only what belongs to a cluster.
  const std::string path = ShellWord(step.words(1));
  return step.words(2) == kForeignData
             ? absl::StrCat("run 'wipefs -a ", path, "' and 'blkdiscard -zl 1M ", path,
                            "' in this pod")
             : absl::StrCat("run 'storpoolctl disk erase ", path, " force yes' in this pod");
}

// A pod runs all daemons of its host, and is replaced when it is deleted.
Lines ForPod(const RemedyStep& step, const Runner& runner) {
  const auto word = [](const std::string& value, const char* placeholder) {
    return value.empty() ? placeholder : ShellWord(value);
  };
  const bool is_storage = runner.kind() == Runner::STORAGE_POD;
  const std::string kubectl = "kubectl -n " + word(runner.kubernetes_namespace(), "NAMESPACE");
  const std::string selector =
      absl::StrCat(" pod -l app=storpool-", is_storage ? "storage" : "client",
                   " --field-selector spec.nodeName=", word(runner.kubernetes_node(), "NODE"));
  const std::string pod = absl::StrCat("\"$(", kubectl, " get", selector, " -o name)\"");
  switch (step.action()) {
    case Do::STORPOOLCTL:
    case Do::PROGRAM:
      if (IsCommand(step, "cluster", "renumber")) return Line("# the pod does that when it starts");
      if (step.machine().empty()) return Line(CommandOf(step));
      return Line(absl::StrCat(kubectl, " exec ", pod, " -- ", CommandOf(step)));
    case Do::START:
    case Do::RESTART:
      return Line(kubectl + " delete" + selector);
    case Do::STOP:
    case Do::ENABLE:
      return std::nullopt;
    case Do::DISABLE:
      return Line("# take that node out of the chart's values");
    case Do::READ_LOG:
      return Line(absl::StrCat("'", kubectl, " logs ", pod, "'"));
    case Do::RESERVE_CORES:
      return Line(absl::StrCat("# request more CPU in the chart's value ",
                               is_storage ? "cluster" : "client", ".resources"));
    case Do::SET_OPTION:
      return Line(OptionInChart(step));
    case Do::REPEAT:
      return Line("wait for the pod");
    default:
      return ForSystemd(step);
  }
}

Lines ForLibrary(const RemedyStep& step) {
  const std::string option = FirstWord(step);
  switch (step.action()) {
    case Do::STORPOOLCTL:
      return Line(CommandOf(step));
    case Do::START:
      return Line("# start the program that embeds it");
    case Do::STOP:
    case Do::DISABLE:
      return Line("# stop the program that embeds it");
    case Do::RESTART:
      return Line("# restart the program that embeds it");
    case Do::ENABLE:
      return Line("# give the appliance its backup locations");
    case Do::READ_LOG:
      return Line("the log of the program that embeds it");
    case Do::RESERVE_CORES:
      return ForClusterRun(step, "");
    case Do::SET_OPTION:
      if (option == "erase") return Line("erase the drive");
      return option == "disks" ? ForSystemd(step) : Line("set the option " + option);
    case Do::REPEAT:
      return Line("repeat the call");
    default:
      return ForSystemd(step);
  }
}

}  // namespace

void Render(const Runner& runner, const std::string& host, Remedy& remedy) {
  if (remedy.steps().empty()) return;  // from an older release
  remedy.set_host(host);
  remedy.set_text(remedy.pattern());
  remedy.clear_commands();
  bool is_possible = true;
  for (RemedyStep& step : *remedy.mutable_steps()) {
    step.set_host(host);
    const Lines lines = IsPod(runner)                      ? ForPod(step, runner)
                        : runner.kind() == Runner::LIBRARY ? ForLibrary(step)
                        : runner.kind() == Runner::CLUSTER_RUN
                            ? ForClusterRun(step, runner.directory())
                            : ForSystemd(step);
    if (!lines) {
      is_possible = false;
    } else if (step.action() == Do::READ_LOG || step.action() == Do::SET_OPTION ||
               step.action() == Do::REPEAT) {
      absl::StrReplaceAll({{"{}", lines->front()}}, remedy.mutable_text());
    } else {
      remedy.mutable_commands()->Add(lines->begin(), lines->end());
    }
  }
  if (is_possible) return;
  remedy.clear_commands();
  absl::StrAppend(
      remedy.mutable_text(),
      " (not possible in a pod; see the limits in docs/integrations/kubernetes-storage.md)");
}

}  // namespace storpool::remedy
