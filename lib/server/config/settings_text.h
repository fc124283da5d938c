// The text of a settings file, as people write it: lines KEY=VALUE, "export" before them or not,
// values quoted or not, comments on lines of their own or behind a value; those below "[HOST]"
// count on that host only. Pure.
//
// Invariant: a line is taken as it was meant, or named, with its file and the cause.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"

namespace storpool::server {

using Settings = std::map<std::string, std::string>;

// What the files of a machine say.
struct FileSettings {
  Settings values;
  // Where the value of each key stands: "/etc/storpool.conf: line 3".
  std::map<std::string, std::string> places;
  // What was probably meant otherwise than it is taken, a line of text each.
  std::vector<std::string> doubts;
};

// Adds what `text`, the content of the file `path`, says for `host`; what was there before gives
// way. A section counts whether it names the host with its domain or without, in capitals or not.
// kInvalidArgument names the line that is not understood.
absl::Status AddSettings(std::string_view text, const std::string& path, std::string_view host,
                         FileSettings& settings);

// Adds a doubt about each key that is not of `known`, but nearly so.
void DoubtNames(const std::vector<std::string>& known, FileSettings& settings);

}  // namespace storpool::server
