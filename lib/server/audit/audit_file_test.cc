// What is written about visitors takes a bounded room, and no line is lost without a word.
#include "lib/server/audit/audit_file.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <vector>

#include "lib/env/memory/manual_reactor.h"
#include "lib/env/posix/sparing_log.h"

namespace storpool::server {
namespace {

class AuditFileTest : public testing::Test, public env::LogSink {
 public:
  bool Enabled(env::LogLevel) const override { return true; }
  void Log(env::LogLevel, std::string_view, std::string_view text) override {
    logged_.emplace_back(text);
  }

 protected:
  AuditFileTest() {
    std::filesystem::remove_all(folder_);
    std::filesystem::create_directory(folder_);
  }
  std::string Text(const std::string& age) const {
    std::ifstream file(folder_ + "/audit.log" + age);
    return {std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
  }

  const std::string folder_ = testing::TempDir() + "/audit";
  std::vector<std::string> logged_;
};

TEST_F(AuditFileTest, TheOldestGoes) {
  AuditFile file(folder_, *this, 4);
  for (char c = 'a'; c <= 'z'; ++c) file.Write(std::string{c, '\n'});
  EXPECT_EQ(Text(""), "y\nz\n");
  EXPECT_EQ(Text(".9"), "g\nh\n");
  EXPECT_EQ(Text(".10"), "");
}

TEST_F(AuditFileTest, ALineThatAPowerCutHasTornStaysAlone) {
  std::ofstream(folder_ + "/audit.log") << "whole\nto";
  AuditFile(folder_, *this).Write("next\n");
  EXPECT_EQ(Text(""), "whole\nto\nnext\n");
}

TEST_F(AuditFileTest, PagesHaveEachLineOnceWhileTheFilesRotate) {
  AuditFile file(folder_, *this, 1 << 20);
  EXPECT_TRUE(file.Read("")->lines.empty());
  const auto line_of = [](int number) { return std::to_string(number) + std::string(999, '.'); };
  int count = 0;
  while (count < 2500) file.Write(line_of(count++) + "\n");
  std::string position;
  do {
    const AuditFile::Page page = file.Read(position).value();
    for (const std::string& line : page.lines) ASSERT_EQ(line, line_of(--count));
    position = page.next;
    for (int i = 0; i < 400; ++i) file.Write(line_of(-1) + "\n");
  } while (!position.empty());
  EXPECT_EQ(count, 0);
  EXPECT_FALSE(file.Read("1:-1").ok());
}

TEST_F(AuditFileTest, ReadingGetsPastALongRunOfZeros) {
  std::ofstream(folder_ + "/audit.log") << "old\n" << std::string(1200000, '\0') << "\nnew\n";
  const AuditFile file(folder_, *this);
  AuditFile::Page page = file.Read("").value();
  EXPECT_EQ(page.lines.front(), "new");
  for (int i = 0; i < 10 && !page.next.empty(); ++i) page = file.Read(page.next).value();
  EXPECT_EQ(page.lines.back(), "old");
}

TEST_F(AuditFileTest, WhatCannotBeWrittenIsLogged) {
  AuditFile file(folder_, *this);
  file.Write("first\n");
  std::filesystem::remove_all(folder_);
  file.Write("second\n");
  ASSERT_EQ(logged_.size(), 1u);
  EXPECT_TRUE(logged_[0].ends_with("it lacks second")) << logged_[0];
  std::filesystem::create_directory(folder_);
  file.Write("third\n");
  EXPECT_EQ(Text(""), "third\n");
}

TEST_F(AuditFileTest, TheDaemonsLogGetsNoRequest) {
  std::filesystem::remove_all(folder_);
  AuditFile(folder_, *this)
      .Write(R"({"who":"me","command":"KeyValueChange","request":"value: 1","error":"not 1"})"
             "\n");
  EXPECT_TRUE(logged_.at(0).ends_with(R"(it lacks {"who":"me","command":"KeyValueChange"})"))
      << logged_[0];
}

TEST_F(AuditFileTest, RefusalsAreLoggedSparingly) {
  env::ManualReactor reactor;
  env::SparingLog log(*this, reactor.clock());
  for (int i = 0; i < 1000; ++i) log.Log(env::LogLevel::kWarning, "", std::to_string(i / 2));
  ASSERT_EQ(logged_.size(), env::SparingLog::kLinesMax);
  EXPECT_EQ(logged_[1], "1");
  reactor.AdvanceBy(env::SparingLog::kPeriod);
  log.Log(env::LogLevel::kWarning, "", "1");
  EXPECT_EQ(logged_.back(), "1");
}

}  // namespace
}  // namespace storpool::server
