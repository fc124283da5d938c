#include "lib/server/metadata_store/metadata_log_file.h"

#include <filesystem>

#include "gtest/gtest.h"

namespace storpool::server {
namespace {

const MetadataLogFile kWhole{.daemon = "3f2a90c1b2d4e5f6",
                             .etcd = {{"10.0.0.1:2379", "[fd00::2]:2379"},
                                      "/etc/ca.pem",
                                      "/etc/my cert.pem",
                                      "/etc/key.pem",
                                      OwnMember{"10.0.0.1:7488", "10.0.0.1:7489"}},
                             .enters = true,
                             .begins = true,
                             .joins = true,
                             .ends = true};

TEST(MetadataLogFileTest, SaysWhatItWasTold) {
  const auto read = ParseMetadataLogFile(FormatMetadataLogFile(kWhole), "log");
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_EQ(*read, kWhole);
  const MetadataLogFile plain{.daemon = "a", .etcd = {{"localhost:1"}, "", "", ""}};
  EXPECT_EQ(*ParseMetadataLogFile(FormatMetadataLogFile(plain), "log"), plain);
  const MetadataLogFile first{.daemon = "a", .etcd = {{}, "", "", "", OwnMember{"h:1", "h:2"}}};
  EXPECT_EQ(*ParseMetadataLogFile(FormatMetadataLogFile(first), "log"), first);
}

TEST(MetadataLogFileTest, NamesTheLineThatIsNotUnderstood) {
  const auto refused = [](const char* text) {
    return std::string(ParseMetadataLogFile(text, "F/log").status().message());
  };
  EXPECT_EQ(refused("daemon a\netcd here\n"), "F/log: line 2 is not understood: etcd here");
  EXPECT_EQ(refused("daemon a\netcd h:70000\n"), "F/log: line 2 is not understood: etcd h:70000");
  EXPECT_EQ(refused("daemon a\nmember h:1\n"), "F/log: line 2 is not understood: member h:1");
  EXPECT_EQ(refused("daemon\n"), "F/log: line 1 is not understood: daemon");
  EXPECT_EQ(refused("etcd h:1\n"), "F/log has no line \"daemon\"");
  EXPECT_EQ(refused("daemon a\n"), "F/log has no line \"etcd\"");
  EXPECT_EQ(refused("daemon a\netcd h:1\nkey k\n"),
            "F/log: a certificate and its key must be given together");
}

TEST(MetadataLogFileTest, OneThatCannotBeReadIsNotTakenForNone) {
  const std::string folder = testing::TempDir() + "/log_file";
  std::filesystem::create_directories(folder);
  EXPECT_EQ(*LoadMetadataLogFile(folder), std::nullopt);
  ASSERT_TRUE(SaveMetadataLogFile(folder, kWhole).ok());
  EXPECT_EQ(*LoadMetadataLogFile(folder), kWhole);
  ASSERT_TRUE(RemoveMetadataLogFile(folder).ok());
  EXPECT_EQ(*LoadMetadataLogFile(folder), std::nullopt);
  std::filesystem::create_directory(folder + "/log");
  EXPECT_FALSE(LoadMetadataLogFile(folder).ok());
  std::filesystem::remove_all(folder);
}

}  // namespace
}  // namespace storpool::server
