// Attaching through several addresses of metadata, some of which do not answer or know no leader.
#include "bindings/c/attachments.h"

#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <vector>

#include "cli/testing/fake_daemon.h"
#include "lib/rpc/testing/silent_listener.h"

namespace storpool::capi {
namespace {

using std::chrono::milliseconds;

constexpr int64_t kTimeoutMs = 20000;

class AttachmentsTest : public testing::Test {
 protected:
  absl::Status Attach(const std::vector<std::string>& addresses, int64_t timeout_ms = kTimeoutMs) {
    AdminClient admin(addresses);
    return Attachments(admin, ClientId(1)).Attach("v", Access::kReadWrite, DeadlineIn(timeout_ms));
  }

  cli::FakeDaemon first_, second_;
};

TEST_F(AttachmentsTest, AddressesThatDoNotAnswerCostLittle) {
  const rpc::SilentListener gone(rpc::SilentListener::Kind::kGone);
  const auto start = std::chrono::steady_clock::now();
  EXPECT_TRUE(Attach({"127.0.0.1:1", gone.address(), first_.address()}).ok());
  EXPECT_LT(std::chrono::steady_clock::now() - start, milliseconds(5000));
  EXPECT_EQ(first_.admin.TakeRequests().size(), 1u);
}

TEST_F(AttachmentsTest, WhoKnowsNoLeaderHasNotAnswered) {
  first_.admin.leaderless = true;
  EXPECT_TRUE(Attach({first_.address(), second_.address()}).ok());
  EXPECT_EQ(second_.admin.TakeRequests().size(), 1u);
  EXPECT_TRUE(absl::IsDeadlineExceeded(Attach({first_.address()}, 300)));
}

TEST_F(AttachmentsTest, WhatMetadataSaysEndsIt) {
  AdminClient admin({first_.address(), second_.address()});
  const absl::Status status =
      Attachments(admin, ClientId(1)).Detach("missing", DeadlineIn(kTimeoutMs));
  EXPECT_TRUE(absl::IsNotFound(status)) << status;
  EXPECT_TRUE(second_.admin.TakeRequests().empty());
}

// It comes to the same, since metadata answers that it is attached so already.
TEST_F(AttachmentsTest, ALostAnswerIsAskedForAgain) {
  first_.admin.unreachable_times = 1;
  EXPECT_TRUE(Attach({first_.address()}).ok());
  const std::vector<std::string> requests = first_.admin.TakeRequests();
  ASSERT_EQ(requests.size(), 2u);
  EXPECT_EQ(requests[0], requests[1]);
}

TEST_F(AttachmentsTest, AChangeWithoutARequestIdIsResentOnlyIfItWasNotExecuted) {
  VolumeRevertRequest request;
  request.set_name("v");
  ChangeAnswer answer;
  first_.admin.leaderless = true;
  second_.admin.unreachable_times = 1;
  AdminClient admin({first_.address(), second_.address()});
  EXPECT_TRUE(absl::IsDeadlineExceeded(admin.Call(request, answer, DeadlineIn(kTimeoutMs))));
  EXPECT_EQ(second_.admin.TakeRequests().size(), 1u);
}

}  // namespace
}  // namespace storpool::capi
