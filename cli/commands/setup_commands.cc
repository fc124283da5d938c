// cluster create, join, run, renumber, continue, leave: from bare hosts to a cluster.
#include <unistd.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "cli/commands/execute.h"
#include "cli/commands/setup_output.h"
#include "cli/commands/setup_parameters.h"
#include "lib/api/join_token.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/embed/disks/disk_key.h"
#include "lib/host/admission.h"
#include "lib/host/continuation.h"
#include "lib/host/leave.h"
#include "lib/host/rebuild.h"
#include "lib/host/renumber.h"
#include "lib/host/setup.h"
#include "lib/host/supervisor.h"
#include "lib/remedy/refusal.h"
#include "lib/server/config/settings.h"
#include "lib/server/process/program.h"

namespace storpool::cli {
namespace {

// Gives the errors of a command that works on this host their names in StorPool's terms.
absl::StatusOr<Output> WithNamedError(absl::StatusOr<Output> output) {
  switch (output.status().code()) {
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kNotFound:
    case absl::StatusCode::kPermissionDenied:
      return WithPayloadsOf(output.status(), absl::InvalidArgumentError(output.status().message()));
    case absl::StatusCode::kDeadlineExceeded:
      return WithPayloadsOf(output.status(), absl::UnavailableError(output.status().message()));
    default:
      return output;
  }
}

template <auto kRun, bool kStartsDaemons = true>
absl::StatusOr<Output> OnThisHost(Session& session, const Arguments& arguments) {
  const auto layout = host::HostLayout::Of(arguments.Text("directory"));
  const absl::Status usable =
      layout.ok() && kStartsDaemons ? layout->CheckIsOwner(geteuid()) : layout.status();
  return WithNamedError(usable.ok() ? kRun(session, arguments, *layout) : usable);
}

std::shared_ptr<host::Supervisor> MakeSupervisor(World& world, const Arguments& arguments,
                                                 const host::HostLayout& layout,
                                                 bool logs_to_files) {
  const auto report = [&world](const std::string& line) { world.err << line << std::endl; };
  return std::make_shared<host::Supervisor>(
      layout, host::Supervisor::Options{logs_to_files, !arguments.Has("noRestart"), report});
}

std::string JoinTokenOf(Session& session, const Arguments& arguments) {
  std::string token = arguments.Text("TOKEN");
  if (token == "-") std::getline(session.world.in, token = "");
  return token;
}

// For a host whose client is started by other means.
absl::StatusOr<Output> JoinWithFile(Session& session, const Arguments& arguments) {
  for (const char* word :
       {"disks", "witness", "address", "erase", "encrypt", "diskKey", "recoveryKey", "size", "port",
        "directory", "noRestart", "replace", "force"}) {
    if (arguments.Has(word))
      return UsageError(absl::StrCat("'file' only writes that file; omit '", word, "'"));
  }
  SP_ASSIGN_OR_RETURN(const JoinToken token, api::ParseJoinToken(JoinTokenOf(session, arguments)));
  RestrictedJoinRequest wish;
  wish.set_name(arguments.Has("hostname") ? arguments.Text("hostname") : server::HostName());
  wish.set_rack(arguments.Text("rack"));
  wish.set_site(arguments.Text("site"));
  SP_ASSIGN_OR_RETURN(host::Admission admission,
                      host::Admission::Plan(token, arguments.Text("file"), wish));
  Output output = LocalOutput({{"dryRun", session.options.dry_run}},
                              "All checks passed, and nothing was changed.\n");
  if (!session.options.dry_run) {
    SP_RETURN_IF_ERROR(admission.Carry(std::nullopt));
    DescribeRestrictedHost(admission.name, admission.file, admission.replaces_secret, output);
    absl::StrAppend(&output.text,
                    "A client that runs with this file restarts by itself. To start one:\n",
                    "  storpool_client --cluster=", remedy::ShellWord(admission.file.path),
                    " --metadata=", absl::StrJoin(admission.metadata, ","), "\n");
  }
  output.data.update({{"cluster", admission.file.name},
                      {"host", admission.name},
                      {"id", admission.file.host.client},
                      {"metadata", admission.metadata}});
  return output;
}

// A command that takes steps on this host, and then has its daemons running.
class HostWork {
 public:
  HostWork(Session& session, const Arguments& arguments, const host::HostLayout& layout)
      : output(LocalOutput({{"dryRun", session.options.dry_run}},
                           "All checks passed, and nothing was changed. The plan:\n")),
        session_(session),
        layout_(layout),
        supervisor_(MakeSupervisor(session.world, arguments, layout, /*logs_to_files=*/true)),
        systemd_(host::UsesSystemd(layout) ? host::MakeSystemdDaemons() : nullptr) {}

  host::HostDaemons& daemons() { return systemd_ ? *systemd_ : *supervisor_; }

  void OnStep(const std::string& step) {
    output.data["steps"].push_back(step);
    const std::string line = absl::StrCat(output.data["steps"].size(), ". ", step, "\n");
    output.text += line;
    if (!session_.options.dry_run) session_.world.err << line << std::flush;
  }

  Output Finish(const host::HostConfig& config) {
    output.data.update({{"cluster", config.cluster.name},
                        {"host", config.name},
                        {"id", config.id},
                        {"disks", config.disks},
                        {"config", layout_.own_settings},
                        {"foreground", supervisor_->has_daemons()}});
    if (!supervisor_->has_daemons()) return output;
    absl::StrAppend(&output.text, "This command now runs the daemons, with logs in ", layout_.state,
                    ". Ctrl-C stops them. To start them again:\n  ", layout_.Command("run"), "\n");
    output.then = [supervisor = supervisor_] { return supervisor->Run() ? kOk : kFailed; };
    return output;
  }

  Output output;

 private:
  Session& session_;
  const host::HostLayout& layout_;
  const std::shared_ptr<host::Supervisor> supervisor_;
  const std::unique_ptr<host::HostDaemons> systemd_;
};

template <bool kRebuilds = false>
absl::StatusOr<Output> CreateOrJoin(Session& session, const Arguments& arguments,
                                    const host::HostLayout& layout) {
  host::HostSetupOptions options;
  if (arguments.Has("TOKEN")) options.token = JoinTokenOf(session, arguments);
  options.cluster_name = arguments.Text("name");
  options.name = arguments.Text("hostname");
  options.rack = arguments.Text("rack");
  options.site = arguments.Text("site");
  options.witness = arguments.Has("witness");
  options.address = arguments.Text("address");
  options.port = static_cast<int>(arguments.Number("port"));
  for (const Arguments::Value& disk : arguments.All("disks")) {
    options.disks.push_back({disk.text, arguments.Number("size")});
  }
  options.erase = arguments.Has("erase");
  options.replaces = arguments.Text("replace");
  options.force = arguments.Has("force");
  options.encrypts = arguments.Has("encrypt");
  options.disk_key = embed::AbsoluteKeySource(arguments.Text("diskKey"));
  options.recovery_key = arguments.Text("recoveryKey");
  options.rebuilds = kRebuilds;
  options.cluster_file = arguments.Text("clusterFile");
  bool is_declined = false;
  options.confirm = [&] {
    is_declined = !Confirmed(session, "Only one host may begin the rebuild; the others join it.");
    return !is_declined;
  };
  options.dry_run = session.options.dry_run;
  if (host::UsesSystemd(layout) && arguments.Has("noRestart")) {
    return UsageError("noRestart is for hosts without systemd");
  }
  HostWork work(session, arguments, layout);
  options.on_step = std::bind_front(&HostWork::OnStep, &work);
  options.on_warning = WarningsTo(session.world);
  const bool had_secret = embed::LoadClusterFile(layout.cluster_file).ok();
  const absl::StatusOr<host::HostConfig> done = host::SetUpHost(layout, options, work.daemons());
  if (!done.ok()) return is_declined ? Declined() : done.status();
  const host::HostConfig& config = *done;
  if (options.dry_run) return work.Finish(config);
  const auto admin = host::ConnectAsHost(layout, config);
  if (config.cluster.is_restricted()) {
    DescribeRestrictedHost(config.name, config.cluster, had_secret, work.output);
  } else if (host::AwaitsNodes(*admin).value_or(false)) {
    SP_RETURN_IF_ERROR(DescribeRebuild(*admin, config, kRebuilds, work.output));
  } else {
    SP_RETURN_IF_ERROR(DescribeNewHost(layout, config, !options.token, work.output));
    if (!options.replaces.empty() && !config.disks.empty()) {
      work.output.text +=
          options.force ? "'storpoolctl explain' names the volumes that need 'recover'.\n" : "";
      work.output.text +=
          "Its copies catch up in the background:\n  storpoolctl volume status --watch\n";
    }
  }
  return work.Finish(config);
}

absl::StatusOr<Output> JoinCluster(Session& session, const Arguments& arguments) {
  return arguments.Has("file") ? WithNamedError(JoinWithFile(session, arguments))
                               : OnThisHost<CreateOrJoin<>>(session, arguments);
}

Command RebuildCommand() {
  return {.pattern = "cluster rebuild",
          .summary = "Bring a cluster back from its drives after all its hosts were reinstalled",
          .parameters = RebuildParameters(),
          .may_dry_run = true,
          .details =
              "Run it on one host, and the cluster join that it prints on each other one. "
              "Metadata comes from the copy on the drives, and no drive is erased. Hosts keep "
              "their names, and may have new addresses. It names what may be lost, and asks. "
              "If it is interrupted, repeat it.",
          .example = "cluster rebuild disks /dev/sdb /dev/sdc",
          .run = OnThisHost<CreateOrJoin<true>>};
}

absl::StatusOr<Output> Renumber(Session& session, const Arguments& arguments,
                                const host::HostLayout& layout) {
  if (arguments.Has("alone") && arguments.Has("metadata")) {
    return UsageError("with 'alone' metadata runs on this host; omit 'metadata'");
  }
  HostWork work(session, arguments, layout);
  const host::RenumberOptions options = {
      .address = arguments.Text("address"),
      .metadata = server::SplitAddresses(arguments.Text("metadata")),
      .alone = arguments.Has("alone"),
      .dry_run = session.options.dry_run,
      .on_step = std::bind_front(&HostWork::OnStep, &work)};
  SP_ASSIGN_OR_RETURN(const host::HostConfig config,
                      host::RenumberHost(layout, options, work.daemons()));
  work.output.data.update({{"address", config.address}, {"metadata", config.metadata}});
  if (options.dry_run) return work.Finish(config);
  work.output.text =
      absl::StrCat("Host ", config.name, " is in cluster ", config.cluster.name, " again.\n");
  if (config.metadata == std::vector{config.address}) {
    absl::StrAppend(&work.output.text, "Metadata runs here. On each other host, run:\n",
                    "  storpoolctl cluster renumber metadata ", config.address, "\n");
  }
  return work.Finish(config);
}

void DescribeContinued(const host::Continued& done, Output& output) {
  const host::Resumed& resumed = done.resumed;
  output.text =
      absl::StrCat("Cluster ", done.config.cluster.name, " continues",
                   done.lost.empty() ? "" : " without ", host::NameSome(done.lost), ".\n");
  if (!resumed.still_down.ok())
    absl::StrAppend(&output.text, "But ", resumed.still_down.message(), ".\n");
  if (!resumed.given_up.empty()) {
    absl::StrAppend(&output.text, "Check the file systems: ", resumed.given_up, ".\n");
  }
  output.data.update({{"givenUp", resumed.given_up},
                      {"stillDown", std::string(resumed.still_down.message())},
                      {"nextSteps", json::Json::array()}});
  if (!resumed.next_steps.empty()) output.text += "Next:\n";
  for (const remedy::Remedy& step : resumed.next_steps) {
    absl::StrAppend(&output.text, "  - ", remedy::Format(step, "      "), "\n");
    output.data["nextSteps"].push_back(
        {{"text", step.text()}, {"commands", json::ArrayOf(step.commands())}});
  }
}

absl::StatusOr<Output> ContinueAlone(Session& session, const Arguments& arguments,
                                     const host::HostLayout& layout) {
  HostWork work(session, arguments, layout);
  World& world = session.world;
  host::ContinueOptions options;
  for (const Arguments::Value& host : arguments.All("without"))
    options.without.push_back(host.text);
  options.force = arguments.Has("force");
  options.dry_run = session.options.dry_run;
  bool has_declined = false;
  if (!session.options.batch && world.in_is_terminal && world.err_is_terminal) {
    options.confirm = [&](const std::string& question) {
      has_declined = !Confirmed(session, question);
      return !has_declined;
    };
  }
  options.on_step = std::bind_front(&HostWork::OnStep, &work);
  options.on_note = [&](const std::string& lines) {
    work.output.text += lines;
    if (!options.dry_run) world.err << lines << std::flush;
  };
  const auto done = host::ContinueCluster(layout, options, work.daemons());
  if (!done.ok()) {
    Runner runner;
    runner.set_kind(host::UsesSystemd(layout) ? Runner::SYSTEMD : Runner::CLUSTER_RUN);
    runner.set_directory(layout.user ? "" : layout.state);
    const auto render = [&runner](remedy::Remedy& one) { one = remedy::RenderedFor(runner, one); };
    return has_declined && absl::IsCancelled(done.status())
               ? Declined()
               : remedy::RenderForCaller(remedy::RenderForHosts(done.status(), render), runner);
  }
  work.output.data.update({{"lost", done->lost}, {"volumesAtRisk", done->volumes_at_risk}});
  if (!options.dry_run) DescribeContinued(*done, work.output);
  // In the foreground, an error would end the daemons and with them the volumes that serve.
  Output output = work.Finish(done->config);
  if (!done->resumed.still_down.ok() && !output.then) return done->resumed.still_down;
  return output;
}

absl::StatusOr<Output> RunHost(Session& session, const Arguments& arguments,
                               const host::HostLayout& layout) {
  const absl::StatusOr<host::HostConfig> config = host::LoadHostConfig(layout);
  if (!config.ok()) return config.status();
  if (host::UsesSystemd(layout)) {
    return absl::FailedPreconditionError(
        absl::StrCat("systemd runs this host's daemons; use 'systemctl start ",
                     config->runs_metadata() ? "storpool_metadata " : "",
                     config->disks.empty() ? "" : "storpool_node ", "storpool_client'"));
  }
  const auto supervisor = MakeSupervisor(session.world, arguments, layout, /*logs_to_files=*/false);
  SP_RETURN_IF_ERROR(supervisor->Start(*config));
  if (!supervisor->has_daemons()) {
    return absl::AlreadyExistsError("another command already runs this host's daemons");
  }
  Output output = LocalOutput(
      {{"cluster", config->cluster.name}, {"host", config->name}},
      absl::StrCat("Running the daemons of host ", config->name, ". Ctrl-C stops them.\n"));
  output.then = [supervisor] { return supervisor->Run() ? kOk : kFailed; };
  return output;
}

absl::StatusOr<Output> LeaveHost(Session&, const Arguments& arguments,
                                 const host::HostLayout& layout) {
  const absl::StatusOr<std::string> archive = host::LeaveCluster(layout, arguments.Has("force"));
  if (!archive.ok()) return archive.status();
  return LocalOutput({{"ok", true}, {"archive", *archive}},
                     archive->empty()
                         ? "OK\nthis host is in no cluster\n"
                         : absl::StrCat("OK\nthe disks are unchanged; the configuration, with its "
                                        "credentials, is now in ",
                                        *archive, "\n"));
}

Command ContinueCommand() {
  return {.pattern = "cluster continue",
          .summary = "Continue from this host after metadata has lost its quorum for good",
          .parameters = ContinueParameters(),
          .may_dry_run = true,
          .details =
              "Run it on one surviving host, and only if the lost hosts are off and stay off. "
              "It names the volumes that may lose writes, and asks. It then restores metadata, "
              "and reopens the volumes. Without systemd, stop the daemons first; it then stays "
              "in the foreground. If it is interrupted, repeat it.",
          .example = "cluster continue without host2 host3",
          .run = OnThisHost<ContinueAlone>};
}

}  // namespace

std::vector<Command> SetupCommands() {
  return {
      {.pattern = "cluster create",
       .summary = "Set up a new cluster with this host as its first",
       .parameters = SetupParameters(/*creates=*/true),
       .may_dry_run = true,
       .details = "Checks the host, formats the disks, starts the daemons, creates a default "
                  "template, and prints the "
                  "command for the other hosts. Without systemd it then stays in the foreground. "
                  "--dry-run shows the plan. If it is interrupted, repeat it.",
       .example = "cluster create disks /dev/sdb /dev/sdc",
       .run = OnThisHost<CreateOrJoin<>>},
      {.pattern = "cluster join TOKEN",
       .summary = "Set up this host as a member of a cluster",
       .values = {{.word = "TOKEN",
                   .value = "TOKEN",
                   .help = "From cluster create, cluster token or host NAME rekey; - reads it from "
                           "standard input."}},
       .parameters = SetupParameters(/*creates=*/false),
       .may_dry_run = true,
       .details = "Works like cluster create. Copies spread to the new disks, and metadata runs on "
                  "three hosts once three have disks, or two and a witness. Any other host without "
                  "disks only uses volumes. The token decides whether the host is restricted.",
       .run = JoinCluster},
      RebuildCommand(),
      {.pattern = "cluster run",
       .summary = "Run this host's daemons in the foreground, where there is no systemd",
       .parameters = {HostDirectoryParameter(), NoRestartParameter()},
       .details = "The daemons log to standard error, and are restarted if they fail. SIGINT or "
                  "SIGTERM stops them.",
       .run = OnThisHost<RunHost>},
      {.pattern = "cluster renumber",
       .summary = "Change this host's address, or follow metadata to a new one, keeping all data",
       .parameters = {{.word = "address",
                       .value = "IP",
                       .help = "The new address; default: the present one if the host still has "
                               "it, else as for cluster join."},
                      {.word = "metadata",
                       .value = "ADDRESS",
                       .help = "Where metadata runs now, if none of its former addresses works."},
                      {.word = "alone",
                       .kind = Kind::kFlag,
                       .help = "If most metadata hosts have new addresses: restores metadata from "
                               "this host's copy. Use it on one host only."},
                      HostDirectoryParameter()},
       .may_dry_run = true,
       .details =
           "Configure the new address first. The command restarts this host's daemons; without "
           "systemd, "
           "stop them first, and it then stays in the foreground. If it is interrupted, repeat it.",
       .example = "cluster renumber address 10.0.1.3",
       .run = OnThisHost<Renumber>},
      ContinueCommand(),
      {.pattern = "cluster leave",
       .summary = "Disable the daemons of a removed host and move its configuration aside",
       .parameters = {{.word = "force",
                       .kind = Kind::kFlag,
                       .help =
                           "Leaves even if the cluster still uses the host, or does not answer."},
                      HostDirectoryParameter()},
       .run = OnThisHost<LeaveHost, false>},
  };
}

}  // namespace storpool::cli
