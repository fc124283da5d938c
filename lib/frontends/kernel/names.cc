#include "lib/frontends/kernel/names.h"

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"

namespace storpool::kernel {
namespace {

constexpr std::string_view kNameKey = "STORPOOL_NAME=";
constexpr std::string_view kIdKey = "\nSTORPOOL_ID=";
constexpr std::string_view kPositionKey = "\nSTORPOOL_POS=";
constexpr std::string_view kGenerationKey = "\nSTORPOOL_FIRST_GENERATION=";

// Those that udev leaves as they are in the name of a link, but for the slash.
bool IsPlain(char c) {
  constexpr std::string_view kPunctuation = "#+-.:=@_";
  return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
         kPunctuation.find(c) != std::string_view::npos;
}

// The rest of the line that begins with `key`; empty if there is none.
std::string ValueIn(std::string_view text, std::string_view key) {
  const size_t at = text.find(key);
  if (at == std::string_view::npos) return "";
  text.remove_prefix(at + key.size());
  return std::string(text.substr(0, text.find('\n')));
}

std::optional<uint32_t> NumberIn(std::string_view text, std::string_view key) {
  uint32_t number = 0;
  if (!absl::SimpleAtoi(ValueIn(text, key), &number)) return std::nullopt;
  return number;
}

}  // namespace

std::string FileName(std::string_view name) {
  const bool is_folder = name == "." || name == "..";
  std::string text;
  for (const char c : name) {
    text += IsPlain(c) && !is_folder ? std::string(1, c)
                                     : absl::StrFormat("\\x%02x", static_cast<uint8_t>(c));
  }
  return text;
}

std::string LinkByName(std::string_view volume) {
  return absl::StrCat("storpool/", FileName(volume));
}

std::string LinkById(std::string_view global_id) {
  return absl::StrCat("storpool-byid/", FileName(global_id));
}

std::string LinkByPosition(uint32_t position) { return absl::StrCat("sp-", position); }

std::string UdevText(std::string_view volume, std::string_view global_id, uint32_t position,
                     uint32_t first_generation) {
  return absl::StrCat(std::string(kNameKey), FileName(volume), std::string(kIdKey),
                      FileName(global_id), std::string(kPositionKey), position,
                      std::string(kGenerationKey), first_generation, "\n");
}

std::string FileNameIn(std::string_view udev_text) {
  if (!udev_text.starts_with(kNameKey)) return "";
  udev_text.remove_prefix(kNameKey.size());
  return std::string(udev_text.substr(0, udev_text.find('\n')));
}

std::string GlobalIdIn(std::string_view udev_text) { return ValueIn(udev_text, kIdKey); }

std::optional<uint32_t> PositionIn(std::string_view udev_text) {
  return NumberIn(udev_text, kPositionKey);
}

std::optional<uint32_t> FirstGenerationIn(std::string_view udev_text) {
  return NumberIn(udev_text, kGenerationKey);
}

}  // namespace storpool::kernel
