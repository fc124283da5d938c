// Real members, each kept by a supervisor of its own, on loopback.
#include "lib/env/etcd/etcd_supervisor.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <functional>
#include <optional>

#include "absl/strings/str_cat.h"
#include "lib/base/digest.h"
#include "lib/env/etcd/etcd_store.h"
#include "lib/env/etcd/testing/etcd_cluster.h"
#include "lib/env/etcd/testing/operations.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/posix_reactor.h"
#include "lib/env/tls/identity.h"

namespace storpool::env {
namespace {

constexpr Duration kPatience = Duration::Seconds(30);

std::string FreeAddress(std::vector<int>& sockets) {
  return absl::StrCat("127.0.0.1:", ReservePort(sockets));
}

class EtcdSupervisorTest : public testing::Test {
 protected:
  struct One {
    EtcdSupervisor::Options options;
    std::vector<std::string> members;  // as it was told last
    std::unique_ptr<EtcdSupervisor> supervisor;
  };

  ~EtcdSupervisorTest() override {
    for (const int fd : sockets_) close(fd);
  }

  // It asks `others` to take it in; none: it founds the cluster.
  std::unique_ptr<One> Make(const std::string& name, const std::vector<std::string>& others) {
    auto one = std::make_unique<One>();
    EtcdMemberConfig& kept = one->options.kept;
    kept.folder = absl::StrCat(testing::TempDir(), "/", name);
    kept.name = name;
    kept.client_address = FreeAddress(sockets_);
    kept.peer_address = FreeAddress(sockets_);
    const auto identity = MakeIdentity(SecretKey("ours"), name, {"127.0.0.1"});
    EXPECT_TRUE(identity.ok()) << identity.status();
    const auto write = [&kept](const char* ending, const std::string& text) {
      std::string path = kept.folder + ending;
      std::ofstream(path) << text;
      return path;
    };
    kept.authority_path = write(".authority", identity->authority);
    kept.certificate_path = write(".certificate", identity->certificate);
    kept.key_path = write(".key", identity->key);
    one->options.others = others;
    one->options.enters = true;
    one->options.log = log_.get();
    Start(*one);
    return one;
  }

  void Start(One& one) {
    auto supervisor = EtcdSupervisor::Start(
        reactor_, one.options,
        {.on_entered = [&one] { one.options.enters = false; },
         .on_members = [&one](const std::vector<std::string>& members) { one.members = members; }});
    ASSERT_TRUE(supervisor.ok()) << supervisor.status();
    one.supervisor = *std::move(supervisor);
  }

  bool Until(const std::function<bool()>& condition) {
    return reactor_.RunUntil(condition, kPatience);
  }

  // Whether the member that `one` keeps takes a change, if need be after a while.
  bool Serves(const One& one) {
    EtcdOptions options;
    options.endpoints = {one.options.kept.client_address};
    options.authority_path = one.options.kept.authority_path;
    options.certificate_path = one.options.kept.certificate_path;
    options.key_path = one.options.kept.key_path;
    const auto store = EtcdStore::Make(reactor_, options);
    EXPECT_TRUE(store.ok()) << store.status();
    for (const Instant end = reactor_.Now() + kPatience; reactor_.Now() < end;) {
      std::optional<absl::Status> answer;
      (*store)->Commit(Do({Put("key", "value")}),
                       [&answer](const auto& result) { answer = result.status(); });
      if (!Until([&answer] { return answer.has_value(); })) return false;
      if (answer.has_value() && answer->ok()) return true;
      reactor_.RunUntil([] { return false; }, Duration::Millis(50));
    }
    return false;
  }

  std::vector<int> sockets_;
  PosixReactor reactor_;
  const std::unique_ptr<LogSink> log_ = FileLog::ToStderr(LogLevel::kWarning);
};

TEST_F(EtcdSupervisorTest, OneBecomesThreeAndEachMayStopOrGo) {
  const auto a = Make("a", {});
  ASSERT_TRUE(Until([&] { return !a->options.enters; }));
  ASSERT_TRUE(Serves(*a));
  const auto b = Make("b", {a->options.kept.client_address});
  const auto c = Make("c", {a->options.kept.client_address});
  ASSERT_TRUE(Until([&] { return a->members.size() == 3 && c->members.size() == 3; }));
  EXPECT_EQ(c->members.front(), c->options.kept.client_address);
  ASSERT_TRUE(Serves(*b) && Serves(*c));

  a->supervisor.reset();
  EXPECT_TRUE(Serves(*b)) << "two of three are enough once all have their vote";
  Start(*a);
  EXPECT_TRUE(Serves(*a));

  // b's machine has lost its folder, and joins anew at the same addresses.
  b->supervisor.reset();
  b->options.kept.name = "successor";
  b->options.kept.folder += "2";
  b->options.enters = true;
  Start(*b);
  ASSERT_TRUE(Until([&] { return !b->options.enters && b->members.size() == 3; }));
  EXPECT_TRUE(Serves(*b));

  // Refused until all have been well for some seconds.
  absl::Status removed = absl::UnavailableError("it was not asked yet");
  const std::function<void()> remove = [&] {
    a->supervisor->Remove("c", "127.0.0.1", [&](const absl::Status& status) {
      removed = status;
      if (absl::IsUnavailable(status)) remove();
    });
  };
  remove();
  EXPECT_TRUE(Until([&removed] { return !absl::IsUnavailable(removed); }));
  EXPECT_EQ(removed, absl::OkStatus());
  EXPECT_TRUE(Until([&] { return a->members.size() == 2; }));
  EXPECT_TRUE(Serves(*b));
}

TEST_F(EtcdSupervisorTest, LostDataNeverBeginASecondCluster) {
  const auto a = Make("a2", {});
  ASSERT_TRUE(Serves(*a));
  a->supervisor.reset();
  std::filesystem::remove_all(a->options.kept.folder);
  a->options.enters = false;
  Start(*a);
  reactor_.RunUntil([] { return false; }, Duration::Seconds(2));
  EtcdOptions options;
  options.endpoints = {a->options.kept.client_address};
  options.authority_path = a->options.kept.authority_path;
  options.certificate_path = a->options.kept.certificate_path;
  options.key_path = a->options.kept.key_path;
  const auto store = EtcdStore::Make(reactor_, options);
  ASSERT_TRUE(store.ok());
  std::optional<absl::Status> answer;
  (*store)->Commit(Do({Read("key")}), [&answer](const auto& result) { answer = result.status(); });
  ASSERT_TRUE(Until([&answer] { return answer.has_value(); }));
  EXPECT_NE(answer, absl::OkStatus());
}

}  // namespace
}  // namespace storpool::env
