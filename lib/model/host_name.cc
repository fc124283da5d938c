#include "lib/model/host_name.h"

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace storpool::model {
namespace {

constexpr size_t kHostNameBytesMax = 253;

}  // namespace

absl::Status ValidateHostName(std::string_view name) {
  if (ToHostName(name) == name) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "invalid host name '", absl::CHexEscape(std::string(name.substr(0, kHostNameBytesMax))),
      "': use 1 to ", kHostNameBytesMax, " letters, digits, '.', '-' or '_', but not 'list'"));
}

std::string ToHostName(std::string_view hostname) {
  std::string name(hostname.substr(0, kHostNameBytesMax));
  for (char& c : name) {
    if (!absl::ascii_isalnum(static_cast<unsigned char>(c)) && c != '.' && c != '-') c = '_';
  }
  return name.empty() || name == "list" ? name + "_" : name;
}

}  // namespace storpool::model
