// A host's daemons as systemd units.
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/posix/run_program.h"
#include "lib/host/daemons.h"

namespace storpool::embed {
namespace {

constexpr char kAllUnits[] = "storpool_client storpool_node storpool_metadata";

// `command` consists of constants only. Returns what it printed.
absl::StatusOr<std::string> RunTool(const std::string& command) {
  SP_ASSIGN_OR_RETURN(env::ProgramResult result, env::RunProgram(absl::StrSplit(command, ' ')));
  absl::StripAsciiWhitespace(&result.output);
  if (result.exit_code == 0) return result.output;
  return absl::FailedPreconditionError(absl::StrCat("'", command, "' failed: ", result.output));
}

class SystemdDaemons final : public HostDaemons {
 public:
  absl::Status CheckInstalled() override {
    if (RunTool(absl::StrCat("systemctl cat ", kAllUnits)).ok()) return absl::OkStatus();
    return absl::FailedPreconditionError(
        "systemd does not know storpool's units; install the package, or run 'systemctl "
        "daemon-reload'");
  }

  absl::Status Start(const HostConfig& config) override {
    if (!config.disks.empty()) units_ = {"storpool_metadata", "storpool_node"};
    units_.emplace_back("storpool_client");
    const std::string units = absl::StrJoin(units_, " ");
    // systemctl does not make its links durable.
    SP_RETURN_IF_ERROR(RunTool("systemctl enable " + units).status());
    SP_RETURN_IF_ERROR(RunTool("sync /etc/systemd/system/multi-user.target.wants").status());
    const absl::Status started = RunTool("systemctl start " + units).status();
    SP_RETURN_IF_ERROR(Check());
    return started;
  }

  absl::Status Check() override {
    for (const std::string& unit : units_) {
      if (RunTool("systemctl is-active " + unit).ok()) continue;
      const auto last = RunTool("journalctl --quiet --output=cat --lines=1 --identifier=" + unit);
      return absl::FailedPreconditionError(absl::StrCat(unit, " does not run: ", last.value_or(""),
                                                        " (see 'journalctl -u ", unit, "')"));
    }
    return absl::OkStatus();
  }

 private:
  std::vector<std::string> units_;
};

}  // namespace

bool UsesSystemd(const HostLayout& layout) {
  return layout.user.has_value() && PathExists("/run/systemd/system");
}

std::unique_ptr<HostDaemons> MakeSystemdDaemons() { return std::make_unique<SystemdDaemons>(); }

absl::Status DisableSystemdDaemons() {
  return RunTool(absl::StrCat("systemctl disable --now ", kAllUnits)).status();
}

}  // namespace storpool::embed
