// A simulated operator that does only what findings and refusals say, by their typed steps. It
// knows which hardware can be repaired, and supplies more when a step asks for it. It takes a
// remedy that forces something only when no other is left.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "lib/remedy/remedy.h"
#include "tests/repairs/terminal.h"

namespace storpool::sim {

// May change each remedy before the operator reads it.
using SpoilRemedy = std::function<void(remedy::Remedy& remedy)>;

class Operator {
 public:
  static constexpr int kStepsMax = 20;
  // Whether a finding is settled, although it stays.
  using Accepts = std::function<bool(const Finding& finding)>;

  Operator(Machines& machines, Terminal& terminal, uint64_t seed, bool has_recovery_key,
           SpoilRemedy spoil);

  // Follows remedies until the cluster is healthy and without warnings. Each remedy that changes
  // something is a step; one that only shows something, or is refused, is none.
  absl::Status Repair(const Accepts& accepts);
  int steps() const { return steps_; }
  // What it has seen and done.
  const std::vector<std::string>& notes() const { return notes_; }
  void Note(const std::string& text);

 private:
  using Words = std::vector<std::string>;

  // Until nothing is expected to end by itself.
  std::vector<Finding> AwaitSteadyFindings();
  std::vector<Finding> Findings();
  std::optional<remedy::Remedy> Choose(const std::vector<Finding>& findings,
                                       const Accepts& accepts);
  bool IsPossible(const remedy::Remedy& remedy);
  bool IsPossible(const RemedyStep& step);
  absl::Status Follow(const remedy::Remedy& remedy, int depth);
  absl::Status Take(const RemedyStep& step, int depth);
  // Follows the remedies of refusals.
  absl::Status RunCommand(Words words, Machine* machine, int depth);
  // Each is one command. Empty if it cannot know what the placeholders stand for.
  std::vector<Words> FillIn(const RemedyStep& step);
  Machine& MachineToJoin(const Words& words);
  // False if the option is there already, or the operator has nothing to give for it.
  bool SetOption(const RemedyStep& step, Words& words);

  Machines& machines_;
  Terminal& terminal_;
  Random random_;
  const bool has_recovery_key_;
  const SpoilRemedy spoil_;
  int steps_ = 0, attempts_ = 0, changes_ = 0;
  bool may_force_ = false;
  bool has_worked_ = false;  // the last remedy, or one of its refusals', has changed something
  // Both by the words of a remedy.
  std::map<std::string, int> followed_;  // how often, until no finding has it
  std::map<std::string, bool> refused_;  // also by force? Until another remedy has worked.
  std::vector<std::string> notes_;
};

}  // namespace storpool::sim
