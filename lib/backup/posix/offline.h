// The commands of storpool_bridge that need no cluster: list, verify and restore.
//
// Invariants: they never write to the repository. A restored file gets its name only when it is
// complete and durable, and replaces nothing.
#pragma once

#include <ostream>
#include <string>
#include <vector>

namespace storpool::backup {

inline constexpr char kOfflineUsage[] =
    "  storpool_bridge list SOURCE [--key_file=FILE]\n"
    "  storpool_bridge verify SOURCE [--key_file=FILE]\n"
    "  storpool_bridge restore SOURCE BACKUP FILE [--key_file=FILE] [--partial]\n"
    "These three need no cluster. SOURCE is a location's file, a directory, or the URL of\n"
    "a bucket, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment, and\n"
    "AWS_SESSION_TOKEN, AWS_REGION and AWS_CA_BUNDLE if needed. restore writes a new sparse\n"
    "file. With --partial it saves what is left of a damaged backup, lists the missing\n"
    "ranges, and exits with 3 if there are any.";

// `words` follow the program's name. Returns the exit code: 1 for a failure, 2 for wrong usage, 3
// for missing ranges.
int RunOffline(const std::vector<std::string>& words, std::ostream& out, std::ostream& errors);

}  // namespace storpool::backup
