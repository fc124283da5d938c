#include "lib/server/config/address_book.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "lib/server/config/history_file.h"

namespace storpool::server {
namespace {

using Addresses = std::vector<std::string>;

class AddressBookTest : public testing::Test {
 protected:
  AddressBook Open() const { return {folder_, "secret", {"a:1"}}; }

  const std::string folder_ =
      testing::TempDir() + "/" + testing::UnitTest::GetInstance()->current_test_info()->name();
};

TEST_F(AddressBookTest, KeepsTheLastListForTheNextStart) {
  {
    AddressBook book = Open();
    book.Keep({"a:1", "b:1"});
    book.Keep({"c:1", "b:1", "c:1"});
  }
  EXPECT_EQ(Open().learned(), (Addresses{"c:1", "b:1"}));
  Open().Keep({"a:1"});
  EXPECT_EQ(Open().learned(), Addresses());
}

TEST_F(AddressBookTest, RestoredMetadataComesFirstIfItIsKnown) {
  HistoryFile(folder_, "secret", kHistoryOfClients).Write({.id = 5, .current = {"b:1", "x:1"}});
  EXPECT_EQ(AddressBook(folder_, "secret", {"a:1", "b:1"}).learned(), Addresses{"b:1"});
}

TEST_F(AddressBookTest, AHistoryDoesNotReplaceItsSuccessorInASharedFile) {
  const model::HistoryNote later = {6, {5}, {"b:1"}, {"a:1"}};
  for (const model::HistoryNote& note : {later, {.id = 5}, {.current = {"a:1"}}}) {
    HistoryFile(folder_, "secret", kHistoryOfClients).Write(note);
  }
  EXPECT_EQ(HistoryFile(folder_, "secret", kHistoryOfClients).Read(), later);
  EXPECT_EQ(HistoryFile(folder_, "secret", HistoryOfNode(1)).Read().id, 0u);
  EXPECT_EQ(ParseHistoryNote("6 x\nb:1\n\n").id, 0u);
}

TEST_F(AddressBookTest, WritesNothingIfTheConfigurationIsComplete) {
  Open().Keep({"a:1"});
  EXPECT_FALSE(std::filesystem::exists(folder_));
}

TEST_F(AddressBookTest, AnotherClusterOrConfigurationStartsAfresh) {
  Open().Keep({"b:1"});
  EXPECT_EQ(AddressBook(folder_, "other", {"a:1"}).learned(), Addresses());
  EXPECT_EQ(AddressBook(folder_, "secret", {"z:1"}).learned(), Addresses());
}

TEST_F(AddressBookTest, IgnoresAndReplacesADamagedFile) {
  for (const std::string& damage :
       Addresses{"", std::string(8, '\0'), "b:1\nc:", "b:99999", std::string(1 << 20, 'b')}) {
    Open().Keep({"b:1"});
    ASSERT_EQ(Open().learned(), Addresses{"b:1"});
    std::ofstream(std::filesystem::directory_iterator(folder_)->path()) << damage;
    EXPECT_EQ(Open().learned(), Addresses());
  }
}

TEST_F(AddressBookTest, ReportsADirectoryThatCannotBeWritten) {
  std::ofstream(folder_) << "a file";
  absl::Status error;
  AddressBook(folder_, "secret", {"a:1"}, [&](const absl::Status& s) { error = s; }).Keep({"b:1"});
  EXPECT_NE(error.message().find(folder_), std::string::npos) << error;
}

}  // namespace
}  // namespace storpool::server
