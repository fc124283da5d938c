#include "cli/output/table.h"

#include <algorithm>

#include "absl/strings/str_split.h"
#include "cli/testing/golden.h"

namespace storpool::cli {
namespace {

constexpr auto kRight = Table::Align::kRight;

Table Volumes(const std::string& name, const std::string& tags) {
  Table table({{"volume"},
               {"size", kRight},
               {.title = "rdnd.", .align = kRight, .spare = 1},
               {.title = "placeHead", .spare = 6},
               {.title = "placeAll", .spare = 6},
               {.title = "placeTail", .spare = 6},
               {.title = "iops", .align = kRight, .spare = 4},
               {.title = "bw", .align = kRight, .spare = 5},
               {.title = "parent", .spare = 3},
               {.title = "template", .spare = 1},
               {.title = "tags", .may_break = true, .spare = 2}});
  table.AddRow(
      {name, SizeCell(uint64_t{3} << 39), "3", "hdd", "hdd", "ssd", "-", "-", "-", "hybrid", tags});
  table.AddRow({"db2", SizeCell(512), "3", "hdd", "hdd", "ssd", tags.empty() ? "-" : "1000", "-",
                tags.empty() ? "" : "golden-image@2026-11", "hybrid", ""});
  return table;
}

TEST(Table, LooksLikeItsGoldenFile) {
  const Table empty({{"disk"}, {"size", kRight}});

  Table plain({{"disk"}, {"size", kRight}, {"reason"}});
  plain.AddRow({"101", "1.5 TiB", "träge"});
  plain.AddRow({"2", "512 B", ""});
  plain.AddTotals({"2 disks", "1.5 TiB", ""});

  Table wide({{"group"}, {"disks", Table::Align::kLeft, true}, {"n", kRight}});
  std::string disks;
  for (int disk = 101; disk < 140; ++disk) disks += (disk == 101 ? "" : " ") + std::to_string(disk);
  wide.AddRow({"default", disks, "39"});
  wide.AddRow({"ssd", "201", "1"});

  const std::string longest(199, 'n');
  const Table properties =
      Table::Properties({{"volume", longest}, {"size", SizeCell(1 << 20)}, {"tags", "a=b c=d"}});
  std::string text;
  for (const Table& table :
       {empty, plain, wide, Volumes("db1", ""), Volumes("db1", "vm=17 backup=daily"),
        Volumes(longest, "vm=" + std::string(80, 'v') + " backup=daily"), properties}) {
    const std::string drawn = table.Text(kTerminalColumns);
    const std::vector<std::string> lines = absl::StrSplit(drawn, '\n');
    for (const std::string& line : lines) {
      EXPECT_LE(line.size(), kTerminalColumns + 1) << line;  // one letter of "träge" has two bytes
    }
    text += drawn + "\n";
  }
  ExpectGolden("cli/output/testdata/tables.txt", text);
}

TEST(Table, HasOneLineARowWhereColumnsCanBeSpared) {
  // As OpenStack names its volumes.
  const std::string name = "os--volume-0f5a9d3e-6b8b-4f0e-9a53-2f6d1c7b8e90";
  const std::string text = Volumes(name, "vm=17 backup=daily").Text(kTerminalColumns);
  const std::vector<std::string> lines = absl::StrSplit(text, '\n');
  const auto is_row = [](const std::string& line) { return line.starts_with('|'); };
  EXPECT_EQ(std::ranges::count_if(lines, is_row), 3) << text;  // with that of the titles
  EXPECT_NE(text.find("| 1.5 TiB |"), std::string::npos) << text;
  EXPECT_NE(text.find("columns that do not fit: "), std::string::npos) << text;
}

TEST(Table, DoesNotMissAColumnThatNoRowHas) {
  const Table table({{"name"}, {.title = "project", .shown = Table::Shown::kIfAny, .spare = 1}});
  EXPECT_EQ(table.Text(0), "--------\n| name |\n--------\n");
}

TEST(Table, BreaksTitlesBetweenWords) {
  Table table({{"name"}, {"place head", kRight}, {"client generation", kRight}});
  table.AddRow({"a", "hdd", "7"});
  EXPECT_EQ(table.Text(30),
            "-----------------------------\n"
            "| name | place |     client |\n"
            "|      |  head | generation |\n"
            "-----------------------------\n"
            "| a    |   hdd |          7 |\n"
            "-----------------------------\n");
}

TEST(Table, IsAsWideAsItIsWithoutATerminal) {
  const std::string text = Volumes(std::string(199, 'n'), "a=b").Text(0);
  EXPECT_EQ(std::ranges::count(text, '\n'), 6);
}

TEST(Table, GivesProgramsExactValues) {
  Table table(
      {{"name"}, {"size", kRight}, {"why", Table::Align::kLeft, false, Table::Shown::kPrograms}});
  table.AddRow({"a,\"b\"", SizeCell(3 << 10), "two\nlines\there"});
  table.AddTotals({"1", "", ""});
  EXPECT_EQ(table.Csv(), "name,size,why\n\"a,\"\"b\"\"\",3072,\"two\nlines\there\"\n");
  EXPECT_EQ(table.Raw(), "a,\"b\"\t3072\ttwo lines here\n");
  EXPECT_EQ(table.Text(0).find("why"), std::string::npos);
}

TEST(Table, BreaksAtSpacesAndWordsIfItMust) {
  EXPECT_EQ(BreakLines("a bb ccc", 4), (std::vector<std::string>{"a bb", "ccc"}));
  EXPECT_EQ(BreakLines("abcdefgh ij", 4), (std::vector<std::string>{"abcdefgh", "ij"}));
  EXPECT_EQ(BreakLines("", 4), (std::vector<std::string>{""}));
  EXPECT_EQ(BreakLines("abcdefgh ij", 4, true), (std::vector<std::string>{"abcd", "efgh", "ij"}));
  EXPECT_EQ(BreakLines("äöüß", 2, true), (std::vector<std::string>{"äö", "üß"}));
}

TEST(Table, CsvCellsNeverBecomeFormulas) {
  const auto field = [](const std::string& text) {
    Table table({{"a"}, {"b"}});
    table.AddRow({text, ""});
    const std::string csv = table.Csv();
    return csv.substr(4, csv.size() - 6);
  };
  for (const std::string text : {"=1+1", "+A1", "-1-A1", "@SUM(A1)", " =1"}) {
    EXPECT_EQ(field(text), "'" + text);
  }
  for (const std::string text : {"", "-", "-12", "-0.5", "vm=17"}) EXPECT_EQ(field(text), text);
  EXPECT_EQ(field("\t=F(1,2)"), "\"'\t=F(1,2)\"");
  EXPECT_EQ(field("x;=1"), "\"x;=1\"");
}

}  // namespace
}  // namespace storpool::cli
