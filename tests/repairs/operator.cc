#include "tests/repairs/operator.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/base/check.h"
#include "lib/remedy/refusal.h"

namespace storpool::sim {
namespace {

using remedy::Do;

constexpr Duration kLookEvery = Duration::Seconds(4);
// Metadata needs up to 15 s to learn of a fault or a repair.
constexpr Duration kSteadyAfter = Duration::Seconds(20);
constexpr Duration kWaitsFor = Duration::Seconds(70);  // without any change, when told to
constexpr Duration kWaitsMax = Duration::Seconds(300);
constexpr int kRefusalsMax = 4;  // of one command
constexpr int kDepthMax = 2;
constexpr int kAdditionsMax = 3;  // by one remedy
constexpr int kAttemptsMax = 100;

template <class List>
bool Has(const List& words, const std::string& word) {
  return std::ranges::count(words, word) > 0;
}

template <class List>
std::string WordAfter(const List& words, const std::string& word) {
  const auto at = std::ranges::find(words, word);
  return at == words.end() || std::next(at) == words.end() ? "" : *std::next(at);
}

bool IsWait(const remedy::Remedy& remedy) { return remedy.steps(0).action() == Do::WAIT; }

bool Forces(const remedy::Remedy& remedy) {
  return std::ranges::any_of(remedy.steps(), [](const RemedyStep& step) {
    return Has(step.words(), "force") || Has(step.words(), "discardWrites");
  });
}

bool AddsHardware(const remedy::Remedy& remedy) {
  return std::ranges::any_of(remedy.steps(), [](const RemedyStep& step) {
    return Has(step.words(), "add") || (Has(step.words(), "join") && !Has(step.words(), "replace"));
  });
}

std::string NameOf(const Finding& finding) { return finding.kind() + " " + finding.subject(); }

std::string Describe(const remedy::Remedy& remedy) { return remedy::Format(remedy, "      "); }

}  // namespace

Operator::Operator(Machines& machines, Terminal& terminal, uint64_t seed, bool has_recovery_key,
                   SpoilRemedy spoil)
    : machines_(machines),
      terminal_(terminal),
      random_(seed ^ 0x09e7a707),
      has_recovery_key_(has_recovery_key),
      spoil_(std::move(spoil)) {}

void Operator::Note(const std::string& text) {
  machines_.cluster().site().log.Add("operator", text);
  notes_.push_back(
      absl::StrCat(machines_.cluster().world().now().nanos() / 1'000'000'000, " s: ", text));
}

// An error of `status` is read as a finding.
std::vector<Finding> Operator::Findings() {
  const absl::StatusOr<StatusAnswer> status = terminal_.admin().Ask(StatusRequest());
  std::vector<Finding> findings;
  if (status.ok()) {
    findings.assign(status->findings().begin(), status->findings().end());
  } else {
    Finding& error = findings.emplace_back();
    error.set_severity(Finding::CRITICAL);
    error.set_kind("error");
    error.set_text(std::string(status.status().message()));
    *error.mutable_remedies() = remedy::RemediesOf(status.status());
  }
  for (Finding& finding : findings) {
    if (spoil_) std::ranges::for_each(*finding.mutable_remedies(), spoil_);
  }
  return findings;
}

std::vector<Finding> Operator::AwaitSteadyFindings() {
  World& world = machines_.cluster().world();
  const Instant end = world.now() + kWaitsMax;
  std::string seen;
  for (Instant since = world.now();; machines_.Pass(kLookEvery)) {
    const std::vector<Finding> findings = Findings();
    std::string now;
    bool is_told_to_wait = false;
    for (const Finding& finding : findings) {
      const bool waits = std::ranges::any_of(finding.remedies(), IsWait);
      is_told_to_wait = is_told_to_wait || waits;
      absl::StrAppend(&now, NameOf(finding), waits ? finding.text() : "", "\n");
    }
    if (std::exchange(seen, now) != now) since = world.now();
    if (world.now() - since >= (is_told_to_wait ? kWaitsFor : kSteadyAfter)) return findings;
    if (world.now() >= end) return findings;
  }
}

absl::Status Operator::Repair(const Accepts& accepts) {
  for (;;) {
    const std::vector<Finding> findings = AwaitSteadyFindings();
    std::vector<std::string> open;
    for (const Finding& finding : findings) {
      if (finding.severity() > Finding::NOTE && !accepts(finding)) open.push_back(NameOf(finding));
    }
    std::erase_if(followed_, [&findings](const auto& followed) {
      return std::ranges::none_of(findings, [&followed](const Finding& finding) {
        return std::ranges::count(finding.remedies(), followed.first, Describe) > 0;
      });
    });
    const auto waits = [](const Finding& finding) {
      return finding.kind() == "host-removal" || IsWait(finding.remedies(0));
    };
    if (open.empty() && std::ranges::none_of(findings, waits)) return absl::OkStatus();
    Note("sees " + absl::StrJoin(open, ", "));
    const std::optional<remedy::Remedy> choice = Choose(findings, accepts);
    if (!choice || steps_ >= kStepsMax || attempts_ >= kAttemptsMax) {
      for (const Finding& finding : findings) {
        Note(absl::StrCat(NameOf(finding), ": ", finding.text(), "; because ", finding.cause()));
        for (const remedy::Remedy& remedy : finding.remedies()) Note("  - " + Describe(remedy));
      }
      return absl::FailedPreconditionError(
          absl::StrCat(choice ? "too many steps" : "no remedy is left", " for ",
                       open.empty() ? NameOf(findings.front()) : open.front()));
    }
    has_worked_ = false;
    const absl::Status followed = Follow(*choice, 0);
    if (absl::IsAborted(followed)) return followed;
    if (followed.ok()) {
      ++followed_[Describe(*choice)];
    } else {
      refused_[Describe(*choice)] = may_force_;
    }
    if (has_worked_) refused_.clear();
  }
}

// Mostly the first remedy of the first finding. But each is said to be enough.
std::optional<remedy::Remedy> Operator::Choose(const std::vector<Finding>& findings,
                                               const Accepts& accepts) {
  enum Resort { kNew, kMoreHardware, kForce };
  for (const Resort resort : {kNew, kMoreHardware, kForce}) {
    may_force_ = resort == kForce;
    std::vector<remedy::Remedy> choices;
    for (const Finding& finding : findings) {
      // `explain` shows no remedies for the details of another finding.
      if (accepts(finding) || !finding.detail_of().empty()) continue;
      for (const remedy::Remedy& remedy : finding.remedies()) {
        const std::string key = Describe(remedy);
        const auto refusal = refused_.find(key);
        const int times_max = resort == kMoreHardware && AddsHardware(remedy) ? kAdditionsMax : 1;
        if ((followed_.contains(key) && followed_.at(key) >= times_max) ||
            (Forces(remedy) && !may_force_) ||
            (refusal != refused_.end() && refusal->second >= may_force_) || !IsPossible(remedy)) {
          continue;
        }
        choices.push_back(remedy);
      }
    }
    if (choices.empty()) continue;
    size_t index = 0;
    while (!may_force_ && index + 1 < choices.size() && random_.OneIn(1, 4)) ++index;
    return choices[index];
  }
  return std::nullopt;
}

bool Operator::IsPossible(const remedy::Remedy& remedy) {
  // It has waited, and what a setting names is lost for good.
  if (IsWait(remedy) || std::ranges::count(remedy.steps(), Do::SET_OPTION, &RemedyStep::action) ==
                            remedy.steps_size())
    return false;
  const RemedyStep& first = remedy.steps(0);
  const Machine* machine = machines_.Find(first.host());
  const bool is_any_off =
      std::ranges::count(machines_.all(), Machine::Power::kOff, &Machine::power) > 0;
  if (first.action() == Do::REPAIR_HOST && first.machine().empty()) return is_any_off;
  if (Has(first.words(), "continue") && is_any_off) return false;
  if (first.action() == Do::REPAIR_HOST && machine != nullptr && !machine->is_on()) {
    return machine->power == Machine::Power::kOff;
  }
  return std::ranges::all_of(remedy.steps(), [this](const auto& step) { return IsPossible(step); });
}

bool Operator::IsPossible(const RemedyStep& step) {
  const Machine* machine = machines_.Find(step.host());
  if (machine != nullptr && !machine->is_on()) return false;
  switch (step.action()) {
    case Do::STORPOOLCTL: {
      // It gives up no host that only lacks power. No address has changed, and `doctor`
      // would look at the real machine.
      const bool gives_up = Has(step.words(), "remove") || Has(step.words(), "forget") ||
                            Has(step.words(), "replace");
      const auto is_off = [&step](const Machine& one) {
        return one.power == Machine::Power::kOff &&
               (Has(step.words(), one.name) || Has(step.words(), one.address));
      };
      const Machine* kept = machines_.Find(WordAfter(step.words(), "host"));
      if (Has(step.words(), "cancelRemove") && kept != nullptr && !kept->is_on()) return false;
      // Nor does it give up a locked drive that it can open.
      uint32_t disk = 0;
      if (gives_up && has_recovery_key_ &&
          absl::SimpleAtoi(WordAfter(step.words(), "disk"), &disk) && machines_.IsLocked(disk)) {
        return false;
      }
      return !(gives_up && std::ranges::any_of(machines_.all(), is_off)) &&
             !Has(step.words(), "renumber") && !Has(step.words(), "doctor") &&
             !FillIn(step).empty();
    }
    case Do::START:
    case Do::STOP:
    case Do::RESTART:
      return machine != nullptr;
    case Do::SET_OPTION:  // It names a setting.
    case Do::WAIT:
    case Do::REPAIR_HOST:
    case Do::SUPPLY_DRIVE:
    case Do::READ_LOG:
    case Do::REPEAT:
      return true;
    default:
      return false;
  }
}

std::vector<Operator::Words> Operator::FillIn(const RemedyStep& step) {
  std::vector<Words> commands = {{step.words().begin(), step.words().end()}};
  Words& words = commands.front();
  for (const uint32_t index : step.placeholders()) {
    std::string& word = words[index];
    if (word == "PATH") {
      word = Terminal::kBlankDrive;
    } else if (word == "SITE") {
      word = machines_.all().front().site;
    } else if (word == "RECOVERY_KEY"
                   ? !has_recovery_key_
                   : word != "TOKEN" && word != "NEW_KEY" && words[0] != "secret") {
      return {};
    }
  }
  return commands;
}

absl::Status Operator::Follow(const remedy::Remedy& remedy, int depth) {
  ++attempts_;
  Note("tries: " + Describe(remedy));
  const int changes = changes_;
  absl::Status status;
  for (const RemedyStep& step : remedy.steps()) {
    if (status.ok()) status = Take(step, depth);
  }
  steps_ += changes_ != changes;
  has_worked_ = has_worked_ || (status.ok() && changes_ != changes);
  return status;
}

absl::Status Operator::Take(const RemedyStep& step, int depth) {
  Machine* machine = machines_.Find(step.host());
  const Do::Action action = step.action();
  for (Machine& one : machines_.all()) {
    const bool is_meant = step.machine().empty() || &one == machine;
    if (action != Do::REPAIR_HOST || !is_meant || one.power != Machine::Power::kOff) continue;
    machines_.SetPower(one, Machine::Power::kOn);
    ++changes_;
  }
  changes_ += action == Do::STOP || action == Do::START || action == Do::RESTART;
  if (action == Do::WAIT) machines_.Pass(kSteadyAfter);
  for (const std::string& daemon : step.words()) {
    if (action == Do::STOP || action == Do::RESTART) machines_.Stop(*machine, daemon);
    if (action == Do::START || action == Do::RESTART) machines_.Start(*machine, daemon);
  }
  if (action != Do::STORPOOLCTL) return absl::OkStatus();
  for (const Words& words : FillIn(step)) {
    const bool joins = words[0] == "cluster" && words[1] == "join";
    SP_RETURN_IF_ERROR(RunCommand(words, joins ? &MachineToJoin(words) : machine, depth));
  }
  return absl::OkStatus();
}

// A replacement often has the name of the lost host.
Machine& Operator::MachineToJoin(const Words& words) {
  const Machine* lost = machines_.Find(WordAfter(words, "replace"));
  const bool is_witness = Has(words, "witness");
  for (Machine& one : machines_.all()) {  // whose join was interrupted
    if (one.is_on() && one.id != 0 && !one.is_activated && one.is_witness == is_witness) return one;
  }
  const std::string name = is_witness ? kWitnessHost
                           : lost != nullptr && random_.OneIn(1, 2)
                               ? lost->name
                               : absl::StrCat("n", machines_.all().size() + 1);
  return machines_.Supply(name, lost != nullptr ? lost->site : WordAfter(words, "site"),
                          is_witness ? 0 : 1);
}

bool Operator::SetOption(const RemedyStep& step, Words& words) {
  if (step.words(0) != "disks") {
    if (Has(words, step.words(0)) || step.placeholders_size() > 0) return false;
    words.insert(words.end(), step.words().begin(), step.words().end());
    return true;
  }
  // The drives of the machine that is being replaced.
  const size_t count = words.size();
  for (Machine& lost : machines_.all()) {
    if (lost.is_on() || lost.name != WordAfter(words, "replace")) continue;
    for (const uint32_t disk : machines_.IntactDrives(lost)) {
      const std::string path = SimNode::PathOf(DiskId(static_cast<uint16_t>(disk)));
      if (!Has(words, path)) words.insert(std::ranges::find(words, "disks") + 1, path);
    }
  }
  return words.size() > count;
}

absl::Status Operator::RunCommand(Words words, Machine* machine, int depth) {
  absl::Status status;
  std::set<std::string> followed;
  for (int refusals = 0; refusals < kRefusalsMax; ++refusals) {
    const uint64_t before = terminal_.admin().changes();
    status = terminal_.Run(words, machine);
    changes_ += terminal_.admin().changes() != before || (status.ok() && machine != nullptr);
    Note(
        absl::StrCat("  ", absl::StrJoin(words, " "), ": ", status.ok() ? "OK" : status.message()));
    if (status.ok() || depth == kDepthMax) break;
    bool repeats = false;
    for (remedy::Remedy remedy : remedy::RemediesOf(status)) {
      if (spoil_) spoil_(remedy);
      if (repeats || (Forces(remedy) && !may_force_)) continue;
      const auto option = std::ranges::find(remedy.steps(), Do::SET_OPTION, &RemedyStep::action);
      if (option != remedy.steps().end() && !option->words(0).starts_with("STORPOOL_")) {
        repeats = SetOption(*option, words);
      } else if (IsPossible(remedy) && remedy.steps(0).action() != Do::REPEAT &&
                 followed.insert(Describe(remedy)).second) {
        repeats = Follow(remedy, depth + 1).ok();
      }
    }
    if (!repeats) break;
  }
  if (machine != nullptr && machine->id == 0) machines_.all().pop_back();  // It has not joined.
  return status;
}

}  // namespace storpool::sim
