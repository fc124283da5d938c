// Commands against the real admin commands over metadata in memory: what these say of names and
// kinds, in their own words.
#include <gtest/gtest.h>

#include <sstream>
#include <string>

#include "absl/strings/str_cat.h"
#include "cli/testing/real_program.h"

namespace storpool::cli {
namespace {

class RealAdmin : public testing::Test {
 protected:
  RealAdmin()
      : admin_((cluster_.Standard(), cluster_.leader()), cluster_.reactor.clock(),
               api::Admin::Self{"here", "0"}) {
    cluster_.Run(Duration::Seconds(5));
  }

  int Run(const std::string& words) { return program_.Run(words); }

  void ExpectNotThere(const std::string& words, const std::string& why) {
    EXPECT_EQ(Run(words), kDoesNotExist) << words;
    EXPECT_NE(err_.str().find("Error: objectDoesNotExist: " + why), std::string::npos)
        << words << ": " << err_.str();
  }

  metadata::FakeCluster cluster_;
  api::Admin admin_;
  RealProgram program_{cluster_, admin_};
  std::ostringstream &out_ = program_.out, &err_ = program_.err;
};

TEST_F(RealAdmin, WhatIsNotThereIsCalledWhatWasAskedFor) {
  for (const char* words :
       {"volume missing info", "volume missing describe", "volume missing status",
        "volume missing usedSpace", "volume missing list snapshots",
        "volume missing update size 1G", "volume missing snapshot", "volume missing freeze",
        "volume missing delete missing", "relocator volume missing disks"}) {
    ExpectNotThere(words, "volume 'missing' does not exist");
  }
  for (const char* words :
       {"snapshot missing info", "snapshot missing describe", "snapshot missing status",
        "snapshot missing space", "snapshot missing rename other",
        "snapshot missing delete missing", "relocator snapshot missing disks"}) {
    ExpectNotThere(words, "snapshot 'missing' does not exist");
  }
}

TEST_F(RealAdmin, AWriteLockIsShownAndItsErrorSaysHowToEndIt) {
  cluster_.AddClient(1);
  cluster_.AddClient(2);
  metadata::Command raise;
  raise.mutable_raise_cluster_level()->set_to(model::kRecoveryLevel);
  ASSERT_TRUE(cluster_.Do(raise).ok());
  ASSERT_TRUE(cluster_.CreateVolume("db1").ok());
  ASSERT_EQ(Run("attach volume db1 client 1 lock"), kOk) << err_.str();
  ASSERT_EQ(Run("attach list"), kOk);
  EXPECT_NE(out_.str().find("RW,lock"), std::string::npos) << out_.str();
  ASSERT_EQ(Run("-j attach list"), kOk);
  EXPECT_NE(out_.str().find(R"("writeLock":true)"), std::string::npos) << out_.str();
  ASSERT_NE(Run("attach volume db1 client 2"), kOk);
  const std::vector<std::string> quoted = absl::StrSplit(err_.str(), '\'');
  ASSERT_EQ(Run(quoted.at(1)), kOk) << err_.str();
  EXPECT_EQ(Run("attach volume db1 client 2"), kOk) << err_.str();
}

TEST_F(RealAdmin, ATemplateGetsTheRequestedChains) {
  ASSERT_EQ(Run("metadata level raise"), kOk) << err_.str();
  ASSERT_EQ(Run("template large create replication 3 chains 128"), kOk) << err_.str();
  ASSERT_EQ(Run("-j template list"), kOk);
  EXPECT_NE(out_.str().find(R"("chains":128)"), std::string::npos) << out_.str();
}

TEST_F(RealAdmin, WhatIsOfTheOtherKindIsCalledWhatItIs) {
  ASSERT_TRUE(cluster_.CreateVolume("db1").ok());
  ASSERT_EQ(Run("volume db1 snapshot monday"), kOk) << err_.str();
  for (const char* words : {"volume monday info", "volume monday describe", "volume monday status",
                            "volume monday usedSpace", "volume monday list snapshots",
                            "volume monday tag a=b", "relocator volume monday disks"}) {
    ExpectNotThere(words, "volume 'monday' does not exist: that is a snapshot");
  }
  for (const char* words : {"snapshot db1 info", "snapshot db1 describe", "snapshot db1 status",
                            "snapshot db1 space", "relocator snapshot db1 disks"}) {
    ExpectNotThere(words, "snapshot 'db1' does not exist: that is a volume");
  }
  for (const char* words :
       {"volume db1 info", "volume db1 status", "snapshot monday info", "snapshot monday describe",
        "snapshot monday status", "snapshot monday space", "-j volume usedSpace",
        "-j snapshot monday space", "relocator snapshot monday disks"}) {
    EXPECT_EQ(Run(words), kOk) << words << ": " << err_.str();
  }
}

// As a program that reads rows would take it from a list and say it again.
TEST_F(RealAdmin, WhatHasNoNameIsCalledByItsGlobalIdEverywhere) {
  const auto made = cluster_.CreateVolume("");
  ASSERT_TRUE(made.ok()) << made.status();
  const std::string name = "~" + made->global_id();
  for (const char* list : {"-r volume list", "-r volume status", "-r volume usedSpace"}) {
    ASSERT_EQ(Run(list), kOk) << list << ": " << err_.str();
    EXPECT_EQ(out_.str().find(name + "\t"), 0u) << list << ": " << out_.str();
  }
  ASSERT_EQ(Run("-r volume " + name + " info"), kOk) << err_.str();
  EXPECT_EQ(out_.str().find("volume\t" + name + "\n"), 0u) << out_.str();
  ASSERT_EQ(Run("volume " + name + " describe"), kOk) << err_.str();
  ASSERT_EQ(Run("volume " + name + " freeze"), kOk) << err_.str();
  ASSERT_EQ(Run("-r snapshot list"), kOk) << err_.str();
  EXPECT_EQ(out_.str().find(name + "\t"), 0u) << out_.str();
  ASSERT_EQ(Run("volume child create parent " + name), kOk) << err_.str();
  ASSERT_EQ(Run("-r volume list"), kOk) << err_.str();
  EXPECT_NE(out_.str().find("\t" + name + "\t"), std::string::npos) << out_.str();
  // In deletion as long as its child reads it.
  ASSERT_EQ(Run("snapshot " + name + " delete " + name), kOk) << err_.str();
  ASSERT_EQ(Run("-r snapshot list"), kOk) << err_.str();
  EXPECT_EQ(out_.str().find("*" + name + "\t"), 0u) << out_.str();
  ASSERT_EQ(Run("volume quickStatus"), kOk) << err_.str();
  EXPECT_NE(out_.str().find("\n*" + name + ": deleted"), std::string::npos) << out_.str();
}

}  // namespace
}  // namespace storpool::cli
