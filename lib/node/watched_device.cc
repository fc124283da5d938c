#include "lib/node/watched_device.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/reasons.h"
#include "lib/control/delays.h"

namespace storpool::node {
namespace {

// Looks are counted, not time: if this process stood still itself, the drive is not to blame.
constexpr Duration kLookAtRequests = Duration::Millis(500);
constexpr int kLooksMax = 10;
// A stall is reported when it ends, so that it counts once. From here on it may never end.
constexpr int kLooksOfOpenStall = 4;
// While a last copy retries a read. Server drives report a bad sector after 7 s, which chains that
// have other mirrors can just afford; desktop drives take up to two minutes.
constexpr int kLooksWithSomeLastCopies = 16;
constexpr int kLooksWithOnlyLastCopies = 240;

// When a bad range is tried again: soon, if there is no other copy to repair it from.
constexpr Duration kRetryBadRange = Duration::Seconds(3600);
constexpr Duration kRetryBadRangeOfLastCopy = Duration::Seconds(60);

uint64_t SizeOf(const env::DeviceIo& io) {
  uint64_t size_bytes = 0;
  for (const env::IoSlice& slice : io.slices) size_bytes += slice.size_bytes;
  return size_bytes;
}

BadRanges::Range RangeOf(const env::DeviceIo& io) {
  return {io.offset_bytes, io.offset_bytes + SizeOf(io)};
}

}  // namespace

struct WatchedDevice::Request final : env::DeviceIo {
  explicit Request(WatchedDevice& w) : watch(w) {}
  void OnDone(const absl::Status& status) override { watch.Done(this, status); }

  WatchedDevice& watch;
  env::DeviceIo* outer = nullptr;
  Side* side = nullptr;
  uint64_t size_bytes = 0;
  Instant began;
};

WatchedDevice::WatchedDevice(env::Device& device, env::Reactor& reactor, BadRanges& bad,
                             OnGivenUp on_given_up)
    : device_(device),
      reactor_(reactor),
      bad_(bad),
      on_given_up_(std::move(on_given_up)),
      look_(reactor, [this] { Look(); }),
      refuse_(reactor, [this] { Refuse(); }) {}

WatchedDevice::~WatchedDevice() = default;

bool WatchedDevice::IsKnownBad(const env::DeviceIo& io) const {
  if (bad_.empty() || io.op != env::DeviceIo::Op::kRead) return false;
  const Instant now = reactor_.Now();
  return bad_.FailedWithin(RangeOf(io), kRetryBadRange, now) &&
         (last_copies_() == LastCopies::kNone ||
          bad_.FailedWithin(RangeOf(io), kRetryBadRangeOfLastCopy, now));
}

void WatchedDevice::Queue(env::DeviceIo* io) {
  if (!given_up_.ok() || IsKnownBad(*io)) {
    refused_.push_back(io);
    return refuse_.StartIn(Duration());
  }
  if (spare_.empty()) {
    requests_.push_back(std::make_unique<Request>(*this));
    spare_.reserve(requests_.size());
    spare_.push_back(requests_.back().get());
  }
  Request* request = spare_.back();
  spare_.pop_back();
  request->op = io->op;
  request->durable = io->durable;
  request->offset_bytes = io->offset_bytes;
  request->discard_bytes = io->discard_bytes;
  request->slices = io->slices;
  request->outer = io;
  request->size_bytes = SizeOf(*io);
  request->side = io->op == env::DeviceIo::Op::kRead      ? &reads_
                  : io->op == env::DeviceIo::Op::kDiscard ? &discards_
                                                          : &writes_;
  request->began = reactor_.Now();
  if (request->side->under_way++ == 0) {
    request->side->looks = 0;
    request->side->silent_since = request->began;
  }
  request->side->pace.Begin(request->began);
  if (!look_.active()) look_.StartIn(kLookAtRequests);
  device_.Queue(request);
}

void WatchedDevice::Done(Request* request, const absl::Status& status) {
  --request->side->under_way;
  request->side->looks = 0;
  const Instant now = reactor_.Now();
  request->side->pace.End(request->size_bytes, now);
  const Duration silence = now - std::exchange(request->side->silent_since, now);
  const Duration took = now - request->began;
  if (took >= control::kDelayMin)
    NoteStall(*request->side, took >= control::kLongWait ? took : silence);
  if (!status.ok()) {
    ++traffic_.errors;
    OnError(*request, status);
  } else if (request->side != &discards_) {
    traffic_.Add(request->side == &reads_, request->size_bytes, took);
    if (request->op == env::DeviceIo::Op::kWrite) bad_.OnWritten(RangeOf(*request));
  }
  env::DeviceIo* outer = request->outer;
  spare_.push_back(request);
  outer->OnDone(status.ok() ? status : Named(status));
}

absl::Status WatchedDevice::Named(const absl::Status& error) const {
  return journal_ ? About({kinds::kJournal, *journal_}, WithContext("its journal", error)) : error;
}

void WatchedDevice::OnError(const Request& request, const absl::Status& status) {
  if (request.side == &writes_ && absl::IsResourceExhausted(status)) {
    const absl::Status full = absl::ResourceExhaustedError(
        absl::StrCat("the file system or thin pool under it is full (", status.message(), ")"));
    return GiveUp(Because(reasons::kBackingFull, full), Duration(), DriveProbe::Test::kNone);
  }
  const Instant now = reactor_.Now();
  if (request.side != &reads_ || !BadRanges::IsSlowError(status, now - request.began)) return;
  if (given_up_.ok()) {
    bad_.Add(RangeOf(request), now);
    writes_.looks = 0;  // they have waited behind this read
  } else {
    probe_->Suspect(RangeOf(request));
  }
}

void WatchedDevice::Refuse() {
  for (env::DeviceIo* io : std::exchange(refused_, {})) {
    io->OnDone(given_up_.ok() ? absl::DataLossError(absl::StrCat("the read at ", io->offset_bytes,
                                                                 " contains a known bad sector"))
                              : given_up_);
  }
}

int WatchedDevice::LooksAllowed() const {
  if (reads_.under_way == 0) return kLooksMax;
  const LastCopies last = last_copies_();
  if (last == LastCopies::kNone) return kLooksMax;
  return last == LastCopies::kSome ? kLooksWithSomeLastCopies : kLooksWithOnlyLastCopies;
}

void WatchedDevice::Look() {
  if (reads_.under_way + writes_.under_way == 0) return;
  look_.StartIn(kLookAtRequests);
  for (Side* side : {&reads_, &writes_}) {
    if (side->under_way == 0 || ++side->looks < kLooksOfOpenStall) continue;
    NoteStall(*side, reactor_.Now() - side->silent_since);
    if (side->looks < kLooksMax || side->looks < LooksAllowed()) continue;
    return GiveUp(
        absl::UnavailableError(absl::StrCat(
            "it has not answered a ", side == &reads_ ? "read" : "write", " for ",
            (kLookAtRequests * side->looks).millis() / 1000, " s: check the drive and its cable")),
        Duration(), DriveProbe::Test::kNone);
  }
}

void WatchedDevice::NoteStall(const Side& side, Duration length) {
  if (&side != &discards_ && length > stall_.length) stall_ = {length, &side == &writes_};
}

WatchedDevice::Stall WatchedDevice::TakeStall() { return std::exchange(stall_, {}); }

WatchedDevice::Paces WatchedDevice::TakePaces() {
  const Instant now = reactor_.Now();
  return {reads_.pace.Take(now), writes_.pace.Take(now)};
}

void WatchedDevice::GiveUp(const absl::Status& why, Duration enough, DriveProbe::Test test) {
  if (!given_up_.ok()) return;
  look_.Stop();
  probe_ = std::make_unique<DriveProbe>(device_, reactor_, bad_, test, enough);
  given_up_ = why;
  on_given_up_(Named(why));
}

}  // namespace storpool::node
