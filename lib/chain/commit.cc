// D rises by what is durable here, W by what is durable everywhere; the tail answers
// (5.2.3, 5.2.4).
#include <algorithm>

#include "lib/base/check.h"
#include "lib/chain/steps.h"

namespace storpool::chain {
namespace {

// W travels alone after kCommitSilenceMs, at instants that all chains share: a node that is tail of
// many wakes its peers once for all of them.
Instant SilenceEnds(Instant now) {
  constexpr Duration kSilence = Duration::Millis(kCommitSilenceMs);
  constexpr int64_t kGrid = 2 * kSilence.nanos();
  return Instant::FromNanos(((now + kSilence).nanos() / kGrid + 1) * kGrid);
}

// Nothing is ever committed by anyone but the tail of an open epoch (5.2.5).
void CommitByReports(ReplicaState& s, Instant now, Effects& out) {
  Version lowest = s.durable;
  for (const Report& report : s.reports) lowest = std::min(lowest, report.durable);
  if (lowest <= s.committed) return;
  CommitUpTo(s, lowest, /*answering=*/true, out);
  if (s.reports.empty() && s.sync_sources.empty()) return;
  if (s.commit_due == Instant::Max()) s.commit_due = SilenceEnds(now);
}

}  // namespace

void AdvanceDurable(ReplicaState& s, Instant now, Effects& out) {
  const size_t before = s.pending_durable;
  while (s.pending_durable < s.pending.size() &&
         s.pending[s.pending_durable].record <= s.durable_record) {
    ++s.pending_durable;
  }
  // From adopting an epoch until it opens D is frozen, whatever becomes durable (5.1, R14).
  if (s.pending_durable == before || !s.opened()) return;
  const Version durable = s.pending[s.pending_durable - 1].version;
  SP_CHECK(durable > s.durable && durable.epoch() == s.epoch);  // 5.3b
  s.durable = durable;
  if (s.is_tail()) return CommitByReports(s, now, out);
  const DiskId tail = s.named().tail().disk;
  out.Add(Send{tail, wire::Progress{s.CommonTo(tail)}});
}

void OnReport(ReplicaState& s, DiskId from, Version durable, Instant now, Effects& out) {
  if (!s.opened() || !s.is_tail() || durable.epoch() != s.epoch) return;
  for (Report& report : s.reports) {
    if (report.disk != from || durable <= report.durable) continue;
    report.durable = durable;  // never lowered within an epoch (5.3b)
    CommitByReports(s, now, out);
  }
}

void LearnCommitted(ReplicaState& s, Version committed, Effects& out) {
  if (committed <= s.committed || !s.opened() || s.is_tail()) return;
  if (committed > s.durable) {  // the tail commits only what this member has reported (I6)
    out.Add(Alarm{"chain " + ToString(s.chain) + ": W " + ToString(committed) +
                  " is above this member's D " + ToString(s.durable)});
    return;
  }
  CommitUpTo(s, committed, /*answering=*/false, out);
}

void CommitUpTo(ReplicaState& s, Version committed, bool answering, Effects& out) {
  if (committed <= s.committed) return;
  SP_CHECK(!s.opened() || committed <= s.durable);      // I6
  SP_CHECK(!answering || (s.opened() && s.is_tail()));  // I2
  s.committed = committed;
  out.Add(SetCommitted{committed});
  while (!s.pending.empty() && s.pending.front().version <= committed) {
    const PendingEntry& entry = s.pending.front();
    if (entry.version.epoch() == s.epoch) s.committed_bytes = entry.used_bytes;
    if (entry.number != 0) {
      CommitNumber(s, entry);
      if (answering) {
        const DiskId head = s.named().head().disk;
        wire::RelayAnswer relay;
        relay.common = s.CommonTo(head);
        relay.answer = {s.chain, entry.session, entry.number, wire::Result::kOk};
        relay.answer.committed = committed;
        const ClientRef client = s.is_head() ? FindSession(s, entry.session).client : 0;
        out.Add(AnswerWrite{client, head, std::move(relay)});
      }
    }
    s.pending.pop_front();
    if (s.pending_durable > 0) --s.pending_durable;
  }
  ReportRaised(s, out);  // fewer entries of lower generations are pending (R20)
  if (s.lacking_bytes > 0) AskCredits(s, out);  // some may be back (4.11)
}

void TellCommitted(ReplicaState& s, Effects& out) {
  s.commit_due = Instant::Max();
  if (!s.opened() || !s.is_tail() || s.told_committed >= s.committed) return;
  s.told_committed = s.committed;
  s.ForOtherServing([&](DiskId to) { out.Add(Send{to, wire::Progress{s.CommonTo(to)}}); });
  for (const SyncSource& source : s.sync_sources) {
    out.Add(Send{source.target, wire::Progress{s.CommonTo(source.target)}});
  }
}

void OnRelayAnswer(ReplicaState& s, const wire::RelayAnswer& relay, Effects& out) {
  const auto session = s.sessions.find(relay.answer.session);
  if (session == s.sessions.end() || session->second.client == 0) return;
  AnswerWrite answer{session->second.client, s.self.disk, relay};
  answer.relay.answer.committed = relay.common.committed;
  out.Add(std::move(answer));
}

void DropPendingAbove(ReplicaState& s, Version level) {
  SP_CHECK(level >= s.committed);  // I7
  while (!s.pending.empty() && s.pending.back().version > level) s.pending.pop_back();
  s.pending_durable = std::min(s.pending_durable, s.pending.size());
}

}  // namespace storpool::chain
