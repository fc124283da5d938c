#include "lib/api/testing/random_history/random_history.h"

#include <google/protobuf/text_format.h>

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/wrapped_changes.h"
#include "lib/base/check.h"

namespace storpool::api {
namespace {

constexpr int kAttempts = 40;
constexpr int kAttemptsBeforeFirstSuccess = 150;
constexpr int kAttemptsPerFocus = 10;
constexpr size_t kFieldsPerStep = 6;  // A change with many fields gets several steps in a round.

// For methods that need more than a well-formed request.
struct Hint {
  std::string_view method;
  std::string (HistoryCluster::*prepare)();
  uint64_t one_in;  // of its steps, once it has succeeded
};

constexpr Hint kHints[] = {
    {"ServiceForget", &HistoryCluster::StopSpareClient, 2},
    {"DiskForget", &HistoryCluster::StopSpareNode, 2},
    {"Recover", &HistoryCluster::LoseOnlyCopies, 4},
    {"RecoverDiscard", &HistoryCluster::KeepCopiesAside, 4},
    {"ForgottenAdopt", &HistoryCluster::RollBack, 4},
    {"JoinTokenRedeem", &HistoryCluster::ClaimToJoin, 1},
    {"RestrictedJoin", &HistoryCluster::ClaimToJoinRestricted, 1},
};

void ReplaceFields(const std::string& text, google::protobuf::Message& request) {
  const std::unique_ptr<google::protobuf::Message> given(request.New());
  SP_CHECK(google::protobuf::TextFormat::ParseFromString(text, given.get()));
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  given->GetReflection()->ListFields(*given, &fields);
  request.GetReflection()->SwapFields(&request, given.get(), fields);
}

}  // namespace

RandomHistory::RandomHistory(uint64_t seed)
    : random_(seed), cluster_(random_.Fork()), drawer_(random_.Fork()) {}

uint64_t RandomHistory::SuccessesOf(const AdminMethod& method) const {
  const auto found = successes_.find(method.name);
  return found == successes_.end() ? 0 : found->second;
}

void RandomHistory::PlanRound() {
  for (const AdminMethod& method : AllAdminMethods()) {
    const size_t fields = FieldsBelow(*NewRequest(method.name)->GetDescriptor()).size();
    round_.insert(round_.end(), method.is_query() ? 1 : 1 + fields / kFieldsPerStep, &method);
  }
  for (size_t i = round_.size(); i > 1; --i) std::swap(round_[i - 1], round_[random_.Below(i)]);
}

// An admin, or the holder of a token, which may be a project's.
metadata::Caller RandomHistory::DrawCaller(const AdminMethod& method) {
  metadata::Caller caller;
  if (random_.OneIn(1, 4)) caller = caller.WithRequestId(absl::StrCat(random_.Next()));
  const auto& tokens = cluster_.state().records().tokens.all();
  if (tokens.empty() || !method.is_open_to_projects() || random_.OneIn(1, 2)) return caller;
  const auto visitor = std::make_shared<metadata::Visitor>();
  visitor->set_key(metadata::Visitor::TOKEN);
  const auto index = static_cast<ptrdiff_t>(random_.Below(tokens.size()));
  visitor->set_token_digest(std::next(tokens.begin(), index)->second.digest());
  return caller.As(visitor);
}

// With a drawn change. Two in three of the bound ones get the digest of their dry run.
void RandomHistory::FillWrapper(const metadata::Caller& caller,
                                google::protobuf::Message& wrapper) {
  const std::span<const AdminMethod> all = AllAdminMethods();
  const AdminMethod* method = nullptr;
  while (method == nullptr || !CheckHasDryRun(*method).ok())
    method = &all[random_.Below(all.size())];
  const std::unique_ptr<google::protobuf::Message> change = NewRequest(method->name);
  drawer_.Fill(cluster_.state(), cluster_.fake().clock.WallSeconds(), *change);
  if (MethodOf(wrapper).is_query()) return wrapper.CopyFrom(DryRunOf(*change));
  const HistoryCluster::Answer dry_run = cluster_.Call(DryRunOf(*change), caller);
  const bool fits = dry_run.ok() && !random_.OneIn(1, 3);
  wrapper.CopyFrom(BoundChangeOf(
      *change, fits ? static_cast<const DryRunAnswer&>(**dry_run).digest() : std::string(32, '0')));
}

void RandomHistory::Step() {
  if (round_.empty()) PlanRound();
  const AdminMethod& method = *round_.back();
  round_.pop_back();
  Step(method);
}

void RandomHistory::Step(const AdminMethod& method) {
  uint64_t& successes = successes_[method.name];
  const Hint* hint = std::ranges::find(kHints, method.name, &Hint::method);
  const bool is_hinted =
      hint != std::end(kHints) && (successes == 0 || random_.OneIn(1, hint->one_in));
  const std::string given = is_hinted ? (cluster_.*hint->prepare)() : "";
  for (int left = successes == 0 ? kAttemptsBeforeFirstSuccess : kAttempts; left > 0; --left) {
    const std::unique_ptr<google::protobuf::Message> request = NewRequest(method.name);
    if (left % kAttemptsPerFocus == 0) drawer_.Focus(*request->GetDescriptor());
    drawer_.Fill(cluster_.state(), cluster_.fake().clock.WallSeconds(), *request);
    ReplaceFields(given, *request);
    const Instant began = cluster_.fake().reactor.Now();
    const metadata::Caller caller = DrawCaller(method);
    if (IsWrapper(*request)) FillWrapper(caller, *request);
    if (before_call) before_call(caller);
    const absl::Status status =
        make_call ? make_call(*request, caller) : cluster_.Call(*request, caller).status();
    if (on_call) on_call(*request, status);
    if (status.ok()) {
      ++successes;
      drawer_.CountSuccess(*request);
      break;
    }
    // Waiting is what takes CPU time.
    if (cluster_.fake().reactor.Now() - began > Duration::Seconds(1)) break;
  }
  if (method.is_query()) return;
  if (random_.OneIn(1, 2)) cluster_.Run(Duration::Millis(50));
  if (cluster_.NeedsRepair() || random_.OneIn(1, 12)) cluster_.Repair();
  if (random_.OneIn(1, 10)) cluster_.CauseEvent();
}

void RandomHistory::RunRound() {
  Step();
  while (!round_.empty()) Step();
}

}  // namespace storpool::api
