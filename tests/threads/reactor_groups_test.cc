// A node and a client with several reactors each, on real threads and sockets. ./test.sh runs this
// under the thread sanitizer.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <thread>

#include "lib/chunkstore/chunk_store.h"
#include "lib/client/reactor_group.h"
#include "lib/env/memory/manual_reactor.h"
#include "lib/env/memory/memory_device.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_entropy.h"
#include "lib/env/posix/posix_network.h"
#include "lib/env/posix/shared_port.h"
#include "lib/node/reactor_group.h"
#include "tests/threads/scripted_metadata.h"

namespace storpool {
namespace {

constexpr size_t kReactors = 3;
constexpr std::array<uint8_t, 16> kCluster = {1, 2, 3};
constexpr char kSecret[] = "the secret of the test cluster";

env::MemoryDisk FormattedDisk(uint16_t id) {
  env::MemoryDisk disk(uint64_t{1} << 30);
  env::ManualReactor reactor;
  BufferPool pool;
  env::MemoryDevice device(reactor, &disk);
  chunkstore::Format(device, reactor, pool,
                     {.cluster = kCluster, .disk = DiskId(id), .store = StoreId(id)},
                     [](const absl::Status& status) { EXPECT_EQ(status, absl::OkStatus()); });
  reactor.RunUntilIdle();
  return disk;
}

template <class Reactor>
std::vector<Reactor*> ReactorsOf(auto& parts) {
  std::vector<Reactor*> reactors(parts.size());
  std::ranges::transform(parts, reactors.begin(), [](auto& one) { return &one.thread.reactor(); });
  return reactors;
}

// Reactor i serves disks[i].
class ThreadedNode {
 public:
  ThreadedNode(ScriptedMetadata& metadata, env::LogSink& log,
               const std::array<env::MemoryDisk*, kReactors>& disks)
      : metadata_(metadata) {
    port_.emplace(ReactorsOf<env::PosixReactor>(parts_), &log);
    link_ = std::make_unique<ScriptedMetadata::Link>(metadata, parts_[0].thread.reactor());
    group_.emplace(ReactorsOf<env::Reactor>(parts_), *link_, nullptr);
    for (size_t i = 0; i < kReactors; ++i) {
      Part& part = parts_[i];
      part.thread.Run([&] {
        part.device.emplace(part.thread.reactor(), disks[i]);
        node::NodeOptions options;
        options.id = NodeId(1);
        options.cluster = kCluster;
        options.secret = kSecret;
        options.disks = {{&*part.device, absl::StrCat("drive", i), "file"}};
        part.node = group_->MakeNode(i, std::move(options), port_->network(i), part.entropy, log);
      });
    }
    EXPECT_EQ(Await(&node::ReactorGroup::Start), absl::OkStatus());
  }

  ~ThreadedNode() {
    EXPECT_EQ(Await(&node::ReactorGroup::Stop), absl::OkStatus());
    parts_[0].thread.Run([this] {
      group_->Close();
      link_->Close();
    });
    metadata_.Forget(*link_);
    for (Part& part : parts_) {
      part.thread.Run([&] {
        part.node.reset();
        part.device.reset();
      });
    }
  }

 private:
  struct Part {
    env::PosixEntropy entropy;
    std::optional<env::MemoryDevice> device;
    std::unique_ptr<node::Node> node;
    server::ReactorThread thread;
  };

  absl::Status Await(void (node::ReactorGroup::*step)(node::ReactorGroup::Done)) {
    return parts_[0].thread.Await<absl::Status>(
        [this, step](node::ReactorGroup::Done done) { (*group_.*step)(std::move(done)); });
  }

  ScriptedMetadata& metadata_;
  std::optional<env::SharedPort> port_;
  std::unique_ptr<ScriptedMetadata::Link> link_;
  std::optional<node::ReactorGroup> group_;
  std::array<Part, kReactors> parts_;  // The first thread ends last: the others post to it.
};

// Until its one volume is detached: reads a block, checks it, and writes it back incremented.
class Load final : public client::ClientEvents, private block::BlockIo {
 public:
  // Relaxed, so that asking does not synchronize the threads and hide a race.
  uint64_t rounds() const { return rounds_.load(std::memory_order_relaxed); }

 private:
  void OnAttached(client::Volume&, block::BlockDevice& device) override {
    EXPECT_EQ(std::exchange(device_, &device), nullptr);
    size_bytes = block_.size();
    target = block_;
    device_->Start(this);
  }
  void OnDone(const absl::Status& status) override {
    ASSERT_EQ(status, absl::OkStatus());
    if (op == block::BlockOp::kRead) {
      ASSERT_EQ(std::ranges::count(block_, value_), std::ssize(block_));
      block_.fill(++value_);
      payload = device_->pool().Copy(block_);
      op = block::BlockOp::kWrite;
    } else {
      rounds_.fetch_add(1, std::memory_order_relaxed);
      block_.fill(value_ + 1);
      payload = {};
      op = block::BlockOp::kRead;
    }
    if (!is_detaching_) device_->Start(this);
  }
  std::optional<absl::Status> OnDetach(client::Volume&) override {
    is_detaching_ = true;
    return absl::OkStatus();
  }
  std::string PlaceOf(const client::Volume&) override { return "here"; }
  void OnRenamed(client::Volume&) override {}
  void OnGone(client::Volume&, const absl::Status& reason) override { ADD_FAILURE() << reason; }
  void OnRefused(std::string_view reason, bool) override { ADD_FAILURE() << reason; }

  block::BlockDevice* device_ = nullptr;
  std::array<uint8_t, kBlockBytes> block_ = {};
  uint8_t value_ = 0;
  bool is_detaching_ = false;
  std::atomic<uint64_t> rounds_ = 0;
};

class ThreadedClient {
 public:
  ThreadedClient(ScriptedMetadata& metadata, env::LogSink& log) : metadata_(metadata) {
    link_ = std::make_unique<ScriptedMetadata::Link>(metadata, parts_[0].thread.reactor());
    group_.emplace(ReactorsOf<env::Reactor>(parts_), *link_, Incarnation(1));
    client::ClientOptions options;
    options.id = ClientId(1);
    options.cluster = kCluster;
    options.secret = kSecret;
    for (size_t i = kReactors; i-- > 0;) {
      Part& part = parts_[i];
      part.thread.Run([&] {
        env::PosixReactor& reactor = part.thread.reactor();
        part.network.emplace(reactor);
        part.load = std::make_unique<Load>();
        part.client.emplace(group_->OptionsOf(i, options), reactor, *part.network, part.entropy,
                            log, reactor.pool(), group_->LinkOf(i), *part.load);
        part.client->Start();
      });
    }
  }

  ~ThreadedClient() {
    parts_[0].thread.Run([this] {
      group_->Close();
      link_->Close();
    });
    for (Part& part : parts_) {
      part.thread.Run([&] {
        part.client.reset();
        part.load.reset();
      });
    }
    metadata_.Forget(*link_);
  }

  uint64_t rounds(size_t reactor) const { return parts_[reactor].load->rounds(); }

 private:
  struct Part {
    env::PosixEntropy entropy;
    std::optional<env::PosixNetwork> network;
    std::unique_ptr<Load> load;
    std::optional<client::Client> client;
    server::ReactorThread thread;
  };

  ScriptedMetadata& metadata_;
  std::unique_ptr<ScriptedMetadata::Link> link_;
  std::optional<client::ReactorGroup> group_;
  std::array<Part, kReactors> parts_;
};

class ReactorGroupsTest : public testing::Test {
 protected:
  using Reports = ScriptedMetadata::Reports;

  bool Eventually(const std::function<bool(const Reports&)>& holds) {
    for (int tries = 0; tries < 6000 && !HasFailure(); ++tries) {
      if (holds(metadata_.reports())) return true;
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    return false;
  }

  // Disk 1 goes to reactor `first`, and the others to the following reactors.
  void StartNode(uint32_t first) {
    node_.reset();
    std::array<env::MemoryDisk*, kReactors> disks = {};
    std::map<uint32_t, uint32_t> wanted;
    for (uint32_t i = 0; i < kReactors; ++i) {
      wanted[i + 1] = (first + i) % kReactors;
      disks[wanted[i + 1]] = &disks_[i];
    }
    node_.emplace(metadata_, *log_, disks);
    EXPECT_TRUE(Eventually([&](const Reports& now) { return now.reactor_of_disk == wanted; }));
  }

  void OpenChain(const std::vector<uint32_t>& disks) {
    metadata_.NameChain(disks);
    EXPECT_TRUE(Eventually(&Reports::is_chain_open));
  }

  // I/O on that reactor of the client, and heartbeats, which need all reactors of their sender.
  void ExpectProgress(size_t reactor) {
    const Reports before = metadata_.reports();
    EXPECT_TRUE(Eventually([&, goal = client_.rounds(reactor) + 20](const Reports& now) {
      return client_.rounds(reactor) >= goal && now.node_heartbeats > before.node_heartbeats &&
             now.client_heartbeats > before.client_heartbeats;
    })) << "reactor "
        << reactor;
  }

  const std::unique_ptr<env::LogSink> log_ = env::FileLog::ToStderr(env::LogLevel::kWarning);
  std::array<env::MemoryDisk, kReactors> disks_ = {FormattedDisk(1), FormattedDisk(2),
                                                   FormattedDisk(3)};
  ScriptedMetadata metadata_;
  std::optional<ThreadedNode> node_;
  ThreadedClient client_{metadata_, *log_};
};

TEST_F(ReactorGroupsTest, AttachmentsChainsAndDisksChangeUnderLoad) {
  StartNode(0);
  OpenChain({1, 2, 3});
  // Each volume goes to the last reactor that has none.
  for (const size_t reactor : {2, 1, 0}) {
    metadata_.Attach();
    ExpectProgress(reactor);
  }
  OpenChain({3, 1, 2});
  for (size_t reactor = 0; reactor < kReactors; ++reactor) ExpectProgress(reactor);

  StartNode(1);
  OpenChain({1, 2, 3});
  for (size_t reactor = 0; reactor < kReactors; ++reactor) ExpectProgress(reactor);

  metadata_.DetachAll();
  const std::map<uint64_t, bool> detached = {{1, false}, {2, false}, {3, false}};
  EXPECT_TRUE(Eventually([&](const Reports& now) { return now.is_attached == detached; }));
}

}  // namespace
}  // namespace storpool
