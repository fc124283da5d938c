#include "lib/node/watched_device.h"

#include <array>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"

namespace storpool::node {
namespace {

// Looks are counted, not time: if this process stood still itself, the drive is not to blame.
constexpr Duration kLookAtRequests = Duration::Millis(500);
constexpr int kLooksMax = 10;

// From one read of a test to the next, in blocks: far, so that no cache knows them.
constexpr uint64_t kTestStride = 999'983;

uint64_t SizeOf(const env::DeviceIo& io) {
  uint64_t size_bytes = 0;
  for (const env::IoSlice& slice : io.slices) size_bytes += slice.size_bytes;
  return size_bytes;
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

struct WatchedDevice::TestRead final : env::DeviceIo {
  explicit TestRead(WatchedDevice& w) : watch(w) { slices = {&slice, 1}; }
  void OnDone(const absl::Status& status) override { watch.OnTested(status); }

  WatchedDevice& watch;
  uint64_t block = 0;
  alignas(kBlockBytes) std::array<uint8_t, kBlockBytes> memory = {};
  env::IoSlice slice{memory.data(), memory.size()};
};

WatchedDevice::WatchedDevice(env::Device& device, env::Reactor& reactor, OnGivenUp on_given_up)
    : device_(device),
      reactor_(reactor),
      on_given_up_(std::move(on_given_up)),
      look_(reactor, [this] { Look(); }),
      refuse_(reactor, [this] { Refuse(); }) {}

WatchedDevice::~WatchedDevice() = default;

void WatchedDevice::Queue(env::DeviceIo* io) {
  if (!given_up_.ok()) {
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
  if (request->side->under_way++ == 0) request->side->looks = 0;
  request->began = reactor_.Now();
  request->side->pace.Begin(request->began);
  if (!look_.active()) look_.StartIn(kLookAtRequests);
  device_.Queue(request);
}

void WatchedDevice::Done(Request* request, const absl::Status& status) {
  --request->side->under_way;
  request->side->looks = 0;
  const Instant now = reactor_.Now();
  request->side->pace.End(request->size_bytes, now);
  if (!status.ok()) {
    ++traffic_.errors;
  } else if (request->side != &discards_) {
    traffic_.Add(request->side == &reads_, request->size_bytes, now - request->began);
  }
  env::DeviceIo* outer = request->outer;
  spare_.push_back(request);
  outer->OnDone(status);
}

void WatchedDevice::Refuse() {
  for (env::DeviceIo* io : std::exchange(refused_, {})) io->OnDone(given_up_);
}

void WatchedDevice::Look() {
  if (reads_.under_way + writes_.under_way == 0) return;
  look_.StartIn(kLookAtRequests);
  for (Side* side : {&reads_, &writes_}) {
    if (side->under_way == 0 || ++side->looks < kLooksMax) continue;
    look_.Stop();
    given_up_ = absl::UnavailableError(absl::StrCat(
        "it has not answered a ", side == &reads_ ? "read" : "write", " for ",
        (kLookAtRequests * kLooksMax).millis() / 1000, " s: check the drive and its cable"));
    return on_given_up_(given_up_);
  }
}

WatchedDevice::Paces WatchedDevice::TakePaces() {
  const Instant now = reactor_.Now();
  return {reads_.pace.Take(now), writes_.pace.Take(now)};
}

void WatchedDevice::GiveUp(const absl::Status& why, Duration enough) {
  if (!given_up_.ok()) return;
  look_.Stop();
  test_ = std::make_unique<TestRead>(*this);
  enough_ = enough;
  given_up_ = why;
  on_given_up_(given_up_);
}

void WatchedDevice::Test() {
  if (test_ == nullptr || testing_) return;
  test_->block = (test_->block + kTestStride) % (device_.info().size_bytes / kBlockBytes);
  test_->offset_bytes = test_->block * kBlockBytes;
  tested_at_ = reactor_.Now();
  testing_ = true;
  device_.Queue(test_.get());
}

void WatchedDevice::OnTested(const absl::Status& status) {
  testing_ = false;
  passed_ = status.ok() && reactor_.Now() - tested_at_ <= enough_;
}

}  // namespace storpool::node
