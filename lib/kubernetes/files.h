// The small text files that Kubernetes and the pod's earlier runs provide.
#pragma once

#include <fstream>
#include <string>

#include "absl/strings/ascii.h"

namespace storpool::kubernetes {

// At most 64 KiB, without surrounding white space. Empty if the file cannot be read.
inline std::string ReadText(const std::string& path) {
  std::string text(64 << 10, '\0');
  std::ifstream file(path);
  text.resize(file.read(text.data(), std::ssize(text)).gcount());
  absl::StripAsciiWhitespace(&text);
  return text;
}

}  // namespace storpool::kubernetes
