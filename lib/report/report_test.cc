#include "lib/report/report.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>

#include "lib/base/secret_text.h"
#include "lib/env/posix/log_tail.h"

namespace storpool::report {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;

// A cluster of three nodes on the host "../x", each with a log of 100,000 bytes.
absl::Status Answer(const std::string&, const google::protobuf::Message&,
                    google::protobuf::Message& answer) {
  if (auto* list = dynamic_cast<ServiceListAnswer*>(&answer)) {
    for (uint32_t id = 1; id <= 3; ++id) {
      Service& node = *list->add_services();
      node.set_kind("server");
      node.set_id(id);
      node.set_host("../x");
    }
  }
  if (auto* daemon = dynamic_cast<DaemonReportAnswer*>(&answer)) {
    daemon->mutable_report()->set_log(std::string(100'000, 'x'));
  }
  return absl::OkStatus();
}

class ReportTest : public ::testing::Test {
 protected:
  const std::string path_ =
      ::testing::TempDir() + ::testing::UnitTest::GetInstance()->current_test_info()->name();
  Sources sources_ = {.ask = Answer,
                      .metadata = {},
                      .settings = {{"STORPOOL_STATE_FOLDER", ::testing::TempDir()}},
                      .now_seconds = [] { return int64_t{0}; }};
};

TEST_F(ReportTest, AsksNoDaemonBeyondItsSize) {
  sources_.content_bytes_max = 100'000;
  const auto contents = Collect(path_, sources_);
  ASSERT_TRUE(contents.ok()) << contents.status();
  EXPECT_THAT(contents->files, Contains("hosts/_._x/node_1/log.txt"));
  EXPECT_THAT(FormatGaps(contents->missing),
              HasSubstr("node 2 on ../x, node 3 on ../x\n  cause: the report has reached"));
}

TEST_F(ReportTest, WaitsForSilentMetadataOnlyTwice) {
  int asked = 0;
  sources_.ask = [&](const auto&...) {
    ++asked;
    return absl::DeadlineExceededError("silent");
  };
  const auto contents = Collect(path_, sources_);
  ASSERT_TRUE(contents.ok()) << contents.status();
  EXPECT_EQ(asked, 2);
  EXPECT_THAT(FormatGaps(contents->missing), HasSubstr("all nodes and clients"));
}

TEST_F(ReportTest, ReplacesOnlyAReport) {
  ASSERT_TRUE(Collect(path_, sources_).ok());
  EXPECT_TRUE(Collect(path_, sources_).ok());
  std::ofstream(path_) << "something else";
  EXPECT_TRUE(absl::IsAlreadyExists(Collect(path_, sources_).status()));
}

TEST(SecretTextTest, HidesCredentialsAndKeepsTheRest) {
  EXPECT_EQ(WithoutSecrets("a \"sptoken_x-1\" b spjoin_2"),
            "a \"sptoken_[hidden]\" b spjoin_[hidden]");
  EXPECT_EQ(WithoutSecrets("s3://id:pass@host/b nbd://host/v"),
            "s3://[hidden]@host/b nbd://host/v");
  EXPECT_EQ(WithoutSecrets("key " + std::string(64, 'a') + " id 0123abcd"),
            "key [hidden] id 0123abcd");
  EXPECT_EQ(WithoutSecrets("-----BEGIN KEY-----\nabc\n-----END KEY"), "[hidden]-----END KEY");
  EXPECT_EQ(WithoutSecrets("it lacks {\"request\":\"value: 1\"}\nnext"),
            "it lacks {\"request\":[hidden]\nnext");
}

TEST(LogTailTest, KeepsTheLastWholeLines) {
  env::LogTail tail;
  tail.Add("first\n");
  for (int i = 0; i < 100; ++i) tail.Add(std::string(10'000, 'x') + "\n");
  tail.Add("last\n");
  const std::string text = tail.Text();
  EXPECT_LE(text.size(), env::LogTail::kBytesMax);
  EXPECT_EQ(text.find('\n'), env::LogTail::kLineBytesMax - 1);
  EXPECT_TRUE(text.ends_with("x\nlast\n"));
}

}  // namespace
}  // namespace storpool::report
