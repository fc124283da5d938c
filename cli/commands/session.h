// What a command may use while it runs, and how its errors are told apart.
#pragma once

#include <cstdint>
#include <functional>
#include <istream>
#include <map>
#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cli/commands/admin_client.h"
#include "cli/words/options.h"
#include "lib/env/entropy.h"
#include "storpool/v1/admin.pb.h"

namespace storpool::cli {

class LineEditor;

// The world around the program; another one in tests.
struct World {
  std::istream& in;
  std::ostream& out;
  std::ostream& err;
  bool in_is_terminal = false;
  bool out_is_terminal = false;
  bool err_is_terminal = false;  // then progress is shown
  // Of the terminal that `out` is, which may change; 0: it is none.
  std::function<size_t()> columns = [] { return size_t{0}; };
  // Of storpool.conf, its folder and the environment (lib/server/config/settings.h).
  std::map<std::string, std::string> settings;
  env::Entropy& entropy;
  AdminClient::Connect connect;
  std::function<int64_t()> now_seconds;
  std::function<void(int64_t seconds)> sleep;
  std::function<std::unique_ptr<LineEditor>()> open_editor;  // of the terminal that `in` is
  // Runs this program with these arguments as a process, which an interrupt ends alone; returns its
  // exit code.
  std::function<int(const std::vector<std::string>& arguments)> run_apart;
  std::string user = "";                      // "root@host1", for the audit log
  std::map<std::string, rpc::Key> keys = {};  // that earlier commands have found (keys.h)
  std::map<std::vector<std::string>, AdminClient::Lock> locks = {};  // by metadata's addresses

  // Empty if there is no such setting.
  std::string Setting(const std::string& key) const {
    const auto it = settings.find(key);
    return it == settings.end() ? std::string() : it->second;
  }
};

struct Session {
  World& world;
  AdminClient& admin;
  const Options& options;
};

// Asks on a terminal before much is changed. True if nobody is there to be asked: a script that
// says so means it.
bool Confirmed(Session& session, const std::string& question);

// What a command ends with if the answer is no: a plain line, not an error.
absl::Status Declined();
bool IsDeclined(const absl::Status& status);

// For a command that has found an answer empty. A project's token gets such answers to questions
// about the whole cluster, and they must not pass for "nothing".
absl::Status CheckSeesCluster(Session& session);
// With all that only callers without a project learn of them.
absl::StatusOr<DiskListAnswer> DisksInDetail(Session& session);

// Wrong use of the program, found after the words were understood: exit code 1.
absl::Status UsageError(const std::string& text);
bool IsUsageError(const absl::Status& status);

}  // namespace storpool::cli
