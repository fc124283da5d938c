// The operator's commands for chains that are down (design 5.5e, 5.5h).
#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/admin.h"
#include "lib/health/host_remedies.h"
#include "lib/metadata/leader/chains/recovery_plan.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/leader/live/mirror_state.h"
#include "lib/metadata/state/chains/recovery.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/move_source.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

using AffectedVolume = RecoverAnswer::AffectedVolume;
using RecoveryPlans = std::map<uint32_t, metadata::RecoveryPlan>;  // by chain

constexpr size_t kAffectedVolumesMax = 10000;  // keeps the answer below gRPC's limit

RecoveryPlans PlanDownChains(const metadata::State& state, const metadata::LiveView& live) {
  RecoveryPlans plans;
  for (const auto& [chain, record] : state.chains()) {
    if (!metadata::IsDown(state, live, record)) continue;
    plans[static_cast<uint32_t>(chain)] = metadata::PlanRecovery(state, live, record);
  }
  return plans;
}

AffectedVolume EffectOn(const metadata::State& state, const Volume& volume,
                        const std::vector<metadata::ChainShare>& shares,
                        const RecoveryPlans& plans) {
  AffectedVolume affected;
  affected.set_name(metadata::NameOf(volume));
  affected.set_snapshot(volume.snapshot());
  uint64_t lost_bytes = 0;
  for (const metadata::ChainShare& share : shares) {
    const metadata::RecoveryPlan& plan = plans.at(share.chain);
    if (plan.loss == RecoverAnswer::RANGES) lost_bytes += share.size_bytes;
    if (plan.loss > affected.loss() ||
        (plan.loss == affected.loss() && plan.at_seconds < affected.at_seconds())) {
      affected.set_loss(plan.loss);
      affected.set_at_seconds(plan.at_seconds);
    }
  }
  affected.set_lost_bytes(std::min(lost_bytes, volume.size_bytes()));
  affected.set_can_discard_move(metadata::IsSavedByDiscard(state.records(), volume));
  auto it = state.attachments().lower_bound({volume.id(), 0});
  for (; it != state.attachments().end() && it->first.first == volume.id(); ++it) {
    affected.add_clients(it->second.attachment().client());
  }
  return affected;
}

RecoverAnswer DescribePlans(const metadata::State& state, const RecoveryPlans& plans) {
  std::set<uint32_t> chains, sources, omitted;
  std::set<std::string> obstacles;
  for (const auto& [chain, plan] : plans) {
    chains.insert(chain);
    if (plan.command.has_source()) sources.insert(plan.command.source().disk());
    omitted.insert(plan.command.keep_aside().begin(), plan.command.keep_aside().end());
    obstacles.insert(plan.obstacles.begin(), plan.obstacles.end());
  }
  std::vector<AffectedVolume> volumes;
  for (const auto& [id, volume] : state.volumes()) {
    if (volume.deleted() && !volume.has_trash()) continue;
    const std::vector<metadata::ChainShare> shares = metadata::SharesOn(state, volume, chains);
    if (!shares.empty()) volumes.push_back(EffectOn(state, volume, shares, plans));
  }
  std::ranges::sort(volumes, [](const AffectedVolume& a, const AffectedVolume& b) {
    return a.loss() != b.loss() ? a.loss() > b.loss() : a.name() < b.name();
  });
  RecoverAnswer answer;
  const size_t listed = std::min(volumes.size(), kAffectedVolumesMax);
  for (size_t i = 0; i < listed; ++i) *answer.add_volumes() = std::move(volumes[i]);
  answer.set_more_volumes(volumes.size() - listed);
  answer.set_chains(static_cast<uint32_t>(chains.size()));
  answer.mutable_source_disks()->Add(sources.begin(), sources.end());
  answer.mutable_omitted_disks()->Add(omitted.begin(), omitted.end());
  answer.mutable_obstacles()->Add(obstacles.begin(), obstacles.end());
  answer.set_generation(state.cluster().generation());
  return answer;
}

absl::Status Blocked(const metadata::State& state, const RecoveryPlans& plans,
                     const RecoverAnswer& answer) {
  const absl::Status refusal =
      metadata::Busy("nothing was recovered: " + absl::StrJoin(answer.obstacles(), "; "));
  std::set<uint32_t> silent;
  for (const auto& [chain, plan] : plans) silent.insert_range(plan.silent_disks);
  if (silent.empty() || state.cluster().restoring()) return refusal;
  // Unlike forgetting, a replacement asks for the drives that are intact.
  for (const uint32_t disk : silent) {
    const Node* node = state.FindNode(state.FindDisk(disk)->disk().node());
    const remedy::Steps join =
        node == nullptr ? remedy::Steps() : health::StepsToReplaceHost(state, node->host());
    if (join.empty()) continue;
    return remedy::Advise(refusal,
                          absl::StrCat("if host ", node->host(),
                                       " is permanently lost, get a token, and join in its place"),
                          join);
  }
  remedy::Steps steps;
  for (const uint32_t disk : silent)
    steps.push_back({"storpoolctl disk $0 forget force yes", disk});
  steps.emplace_back(remedy::Do::REPEAT);
  return remedy::Advise(
      refusal, "only if those nodes stay off and their drives are lost, give the disks up, and {}",
      steps);
}

// Proposes the plans, as many at a time as a command takes.
void ProposePlans(metadata::Leader& leader, RecoveryPlans plans, RecoverAnswer answer,
                  Done<RecoverAnswer> done) {
  if (plans.empty()) return done(std::move(answer));
  metadata::Command command;
  auto& chains = *command.mutable_recover_chains()->mutable_chains();
  while (!plans.empty() && chains.size() < metadata::Options().chains_per_command) {
    *chains.Add() = std::move(plans.extract(plans.begin()).mapped().command);
  }
  leader.Propose(std::move(command),
                 [&leader, plans = std::move(plans), answer = std::move(answer),
                  done = std::move(done)](absl::StatusOr<metadata::CommandResult> result) mutable {
                   if (!result.ok()) return done(result.status());
                   answer.set_generation(result->generation());
                   ProposePlans(leader, std::move(plans), std::move(answer), std::move(done));
                 });
}

}  // namespace

void Admin::Call(const RecoverStatusRequest&, Done<RecoverAnswer> done) {
  done(DescribePlans(state(), PlanDownChains(state(), live())));
}

void Admin::Call(const RecoverRequest& request, Done<RecoverAnswer> done) {
  RecoveryPlans plans = PlanDownChains(state(), live());
  RecoverAnswer answer = DescribePlans(state(), plans);
  if (!answer.obstacles().empty()) return done(Blocked(state(), plans, answer));
  const auto is_lossless = [](const auto& plan) { return plan.second.command.lossless(); };
  if (!request.force() && !std::ranges::all_of(plans, is_lossless)) {
    return done(remedy::Advise(metadata::Busy("acknowledged writes may be lost"),
                               "'{words}' shows which, '{words}' accepts it",
                               {"storpoolctl recover", "storpoolctl recover force yes"}, ": "));
  }
  ProposePlans(leader_, std::move(plans), std::move(answer), std::move(done));
}

void Admin::Call(const RecoverDiscardRequest& request, Done<ChangeAnswer> done) {
  for (const auto& [chain, record] : state().chains()) {
    if (metadata::IsKeptAside(state(), request.disk(), static_cast<uint32_t>(chain)) &&
        metadata::IsDown(state(), live(), record)) {
      return done(metadata::Busy(
          absl::StrCat("disk ", request.disk(),
                       " may have the last copy of chains that are down; see 'recover'")));
    }
  }
  metadata::Command command;
  *command.mutable_discard_kept() = request;
  Change(std::move(command), std::move(done));
}

}  // namespace storpool::api
