// The pages docs/internals/life-of-a-*.md against what passes between the processes: each page
// names every step from one to another in a line that begins with "- `hop` ".
#include <gtest/gtest.h>

#include <algorithm>
#include <fstream>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <variant>

#include "absl/strings/str_cat.h"
#include "lib/sim/api_call.h"
#include "lib/sim/cluster.h"
#include "lib/wire/codec.h"

namespace storpool::sim {
namespace {

using wire::FrameType;

std::set<std::string> HopsOfThePage(const std::string& page) {
  std::set<std::string> hops;
  std::ifstream file("docs/internals/" + page);
  const std::string mark = "- `hop` ";
  for (std::string line; std::getline(file, line);) {
    const size_t at = line.find(mark);
    if (at != std::string::npos) hops.insert(line.substr(at + mark.size()));
  }
  return hops;
}

std::string HostOf(DiskId disk) {
  return absl::StrCat("node", disk.value() / 100);  // as Cluster has it
}

const ChainConfig& ConfigOf(Cluster& cluster, ChainId chain) {
  return cluster.metadata().leader().state().FindChain(chain.raw())->config().named();
}

// Who each host is to one chain of three.
std::map<std::string, std::string> RolesIn(Cluster& cluster, ChainId chain) {
  std::map<std::string, std::string> roles = {{"client1", "client"}};
  const char* names[] = {"head", "middle", "tail"};
  for (int i = 0; i < 3; ++i) {
    const auto disk = static_cast<uint16_t>(ConfigOf(cluster, chain).members(i).disk());
    roles[HostOf(DiskId(disk))] = names[i];
  }
  return roles;
}

// The name of what a control message holds.
template <class Message>
std::string NameOf(const Message& message) {
  return Message::descriptor()->FindFieldByNumber(message.message_case())->message_type()->name();
}

// ---- Requests ---------------------------------------------------------------------------------

struct RequestKind {
  FrameType request, answer;
  std::set<FrameType> between;
  env::DeviceIo::Op device_op;
  std::string device_hop;
  std::function<bool(const wire::Message& request)> is_followed;
};

// Follows requests of one kind, each while it is alone on its way.
class Follower {
 public:
  explicit Follower(RequestKind kind) : kind_(std::move(kind)) {}

  Seams MakeSeams() {
    Seams seams;
    seams.on_send = [this](const std::string& host, wire::Message& m) { OnSend(host, m); };
    seams.on_device = [this](DiskId disk, env::DeviceIo& io) {
      if (io.op == kind_.device_op) Add(HostOf(disk), kind_.device_hop);
      return false;
    };
    return seams;
  }
  // Of the last request that was answered, and of all of them.
  const std::set<std::string>& last() const { return last_; }
  const std::set<std::string>& all() const { return all_; }
  uint64_t answered() const { return answered_; }
  void set_cluster(Cluster* cluster) { cluster_ = cluster; }

 private:
  void OnSend(const std::string& host, const wire::Message& message) {
    const FrameType type = wire::TypeOf(message);
    if (type == kind_.request) {
      following_ = ++under_way_ == 1 && kind_.is_followed(message);
      if (following_) roles_ = RolesIn(*cluster_, ChainOf(message));
      hops_.clear();
    }
    if (type == kind_.request || type == kind_.answer || kind_.between.contains(type)) {
      Add(host, wire::TypeName(type));
    }
    if (type != kind_.answer) return;
    if (--under_way_ > 0 || !following_) return;
    following_ = false;
    ++answered_;
    last_ = hops_;
    all_.insert(hops_.begin(), hops_.end());
  }
  static ChainId ChainOf(const wire::Message& request) {
    const auto* write = std::get_if<wire::WriteRequest>(&request);
    return write != nullptr ? write->chain : std::get<wire::ReadRequest>(request).chain;
  }
  void Add(const std::string& host, const std::string& what) {
    if (following_) hops_.insert(absl::StrCat(roles_[host], " ", what));
  }

  const RequestKind kind_;
  Cluster* cluster_ = nullptr;
  int under_way_ = 0;
  bool following_ = false;
  uint64_t answered_ = 0;
  std::map<std::string, std::string> roles_;
  std::set<std::string> hops_, last_, all_;
};

void Follow(Follower& follower, uint64_t requests) {
  ClusterOptions options{.seed = 1, .seams = follower.MakeSeams()};
  options.load.requests_under_way = 1;
  Cluster cluster(options);
  follower.set_cluster(&cluster);
  ASSERT_TRUE(cluster.SetUp().ok());
  cluster.load().Run(true);
  ASSERT_TRUE(
      cluster.Await(Duration::Seconds(60), [&] { return follower.answered() >= requests; }));
}

TEST(LifePagesTest, AWriteGoesAsItsPageSays) {
  const auto is_whole_block = [](const wire::Message& message) {
    const auto& write = std::get<wire::WriteRequest>(message);
    return write.op == wire::WriteOp::kWrite && write.sectors == kSectorsPerBlock &&
           write.first_sector % kSectorsPerBlock == 0;
  };
  Follower follower(
      {.request = FrameType::kWriteRequest,
       .answer = FrameType::kWriteAnswer,
       .between = {FrameType::kForward, FrameType::kProgress, FrameType::kRelayAnswer},
       .device_op = env::DeviceIo::Op::kWrite,
       .device_hop = "device write",
       .is_followed = is_whole_block});
  Follow(follower, 10);
  EXPECT_EQ(follower.last(), HopsOfThePage("life-of-a-write.md"));
}

// All reads together: the first one has no promises yet, and holes are not read from the disk.
TEST(LifePagesTest, AReadGoesAsItsPageSays) {
  Follower follower({.request = FrameType::kReadRequest,
                     .answer = FrameType::kReadAnswer,
                     .between = {FrameType::kConfirm, FrameType::kConfirmAnswer},
                     .device_op = env::DeviceIo::Op::kRead,
                     .device_hop = "device read",
                     .is_followed = [](const wire::Message&) { return true; }});
  Follow(follower, 50);
  EXPECT_EQ(follower.all(), HopsOfThePage("life-of-a-read.md"));
}

// ---- A command --------------------------------------------------------------------------------

TEST(LifePagesTest, ACommandGoesAsItsPageSays) {
  std::set<std::string> hops;
  Seams seams;
  seams.from_metadata = [&](const std::string& host, const FromMetadata& message) {
    hops.insert(absl::StrCat("metadata ", NameOf(message), " to ",
                             host.starts_with("node") ? "nodes" : "clients"));
  };
  Cluster cluster({.seed = 1, .seams = seams});
  ASSERT_TRUE(cluster.SetUp().ok());
  cluster.Await(Duration::Seconds(5), [] { return false; });
  hops.clear();  // of the way to here

  const uint64_t applied = cluster.metadata().leader().state().applied();
  VolumeCreateRequest request;
  request.set_name("db1");
  request.set_template_name("t");
  request.set_size_bytes(kChunkBytes);
  EventOrder clock = 0;
  const std::shared_ptr<ApiAnswer> answer = AskApi(cluster.metadata(), clock, request);
  ASSERT_TRUE(cluster.Await(Duration::Seconds(5), [&] { return answer->came; }));
  ASSERT_TRUE(answer->status.ok()) << answer->status;
  if (cluster.metadata().leader().state().applied() == applied + 1)
    hops.insert("metadata log entry");
  cluster.Await(Duration::Seconds(1), [] { return false; });
  EXPECT_EQ(hops, HopsOfThePage("life-of-a-command.md"));
}

// ---- A resync ---------------------------------------------------------------------------------

bool IsOf(uint32_t chain, const FromMetadata& message) {
  const auto any = [chain](const auto& all, const auto& chain_of) {
    return std::ranges::any_of(all, [&](const auto& one) { return chain_of(one) == chain; });
  };
  return any(message.names().configs(), [](const auto& c) { return c.named().chain(); }) ||
         any(message.opened().configs(), [](const auto& c) { return c.chain(); });
}

bool IsOf(uint32_t chain, const ToMetadata& message) {
  return (message.has_promotable() && message.promotable().chain() == chain) ||
         (message.has_open_ready() && message.open_ready().chain() == chain);
}

bool IsOf(ChainId chain, const wire::Message& message) {
  return std::visit(
      [chain](const auto& m) {
        if constexpr (requires { m.common.chain; }) return m.common.chain == chain;
        return false;
      },
      message);
}

// Follows one chain from the return of a mirror until that serves again.
class ResyncFollower {
 public:
  Seams MakeSeams() {
    Seams seams;
    seams.on_send = [this](const std::string& host, wire::Message& m) {
      const auto* write = std::get_if<wire::WriteRequest>(&m);
      if (write != nullptr && roles_.empty()) chain_ = write->chain;
      if (IsOf(chain_, m) && frames_.contains(wire::TypeOf(m))) {
        Add(host, wire::TypeName(wire::TypeOf(m)));
      }
    };
    seams.to_metadata = [this](const std::string& host, ToMetadata& m) {
      if (IsOf(chain_.raw(), m)) Add(host, NameOf(m));
    };
    seams.from_metadata = [this](const std::string& host, const FromMetadata& m) {
      if (roles_.empty() || !IsOf(chain_.raw(), m)) return;
      Add("metadata", absl::StrCat(NameOf(m), " to ", roles_[host]));
    };
    return seams;
  }
  ChainId chain() const { return chain_; }  // the last one that was written to
  void Begin(ChainId chain, std::map<std::string, std::string> roles) {
    chain_ = chain;
    roles_ = std::move(roles);
    roles_["metadata"] = "metadata";
  }
  const std::set<std::string>& hops() const { return hops_; }

 private:
  // Without those that only come when something is written meanwhile.
  const std::set<FrameType> frames_ = {
      FrameType::kSyncOpen,     FrameType::kSyncBegin,   FrameType::kSyncScan,
      FrameType::kSyncChunkEnd, FrameType::kSyncScanEnd, FrameType::kSyncAck,
      FrameType::kAdopted,      FrameType::kLevel,       FrameType::kLeveled,
      FrameType::kFetch,        FrameType::kFetchEnd};

  void Add(const std::string& host, const std::string& what) {
    if (!roles_.empty()) hops_.insert(absl::StrCat(roles_[host], " ", what));
  }

  ChainId chain_;
  std::map<std::string, std::string> roles_;
  std::set<std::string> hops_;
};

TEST(LifePagesTest, AResyncGoesAsItsPageSays) {
  ResyncFollower follower;
  Cluster cluster({.seed = 1, .seams = follower.MakeSeams()});
  ASSERT_TRUE(cluster.SetUp().ok());
  const auto run = [&](Duration time) { cluster.Await(time, [] { return false; }); };
  cluster.load().Run(true);
  run(Duration::Seconds(2));
  const ChainId chain = follower.chain();
  const std::map<std::string, std::string> roles = RolesIn(cluster, chain);
  const auto middle = std::ranges::find_if(
      cluster.nodes(), [&](const auto& node) { return roles.at(node->host()) == "middle"; });
  (*middle)->Crash(false);
  run(Duration::Seconds(10));  // the others go on, and it misses what is written
  cluster.load().Run(false);
  run(Duration::Seconds(1));
  follower.Begin(chain, roles);
  (*middle)->Start();
  ASSERT_TRUE(cluster.AwaitHealthy(Duration::Seconds(60)).ok());
  run(Duration::Seconds(1));
  EXPECT_EQ(follower.hops(), HopsOfThePage("life-of-a-resync.md"));
}

}  // namespace
}  // namespace storpool::sim
