#include "lib/kubernetes/nodes.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "lib/base/check.h"
#include "lib/base/size.h"

namespace storpool::kubernetes {
namespace {

absl::Status AddDrives(const std::string& list, const std::string& directory, StorageNode& node) {
  int files = 0;
  for (const absl::string_view word : absl::StrSplit(list, ',', absl::SkipEmpty())) {
    const std::string drive(word);
    if (drive.starts_with("/dev/")) {
      node.drives.push_back({drive});
    } else if (const uint64_t size = ParseSize(drive).value_or(0); size != 0) {
      node.drives.push_back({absl::StrCat(directory, "/disk", ++files), size});
    } else {
      return absl::InvalidArgumentError(
          absl::StrCat("the drive ", drive, " is neither a path in /dev nor the size of a file"));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<std::map<std::string, StorageNode>> ParseNodes(const std::string& text,
                                                              const std::string& directory) {
  std::map<std::string, StorageNode> nodes;
  for (const absl::string_view line : absl::StrSplit(text, '\n', absl::SkipWhitespace())) {
    const std::vector<std::string> words = absl::StrSplit(line, ' ', absl::SkipWhitespace());
    std::map<std::string, std::string> values;
    for (size_t i = 1; i < words.size(); ++i) {
      values.insert(
          std::pair<std::string, std::string>(absl::StrSplit(words[i], absl::MaxSplits('=', 1))));
    }
    const auto take = [&values](const std::string& key) {
      const auto entry = values.extract(key);
      return entry ? entry.mapped() : "";
    };
    StorageNode& node = nodes[words.front()] = {{}, take("site"), take("rack"), take("address")};
    SP_RETURN_IF_ERROR(AddDrives(take("drives"), directory, node));
    if ((values.erase("witness") != 0) != node.drives.empty() || !values.empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat("cannot use \"", line, "\": a storage node has either drives or witness, ",
                       "and optionally site, rack and address"));
    }
  }
  return nodes;
}

}  // namespace storpool::kubernetes
