// What setup makes of the answer that `disk key check` gives as the node.
#include "lib/host/disk_keys.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <fstream>

#include "lib/embed/disks/disk_key.h"

namespace storpool::host {
namespace {

class NodeKeyTest : public testing::Test, public HostDaemons {
 protected:
  std::optional<std::string> RunAsNode(const std::vector<std::string>& words) override {
    EXPECT_EQ(words.front(), "-j");
    return output_;
  }
  absl::Status Start(const HostConfig&) override { return absl::OkStatus(); }
  absl::Status Check() override { return absl::OkStatus(); }

  void SetUp() override {
    std::ofstream(key_) << std::string(64, 'k');
    ASSERT_EQ(chmod(key_.c_str(), 0600), 0);
  }
  std::string RefusalAfter(const std::string& output) {
    output_ = output;
    HostPlan plan;
    plan.config.disk_key = key_;
    plan.disk_ids = {1};
    return std::string(CheckDiskKeys(HostLayout(), plan, *this).message());
  }
  static std::string Answer(const std::string& fingerprint) {
    return R"({"generation":0,"data":{"ok":true,"fingerprint":")" + fingerprint + "\"}}\n";
  }

  const std::string key_ = testing::TempDir() + "/fingerprint";
  std::string output_;
};

TEST_F(NodeKeyTest, OnlyTheFieldsOfTheAnswerCount) {
  const absl::StatusOr<Digest> key = embed::ReadDiskKey(key_, {.disk = 1});
  ASSERT_TRUE(key.ok()) << key.status();
  EXPECT_EQ(RefusalAfter("a warning\n" + Answer(embed::FingerprintOf(*key))), "");
  EXPECT_EQ(RefusalAfter(Answer("0000")), key_ + " gives the node another key than this command");
  const std::string refusal = RefusalAfter(
      "Error: invalidParam: cannot read /fingerprint\n"
      R"({"error":{"name":"invalidParam","descr":"cannot read /fingerprint"}})");
  EXPECT_TRUE(refusal.starts_with("the node cannot get its key: cannot read /fingerprint; keep"))
      << refusal;
  EXPECT_EQ(RefusalAfter("cannot run it\n{\"data\":1}"), "");
}

}  // namespace
}  // namespace storpool::host
