// A node is a virtual machine that its hypervisor pauses until the others have gone on without it.
// Its clock does not show that. When it goes on it hears from nobody but a reader who has missed as
// much: what this is answered must not be what was there before (design 5.4).
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <memory>
#include <string>

#include "lib/model/cluster_level.h"
#include "lib/node/node.h"
#include "lib/sim/cluster.h"

namespace storpool::sim {
namespace {

// One request after the other for the first block of a volume.
class FirstBlock final : public ClientUser {
 public:
  void OnVolume(client::Volume& volume, env::Reactor&) override { volume_ = &volume; }
  void OnDetach() override {}
  void OnVolumeGone() override {
    volume_ = nullptr;
    io_.reset();
  }

  bool attached() const { return volume_ != nullptr; }
  bool idle() const { return io_ == nullptr; }
  char seen() const { return seen_; }  // by the last read

  void Write(char letter) {
    Buffer payload = volume_->pool().Allocate(kBlockBytes);
    std::memset(payload.data(), letter, kBlockBytes);
    io_ = std::make_unique<Io>(*this);
    io_->op = block::BlockOp::kWrite;
    io_->payload = std::move(payload);
    Start();
  }
  void Read() {
    io_ = std::make_unique<Io>(*this);
    io_->target = io_->memory;
    Start();
  }

 private:
  struct Io final : block::BlockIo {
    explicit Io(FirstBlock& b) : block(b) {}
    void OnDone(const absl::Status& status) override { block.OnEnd(status); }
    FirstBlock& block;
    std::array<uint8_t, kBlockBytes> memory = {};
  };
  void Start() {
    io_->size_bytes = kBlockBytes;
    volume_->Start(io_.get());
  }
  void OnEnd(const absl::Status& status) {
    EXPECT_TRUE(status.ok()) << status;
    const std::unique_ptr<Io> ended = std::move(io_);
    if (ended->op == block::BlockOp::kRead) seen_ = static_cast<char>(ended->memory[0]);
  }

  client::Volume* volume_ = nullptr;
  std::unique_ptr<Io> io_;
  char seen_ = 0;
};

class PausedGuestTest : public testing::TestWithParam<uint64_t> {
 protected:
  explicit PausedGuestTest(Seams seams = {}, uint32_t level = 0)
      : cluster_({.seed = GetParam(),
                  .level = level,
                  .guests = true,
                  .seams = Watched(std::move(seams))}),
        writer_(cluster_.site(), ClientId(2), [this](const std::string&) { return &writes_; }),
        reader_(cluster_.site(), ClientId(3), [this](const std::string&) { return &reads_; }) {}

  void SetUp() override {
    ASSERT_TRUE(cluster_.SetUp().ok());
    writer_.Start();
    reader_.Start();
    const metadata::State& state = cluster_.metadata().leader().state();
    ASSERT_TRUE(Await([&] { return state.clients().size() == 3; }));
    for (uint32_t client : {2, 3}) {
      metadata::Command attach = cluster_.AttachCommand();
      attach.mutable_attach()->set_client(client);
      ASSERT_TRUE(cluster_.metadata().Do(attach).ok());
    }
    ASSERT_TRUE(Await([&] { return writes_.attached() && reads_.attached(); }));
  }

  uint64_t StaleReads() {
    Write('A');
    for (int i = 0; i < 100; ++i) EXPECT_EQ(Read(), 'A');
    SimNode& guest = **std::ranges::find(cluster_.nodes(), tail_, &SimNode::host);
    guest.StandStill(true);
    CutOff(guest);
    Write('B');
    guest.StandStill(false);
    uint64_t stale = 0;
    for (int i = 0; i < 100; ++i) stale += Read() != 'B';
    return stale;
  }

  // Another mirror's node returns without its disk, which may be serving elsewhere by now.
  bool ReadsWithoutAMirror() {
    Write('A');
    for (int i = 0; i < 100; ++i) EXPECT_EQ(Read(), 'A');
    cluster_.metadata().CrashAll(false);
    // The tail must be the one that connects: a node without disks has no map.
    SimNode& other = *cluster_.nodes().back();
    if (other.host() == tail_) ADD_FAILURE() << "the last node is the tail";
    cluster_.site().seams.node_options = [](node::NodeOptions& options) { options.disks.clear(); };
    other.Crash(false);
    other.Start();
    cluster_.world().RunFor(Duration::Seconds(2));
    reads_.Read();
    return Await([this] { return reads_.idle(); });
  }

 private:
  Seams Watched(Seams seams) {
    seams.on_send = [this](const std::string& host, const wire::Message& message) {
      if (std::holds_alternative<wire::ReadAnswer>(message)) tail_ = host;
    };
    return seams;
  }
  bool Await(const std::function<bool()>& done) {
    return cluster_.Await(Duration::Seconds(30), done);
  }
  void Write(char letter) {
    writes_.Write(letter);
    ASSERT_TRUE(Await([this] { return writes_.idle(); }));
  }
  char Read() {
    reads_.Read();
    EXPECT_TRUE(Await([this] { return reads_.idle(); }));
    return reads_.seen();
  }
  // The node from all but clients, the reader from metadata.
  void CutOff(const SimNode& guest) {
    cluster_.site().control.CutOff(guest.host(), true);
    cluster_.site().control.CutOff(reader_.host(), true);
    for (const auto& other : cluster_.nodes()) {
      if (other->host() == guest.host()) continue;
      cluster_.site().network.Stall(guest.host(), other->host(), true);
      cluster_.site().network.Stall(other->host(), guest.host(), true);
    }
  }

  std::string tail_;  // that has answered a read last
  FirstBlock writes_, reads_;
  Cluster cluster_;
  SimClient writer_, reader_;
};

TEST_P(PausedGuestTest, NothingOldIsRead) { EXPECT_EQ(StaleReads(), 0u); }

class BatchedGuestTest : public PausedGuestTest {
 protected:
  BatchedGuestTest() : PausedGuestTest({}, model::kRecoveryLevel) {}
};

TEST_P(BatchedGuestTest, NothingOldIsRead) { EXPECT_EQ(StaleReads(), 0u); }

// A planted bug: a node that takes the time of its clock for the time that has passed.
class TrustedClockTest : public PausedGuestTest {
 protected:
  TrustedClockTest() : PausedGuestTest(Trusting()) {}

 private:
  static Seams Trusting() {
    Seams seams;
    seams.node_options = [](node::NodeOptions& options) { options.clock_may_stand_still = false; };
    return seams;
  }
};

TEST_P(TrustedClockTest, IsFoundOut) { EXPECT_GT(StaleReads(), 0u); }

TEST_P(TrustedClockTest, ALeaseCoversNoDiskThatHasLeftItsReactor) {
  EXPECT_FALSE(ReadsWithoutAMirror());
}

INSTANTIATE_TEST_SUITE_P(Seeds, PausedGuestTest, testing::Range<uint64_t>(1, 6));
INSTANTIATE_TEST_SUITE_P(Seeds, BatchedGuestTest, testing::Range<uint64_t>(1, 6));
INSTANTIATE_TEST_SUITE_P(Seeds, TrustedClockTest, testing::Range<uint64_t>(1, 6));

}  // namespace
}  // namespace storpool::sim
