#include "tests/repairs/terminal.h"

#include <algorithm>
#include <sstream>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "cli/commands/commands.h"
#include "cli/words/parser.h"
#include "lib/base/assign_or_return.h"
#include "lib/host/activation.h"
#include "lib/host/lost_host.h"
#include "lib/host/replacement.h"
#include "lib/host/resumption.h"
#include "lib/remedy/refusal.h"

namespace storpool::sim {
namespace {

constexpr std::chrono::minutes kCommandTimeMax{5};

class RunningDaemons final : public host::HostDaemons {
  absl::Status Start(const host::HostConfig&) override { return absl::OkStatus(); }
  absl::Status Check() override { return absl::OkStatus(); }
};

// 0 for a blank one.
uint32_t DiskAt(const std::string& path) {
  uint32_t disk = 0;
  return path.starts_with("/disk") && absl::SimpleAtoi(path.substr(5), &disk) ? disk : 0;
}

}  // namespace

Terminal::Terminal(Machines& machines)
    : machines_(machines),
      admin_(std::make_shared<SimAdmin>(machines.cluster())),
      commands_(cli::AllCommands()) {}

absl::Status Terminal::Run(const std::vector<std::string>& words, Machine* machine) {
  const rpc::Deadline end = admin_->Now() + kCommandTimeMax;
  admin_->set_interrupt_at(end);
  output_.str("");
  const absl::Status status = Dispatch(words, machine);
  admin_->set_interrupt_at(rpc::Deadline::max());
  if (admin_->Now() < end) return status;
  return absl::AbortedError("the command does not end: " + output_.str());
}

absl::Status Terminal::Dispatch(const std::vector<std::string>& words, Machine* machine) {
  SP_ASSIGN_OR_RETURN(const cli::Options options, cli::ParseOptions(words, {}));
  SP_ASSIGN_OR_RETURN(const cli::Parsed parsed, Parse(commands_, cli::SplitWords(options.words)));
  const std::string_view pattern = parsed.command->pattern;
  const cli::Arguments& arguments = parsed.arguments;
  if (pattern == "secret rotate start FILE") return StartRotation();
  if (pattern == "cluster continue") return ContinueWithoutQuorum();
  if (machine == nullptr) return RunShipped(*parsed.command, arguments);
  if (pattern == "cluster join TOKEN") return Join(*machine, arguments);
  if (pattern == "disk add PATH" && !arguments.Has("server")) return AddDrive(*machine, arguments);
  if (pattern == "disk ID replace PATH") return ReplaceDrive(*machine, arguments);
  if (pattern == "secret apply FILE") return machines_.ApplySecrets(*machine), absl::OkStatus();
  if (pattern == "disk key change PATH NEW_KEY") {
    return machines_.SetKeyIsLost(*machine, false), absl::OkStatus();
  }
  return RunShipped(*parsed.command, arguments);
}

absl::Status Terminal::RunShipped(const cli::Command& command, const cli::Arguments& arguments) {
  std::istringstream in;
  SeededEntropy entropy(machines_.cluster().world().random().Fork());
  const auto sleep = [this](int64_t seconds) { admin_->Pause(std::chrono::seconds(seconds)); };
  cli::World world{.in = in,
                   .out = output_,
                   .err = output_,
                   .settings = {},
                   .entropy = entropy,
                   .connect = nullptr,
                   .now_seconds = [] { return int64_t{0}; },
                   .sleep = sleep,
                   .open_editor = nullptr,
                   .run_apart = nullptr};
  cli::AdminClient admin(admin_);
  const cli::Options options;
  cli::Session session{world, admin, options};
  const absl::Status status = command.run(session, arguments).status();
  if (status.ok()) return status;
  return remedy::WithRemedies(status, cli::ApiErrorOf(status).remedies());
}

absl::Status Terminal::JoinAsNew(Machine& machine) {
  std::vector<std::string> words = {"cluster", "join", "TOKEN"};
  if (!machine.site.empty()) words.insert(words.end(), {"site", machine.site});
  words.emplace_back(machine.is_witness ? "witness" : "disks");
  words.insert(words.end(), static_cast<size_t>(machine.bays), kBlankDrive);
  return Run(words, &machine);
}

absl::Status Terminal::Enroll(Machine& machine, const cli::Arguments& arguments) {
  // It makes the checks with which a token is redeemed.
  SP_RETURN_IF_ERROR(admin_->Ask(JoinTokenCreateRequest()).status());
  HostEnrollRequest enroll;
  enroll.set_name(machine.name);
  enroll.set_address(machine.address);
  enroll.set_site(arguments.Text("site"));
  enroll.set_witness(arguments.Has("witness"));
  for (const auto& path : arguments.All("disks")) enroll.add_disks(DiskAt(path.text));
  host::HostSetupOptions options;
  options.replaces = arguments.Text("replace");
  options.force = arguments.Has("force");
  SP_ASSIGN_OR_RETURN(const HostListAnswer hosts, admin_->Ask(HostListRequest()));
  SP_ASSIGN_OR_RETURN(const HostInfo lost, host::PlanReplacement(*admin_, hosts, options, enroll));
  HostEnrollRequest trial = enroll;
  trial.set_dry_run(true);
  SP_RETURN_IF_ERROR(admin_->Ask(trial).status());
  SP_ASSIGN_OR_RETURN(const MetadataStatusAnswer status, admin_->Ask(MetadataStatusRequest()));
  for (const MetadataStatusAnswer::Daemon& daemon : status.daemons()) {
    if (daemon.address() != lost.host().enrollment().address()) continue;
    MetadataRemoveRequest remove;
    remove.set_daemon(daemon.name());
    SP_RETURN_IF_ERROR(admin_->Ask(remove).status());
  }
  SP_ASSIGN_OR_RETURN(const HostEnrollAnswer answer, admin_->Ask(enroll));
  machines_.Install(machine, answer.enrollment().id());
  for (int i = 0; i < enroll.disks_size(); ++i) {
    const uint32_t disk = answer.enrollment().disks(i);
    if (enroll.disks(i) == 0) {
      machines_.FormatDrive(machine, disk);
      continue;
    }
    if (disk != enroll.disks(i)) return absl::DataLossError("an intact drive would be formatted");
    for (Machine& from : machines_.all()) {
      if (&from != &machine && std::ranges::count(machines_.IntactDrives(from), disk) > 0)
        machines_.MoveDrive(from, machine, disk);
    }
  }
  return absl::OkStatus();
}

absl::Status Terminal::Join(Machine& machine, const cli::Arguments& arguments) {
  const bool resumes = machine.id != 0;
  if (!resumes) SP_RETURN_IF_ERROR(Enroll(machine, arguments));
  machines_.StartAll(machine);
  host::HostConfig config;
  config.name = machine.name;
  config.id = machine.id;
  config.disks.resize(machines_.IntactDrives(machine).size());
  RunningDaemons daemons;
  host::Activation activation(admin_, config, daemons);
  absl::Status status = activation.AwaitDaemons();
  if (status.ok()) {
    status = activation.PlaceDisks({.is_asked = arguments.Has("replace"),
                                    .force = arguments.Has("force"),
                                    .resumes = resumes});
  }
  if (status.ok()) status = activation.AwaitMetadata();
  machine.is_activated = status.ok();
  return status.ok() ? status : remedy::Advise(status, "{} to continue", {remedy::Do::REPEAT});
}

absl::StatusOr<uint32_t> Terminal::TakeBlankDrive(Machine& machine) {
  HostEnrollRequest enroll;
  enroll.set_name(machine.name);
  enroll.set_address(machine.address);
  enroll.add_disks(0);
  SP_ASSIGN_OR_RETURN(const HostEnrollAnswer answer, admin_->Ask(enroll));
  const uint32_t disk = answer.enrollment().disks(0);
  machines_.FormatDrive(machine, disk);
  DiskAddRequest add;
  add.set_node(machine.id);
  add.set_path(SimNode::PathOf(DiskId(static_cast<uint16_t>(disk))));
  absl::Status asked;
  for (const rpc::Deadline end = admin_->Now() + std::chrono::minutes(2); admin_->Now() < end;) {
    SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_->Ask(DiskListRequest()));
    const DiskInfo* info = host::FindDisk(list, disk);
    if (info != nullptr && info->disk().state() == Disk::UP) return disk;
    machine.node->running() ? static_cast<void>(asked = admin_->Ask(add).status())
                            : machines_.Start(machine, remedy::kNode);
    admin_->Pause(std::chrono::seconds(2));
  }
  return absl::UnavailableError(absl::StrCat("disk ", disk, " is not up: ", asked.message()));
}

absl::Status Terminal::AddDrive(Machine& machine, const cli::Arguments& arguments) {
  SP_ASSIGN_OR_RETURN(const uint32_t disk, TakeBlankDrive(machine));
  host::DisksByGroup groups;
  for (const auto& group : arguments.All("group")) groups[group.text] = {disk};
  if (!groups.empty()) return host::PlaceInGroups(*admin_, groups);
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_->Ask(DiskListRequest()));
  SP_ASSIGN_OR_RETURN(const HostListAnswer hosts, admin_->Ask(HostListRequest()));
  return host::PlaceInGroups(*admin_, host::GroupsForNode(list, hosts, machine.id),
                             [disk](uint32_t other) { return other != disk; });
}

absl::Status Terminal::ReplaceDrive(Machine& machine, const cli::Arguments& arguments) {
  SP_ASSIGN_OR_RETURN(const DiskListAnswer list, admin_->Ask(DiskListRequest()));
  const uint32_t id = arguments.Id("ID");
  const DiskInfo* old = host::FindDisk(list, id);
  if (old == nullptr) return absl::NotFoundError("there is no such disk");
  host::ReplacementOptions options;
  options.force = arguments.Has("force");
  host::Replacement replacement(*admin_, *old, options);
  SP_RETURN_IF_ERROR(replacement.Check(list, machines_.options().drive_bytes));
  SP_RETURN_IF_ERROR(replacement.ReleaseIfOut());
  SP_ASSIGN_OR_RETURN(const uint32_t disk, TakeBlankDrive(machine));
  host::DisksByGroup groups;
  for (const std::string& group : replacement.groups()) groups[group] = {disk};
  SP_RETURN_IF_ERROR(replacement.HandOver([&] { return host::PlaceInGroups(*admin_, groups); }));
  return replacement.Finish(disk, [this, id] { return machines_.DropDrive(id), absl::OkStatus(); });
}

// On a host that runs metadata. The question about lost writes is answered with no.
absl::Status Terminal::ContinueWithoutQuorum() {
  SimMetadata& metadata = machines_.cluster().metadata();
  host::ResumptionOptions options;
  const Machine* survivor = nullptr;
  for (const Machine& one : machines_.all()) {
    if (!one.is_on() && machines_.Find(one.name) == &one) options.lost.push_back(one.name);
    if (one.is_on() && !one.is_witness && metadata.has_daemon(one.address)) survivor = &one;
  }
  if (survivor == nullptr) return absl::FailedPreconditionError("no host has the metadata");
  // A repeated command does not restore again.
  if (!metadata.ready() || !metadata.leader().state().cluster().restoring())
    metadata.ContinueAlone(survivor->address);
  return host::ResumeWithout(*admin_, options).status();
}

absl::Status Terminal::StartRotation() {
  const ClusterKey& key = machines_.NewSecrets().back();
  SecretRotateRequest request;
  request.mutable_rotation()->set_phase(SecretRotation::ADD);
  request.mutable_rotation()->set_number(key.number);
  request.mutable_rotation()->set_fingerprint(key.fingerprint());
  return admin_->Ask(request).status();
}

}  // namespace storpool::sim
