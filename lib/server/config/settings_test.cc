#include "lib/server/config/settings.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <fstream>
#include <vector>

namespace storpool::server {
namespace {

TEST(Settings, ComeFromAFileAndItsFolderInOrder) {
  const std::string path = testing::TempDir() + "/storpool.conf";
  EXPECT_EQ(LoadSettings(path, "h")->values, Settings());
  const auto write = [](const std::string& file, const std::string& text) {
    std::ofstream(file) << text;
  };
  write(path, "A=1\nB=1\nC=1\n");
  ASSERT_EQ(mkdir((path + ".d").c_str(), 0700), 0);
  write(path + ".d/20-b.conf", "B=3\n[h]\nC=4\n");
  write(path + ".d/10-a.conf", "B=2\nC=2\n");
  write(path + ".d/.hidden.conf", "A=5\n");
  write(path + ".d/note.txt", "A=6\n");
  EXPECT_EQ(LoadSettings(path, "h")->values, (Settings{{"A", "1"}, {"B", "3"}, {"C", "4"}}));
  write(path + ".d/25-c.conf", "\nSTORPOOL_METDATA=a:1\n");
  FileSettings settings = LoadSettings(path, "h").value();
  DoubtNames(SharedSettings(), settings);
  EXPECT_EQ(settings.doubts,
            (std::vector<std::string>{path + ".d/25-c.conf: line 2: STORPOOL_METDATA is not a "
                                             "setting; did you mean STORPOOL_METADATA?"}));
  write(path + ".d/30.conf", "nothing\n");
  EXPECT_TRUE(absl::IsInvalidArgument(LoadSettings(path, "h").status()));
}

TEST(Settings, ThatTheFileOfSetupOverridesAreDoubted) {
  const std::string path = testing::TempDir() + "/overridden.conf";
  ASSERT_EQ(mkdir((path + ".d").c_str(), 0700), 0);
  std::ofstream(path) << "A=1\nB=1\nC=1\n";
  std::ofstream(path + kHostSettingsSuffix) << "A=1\nB=2\n";
  std::ofstream(path + ".d/10.conf") << "C=2\n";
  EXPECT_EQ(LoadSettings(path, "h")->doubts,
            std::vector{path + ": line 2: B has no effect; change it at " + path +
                        ".d/00-host.conf: line 2"});
}

TEST(Settings, OfTheEnvironmentWin) {
  Settings settings = {{"SP_OURID", "1"}};
  const char* environment[] = {"SP_OURID=2", "HOME=/", "STORPOOL_METADATA=a:1", "SP_X", nullptr};
  AddEnvironment(environment, settings);
  EXPECT_EQ(settings, (Settings{{"SP_OURID", "2"}, {"STORPOOL_METADATA", "a:1"}}));
}

}  // namespace
}  // namespace storpool::server
