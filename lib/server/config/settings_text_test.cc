#include "lib/server/config/settings_text.h"

#include <gtest/gtest.h>

#include "absl/strings/str_join.h"

namespace storpool::server {
namespace {

FileSettings SettingsIn(std::string_view text, std::string_view host) {
  FileSettings settings;
  const absl::Status status = AddSettings(text, "file", host, settings);
  EXPECT_TRUE(status.ok()) << status;
  return settings;
}

// Those of a file that gives no doubt.
Settings SettingsOf(std::string_view text, std::string_view host) {
  const FileSettings settings = SettingsIn(text, host);
  EXPECT_EQ(absl::StrJoin(settings.doubts, "\n"), "") << text;
  return settings.values;
}

TEST(SettingsText, IsKeysAndValues) {
  EXPECT_EQ(SettingsOf("# comment\n; another\n\n A = 1 \nB=\"two words\"\nC=\nD='x'\nE=a=b\n"
                       "F=long\\\n er\nG='\"'\r\n",
                       "h"),
            (Settings{{"A", "1"},
                      {"B", "two words"},
                      {"C", ""},
                      {"D", "x"},
                      {"E", "a=b"},
                      {"F", "long er"},
                      {"G", "\""}}));
}

TEST(SettingsText, IsTheSameHoweverItIsTypedAndSaved) {
  const Settings wanted = {{"A", "10.0.0.1:1"}, {"B", "two words"}};
  for (const char* text : {
           "\ufeffA=10.0.0.1:1\nB=two words",
           "A=10.0.0.1:1\r\nB=two words\r\n",
           "A=10.0.0.1:1\rB=two words\r",
           "export A=10.0.0.1:1\nexport\tB='two words'\n",
           "A=10.0.0.1:1  # the first\nB=\"two words\" ; and more\n",
           "A=10.0.0.1:1\t#first\nB='two words' # it's \"more\"\n",
           "\u00a0A\u00a0=\u00a010.0.0.1:1\u00a0\nB=two words\u202f\n",
           "A=\u201c10.0.0.1:1\u201d\nB=\u201etwo words\u201c # said\n",
           "# C:\\storpool\\\nA=10.0.0.1:1\nB=two words\\\n",
           "A=10.0.0.1:1 # C:\\storpool\\\nB=two \\\r\nwords\r\n",
       }) {
    EXPECT_EQ(SettingsOf(text, "h"), wanted) << text;
  }
}

TEST(SettingsText, KeepsWhatIsNoComment) {
  EXPECT_EQ(SettingsOf("A=12#34\nB='a # b'\nC=#tmp\nD= # none\nE=\"a\" \"b\"\nF=x;y\n", "h"),
            (Settings{{"A", "12#34"},
                      {"B", "a # b"},
                      {"C", "#tmp"},
                      {"D", ""},
                      {"E", "a\" \"b"},
                      {"F", "x;y"}}));
  // A long line that a # has made a comment.
  EXPECT_EQ(SettingsOf("#A=one \\\n  two\nB=1\n", "h"), (Settings{{"B", "1"}}));
}

TEST(SettingsText, TakesBackWhatConfgetQuotes) {
  EXPECT_EQ(SettingsOf("A='it'\\''s'\nB=''\\'''\nC='a'\\'' # b' # c\n", "h"),
            (Settings{{"A", "it's"}, {"B", "'"}, {"C", "a' # b"}}));
}

TEST(SettingsText, OfAHostStandsInItsSectionAndWins) {
  const std::string_view text = "[h1]\nSP_OURID=1\n[ h2 ]\nSP_OURID=2\nX=2\n[h1]\nY=1\n";
  EXPECT_EQ(SettingsOf(text, "h1"), (Settings{{"SP_OURID", "1"}, {"Y", "1"}}));
  EXPECT_EQ(SettingsOf(text, "h2"), (Settings{{"SP_OURID", "2"}, {"X", "2"}}));
  EXPECT_EQ(SettingsOf(text, "h3"), Settings());
  EXPECT_EQ(SettingsOf("[h]\nA=2\n", "h"), (Settings{{"A", "2"}}));
}

TEST(SettingsText, FindsAHostHoweverItIsNamed) {
  const Settings wanted = {{"A", "2"}};
  EXPECT_EQ(SettingsOf("A=1\n[Host2]\nA=2\n", "host2"), wanted);
  EXPECT_EQ(SettingsOf("A=1\n[host2] # the second\nA=2\n", "HOST2"), wanted);
  EXPECT_EQ(SettingsOf("A=1\n[host2]\nA=2\n", "host2.example.com"), wanted);
  EXPECT_EQ(SettingsOf("A=1\n[host2.example.com]\nA=2\n", "host2"), wanted);
  EXPECT_EQ(SettingsOf("A=1\n[host2.a.net]\nA=2\n[host2.b.net]\nA=3\n", "host2.a.net"), wanted);
  // Its whole name goes before a part of it, and another domain is another host.
  EXPECT_EQ(SettingsOf("[host2.a.net]\nA=2\n[host2]\nA=3\n", "host2.a.net"), wanted);
  EXPECT_EQ(SettingsOf("A=2\n[host2.b.net]\nA=3\n", "host2.a.net"), wanted);
  EXPECT_EQ(SettingsOf("A=2\n[host]\nA=3\n[host22]\nA=4\n", "host2"), wanted);
}

TEST(SettingsText, NamesTheLineThatIsNotUnderstood) {
  FileSettings settings;
  for (const std::string& text : {std::string("A=1\nwords\n"), std::string("A=1\n=2\n"),
                                  std::string("A=1\rwords"), std::string("A=1\nB=\0\n", 8)}) {
    const absl::Status status = AddSettings(text, "/etc/f", "h", settings);
    EXPECT_TRUE(absl::IsInvalidArgument(status)) << status;
    EXPECT_NE(status.message().find("/etc/f: line 2"), absl::string_view::npos) << status;
  }
}

TEST(SettingsText, NamesWhatWasProbablyMeantOtherwise) {
  const auto doubts = [](std::string_view text) {
    FileSettings settings = SettingsIn(text, "host2");
    DoubtNames({"SP_OURID", "STORPOOL_METADATA"}, settings);
    return absl::StrJoin(settings.doubts, "\n");
  };
  EXPECT_EQ(doubts("SP_OURID=1\nSP_OUR_ID=2\nSP_CLUSTER_ID=a.b\n"),
            "file: line 2: SP_OUR_ID is not a setting; did you mean SP_OURID?");
  EXPECT_EQ(doubts("\nstorpool_metadata=a:1\n"),
            "file: line 2: storpool_metadata is not a setting; did you mean STORPOOL_METADATA?");
  EXPECT_EQ(doubts("\nset SP_X=1\n"),
            "file: line 2: \"set SP_X\" is not a valid setting name; write KEY=VALUE");
  EXPECT_EQ(doubts("A=\"1\n"),
            "file: line 1: the quote of A is not closed; it is treated as part of the value");
  EXPECT_EQ(doubts("[global]\nA=1\n"),
            "file: line 1: [global] applies to a host of that name; put global settings above the "
            "first [HOST]");
  EXPECT_EQ(doubts("[host2.a.net]\nA=1\n[host2.b.net]\nA=2\n"),
            "file: this host is host2, which may be [host2.a.net] or [host2.b.net]: all of them "
            "are ignored; write [host2]");
}

}  // namespace
}  // namespace storpool::server
