#include "cli/output/table.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cli/output/text.h"
#include "lib/base/check.h"
#include "lib/base/size.h"

namespace storpool::cli {
namespace {

constexpr size_t kBrokenColumnMin = 8;
constexpr size_t kBrokenWordMin = 3;
constexpr size_t kTextLeast = 16;  // of a text that is broken while others are left out

std::string Padded(const std::string& text, size_t width, Table::Align align) {
  const size_t columns = Columns(text);
  const std::string space(width > columns ? width - columns : 0, ' ');
  return align == Table::Align::kRight ? space + text : text + space;
}

// Whether a spreadsheet would evaluate it, quoted or not. "-" and negative numbers are harmless.
bool LooksLikeFormula(const std::string& text) {
  const size_t first = text.find_first_not_of(" \t\r\n");
  if (first == std::string::npos) return false;
  const char sign = text[first];
  if (sign == '-') return text.find_first_not_of("0123456789.", first + 1) != std::string::npos;
  return sign == '=' || sign == '+' || sign == '@';
}

// Semicolons and tabs are quoted too, since spreadsheets may start a new cell at them.
std::string CsvField(std::string text) {
  if (LooksLikeFormula(text)) text.insert(text.begin(), '\'');
  if (text.find_first_of(",;\"\t\r\n") == std::string::npos) return text;
  std::string quoted = "\"";
  for (const char c : text) {
    if (c == '"') quoted += '"';
    quoted += c;
  }
  return quoted + "\"";
}

std::string RawField(std::string text) {
  std::ranges::replace_if(
      text, [](char c) { return c == '\t' || c == '\n' || c == '\r'; }, ' ');
  return text;
}

// The separators that a slot has beside it: "| " and " ", and the last "|".
constexpr size_t kSlotFrame = 3;

template <class Slots>
size_t TotalOf(const Slots& slots) {
  size_t total = 1;
  for (const auto& slot : slots) total += slot.width + kSlotFrame;
  return total;
}

}  // namespace

Cell SizeCell(uint64_t size_bytes) { return {FormatSize(size_bytes), absl::StrCat(size_bytes)}; }

std::vector<std::string> BreakLines(const std::string& text, size_t columns, bool break_words) {
  std::vector<std::string> lines(1);
  const std::vector<std::string> words = absl::StrSplit(text, ' ');
  for (std::string word : words) {
    if (!lines.back().empty() && Columns(lines.back()) + 1 + Columns(word) > columns) {
      lines.emplace_back();
    }
    if (!lines.back().empty()) lines.back() += ' ';
    while (break_words && columns > 0 && Columns(word) > columns) {
      const size_t bytes = BytesOf(word, columns);
      lines.back() = word.substr(0, bytes);
      lines.emplace_back();
      word.erase(0, bytes);
    }
    lines.back() += word;
  }
  return lines;
}

Table Table::Properties(std::vector<std::pair<std::string, Cell>> values) {
  Table table({{"name"}, {"value"}});
  table.plain_ = true;
  for (auto& [name, value] : values) table.AddRow({name, std::move(value)});
  return table;
}

void Table::AddRow(std::vector<Cell> cells) {
  SP_CHECK(cells.size() == columns_.size());
  for (size_t i = 0; i < cells.size(); ++i) {
    if (!Exists(i) && !cells[i].text.empty()) columns_[i].shown = Shown::kAlways;
  }
  rows_.push_back(std::move(cells));
}

void Table::AddTotals(std::vector<Cell> cells) {
  SP_CHECK(cells.size() == columns_.size());
  totals_.push_back(std::move(cells));
}

size_t Table::WidthOf(size_t column) const {
  return std::max(Columns(columns_[column].title), NarrowWidthOf(column));
}

size_t Table::NarrowWidthOf(size_t column) const {
  size_t width = 0;
  const std::vector<std::string> title = absl::StrSplit(columns_[column].title, ' ');
  for (const std::string& word : title) width = std::max(width, Columns(word));
  for (const auto* rows : {&rows_, &totals_}) {
    for (const auto& cells : *rows) width = std::max(width, Columns(cells[column].text));
  }
  return width;
}

bool Table::SaysNothing(size_t column) const {
  return !rows_.empty() && std::ranges::all_of(rows_, [column](const std::vector<Cell>& cells) {
    return cells[column].text.empty() || cells[column].text == "-";
  });
}

void Table::Spare(size_t columns, std::vector<Slot>& slots) const {
  const std::vector<Slot> all = slots;
  const auto spare = [this](const Slot& slot) { return columns_[slot.column].spare; };
  while (TotalOf(slots) > columns) {
    const auto most = std::ranges::max_element(slots, {}, spare);
    if (spare(*most) == 0) break;
    slots.erase(most);
  }
  // One wide column may have taken many small ones with it: those come back.
  std::vector<Slot> left_out;
  for (const Slot& slot : all) {
    if (std::ranges::find(slots, slot.column, &Slot::column) == slots.end()) {
      left_out.push_back(slot);
    }
  }
  std::ranges::stable_sort(left_out, {}, spare);
  for (const Slot& slot : left_out) {
    if (TotalOf(slots) + slot.width + kSlotFrame > columns) continue;
    slots.insert(std::ranges::upper_bound(slots, slot.column, {}, &Slot::column), slot);
  }
}

// The steps of the comment at the head of table.h, each only as far as needed.
std::vector<Table::Slot> Table::Fit(size_t columns) const {
  std::vector<Slot> slots;
  for (size_t i = 0; i < columns_.size(); ++i) {
    if (columns_[i].shown != Shown::kPrograms && Exists(i)) slots.push_back({i, WidthOf(i)});
  }
  const auto too_wide = [&] { return columns != 0 && TotalOf(slots) > columns; };
  for (size_t at = slots.size(); at-- > 1 && too_wide();) {
    if (SaysNothing(slots[at].column)) slots.erase(slots.begin() + static_cast<ptrdiff_t>(at));
  }
  for (Slot& slot : slots) {
    if (too_wide()) slot.width = NarrowWidthOf(slot.column);
  }
  if (too_wide()) {
    // Texts that stay can be broken, and leave room to others.
    std::vector<Slot> least = slots;
    for (Slot& slot : least) {
      const Column& column = columns_[slot.column];
      if (column.may_break && column.spare == 0) slot.width = std::min(slot.width, kTextLeast);
    }
    Spare(columns, least);
    std::erase_if(slots, [&](const Slot& slot) {
      return std::ranges::find(least, slot.column, &Slot::column) == least.end();
    });
    for (Slot& slot : slots) {  // what is spared may leave room for whole titles
      const size_t more = WidthOf(slot.column) - slot.width;
      if (TotalOf(slots) + more <= columns) slot.width += more;
    }
  }
  // What is still too much is taken from the widest, again and again: first from those that may
  // break at spaces.
  for (const bool words : {false, true}) {
    while (too_wide()) {
      Slot* widest = nullptr;
      for (Slot& slot : slots) {
        const bool may = words || columns_[slot.column].may_break;
        if (!may || slot.width <= (words ? kBrokenWordMin : kBrokenColumnMin)) continue;
        if (widest == nullptr || slot.width > widest->width) widest = &slot;
      }
      if (widest == nullptr) break;
      --widest->width;
    }
  }
  return slots;
}

std::string Table::Row(const std::vector<Cell>& cells, const std::vector<Slot>& slots) const {
  std::vector<std::vector<std::string>> lines;
  size_t height = 1;
  for (const Slot& slot : slots) {
    const std::string& text = cells[slot.column].text;
    const bool fits = Columns(text) <= slot.width;
    lines.push_back(fits ? std::vector{text} : BreakLines(text, slot.width, true));
    height = std::max(height, lines.back().size());
  }
  std::string text;
  for (size_t line = 0; line < height; ++line) {
    text += '|';
    for (size_t i = 0; i < slots.size(); ++i) {
      const std::string piece = line < lines[i].size() ? lines[i][line] : "";
      absl::StrAppend(&text, " ", Padded(piece, slots[i].width, columns_[slots[i].column].align),
                      " |");
    }
    text += '\n';
  }
  return text;
}

std::string Table::LeftOut(size_t columns, const std::vector<Slot>& slots) const {
  std::vector<std::string> titles;
  for (size_t i = 0; i < columns_.size(); ++i) {
    const bool spared = columns_[i].spare > 0 && Exists(i) && !SaysNothing(i) &&
                        std::ranges::find(slots, i, &Slot::column) == slots.end();
    if (spared) titles.push_back(columns_[i].title);
  }
  if (titles.empty()) return "";
  const std::string text =
      absl::StrCat("columns that do not fit: ", absl::StrJoin(titles, ", "), "; -c shows all");
  return absl::StrJoin(BreakLines(text, columns), "\n") + "\n";
}

std::string Table::Plain(size_t columns) const {
  size_t width = 0;
  for (const auto& cells : rows_) width = std::max(width, Columns(cells[0].text));
  const size_t room = columns == 0 ? SIZE_MAX : std::max(columns, width + 2 + kBrokenColumnMin);
  std::string text;
  for (const auto& cells : rows_) {
    std::string name = cells[0].text;
    for (const std::string& line : BreakLines(cells[1].text, room - width - 2, true)) {
      absl::StrAppend(&text, Padded(name, width, Align::kLeft), "  ", line, "\n");
      name.clear();
    }
  }
  return text;
}

std::string Table::Text(size_t columns) const {
  if (plain_) return Plain(columns);
  const std::vector<Slot> slots = Fit(columns);
  std::vector<Cell> titles;
  for (const Column& column : columns_) titles.emplace_back(column.title);
  const std::string line = std::string(TotalOf(slots), '-') + "\n";
  std::string text = line + Row(titles, slots) + line;
  for (const auto& cells : rows_) text += Row(cells, slots);
  if (!rows_.empty()) text += line;
  for (const auto& cells : totals_) text += Row(cells, slots);
  if (!totals_.empty()) text += line;
  return text + LeftOut(columns, slots);
}

std::string Table::Csv() const {
  std::string text;
  for (size_t i = 0; i < columns_.size(); ++i) {
    if (Exists(i)) absl::StrAppend(&text, i == 0 ? "" : ",", CsvField(columns_[i].title));
  }
  text += '\n';
  for (const auto& cells : rows_) {
    for (size_t i = 0; i < cells.size(); ++i) {
      if (Exists(i)) absl::StrAppend(&text, i == 0 ? "" : ",", CsvField(cells[i].exact));
    }
    text += '\n';
  }
  return text;
}

std::string Table::Raw() const {
  std::string text;
  for (const auto& cells : rows_) {
    for (size_t i = 0; i < cells.size(); ++i) {
      if (Exists(i)) absl::StrAppend(&text, i == 0 ? "" : "\t", RawField(cells[i].exact));
    }
    text += '\n';
  }
  return text;
}

}  // namespace storpool::cli
