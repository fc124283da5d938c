#include "lib/server/config/history_file.h"

#include <algorithm>
#include <fstream>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/digest.h"
#include "lib/server/config/address_book.h"

namespace storpool::server {
namespace {

constexpr size_t kHistoryFileBytesMax = 20 << 10;
constexpr size_t kHistoryNameDigestBytes = 8;

// Three lines: the id and those that it replaces; the current addresses; the earlier ones.
std::string FormatHistoryNote(const model::HistoryNote& note) {
  return absl::StrCat(note.id, " ", absl::StrJoin(note.replaced, " "), "\n",
                      absl::StrJoin(note.current, " "), "\n", absl::StrJoin(note.earlier, " "),
                      "\n");
}

}  // namespace

model::HistoryNote ParseHistoryNote(std::string_view text) {
  if (text.size() > kHistoryFileBytesMax) return {};
  const std::vector<std::string> lines = absl::StrSplit(std::string(text), '\n');
  if (lines.size() != 4) return {};
  std::vector<uint64_t> ids;
  for (const auto& word : absl::StrSplit(lines[0], ' ', absl::SkipEmpty())) {
    if (!absl::SimpleAtoi(word, &ids.emplace_back())) return {};
  }
  if (ids.empty()) return {};
  return {.id = ids.front(),
          .replaced = {ids.begin() + 1, ids.end()},
          .current = ParseAddressList(lines[1]),
          .earlier = ParseAddressList(lines[2])};
}

HistoryFile::HistoryFile(const std::string& folder, const std::string& cluster,
                         const std::string& whose, OnError on_error)
    : on_error_(std::move(on_error)) {
  if (folder.empty()) return;
  const Digest digest = SecretKey("history " + cluster);
  const std::string name(AsText(digest).substr(0, kHistoryNameDigestBytes));
  path_ = absl::StrCat(folder, "/", kHistoryFilePrefix, whose, "-", absl::BytesToHexString(name));
}

HistoryFile::~HistoryFile() {
  if (written_.valid()) written_.wait();
}

model::HistoryNote HistoryFile::Read() const {
  std::string text(kHistoryFileBytesMax + 1, '\0');
  std::ifstream file(path_, std::ios::binary);
  file.read(text.data(), std::ssize(text));
  text.resize(static_cast<size_t>(file.gcount()));
  return ParseHistoryNote(text);
}

void HistoryFile::Write(model::HistoryNote note) {
  if (path_.empty()) return;
  // The caller is a reactor, whose I/O must not wait for the system disk.
  written_ = std::async([this, note = std::move(note), earlier = std::move(written_)]() mutable {
    if (earlier.valid()) earlier.get();
    const model::HistoryNote stored = Read();
    const bool is_replaced =
        note.id == 0 ? stored.id != 0 : std::ranges::count(stored.replaced, note.id) > 0;
    if (is_replaced || stored == note) return;
    const absl::Status status = ReplaceStateFile(path_, FormatHistoryNote(note));
    if (!status.ok() && on_error_) on_error_(status);
  });
}

}  // namespace storpool::server
