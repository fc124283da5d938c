// A template's number of chains: requested, listed, kept by updates, and reported when too small.
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "lib/api/testing/api_fixture.h"

namespace storpool::api {
namespace {

class TemplateChainsTest : public ApiTest {
 protected:
  void RaiseLevel(uint32_t level) {
    metadata::Command raise;
    raise.mutable_raise_cluster_level()->set_to(level);
    ASSERT_TRUE(cluster.Do(raise).ok());
  }
  absl::Status Create(const std::string& name, uint32_t chains, const std::string& group = "") {
    TemplateCreateRequest create;
    create.set_name(name);
    create.set_replication(3);
    create.set_place_all(group);
    create.set_chains(chains);
    return Call<ChangeAnswer>(create).status();
  }
  uint32_t ChainsOf(const std::string& name) {
    TemplateListRequest list;
    list.set_name(name);
    const auto answer = Call<TemplateListAnswer>(list);
    return answer.ok() ? answer->templates(0).chains() : 0;
  }
  // Three nodes with `each` disks of 10 GiB.
  void AddNodesToGroup(const std::string& group, uint32_t first_node, uint32_t each) {
    PlacementGroupUpdateRequest add;
    add.set_name(group);
    for (uint32_t node = first_node; node < first_node + 3; ++node) {
      std::vector<uint32_t> disks;
      for (uint32_t i = 0; i < each; ++i) add.add_add_disks(disks.emplace_back(node * 100 + i));
      cluster.AddNode(node, disks);
    }
    cluster.Run(Duration::Seconds(1));
    ASSERT_TRUE(Call<ChangeAnswer>(add).ok());
  }
  std::optional<Finding> TooFewChains(const std::string& subject) {
    const auto status = Call<StatusAnswer>(StatusRequest());
    for (const Finding& finding : status->findings()) {
      if (finding.kind() == "too-few-chains" && finding.subject() == subject) return finding;
    }
    return std::nullopt;
  }
};

TEST_F(TemplateChainsTest, NeedsFeatureLevel4) {
  RaiseLevel(3);
  EXPECT_NE(Create("large", 256).message().find("needs feature level 4"), std::string::npos);
  RaiseLevel(4);
  ASSERT_EQ(Create("large", 256), absl::OkStatus());
  EXPECT_EQ(ChainsOf("large"), 256u);
  EXPECT_EQ(ChainsOf("t"), 64u);
  cluster.Run(Duration::Seconds(1));
  EXPECT_EQ(cluster.FullyServing(3), 64u + 256u);
}

TEST_F(TemplateChainsTest, UnsuitableNumbersAreRefused) {
  RaiseLevel(4);
  for (const uint32_t chains : {1u, 32u, 100u, 65536u, 1u << 31}) {
    EXPECT_EQ(Create("large", chains).message(),
              "template large: chains must be a power of two from 64 to 32768, not " +
                  std::to_string(chains));
  }
  const absl::Status too_many = Create("large", 4096);
  EXPECT_EQ(metadata::ErrorName(too_many), "insufficientResources");
  EXPECT_NE(too_many.message().find("at most 2048 chains"), std::string::npos) << too_many;
  EXPECT_EQ(metadata::ErrorName(Create("large", 128, "missing")), "objectDoesNotExist");
  EXPECT_EQ(cluster.state().tables().size(), 1u);
}

TEST_F(TemplateChainsTest, UpdatesKeepTheNumber) {
  RaiseLevel(4);
  ASSERT_TRUE(Create("large", 256).ok());
  const uint32_t first_table = cluster.state().FindTemplate("large")->table();
  TemplateUpdateRequest update;
  update.set_name("large");
  update.set_replication(2);
  ASSERT_TRUE(Call<ChangeAnswer>(update).ok());
  EXPECT_NE(cluster.state().FindTemplate("large")->table(), first_table);
  EXPECT_EQ(ChainsOf("large"), 256u);
  update.set_replication(3);
  update.set_propagate(true);
  update.set_rename("renamed");
  ASSERT_TRUE(Call<ChangeAnswer>(update).ok());
  EXPECT_EQ(ChainsOf("renamed"), 256u);
}

TEST_F(TemplateChainsTest, AnOutgrownTableIsReportedUntilItIsSplit) {
  RaiseLevel(3);
  AddNodesToGroup("default", 4, 2);
  EXPECT_FALSE(TooFewChains("template t"));  // 21 chains per disk
  AddNodesToGroup("default", 7, 7);
  // Some of 30 disks hold 7 of the 192 mirrors, so 64 * 10 / 7 GiB fit instead of 100 GiB.
  const Finding finding = TooFewChains("template t").value_or(Finding());
  ASSERT_EQ(finding.text(),
            "a table of template t has only 64 chains for 30 disks: at least 8.6 GiB (8%) of the "
            "space for volume data is unusable");
  EXPECT_EQ(finding.remedies(0).commands(0), "storpoolctl metadata level raise");
  cluster.Run(Duration::Seconds(20));
  EXPECT_EQ(ChainsOf("t"), 64u);
  RaiseLevel(4);
  cluster.Run(Duration::Seconds(20));
  EXPECT_GE(ChainsOf("t"), 256u);
  EXPECT_FALSE(TooFewChains("template t"));
}

TEST_F(TemplateChainsTest, ARequestedNumberHoldsUntilItIsChanged) {
  RaiseLevel(4);
  ASSERT_TRUE(Create("fixed", 64).ok());
  AddNodesToGroup("default", 4, 5);
  cluster.Run(Duration::Seconds(20));
  const Finding finding = TooFewChains("template fixed").value_or(Finding());
  ASSERT_EQ(finding.remedies_size(), 1);
  EXPECT_EQ(finding.remedies(0).commands(0), "storpoolctl template fixed chains auto");

  TemplateUpdateRequest update;
  update.set_name("fixed");
  update.set_chains(128);
  ASSERT_EQ(Call<ChangeAnswer>(update).status(), absl::OkStatus());
  cluster.Run(Duration::Seconds(20));
  EXPECT_EQ(ChainsOf("fixed"), 128u);
  update.set_chains(64);
  EXPECT_NE(Call<ChangeAnswer>(update).status().message().find("cannot be merged"),
            std::string::npos);
  update.set_chains(0);
  ASSERT_EQ(Call<ChangeAnswer>(update).status(), absl::OkStatus());
  cluster.Run(Duration::Seconds(20));
  EXPECT_FALSE(TooFewChains("template fixed"));
}

}  // namespace
}  // namespace storpool::api
