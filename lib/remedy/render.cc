// One renderer for each way of running the daemons.
#include <algorithm>
#include <optional>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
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

// "disk add PATH" without a server, or "disk ID replace PATH": they format a drive of their host.
bool TakesDrive(const RemedyStep& step) {
  const auto has = [&step](const char* word) { return std::ranges::count(step.words(), word) > 0; };
  return step.action() == Do::STORPOOLCTL && FirstWord(step) == "disk" && !has("server") &&
         (IsCommand(step, "disk", "add") || has("replace"));
}

// Of the daemons, rather than an option of a request.
bool IsSetting(const RemedyStep& step) { return FirstWord(step).starts_with("STORPOOL_"); }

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
      if (IsSetting(step)) return Line(units);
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
      if (IsCommand(step, "cluster", "continue"))
        return std::vector{stop, CommandOf(step) + option};
      if (IsCommand(step, "cluster", "renumber") || TakesDrive(step))
        return Line(CommandOf(step) + option);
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
    case Do::SET_OPTION:
      if (!IsSetting(step) || directory.empty()) return ForSystemd(step);
      return Line(WordsOf(step) + " in " + ShellWord(directory + "/storpool.conf"));
    default:
      return ForSystemd(step);
  }
}

// Other programs know no ranges, and the rest of the device may hold disks.
std::string WipeRange(const RemedyStep& step) {
  static constexpr uint64_t kMib = 5;  // at each end, where signatures are looked for
  uint64_t first = 0, last = 0;
  if (!absl::SimpleAtoi(step.words(4), &first) || !absl::SimpleAtoi(step.words(5), &last)) {
    return "erase the range";
  }
  const std::string device = ShellWord(step.words(3));
  const auto zero = [&device](uint64_t at) {
    return absl::StrCat("'dd if=/dev/zero of=", device, " bs=1M seek=", at, " count=", kMib,
                        " conv=notrunc,fsync'");
  };
  return absl::StrCat("run ", step.words(2) == kForeignDevice ? "'wipefs -a " + device + "', " : "",
                      zero(first), " and ", zero(last + 1 - kMib), " in this pod");
}

std::string OptionInChart(const RemedyStep& step) {
  const std::string option = FirstWord(step);
  if (option == "STORPOOL_NODE_DISKS") return "this node's drives in cluster.nodes";
  if (IsSetting(step)) return "the chart's value settings." + option;
  if (option == "port") return "set cluster.port";
  if (option == "hostname") return "rename the node";
  // A pod takes the place of a lost host once that is being removed, and never forces.
  if (option == "replace" && step.words_size() > 1) {
    return "run 'storpoolctl host " + ShellWord(step.words(1)) + " remove force noWait'";
  }
  if (option == "force") return "run 'storpoolctl disk ID forget force yes' for each";
  if (option == "disks") return "correct cluster.nodes, or the node's annotation";
  if (option != "erase" || step.words_size() < 3)
    return "set this node's " + option + " in cluster.nodes";
  if (step.words_size() >= 6) return WipeRange(step);
  if (step.words(2) == kPartOfDisk) {
    return "first name the whole device in cluster.nodes, and follow this pod's advice";
  }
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
      if (IsCommand(step, "cluster", "continue")) return std::nullopt;
      // The pod does that when it starts.
      if (IsCommand(step, "cluster", "renumber")) return Line(kubectl + " delete" + selector);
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
      if (TakesDrive(step)) {
        return Line(
            absl::StrCat("# let the program that embeds it call ",
                         IsCommand(step, "disk", "add")
                             ? "AddDisk with the drive"
                             : "ReplaceDiskAndWait with disk " + step.words(1) + " and the drive"));
      }
      if (IsCommand(step, "cluster", "continue"))
        return Line("# let the program that embeds it restart with ContinueCluster");
      if (!IsCommand(step, "cluster", "renumber")) return Line(CommandOf(step));
      return std::vector<std::string>{
          CommandOf(step) + " directory DIRECTORY",
          "# as the stopped appliance's user, with its directory; press Ctrl-C when it is done"};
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
      if (IsSetting(step)) {
        return Line("the option " +
                    absl::AsciiStrToLower(absl::StrReplaceAll(option, {{"STORPOOL_NODE_", ""}})));
      }
      if (option == "erase") return Line("erase the drive");
      return option == "disks" ? ForSystemd(step) : Line("set the option " + option);
    case Do::REPEAT:
      return Line("repeat the call");
    default:
      return ForSystemd(step);
  }
}

Lines LinesOf(const RemedyStep& step, const Runner& runner) {
  if (IsPod(runner)) return ForPod(step, runner);
  if (runner.kind() == Runner::CLUSTER_RUN) return ForClusterRun(step, runner.directory());
  return runner.kind() == Runner::LIBRARY ? ForLibrary(step) : ForSystemd(step);
}

bool DependsOnRunner(const RemedyStep& step) {
  Runner pod;
  pod.set_kind(Runner::STORAGE_POD);
  return ForPod(step, pod) != ForSystemd(step);
}

std::string Where(const std::string& machine, const std::string& host) {
  return "at " + machine + (host.empty() || machine.starts_with("host ") ? "" : " on " + host);
}

bool FillFirst(std::string& text, std::string_view mark, const std::string& words) {
  const size_t at = text.find(mark);
  if (at != std::string::npos) text.replace(at, mark.size(), words);
  return at != std::string::npos;
}

// False if the step belongs among the commands.
bool PutIntoText(const RemedyStep& step, const std::string& line, std::string& text) {
  switch (step.action()) {
    case Do::READ_LOG:
    case Do::SET_OPTION:
    case Do::REPEAT:
      FillFirst(text, "{}", line);
      return true;
    case Do::STORPOOLCTL:
    case Do::PROGRAM:
      return FillFirst(text, "{command}", line) || FillFirst(text, "{words}", WordsOf(step));
    default:
      return false;
  }
}

}  // namespace

void Render(const std::function<Place(const std::string& machine)>& place_of, Remedy& remedy) {
  remedy.set_host(place_of(remedy.machine()).host);
  if (remedy.steps().empty()) return;  // from an older release
  remedy.set_text(remedy.pattern());
  remedy.clear_commands();
  bool is_possible = true, is_assumed = false;
  std::string machine = remedy.machine();  // where the reader is
  for (RemedyStep& step : *remedy.mutable_steps()) {
    const Place place = place_of(step.machine());
    step.set_host(place.host);
    const Lines lines = LinesOf(step, place.runner);
    is_possible = is_possible && lines;
    is_assumed = is_assumed || (place.is_assumed && DependsOnRunner(step));
    if (!lines || lines->empty() || PutIntoText(step, lines->front(), *remedy.mutable_text()))
      continue;
    if (!step.machine().empty() && step.machine() != machine) {
      machine = step.machine();
      remedy.add_commands("# " + Where(machine, place.host) + ":");
    }
    remedy.mutable_commands()->Add(lines->begin(), lines->end());
  }
  if (is_assumed) {
    *remedy.mutable_text() += " (what runs the daemons there is not known; adapt this if needed)";
  }
  if (is_possible) return;
  remedy.clear_commands();
  absl::StrAppend(
      remedy.mutable_text(),
      " (not possible in a pod; see the limits in docs/integrations/kubernetes-storage.md)");
}

Remedy RenderedFor(const Runner& runner, Remedy remedy) {
  Render([&runner](const std::string&) { return Place{runner, ""}; }, remedy);
  return remedy;
}

std::string Format(const Remedy& remedy, const std::string& indent) {
  std::string text = remedy.machine().empty() ? "" : Where(remedy.machine(), remedy.host()) + ", ";
  text += remedy.text();
  for (const std::string& command : remedy.commands())
    absl::StrAppend(&text, "\n", indent, command);
  return text;
}

}  // namespace storpool::remedy
