#include "lib/node/defragmentation.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "lib/control/figures.h"
#include "lib/node/disk_host.h"

namespace storpool::node {
namespace {

constexpr char kDebtNote[] = "defragmentation/debt";
constexpr Duration kLoadWindow = Duration::Seconds(1);
// Early in a window, load is measured against this much time, so that one request is no burst.
constexpr Duration kLoadWindowMin = Duration::Millis(50);
// The reactor's time counts too: a very fast drive answers within the turn, which measures nothing.
constexpr uint64_t kRequestNsMin = 40'000;
constexpr uint64_t kBytesPerNsMax = 1;
constexpr int64_t kRestBesideClients = 3;  // times as long as a step took
constexpr Duration kStepCountedMax = Duration::Seconds(2);
constexpr Duration kSpaceRetry = Duration::Seconds(5);
constexpr uint64_t kStepBytesBesideClients = 512u << 10;
constexpr uint64_t kStepBytesAtRest = 8u << 20;

// A note that cannot be read counts as a spent budget.
uint64_t StoredDebtOf(const chunkstore::ChunkStore& store) {
  uint64_t bytes = 0;
  return absl::SimpleAtoi(store.Note(kDebtNote).value_or("0"), &bytes) ? bytes : UINT64_MAX;
}

}  // namespace

Defragmentation::Defragmentation(Services& services, DiskHost& disk)
    : services_(services),
      disk_(disk),
      budget_(disk.store().usage().size_bytes, StoredDebtOf(disk.store())),
      saved_debt_bytes_(budget_.debt_bytes()),
      window_began_(services.reactor.Now()),
      beat_at_(services.reactor.Now()),
      timer_(services.reactor, [this] { GoOn(); }) {}

// The sum of the requests' times is at least the time in which any was under way.
bool Defragmentation::AreClientsBusy() {
  const DiskCounters& counters = disk_.counters();
  const ClientWork work{
      .measured_ns = counters.store_reads.sum_ns + counters.store_writes.sum_ns,
      .least_ns = (counters.reads + counters.writes) * kRequestNsMin +
                  (counters.read_bytes + counters.written_bytes) / kBytesPerNsMax};
  const Duration used = Duration::Nanos(static_cast<int64_t>(std::max(
      work.measured_ns - before_window_.measured_ns, work.least_ns - before_window_.least_ns)));
  const Duration span = services_.reactor.Now() - window_began_;
  const bool is_busy = used * 2 > std::max(span, kLoadWindowMin);
  if (span < kLoadWindow) return was_busy_ = was_busy_ || is_busy;
  window_began_ = services_.reactor.Now();
  before_window_ = work;
  return was_busy_ = is_busy;
}

bool Defragmentation::IsDiskBusy() { return AreClientsBusy() || disk_.is_copying(); }

DiskDefragmentation::State Defragmentation::Assess() {
  const bool is_busy = IsDiskBusy();
  if (services_.throttle.defragmentation_percent().value_or(0) == 0)
    return DiskDefragmentation::OFF;
  const chunkstore::StoreUsage usage = disk_.store().usage();
  if (!usage.has_defragmenting_work) return DiskDefragmentation::DONE;
  if (usage.fragmented_bytes > 0 && budget_.is_spent()) return DiskDefragmentation::BUDGET_SPENT;
  if (is_busy) return DiskDefragmentation::DISK_BUSY;
  return usage.fragmented_bytes > 0 && lacks_space ? DiskDefragmentation::DISK_FULL
                                                   : DiskDefragmentation::WORKING;
}

void Defragmentation::OnHeartbeat(DiskRoom& room) {
  const std::optional<uint32_t> percent = services_.throttle.defragmentation_percent();
  const Duration span = services_.reactor.Now() - std::exchange(beat_at_, services_.reactor.Now());
  // A drive with a limit on its requests answers slowly while it is read this way. That is not its
  // fault, and clients who suffer from a slow one keep it busy, which stops the copies.
  if (done_bytes_ != done_bytes_at_beat_ || (is_waiting_ && copy_bytes_max > 0)) {
    room.clear_read_us();
    room.clear_write_us();
  }
  if (!percent || stopped_) return;
  budget_.Earn(span, *percent);
  // So a crash loses no more of what was earned than of what was prepaid.
  if (saved_debt_bytes_ > budget_.debt_bytes() + budget_.max_bytes() / 200) Save();

  const uint64_t left_bytes = disk_.store().usage().fragmented_bytes;
  if (span > Duration()) {
    const uint64_t rate = control::PerSecond(done_bytes_ - done_bytes_at_beat_, span);
    bytes_per_second_ = done_bytes_at_beat_ == 0 ? rate : (3 * bytes_per_second_ + rate) / 4;
  }
  if (left_bytes == 0) done_bytes_ = 0;
  done_bytes_at_beat_ = done_bytes_;
  DiskDefragmentation& report = *room.mutable_defragmentation();
  report.set_state(Assess());
  report.set_done_bytes(done_bytes_);
  report.set_left_bytes(left_bytes);
  if (report.state() == DiskDefragmentation::WORKING)
    report.set_bytes_per_second(bytes_per_second_);
  report.set_budget_bytes(budget_.left_bytes());
  report.set_budget_max_bytes(budget_.max_bytes());
  if (!timer_.active()) GoOn();
}

void Defragmentation::GoOn() {
  if (is_waiting_ || stopped_ || disk_.failed()) return;
  const DiskDefragmentation::State state = Assess();
  const bool retries =
      state == DiskDefragmentation::DISK_FULL && services_.reactor.Now() >= space_retry_at_;
  // Looking costs no wear, and keeps the work left true.
  const bool looks =
      state != DiskDefragmentation::OFF && disk_.store().usage().wants_survey && !IsDiskBusy();
  if (state != DiskDefragmentation::WORKING && !retries && !looks) return;
  if (const Duration wait = services_.throttle.WaitOf(disk_.id()); wait > Duration())
    return timer_.StartIn(wait);
  is_waiting_ = true;
  // A step that only surveys needs no note.
  if (budget_.prepaid_bytes() == 0 && disk_.store().usage().fragmented_bytes > 0 &&
      budget_.Prepay()) {
    return disk_.WhenDurable(Save(), [this] {
      is_waiting_ = false;
      timer_.StartIn(Duration());
    });
  }
  step_began_ = services_.reactor.Now();
  copy_bytes_max =
      std::min(budget_.prepaid_bytes(),
               services_.throttle.is_tight() ? kStepBytesBesideClients : kStepBytesAtRest);
  disk_.store().Defragment(this);
}

void Defragmentation::OnDone() {
  is_waiting_ = false;
  budget_.Spend(written_bytes);
  done_bytes_ += copied_bytes;
  space_retry_at_ = services_.reactor.Now() + kSpaceRetry;
  services_.throttle.Charge(disk_.id(), {.began = step_began_,
                                         .size_bytes = read_bytes,
                                         .cleaned_bytes = disk_.store().usage().cleaned_bytes});
  if (!stopped_ && budget_.debt_bytes() > saved_debt_bytes_) Save();
  // After a step that has got nowhere, the next heartbeat is soon enough.
  if (read_bytes == 0) return;
  // The governor counts bytes, and its lowest rate in single blocks is all that some drives can do.
  const Duration took = std::min(services_.reactor.Now() - step_began_, kStepCountedMax);
  timer_.StartIn(services_.throttle.is_beside_clients() ? took * kRestBesideClients : Duration());
}

uint64_t Defragmentation::Save() {
  saved_debt_bytes_ = budget_.debt_bytes();
  return disk_.store().AppendNote(kDebtNote, std::to_string(saved_debt_bytes_));
}

void Defragmentation::Stop() {
  timer_.Stop();
  if (std::exchange(stopped_, true) || disk_.failed()) return;
  if (!is_waiting_) budget_.Refund();
  if (budget_.debt_bytes() != saved_debt_bytes_) Save();
}

}  // namespace storpool::node
