// Against real members, some of them killed or stopped.
#include "lib/env/etcd/etcd_store.h"

#include <grpcpp/client_context.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/impl/client_unary_call.h>
#include <grpcpp/impl/codegen/proto_utils.h>
#include <grpcpp/impl/rpc_method.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "lib/env/etcd/testing/etcd_cluster.h"
#include "lib/env/etcd/testing/operations.h"
#include "lib/env/posix/posix_reactor.h"
#include "third_party/etcd/storpool/etcd.pb.h"

namespace storpool::env {
namespace {

using KeyValue = SharedStore::KeyValue;
using Result = SharedStore::Result;
using Transaction = SharedStore::Transaction;

constexpr Duration kLong = Duration::Seconds(10);

template <class Request, class Answer>
void Ask(const std::string& address, const char* path, const Request& request, Answer& answer) {
  const auto channel = grpc::CreateChannel(address, grpc::InsecureChannelCredentials());
  const grpc::internal::RpcMethod method(path, grpc::internal::RpcMethod::NORMAL_RPC);
  grpc::ClientContext context;
  const grpc::Status status =
      grpc::internal::BlockingUnaryCall(channel.get(), method, &context, request, &answer);
  ASSERT_TRUE(status.ok()) << status.error_message();
}

// Takes the history away, up to now.
void Compact(const std::string& address) {
  etcd::TxnResponse now;
  Ask(address, "/etcdserverpb.KV/Txn", etcd::TxnRequest(), now);
  etcd::CompactionRequest request;
  request.set_revision(now.header().revision());
  etcd::CompactionResponse compacted;
  Ask(address, "/etcdserverpb.KV/Compact", request, compacted);
}

class EtcdStoreTest : public testing::Test {
 protected:
  void Start(int members) {
    auto cluster = EtcdCluster::Make(absl::StrCat(testing::TempDir(), "/etcd"), members);
    ASSERT_TRUE(cluster.ok()) << cluster.status();
    cluster_ = *std::move(cluster);
    store_ = *EtcdStore::Make(reactor_, cluster_->options());
  }
  absl::StatusOr<Result> Commit(const Transaction& transaction) {
    absl::StatusOr<Result> answer = absl::UnknownError("none");
    bool answered = false;
    store_->Commit(transaction, [&](absl::StatusOr<Result> result) {
      answer = std::move(result);
      answered = true;
    });
    EXPECT_FALSE(answered) << "called back from within the call";
    EXPECT_TRUE(reactor_.RunUntil([&] { return answered; }, kLong));
    return answer;
  }
  // Sends the same one until there is an answer.
  Result CommitUntilAnswered(const Transaction& transaction) {
    for (int i = 0; i < 200; ++i) {
      const absl::StatusOr<Result> result = Commit(transaction);
      if (result.ok()) return *result;
      Pause(Duration::Millis(20));
    }
    ADD_FAILURE() << "no answer";
    return {};
  }
  void Pause(Duration time) {
    reactor_.RunUntil([] { return false; }, time);
  }
  std::vector<KeyValue> Find(const std::string& key, const std::string& end = "",
                             uint32_t limit = 0) {
    const Result result = CommitUntilAnswered(Do({Read(key, end, limit)}));
    return result.found.empty() ? std::vector<KeyValue>() : result.found[0];
  }
  // Counts rings, and watches again after each.
  void Follow(const std::string& prefix) {
    store_->Watch(prefix, [this, prefix] {
      ++rings_;
      Follow(prefix);
    });
  }
  bool RingsAfter(int rings) {
    return reactor_.RunUntil([&] { return rings_ > rings; }, kLong);
  }

  PosixReactor reactor_;
  std::unique_ptr<EtcdCluster> cluster_;
  std::unique_ptr<EtcdStore> store_;
  int rings_ = 0;
};

TEST_F(EtcdStoreTest, ComparesWholeValuesAndAbsentKeys) {
  ASSERT_NO_FATAL_FAILURE(Start(1));
  const auto holds = [&](const std::string& key, std::optional<std::string> value) {
    return CommitUntilAnswered({{{key, std::move(value)}}, {}, {}}).held;
  };
  EXPECT_TRUE(holds("a", std::nullopt));
  EXPECT_FALSE(holds("a", ""));
  const Transaction append = {
      {{"a", std::nullopt}}, {Put("a", "one"), Put("empty", "")}, {Read("a")}};
  const Result first = CommitUntilAnswered(append);
  EXPECT_TRUE(first.held);
  EXPECT_TRUE(first.found.empty());
  const Result second = CommitUntilAnswered(append);
  EXPECT_FALSE(second.held);
  EXPECT_EQ(second.found, (std::vector<std::vector<KeyValue>>{{{"a", "one"}}}));
  EXPECT_TRUE(holds("a", "one"));
  EXPECT_FALSE(holds("a", "on"));
  EXPECT_FALSE(holds("a", std::nullopt));
  const auto there = [&](const std::string& key) {
    return CommitUntilAnswered({{SharedStore::Comparison::There(key)}, {}, {}}).held;
  };
  EXPECT_TRUE(there("a"));
  EXPECT_TRUE(there("empty"));
  EXPECT_FALSE(there("b"));
  EXPECT_TRUE(holds("empty", ""));
  EXPECT_FALSE(holds("empty", std::nullopt));
}

TEST_F(EtcdStoreTest, ReadsAndDeletesRangesInTheOrderOfTheKeys) {
  ASSERT_NO_FATAL_FAILURE(Start(1));
  CommitUntilAnswered(Do({Put("c", "3"), Put("a", "1"), Put("d", "4"), Put("b", "2")}));
  const KeyValue a = {"a", "1"}, b = {"b", "2"}, c = {"c", "3"}, d = {"d", "4"};
  EXPECT_EQ(Find("a", "d"), (std::vector<KeyValue>{a, b, c}));
  EXPECT_EQ(Find("a", "e", 2), (std::vector<KeyValue>{a, b}));
  EXPECT_EQ(Find("b"), std::vector<KeyValue>{b});
  CommitUntilAnswered(Do({Delete("b", "d")}));
  EXPECT_EQ(Find("a", "e"), (std::vector<KeyValue>{a, d}));
  CommitUntilAnswered(Do({Delete("a", std::string(1, '\0'))}));
  EXPECT_EQ(Find("a", "e"), (std::vector<KeyValue>{a, d}));
}

TEST_F(EtcdStoreTest, ReadsMoreThanOneTransactionCanWrite) {
  ASSERT_NO_FATAL_FAILURE(Start(1));
  const std::string large(1 << 20, 'x');
  for (const char* key : {"1", "2", "3", "4", "5", "6"}) {
    CommitUntilAnswered(Do({Put(key, large)}));
  }
  EXPECT_EQ(Find("1", "7").size(), 6u);
  const absl::Status refused = Commit(Do({Put("7", large + large)})).status();
  EXPECT_FALSE(refused.ok());
  EXPECT_EQ(refused.message().find("etcd at " + cluster_->options().endpoints[0] + ": "), 0u)
      << refused;
}

TEST_F(EtcdStoreTest, RingsAfterEachChangeAlsoBehindACompaction) {
  ASSERT_NO_FATAL_FAILURE(Start(1));
  Follow("log/");
  ASSERT_TRUE(RingsAfter(0));  // the watch has begun
  for (int i = 0; i < 3; ++i) {
    const int before = rings_;
    CommitUntilAnswered(Do({Put(absl::StrCat("log/", i), "")}));
    EXPECT_TRUE(RingsAfter(before)) << i;
    Compact(cluster_->options().endpoints[0]);
  }
  const int before = rings_;
  CommitUntilAnswered(Do({Put("other", "")}));
  Pause(Duration::Millis(100));
  EXPECT_EQ(rings_, before);
}

TEST_F(EtcdStoreTest, SaysWhereNobodyListens) {
  ASSERT_NO_FATAL_FAILURE(Start(1));
  cluster_->Kill(0);
  EXPECT_EQ(std::string(Commit(Do({Read("a")})).status().message()),
            "etcd at " + cluster_->options().endpoints[0] + ": no connection: Connection refused");
}

TEST_F(EtcdStoreTest, AfterTheDeathOfAMemberTheNextOneAnswersAndRings) {
  ASSERT_NO_FATAL_FAILURE(Start(3));
  Follow("a");
  ASSERT_TRUE(RingsAfter(0));
  cluster_->Kill(0);  // the one that is asked and followed
  EXPECT_TRUE(RingsAfter(1));
  CommitUntilAnswered(Do({Put("a", "1")}));
  EXPECT_TRUE(RingsAfter(2));
  cluster_->Start(0);
  cluster_->Kill(1);
  CommitUntilAnswered(Do({Put("a", "2")}));
  EXPECT_EQ(Find("a"), (std::vector<KeyValue>{{"a", "2"}}));
}

TEST_F(EtcdStoreTest, WithoutAMajorityNothingIsKnownUntilTheSameTransactionIsAnswered) {
  ASSERT_NO_FATAL_FAILURE(Start(3));
  const Transaction append = {{{"a", std::nullopt}}, {Put("a", "mine")}, {Read("a")}};
  CommitUntilAnswered(Do({Read("a")}));
  cluster_->Stop(1);
  cluster_->Stop(2);
  for (int i = 0; i < 4; ++i) {
    const Instant asked = reactor_.clock().Now();
    const absl::Status status = Commit(append).status();
    EXPECT_FALSE(status.ok());
    EXPECT_NE(status.message().find("etcd at 127.0.0.1:"), std::string::npos) << status;
    EXPECT_LT((reactor_.clock().Now() - asked).millis(), 1000) << status;
  }
  cluster_->Continue(1);
  cluster_->Continue(2);
  const Result result = CommitUntilAnswered(append);
  const std::vector<KeyValue> mine = {{"a", "mine"}};
  // One that was sent meanwhile may have been carried out since.
  EXPECT_TRUE(result.held || result.found == std::vector<std::vector<KeyValue>>{mine});
  EXPECT_EQ(Find("a"), mine);
}

TEST_F(EtcdStoreTest, NoCallbackComesAfterTheEndOfTheStore) {
  ASSERT_NO_FATAL_FAILURE(Start(1));
  Follow("a");
  ASSERT_TRUE(RingsAfter(0));
  cluster_->Stop(0);
  int answers = 0;
  store_->Commit(Do({Put("a", "")}), [&](const absl::StatusOr<Result>&) { ++answers; });
  const int rings = rings_;
  store_ = nullptr;
  cluster_->Continue(0);
  Pause(Duration::Millis(500));
  EXPECT_EQ(answers, 0);
  EXPECT_EQ(rings_, rings);
}

TEST_F(EtcdStoreTest, AMemberThatAlwaysAnswersLateIsGivenMoreTime) {
  ASSERT_NO_FATAL_FAILURE(Start(1));
  CommitUntilAnswered(Do({Read("a")}));
  Timer resume(reactor_, [this] { cluster_->Continue(0); });
  bool answered = false;
  for (int attempt = 0; attempt < 8 && !answered; ++attempt) {
    cluster_->Stop(0);
    Pause(Duration::Millis(100));
    resume.StartIn(cluster_->options().request_timeout * 2);
    answered = Commit(Do({Put("a", "1")})).ok();
    ASSERT_TRUE(reactor_.RunUntil([&] { return !resume.active(); }, kLong));
    Pause(Duration::Millis(200));
  }
  EXPECT_TRUE(answered);
}

TEST(RequestTimeoutTest, FollowsASlowEtcdButNotOneStall) {
  constexpr Duration kLeast = Duration::Millis(300);
  RequestTimeout timeout(kLeast);
  timeout.OnAnswer(timeout.value(), Duration::Seconds(10));
  EXPECT_EQ(timeout.value(), kLeast * 4);
  for (int i = 0; i < 3; ++i) timeout.OnAnswer(timeout.value(), Duration::Seconds(10));
  EXPECT_EQ(timeout.value(), RequestTimeout::kMax);
  for (int i = 0; i < 100; ++i) timeout.OnAnswer(timeout.value(), Duration::Millis(1));
  EXPECT_EQ(timeout.value(), kLeast);
}

}  // namespace
}  // namespace storpool::env
