#include "lib/server/config/address_book.h"

#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/digest.h"
#include "lib/env/posix/durable_file.h"
#include "lib/server/config/history_file.h"

namespace storpool::server {
namespace {

constexpr char kSystemStateFolder[] = "/var/lib/storpool";
constexpr size_t kAddressesMax = 32;
constexpr size_t kListBytesMax = 8192;
constexpr size_t kNameDigestBytes = 8;

bool IsAddress(const std::string& text) {
  const size_t colon = text.rfind(':');
  uint32_t port = 0;
  return colon != 0 && colon != std::string::npos &&
         absl::SimpleAtoi(text.substr(colon + 1), &port) && port > 0 && port <= UINT16_MAX &&
         std::ranges::all_of(text, [](char c) {
           return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
                  std::string_view(".-_:[]%").find(c) != std::string_view::npos;
         });
}

}  // namespace

absl::Status ReplaceStateFile(const std::string& path, const std::string& text) {
  std::error_code ignored;  // the next call reports it
  std::filesystem::create_directories(std::filesystem::path(path).parent_path(), ignored);
  return env::WriteFileDurably(
      path, text, {.access = env::FileOptions::Access::kEveryone, .suffix = ".XXXXXX"});
}

std::string StateFolder(const std::string& configured) {
  if (!configured.empty()) return configured;
  if (access(kSystemStateFolder, W_OK) == 0) return kSystemStateFolder;
  const char* state = std::getenv("XDG_STATE_HOME");
  if (state != nullptr && *state == '/') return absl::StrCat(state, "/storpool");
  const char* home = std::getenv("HOME");
  return home != nullptr && *home == '/' ? absl::StrCat(home, "/.local/state/storpool") : "";
}

std::vector<std::string> ParseAddressList(std::string_view text) {
  if (text.size() > kListBytesMax) return {};
  const std::vector<std::string> words =
      absl::StrSplit(std::string(text), absl::ByAnyChar(" \t\r\n"), absl::SkipEmpty());
  if (words.size() > kAddressesMax || !std::ranges::all_of(words, IsAddress)) return {};
  std::vector<std::string> addresses;
  for (const std::string& word : words) {
    if (std::ranges::count(addresses, word) == 0) addresses.push_back(word);
  }
  return addresses;
}

AddressBook::AddressBook(const std::string& folder, const std::string& credential,
                         std::vector<std::string> configured, OnError on_error)
    : configured_(std::move(configured)), on_error_(std::move(on_error)) {
  if (folder.empty()) return;
  const Digest digest =
      SecretKey(absl::StrCat("addresses ", absl::StrJoin(configured_, ","), " ", credential));
  path_ =
      absl::StrCat(folder, "/metadata-addresses-",
                   absl::BytesToHexString(std::string(AsText(digest).substr(0, kNameDigestBytes))));
  std::string text(kListBytesMax + 1, '\0');
  std::ifstream file(path_, std::ios::binary);
  file.read(text.data(), std::ssize(text));
  text.resize(static_cast<size_t>(file.gcount()));
  learned_ = ParseAddressList(text);
  const model::HistoryNote note = HistoryFile(folder, credential, kHistoryOfClients).Read();
  if (note.id != 0) restored_ = note.current;
}

std::vector<std::string> AddressBook::learned() const {
  std::vector<std::string> addresses = restored_;
  std::erase_if(addresses, [this](const std::string& address) {
    return std::ranges::count(learned_, address) + std::ranges::count(configured_, address) == 0;
  });
  for (const std::string& address : learned_) {
    if (std::ranges::count(addresses, address) == 0) addresses.push_back(address);
  }
  return addresses;
}

AddressBook::~AddressBook() {
  if (written_.valid()) written_.wait();
}

void AddressBook::Keep(std::vector<std::string> addresses) {
  addresses = ParseAddressList(absl::StrJoin(addresses, " "));
  if (addresses.empty()) return;
  const auto is_configured = [this](const std::string& address) {
    return std::ranges::count(configured_, address) > 0;
  };
  if (std::ranges::all_of(addresses, is_configured)) addresses.clear();
  if (std::ranges::is_permutation(addresses, learned_)) return;
  learned_ = std::move(addresses);
  if (path_.empty()) return;
  // The caller may be a reactor, whose I/O must not wait for the system disk.
  written_ = std::async(
      [this, text = absl::StrJoin(learned_, "\n") + "\n", earlier = std::move(written_)]() mutable {
        if (earlier.valid()) earlier.get();
        const absl::Status status = ReplaceStateFile(path_, text);
        if (!status.ok() && on_error_) on_error_(status);
      });
}

}  // namespace storpool::server
