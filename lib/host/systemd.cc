// A host's daemons as systemd units.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <fstream>
#include <iterator>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/posix/run_program.h"
#include "lib/host/daemons.h"

namespace storpool::host {
namespace {

constexpr char kAllUnits[] = "storpool_client storpool_node storpool_metadata";

// `command` consists of constants only. Returns what it printed.
absl::StatusOr<std::string> RunTool(const std::string& command) {
  SP_ASSIGN_OR_RETURN(env::ProgramResult result, env::RunProgram(absl::StrSplit(command, ' ')));
  absl::StripAsciiWhitespace(&result.output);
  if (result.exit_code == 0) return result.output;
  return absl::FailedPreconditionError(absl::StrCat("'", command, "' failed: ", result.output));
}

// Most hosts run no bridge, and some lack its unit.
absl::Status ControlBridge(const std::string& verb) {
  if (!RunTool("systemctl is-active storpool_bridge").ok() &&
      !RunTool("systemctl is-enabled storpool_bridge").ok()) {
    return absl::OkStatus();
  }
  return RunTool(absl::StrCat("systemctl ", verb, " storpool_bridge")).status();
}

// The node's unit with its drop-ins, as options of systemd-run, without what starts and stops it.
std::vector<std::string> PropertiesOfNodeUnit() {
  constexpr std::array<std::string_view, 7> kLeftOut = {
      "#", ";", "Type=", "Exec", "Restart", "Timeout", "EnvironmentFile="};
  std::vector<std::string> properties;
  bool is_service = false;
  const std::string unit =
      absl::StrReplaceAll(RunTool("systemctl cat storpool_node").value_or(""), {{"\\\n", " "}});
  for (const absl::string_view padded : absl::StrSplit(unit, '\n', absl::SkipWhitespace())) {
    const std::string line(absl::StripAsciiWhitespace(padded));
    const auto begins = [&line](std::string_view start) { return line.starts_with(start); };
    if (begins("[")) {
      is_service = line == "[Service]";
    } else if (is_service && std::ranges::none_of(kLeftOut, begins)) {
      properties.push_back("--property=" + line);
    }
  }
  return properties;
}

class SystemdDaemons final : public HostDaemons {
 public:
  absl::Status CheckInstalled() override {
    if (RunTool(absl::StrCat("systemctl cat ", kAllUnits)).ok()) return absl::OkStatus();
    return absl::FailedPreconditionError(
        "systemd does not know storpool's units; install the package, or run 'systemctl "
        "daemon-reload'");
  }

  // The output goes through a file, because --pipe and --wait need D-Bus.
  std::optional<std::string> RunAsNode(const std::vector<std::string>& words) override {
    const absl::StatusOr<std::string> program = FindOwnProgram("storpoolctl");
    std::string path = "/run/storpool-check.XXXXXX";
    const env::Descriptor output(program.ok() ? mkostemp(path.data(), O_CLOEXEC) : -1);
    if (output.fd() < 0) return std::nullopt;
    std::vector<std::string> all = {"systemd-run", "--quiet", "--collect",
                                    "--service-type=oneshot"};
    std::ranges::copy(PropertiesOfNodeUnit(), std::back_inserter(all));
    all.insert(all.end(), {"--property=StandardOutput=append:" + path,
                           "--property=StandardError=inherit", *program});
    for (const std::string& word : words) all.push_back(absl::StrReplaceAll(word, {{"$", "$$"}}));
    env::RunProgram(all).IgnoreError();
    std::ifstream file(path);
    unlink(path.c_str());
    return std::string(std::istreambuf_iterator<char>(file), {});
  }

  absl::Status Start(const HostConfig& config) override {
    if (config.runs_metadata()) units_ = {"storpool_metadata"};
    if (!config.disks.empty()) units_.emplace_back("storpool_node");
    units_.emplace_back("storpool_client");
    const std::string units = absl::StrJoin(units_, " ");
    // systemctl does not make its links durable.
    SP_RETURN_IF_ERROR(RunTool("systemctl enable " + units).status());
    SP_RETURN_IF_ERROR(RunTool("sync /etc/systemd/system/multi-user.target.wants").status());
    const bool were_stopped = !RunTool("systemctl is-active storpool_client").ok();
    const absl::Status started = RunTool("systemctl start " + units).status();
    // They were stopped for new settings, which a bridge needs too.
    if (were_stopped) SP_RETURN_IF_ERROR(ControlBridge("try-restart --no-block"));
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

absl::Status StopSystemdDaemons() {
  return RunTool(absl::StrCat("systemctl stop ", kAllUnits)).status();
}

absl::Status DisableSystemdDaemons() {
  SP_RETURN_IF_ERROR(ControlBridge("disable --now"));
  return RunTool(absl::StrCat("systemctl disable --now ", kAllUnits)).status();
}

}  // namespace storpool::host
