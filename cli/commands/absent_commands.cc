// Words of StorPool's tool for what this system has not. The JSON API says the same of its calls
// (lib/json/absent.h).
#include "cli/commands/commands.h"
#include "lib/json/absent.h"

namespace storpool::cli {
namespace {

// All that may follow the words: `[WORDS]`.
Command Absent(std::string_view pattern, std::string_view why) {
  return {.pattern = pattern,
          .summary = why,
          .values = {DiskIdParameter(), {.word = "WORDS", .value = "WORDS", .kind = Kind::kRest}}};
}

}  // namespace

std::vector<Command> AbsentCommands() {
  return {Absent("balancer [WORDS]", json::kNoBalancer),
          Absent("mgmtConfig [WORDS]", json::kNoSettings),
          Absent("cluster add [WORDS]", json::kNoRemote),
          Absent("cluster list [WORDS]", json::kNoRemote),
          Absent("cluster remove [WORDS]", json::kNoRemote),
          Absent("cluster rename [WORDS]", json::kNoRemote),
          Absent("remoteBridge [WORDS]", json::kNoRemote),
          Absent("disk ID testInfo [WORDS]", json::kNoDiskTest),
          Absent("disk ID maxRecoveryRequestsOverride [WORDS]", json::kNoRecoverySetting),
          Absent("disk ID ignore [WORDS]", json::kNoIgnore),
          Absent("disk ID retrim [WORDS]", json::kNoRetrim),
          Absent("disk ID activeRequests [WORDS]", json::kNoActiveRequests)};
}

}  // namespace storpool::cli
