// Remedies as typed steps, and their wording for each way of running the daemons.
//
// Invariants: a remedy has at least one step. Its `text` and `commands` are always filled, for
// systemd and the command line until Render is told otherwise. Each command is one line, and a
// shell takes the words of a step literally. A line that begins with "#" is done by hand, or names
// the machine of the lines below it.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::remedy {

using Remedy = Finding::Remedy;
using Do = RemedyStep;  // for its actions: Do::RESTART

inline constexpr char kMetadata[] = "storpool_metadata", kNode[] = "storpool_node",
                      kClient[] = "storpool_client", kBridge[] = "storpool_bridge";

struct Step {
  Step(RemedyStep::Action action, const std::vector<std::string>& words = {});  // NOLINT
  // A command: {"storpoolctl disk $0 replace PATH", id}. `pattern` is a literal, so that a value
  // can only be one word, or part of one. Words that begin with two capitals are placeholders.
  template <size_t N, class... Values>
  Step(const char (&pattern)[N], const Values&... values) {  // NOLINT
    Parse(pattern, {absl::StrCat(values)...});
  }

  // This step on another machine than its remedy's. Empty: on any.
  Step At(const std::string& machine) const;

  RemedyStep message;
  bool has_machine = false;

 private:
  void Parse(const char* pattern, const std::vector<std::string>& values);
};
using Steps = std::vector<Step>;

// In `text`, "{}" stands for the step READ_LOG, SET_OPTION or REPEAT. Each "{command}" stands for
// the next command, which `commands` then omits; so does "{words}", without "storpoolctl".
// `machine` is as in Finding.Remedy. Without steps, the text is to be followed by hand.
Remedy Make(std::string text, const Steps& steps = {}, const std::string& machine = "");
// One step, such as Do::RESTART, for that daemon.
Remedy AtNode(uint32_t id, Do::Action action, std::string text);
Remedy AtClient(uint32_t id, Do::Action action, std::string text);
// The step for a key of storpool.conf. The text names it as its host has it.
inline Step Setting(const char* key) { return {Do::SET_OPTION, {key}}; }
// One step SET_OPTION: Option("{} to move the ports", {"port", "PORT"}). "disks" has no value.
// "erase" is followed by the drive's path and by one of these, for where there is no such option.
// For foreign data in a range: also the device, the range's first and last MiB.
inline constexpr char kForeignData[] = "foreign", kClusterData[] = "cluster";
inline constexpr char kForeignDevice[] = "device";  // The data around the range is foreign, too.
// A disk reaches beyond the range. No remedy may erase what lies there, because it was not judged.
inline constexpr char kPartOfDisk[] = "part";
Remedy Option(std::string text, const std::vector<std::string>& words);

struct Place {
  Runner runner;
  std::string host;         // empty if unknown
  bool is_assumed = false;  // The runner is a guess, and the text says so if it matters.
};
// Fills in `text` and `commands`, each step for the place of its machine. If a step cannot be taken
// there, the text says so, and there are no commands.
void Render(const std::function<Place(const std::string& machine)>& place_of, Remedy& remedy);
// For a remedy whose steps are all on one host.
Remedy RenderedFor(const Runner& runner, Remedy remedy);
// "at node 3 on host3, TEXT", and each command on a line of its own after `indent`.
std::string Format(const Remedy& remedy, const std::string& indent);

bool IsPod(const Runner& runner);
// The part of a daemon's report that may be stored and shown. The commands for a restricted host
// can only affect that host. `restricted_host` is empty for other hosts.
Runner CheckedRunner(const Runner& reported, const std::string& restricted_host);
// What runs this process: LIBRARY, unless its main has set another before it starts threads.
Runner& RunnerOfProcess();

// Quotes `text` if a shell would not take it as one literal word.
std::string ShellWord(std::string_view text);

}  // namespace storpool::remedy
