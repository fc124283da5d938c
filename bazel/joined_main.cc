// The main of joined_tests (joined.bzl). The program has the tests of several files, and runs those
// of the files that JOINED_TEST_FILES names, separated by spaces; without it, all.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <iostream>
#include <set>
#include <string>

namespace {

// False if the files have no test.
bool LeaveOutOthers(const std::string& files) {
  const testing::UnitTest& all = *testing::UnitTest::GetInstance();
  std::set<std::string> own;
  std::set<std::string> others;
  for (int s = 0; s < all.total_test_suite_count(); ++s) {
    const testing::TestSuite& suite = *all.GetTestSuite(s);
    for (int t = 0; t < suite.total_test_count(); ++t) {
      const testing::TestInfo& test = *suite.GetTestInfo(t);
      const std::string path = test.file();
      const std::string file = " " + path.substr(path.rfind('/') + 1) + " ";
      const bool is_own = (" " + files + " ").find(file) != std::string::npos;
      (is_own ? own : others).insert(std::string(suite.name()) + "." + test.name());
    }
  }
  std::string filter = GTEST_FLAG_GET(filter);
  if (filter.find('-') == std::string::npos) filter += '-';
  for (const std::string& name : others) {
    if (!own.contains(name)) filter += ":" + name;
  }
  GTEST_FLAG_SET(filter, filter);
  return !own.empty();
}

}  // namespace

int main(int argc, char** argv) {
  testing::InitGoogleMock(&argc, argv);
  const char* files = std::getenv("JOINED_TEST_FILES");
  if (files != nullptr && !LeaveOutOthers(files)) {
    std::cerr << "there is no test in " << files << "\n";
    return 1;
  }
  return RUN_ALL_TESTS();
}
