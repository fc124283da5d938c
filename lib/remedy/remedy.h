// Remedies as typed steps, and their wording for each way of running the daemons.
//
// Invariants: a remedy has at least one step. Its `text` and `commands` are always filled, for
// systemd and the command line until Render is told otherwise. Each command is one line, and a
// shell takes the words of a step literally. A line that begins with "#" is done by hand.
#pragma once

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

  RemedyStep message;

 private:
  void Parse(const char* pattern, const std::vector<std::string>& values);
};
using Steps = std::vector<Step>;

// If there is a step READ_LOG, SET_OPTION or REPEAT, "{}" in `text` stands for it. `machine` is as
// in Finding.Remedy. Without steps, the text is to be followed by hand.
Remedy Make(std::string text, const Steps& steps = {}, const std::string& machine = "");
// One step, such as Do::RESTART, for that daemon.
Remedy AtNode(uint32_t id, Do::Action action, std::string text);
Remedy AtClient(uint32_t id, Do::Action action, std::string text);
// One step SET_OPTION: Option("{} to move the ports", {"port", "PORT"}). "disks" has no value.
// "erase" is followed by the drive's path and by one of these, for where there is no such option.
inline constexpr char kForeignData[] = "foreign", kClusterData[] = "cluster";
Remedy Option(std::string text, const std::vector<std::string>& words);

// Fills in `text` and `commands` for `host`, where `runner` runs the daemons. If a step cannot be
// taken there, the text says so, and there are no commands.
void Render(const Runner& runner, const std::string& host, Remedy& remedy);
// "at node 3 on host3, TEXT", and each command on a line of its own after `indent`.
std::string Format(const Remedy& remedy, const std::string& indent);

bool IsPod(const Runner& runner);
// What runs this process: LIBRARY, unless its main has set another before it starts threads.
Runner& RunnerOfProcess();

// Quotes `text` if a shell would not take it as one literal word.
std::string ShellWord(std::string_view text);

}  // namespace storpool::remedy
