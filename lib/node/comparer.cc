#include "lib/node/comparer.h"

#include <algorithm>

#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"
#include "lib/placement/locate.h"

namespace storpool::node {
namespace {

constexpr Duration kSummaryPatience = Duration::Seconds(2);
constexpr uint32_t kTriesMax = 3;
// For a line to come; for the drop of a lineage to reach every mirror.
constexpr Duration kPauseForLine = Duration::Millis(50);
constexpr Duration kPauseAfterDifference = Duration::Millis(600);
constexpr uint32_t kAnsweringMax = 64;

}  // namespace

Comparer::Comparer(env::Reactor& reactor, ChainTable& chains, DiskHost& disk)
    : reactor_(reactor),
      chains_(chains),
      disk_(disk),
      try_(reactor, [this] { Try(); }),
      judge_(reactor, [this] { Judge(); }) {}

void Comparer::Stop() {
  stopped_ = true;
  try_.Stop();
  judge_.Stop();
}

std::optional<Epoch> ServedEpoch(const DiskHost& disk, ChainId chain, const ChunkKey& chunk) {
  const ChainHost* host = disk.Find(chain);
  if (host == nullptr || disk.failed()) return std::nullopt;
  const chain::ReplicaStatus status = host->replica().status();
  if (status.role != chain::ReplicaStatus::Role::kServing || !status.opened) return std::nullopt;
  const uint32_t chains = host->replica().config().named.split.chains;
  if (chains != 0 && placement::Locate(chunk.lineage, chunk.chunk, chains) != chain.index()) {
    return std::nullopt;
  }
  return status.epoch;
}

// A member in the middle of its chains has never needed the line. The question comes again.
void Comparer::Summarize(const wire::SummaryAsk& ask, absl::AnyInvocable<void(ChunkSummary)> done) {
  if (!disk_.store().lines().contains(ask.chunk.lineage)) {
    disk_.Find(ask.common.chain)->WantLine(ask.chunk.lineage);
  }
  disk_.store().Summarize(
      ask.common.chain, ask.chunk,
      [this, ask, done = std::move(done)](absl::StatusOr<ChunkSummary> summary) mutable {
        if (stopped_) return;
        const bool counts =
            summary.ok() && ServedEpoch(disk_, ask.common.chain, ask.chunk) == ask.common.epoch;
        done(counts ? *std::move(summary) : ChunkSummary());
      });
}

void Comparer::OnAsk(const wire::SummaryAsk& ask) {
  if (stopped_) return;
  const auto answer = [this, ask](ChunkSummary summary) {
    if (!chains_.Takes(ask.common.from, wire::FrameType::kSummaryAnswer)) return;
    wire::SummaryAnswer message{ask.common, ask.number, std::move(summary)};
    std::swap(message.common.from, message.common.to);
    chains_.Send(ask.common.from, std::move(message));
  };
  if (ServedEpoch(disk_, ask.common.chain, ask.chunk) != ask.common.epoch ||
      answering_ == kAnsweringMax) {
    return answer({});
  }
  ++answering_;
  Summarize(ask, [this, answer](ChunkSummary summary) {
    --answering_;
    answer(std::move(summary));
  });
}

void Comparer::Compare(ChainId chain, const ChunkKey& chunk, Done done) {
  ask_.common.chain = chain;
  ask_.common.from = disk_.id();
  ask_.chunk = chunk;
  done_ = std::move(done);
  tries_ = seen_different_ = 0;
  Try();
}

void Comparer::Try() {
  ++tries_;
  ++ask_.number;
  tried_at_ = reactor_.clock().Now();
  const std::optional<Epoch> epoch = ServedEpoch(disk_, ask_.common.chain, ask_.chunk);
  reaches_all_ = epoch.has_value();
  judge_.StartIn(Duration());
  if (!epoch) return;
  ask_.common.epoch = *epoch;
  const model::ChainConfig config = disk_.Find(ask_.common.chain)->replica().config().named;
  for (const model::Member& member : config.members) {
    if (member.role != model::Role::kServing || member.disk == disk_.id()) continue;
    if (!chains_.Takes(member.disk, wire::FrameType::kSummaryAsk)) {
      reaches_all_ = false;
      continue;
    }
    summaries_[member.disk] = std::nullopt;
    ask_.common.to = member.disk;
    chains_.Send(member.disk, ask_);
  }
  if (summaries_.empty()) return;
  summaries_[disk_.id()] = std::nullopt;
  judge_.StartIn(kSummaryPatience);
  Summarize(ask_, [this, number = ask_.number](const ChunkSummary& summary) {
    Take(number, disk_.id(), summary);
  });
}

void Comparer::OnAnswer(const wire::SummaryAnswer& answer) {
  // An answer to a former life of this disk may have any number.
  const bool is_meant =
      answer.common.chain == ask_.common.chain && answer.common.epoch == ask_.common.epoch;
  if (is_meant && !stopped_) Take(answer.number, answer.common.from, answer.summary);
}

void Comparer::Take(uint64_t number, DiskId from, const ChunkSummary& summary) {
  if (number != ask_.number || !summaries_.contains(from)) return;
  summaries_[from] = summary;
  if (std::ranges::all_of(summaries_, [](const auto& one) { return one.second.has_value(); })) {
    judge_.StartIn(Duration());
  }
}

void Comparer::Judge() {
  const ChunkSummary own = summaries_[disk_.id()].value_or(ChunkSummary());
  summaries_.erase(disk_.id());
  Outcome outcome;
  outcome.chain = ask_.common.chain;
  outcome.epoch = ask_.common.epoch;
  outcome.chunk = ask_.chunk;
  outcome.line_version = own.line_version;
  outcome.committed = own.committed;
  outcome.is_whole = reaches_all_;
  bool lacks_line = false, is_silent = false;
  for (const auto& [disk, summary] : std::exchange(summaries_, {})) {
    outcome.mirrors.push_back(disk);
    if (!summary || !own.IsComparableWith(*summary)) {
      outcome.is_whole = false;
      (summary ? lacks_line : is_silent) = true;
    } else if (const std::optional<uint32_t> block = own.FirstDifference(*summary)) {
      outcome.differences.emplace_back(disk, *block);
      for (uint32_t part = 0; part < ChunkSummary::kParts; ++part) {
        if (own.DiffersIn(part, *summary)) outcome.parts.set(part);
      }
    }
  }
  if (outcome.differences.empty()) seen_different_ = 0;
  if (!outcome.differences.empty() && ++seen_different_ < kTriesMax) {
    return try_.StartIn(kPauseAfterDifference);
  }
  if (lacks_line && tries_ < kTriesMax) return try_.StartIn(kPauseForLine);
  if (!is_silent) outcome.worked = reactor_.clock().Now() - tried_at_;
  std::exchange(done_, nullptr)(outcome);
}

}  // namespace storpool::node
