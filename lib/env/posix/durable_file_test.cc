#include "lib/env/posix/durable_file.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <iterator>

namespace storpool::env {
namespace {

class DurableFileTest : public testing::Test {
 protected:
  DurableFileTest() : folder_(testing::TempDir() + "/private." + std::to_string(getpid())) {
    std::filesystem::create_directory(folder_);
  }
  ~DurableFileTest() override { std::filesystem::remove_all(folder_); }

  std::string path() const { return folder_ + "/secret"; }
  std::string Content() const {
    std::ifstream file(path(), std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
  }
  bool IsFolderEmpty() const { return std::filesystem::is_empty(folder_); }

  const std::string folder_;
};

TEST_F(DurableFileTest, IsThereWholeWhenItIsFinished) {
  const mode_t before = umask(0);
  auto file = DurableFile::Begin(path());
  umask(before);
  ASSERT_TRUE(file.ok()) << file.status();
  ASSERT_TRUE((*file)->Append("one ").ok());
  ASSERT_TRUE((*file)->Append("two").ok());
  EXPECT_FALSE(std::filesystem::exists(path()));
  ASSERT_TRUE((*file)->Finish().ok());
  EXPECT_EQ(Content(), "one two");
  struct stat stat = {};
  ASSERT_EQ(::stat(path().c_str(), &stat), 0);
  EXPECT_EQ(stat.st_mode & 0777, 0600u);
  file->reset();
  EXPECT_EQ(Content(), "one two");
}

TEST_F(DurableFileTest, LeavesNothingUnlessItIsFinished) {
  auto file = DurableFile::Begin(path());
  ASSERT_TRUE(file.ok()) << file.status();
  ASSERT_TRUE((*file)->Append("half").ok());
  file->reset();
  EXPECT_TRUE(IsFolderEmpty());
}

TEST_F(DurableFileTest, TakesNothingOverFromAnEarlierTry) {
  const std::string left = path() + ".unfinished";
  std::ofstream(left) << "left";
  std::ifstream others(left);  // whoever has this open sees nothing of what comes
  auto file = DurableFile::Begin(path());
  ASSERT_TRUE(file.ok()) << file.status();
  ASSERT_TRUE((*file)->Append("secret").ok());
  ASSERT_TRUE((*file)->Finish().ok());
  EXPECT_EQ(std::string(std::istreambuf_iterator<char>(others), {}), "left");
  EXPECT_EQ(Content(), "secret");
}

TEST_F(DurableFileTest, KeepsAnExistingFileIfAskedTo) {
  ASSERT_TRUE(WriteFileDurably(path(), "first", {.replaces = false}).ok());
  EXPECT_TRUE(absl::IsAlreadyExists(WriteFileDurably(path(), "second", {.replaces = false})));
  EXPECT_EQ(Content(), "first");
  std::filesystem::remove(path());
  EXPECT_TRUE(IsFolderEmpty());
}

TEST_F(DurableFileTest, OnlyTheAccessOfTheGroupFollowsTheUmask) {
  const auto mode_of = [this](FileOptions::Access access, mode_t mask) {
    const mode_t before = umask(mask);
    EXPECT_TRUE(WriteFileDurably(path(), "", {.access = access}).ok());
    umask(before);
    return static_cast<mode_t>(std::filesystem::status(path()).permissions());
  };
  EXPECT_EQ(mode_of(FileOptions::Access::kGroup, 0), 0660u);
  EXPECT_EQ(mode_of(FileOptions::Access::kGroup, 077), 0600u);
  EXPECT_EQ(mode_of(FileOptions::Access::kEveryone, 077), 0644u);
}

TEST_F(DurableFileTest, WritersWithUniqueNamesDoNotDisturbEachOther) {
  const FileOptions options = {.suffix = ".XXXXXX"};
  auto slow = DurableFile::Begin(path(), options);
  ASSERT_TRUE(slow.ok() && (*slow)->Append("slow").ok());
  ASSERT_TRUE(WriteFileDurably(path(), "fast", options).ok());
  ASSERT_TRUE((*slow)->Finish().ok());
  EXPECT_EQ(Content(), "slow");
}

TEST_F(DurableFileTest, ErrorsNameTheFile) {
  const absl::Status status = DurableFile::Begin(folder_ + "/nowhere/secret").status();
  EXPECT_TRUE(absl::IsNotFound(status)) << status;
  EXPECT_NE(status.message().find("cannot create " + folder_ + "/nowhere/secret"),
            std::string::npos)
      << status;
}

}  // namespace
}  // namespace storpool::env
