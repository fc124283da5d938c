// Released bytes in a text file: lines "NAME HEX". A line never changes; new ones may be added.
#pragma once

#include <fstream>
#include <map>
#include <string>
#include <string_view>

#include "absl/strings/escaping.h"
#include "gtest/gtest.h"
#include "lib/base/hex.h"

namespace storpool::released {

class GoldenFile {
 public:
  explicit GoldenFile(const std::string& path) : path_(path) {
    std::ifstream file(path);
    for (std::string name, hex; file >> name >> hex;) lines_[name] = hex;
  }

  std::string Bytes(const std::string& name) const {
    const auto line = lines_.find(name);
    return line == lines_.end() ? "" : ParseHex(line->second).value_or("");
  }

  void Expect(const std::string& name, std::string_view bytes) const {
    const std::string hex = absl::BytesToHexString(absl::string_view(bytes.data(), bytes.size()));
    const auto line = lines_.find(name);
    if (line == lines_.end()) {
      ADD_FAILURE() << path_ << " lacks '" << name << "'. If it is new, add the line\n"
                    << name << ' ' << hex;
    } else {
      EXPECT_EQ(line->second, hex)
          << "the bytes of '" << name << "' are released (" << path_
          << "), stored data and running programs have them: they may not change";
    }
  }

 private:
  const std::string path_;
  std::map<std::string, std::string> lines_;
};

}  // namespace storpool::released
