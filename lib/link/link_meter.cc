#include "lib/link/link_meter.h"

#include <algorithm>

namespace storpool::link {
namespace {

// A ping carries its time, so that any number of them can be unanswered.
uint64_t NumberOfPing(Instant at) { return static_cast<uint64_t>(at.nanos()) * 2 + 3; }

}  // namespace

uint64_t LinkMeter::Ping(Instant now) {
  pinged_at_ = now;
  if (!waits_since_) waits_since_ = now;
  return NumberOfPing(now);
}

// The pinging side cannot measure a pause of its own virtual machine, whose clock stands still.
void LinkMeter::OnPing(Instant now, LinkFigures& figures) {
  NoteWait(now, figures);
  takes_part_ = true;
  waits_since_ = now + tick_;
}

void LinkMeter::OnAnswer(uint64_t number, Instant now, LinkFigures& figures) {
  if (number == kNotReading) {
    excused_until_ = now + tick_ * 2;
    return;
  }
  if (!waits_since_ || number - 1 > NumberOfPing(pinged_at_)) return;
  const Instant sent_at = Instant::FromNanos(static_cast<int64_t>((number - 4) / 2));
  takes_part_ = true;
  NoteWait(now, figures);
  waits_since_ = sent_at == pinged_at_ ? std::nullopt : std::optional(sent_at + tick_);
  if (sent_at < excused_until_) return;
  // TCP's own figure leaves out the queues of two busy processes.
  const int64_t most_us = transport_.round_trip_us == 0 ? UINT32_MAX : transport_.round_trip_us;
  const auto us =
      static_cast<uint32_t>(std::clamp<int64_t>((now - sent_at).nanos() / 1000, 1, most_us));
  if (figures.round_trip_us == 0 || us < figures.round_trip_us) figures.round_trip_us = us;
}

void LinkMeter::OnTick(const env::TransportFigures& transport, Instant now, LinkFigures& figures) {
  NoteWait(now, figures);
  figures.segments += transport.segments - transport_.segments;
  // The count falls when a retransmission turns out to have been needless.
  const auto more = static_cast<int32_t>(transport.retransmitted - transport_.retransmitted);
  const uint32_t counted = more > 0 ? transport.retransmitted : transport_.retransmitted;
  figures.retransmitted += counted - transport_.retransmitted;
  transport_ = transport;
  transport_.retransmitted = counted;
}

void LinkMeter::NoteWait(Instant now, LinkFigures& figures) const {
  if (!takes_part_ || !waits_since_) return;
  const int64_t ms = (now - std::max(*waits_since_, excused_until_)).millis();
  figures.longest_ms =
      static_cast<uint32_t>(std::clamp<int64_t>(ms, figures.longest_ms, UINT32_MAX));
}

}  // namespace storpool::link
