#include "lib/metadata/shared_log/log_keys.h"

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace storpool::shared_log {

std::string LogKeys::Piece(const std::string& log, uint64_t first) const {
  return absl::StrCat(prefix_, "log/", absl::BytesToHexString(log), "/",
                      absl::Hex(first, absl::kZeroPad16));
}

std::string LogKeys::PiecesEnd(const std::string& log) const {
  return absl::StrCat(prefix_, "log/", absl::BytesToHexString(log), "0");  // '0' follows '/'
}

}  // namespace storpool::shared_log
