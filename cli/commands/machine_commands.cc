// doctor, cg ...: the machine on which the command runs.

#include <openssl/crypto.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/timex.h>

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "cli/commands/commands.h"
#include "cli/machine/doctor.h"
#include "cli/machine/shares.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/chunkstore/chunk_store.h"
#include "lib/env/posix/disk_place.h"
#include "lib/env/posix/host.h"

namespace storpool::cli {
namespace {

// Buffers of a node and a client that are busy.
constexpr uint64_t kDaemonsBytes = uint64_t{1} << 30;

bool IsHere(const std::string& address) {
  const std::string host = env::HostOf(address);
  return host == "localhost" || host.starts_with("127.") || host == env::NameHere() ||
         std::ranges::count(env::AddressesHere(), host) > 0;
}

// Of the block device that a disk, or its file, lies on; empty: there is none.
std::string FolderOfDrive(const std::string& name) {
  const absl::StatusOr<env::DiskPlace> place = env::ParseDiskPlace(name);
  struct stat file = {};
  if (!place.ok() || stat(place->path.c_str(), &file) != 0) return "";
  const dev_t device = S_ISBLK(file.st_mode) ? file.st_rdev : file.st_dev;
  return absl::StrCat("sys/dev/block/", major(device), ":", minor(device));
}

absl::Status AddDisksHere(Session& session, Surroundings& around) {
  const absl::StatusOr<DiskListAnswer> disks = DisksInDetail(session);
  if (!disks.ok()) return disks.status();
  around.memory_needed_bytes = kDaemonsBytes;
  for (const DiskInfo& info : disks->disks()) {
    if (!IsHere(info.disk().address())) continue;
    around.memory_needed_bytes +=
        chunkstore::MemoryBytesAllowed(chunkstore::kBudgetBytesDefault, info.disk().size_bytes());
    const std::string folder = FolderOfDrive(info.device().path());
    if (!folder.empty()) around.drives.push_back({info.disk().id(), folder});
  }
  return absl::OkStatus();
}

// This machine's entry; nullptr if it has none. A client's address may be loopback on any host.
const Host* OwnHost(const HostListAnswer& hosts) {
  for (const HostInfo& info : hosts.hosts()) {
    const bool is_here = std::ranges::any_of(info.addresses(), [](const std::string& address) {
      return !address.starts_with("127.") && std::ranges::count(env::AddressesHere(), address) > 0;
    });
    if (is_here || info.host().name() == env::NameHere()) return &info.host();
  }
  return nullptr;
}

void AddWitness(const HostListAnswer& hosts, Surroundings& around) {
  for (const HostInfo& info : hosts.hosts()) {
    // An idle witness does not listen.
    if (!info.host().witness() || info.metadata() != HostInfo::METADATA_FOLLOWER) continue;
    const std::string& address = info.host().enrollment().address();
    around.daemons.push_back({.name = "witness " + info.host().name(),
                              .address = address,
                              .is_here = IsHere(address),
                              .path = ProbePath(address),
                              .is_witness_link = true});
  }
}

// Clients are not called: their addresses are for their own guests.
absl::Status AddCluster(Session& session, Surroundings& around) {
  if (absl::Status sees = CheckSeesCluster(session); !sees.ok()) return sees;
  const absl::StatusOr<ServiceListAnswer> services = session.admin.Call(ServiceListRequest());
  if (!services.ok()) return services.status();
  // A project's token may not list them.
  const HostListAnswer hosts = session.admin.Call(HostListRequest()).value_or(HostListAnswer());
  const Host* own = OwnHost(hosts);
  for (const Service& service : services->services()) {
    if (!service.up()) continue;
    const bool is_node = service.kind() == "server";
    Surroundings::Daemon& daemon = around.daemons.emplace_back();
    daemon.name = service.kind() == "metadata"
                      ? "metadata"
                      : absl::StrCat(is_node ? "node " : "client ", service.id());
    daemon.address = service.address();
    daemon.is_here = IsHere(daemon.address);
    daemon.has_fixed_port = !is_node;
    daemon.clock_ahead_seconds = service.clock_ahead_seconds();
    if (!is_node) continue;
    if (session.world.err_is_terminal)
      session.world.err << "trying " << daemon.name << "\r" << std::flush;
    daemon.path = ProbePath(daemon.address);
    if (own == nullptr) continue;
    daemon.is_witness_link = own->witness();
    daemon.is_in_other_site = std::ranges::any_of(hosts.hosts(), [&](const HostInfo& info) {
      return info.host().name() == service.host() && info.host().site() != own->site();
    });
  }
  AddWitness(hosts, around);
  const absl::StatusOr<StatusAnswer> status = session.admin.Call(StatusRequest());
  if (!status.ok()) return status.status();
  around.encrypts = status->encrypts();
  for (const Finding& finding : status->findings()) {
    if (finding.kind() == "link-bad") around.bad_links.push_back(finding.subject());
  }
  return AddDisksHere(session, around);
}

Machine MachineOf(const Arguments& arguments) {
  return Machine(arguments.Has("root") ? arguments.Text("root") : "/");
}

absl::StatusOr<Output> Doctor(Session& session, const Arguments&) {
  Surroundings around;
  timex clock = {};
  around.clock_is_kept = adjtimex(&clock) != TIME_ERROR;
  around.openssl_version = {OPENSSL_version_major(), OPENSSL_version_minor()};
  const absl::Status asked = AddCluster(session, around);
  std::vector<Advice> all = Examine(Machine(), around);
  if (!asked.ok()) {
    all.push_back(
        {"ports",
         absl::StrCat("the cluster's daemons and disks were not checked: ", asked.message()),
         "make sure that 'storpoolctl status' works on this machine"});
  }
  json::Json data = json::Json::array();
  std::string text;
  for (const char* topic : kTopics) {
    if (std::ranges::count(all, topic, &Advice::topic) == 0)
      absl::StrAppend(&text, topic, ": nothing found\n");
    for (const Advice& advice : all) {
      if (advice.topic != topic) continue;
      data.push_back({{"topic", advice.topic}, {"text", advice.text}, {"remedy", advice.remedy}});
      absl::StrAppend(&text, topic, ": ", advice.text, "\n  remedy: ", advice.remedy, "\n");
    }
  }
  return Output{.data = data, .text = text, .all_well = all.empty(), .code_tells = true};
}

absl::StatusOr<ShareWish> WishOf(Session& session, const Arguments& arguments) {
  const ShareWish wish{!arguments.Has("dedicated"), arguments.Id("cores"),
                       arguments.Number("memory")};
  if (!wish.is_converged && (arguments.Has("cores") || arguments.Has("memory"))) {
    return UsageError("a dedicated machine uses all its cores and memory: specify neither");
  }
  if (!wish.is_converged || arguments.Has("memory")) return wish;
  Surroundings around;
  if (const absl::Status asked = AddDisksHere(session, around); !asked.ok()) {
    return UsageError(absl::StrCat(
        "specify memory SIZE, because the disks of this machine are not known: ", asked.message()));
  }
  return ShareWish{true, wish.cores, around.memory_needed_bytes};
}

absl::StatusOr<Output> ConfigureShare(Session& session, const Arguments& arguments) {
  const Machine machine = MachineOf(arguments);
  const absl::StatusOr<ShareWish> wish = WishOf(session, arguments);
  if (!wish.ok()) return wish.status();
  const absl::StatusOr<MachineShare> share = PlanShare(machine, *wish);
  if (!share.ok()) return share.status();
  std::string text = absl::StrCat(
      "storpool.slice: cpus ", FormatCpus(share->ours), ", ", FormatSize(share->memory_bytes),
      " of memory", share->others.empty() ? "" : "; all else: cpus " + FormatCpus(share->others),
      "\n");
  if (arguments.Has("noop")) {
    for (const auto& [path, content] : share->files)
      absl::StrAppend(&text, "\n", (machine.root() / path).string(), ":\n", content);
  } else {
    SP_RETURN_IF_ERROR(WriteShare(machine, share->files));
    absl::StrAppend(&text,
                    "takes effect after 'systemctl daemon-reload' and a restart of the daemons",
                    machine.has_cgroup_v2()
                        ? ""
                        : "; with cgroup v1, other processes leave those cpus at the next boot",
                    "\n");
  }
  return LocalOutput({{"cgroupVersion", machine.has_cgroup_v2() ? 2 : 1},
                      {"cpus", FormatCpus(share->ours)},
                      {"otherCpus", FormatCpus(share->others)},
                      {"memory", share->memory_bytes},
                      {"files", share->files}},
                     text);
}

absl::StatusOr<Output> RemoveShare(Session&, const Arguments& arguments) {
  SP_RETURN_IF_ERROR(WriteShare(MachineOf(arguments), {}));
  return LocalOutput({{"ok", true}},
                     "OK\n"
                     "the reservation ends at the next boot\n");
}

// What follows `begin` in the first line that has it.
std::string RestOfLine(const std::string& text, const std::string& begin) {
  const size_t at = text.find(begin);
  return at == std::string::npos
             ? ""
             : text.substr(at + begin.size(), text.find('\n', at) - at - begin.size());
}

absl::StatusOr<Output> PrintShare(Session&, const Arguments& arguments) {
  const Machine machine = MachineOf(arguments);
  Table table({{"daemon"}, {"pid", Table::Align::kRight}, {"cpus"}, {"cgroup"}});
  json::Json data = json::Json::array();
  for (const std::string& process : machine.Entries("proc", "")) {
    const std::string line = machine.Text(process + "/cmdline");
    const std::string name = std::filesystem::path(line.substr(0, line.find('\0'))).filename();
    if (name != "storpool_metadata" && name != "storpool_node" && name != "storpool_client")
      continue;
    const std::string pid = std::filesystem::path(process).filename();
    const std::string cpus = RestOfLine(machine.Text(process + "/status"), "Cpus_allowed_list:\t");
    const std::string group = RestOfLine(machine.Text(process + "/cgroup"),
                                         machine.has_cgroup_v2() ? "0::" : "name=systemd:");
    data.push_back({{"daemon", name}, {"pid", pid}, {"cpus", cpus}, {"cgroup", group}});
    table.AddRow({name, pid, cpus, group});
  }
  return Output{.data = data, .table = table};
}

}  // namespace

std::vector<Command> MachineCommands() {
  const Parameter root = {.word = "root",
                          .value = "FOLDER",
                          .kind = Kind::kPath,
                          .help =
                              "Directory that holds the host's /etc, /proc and /sys, for use in a "
                              "container; default: /."};
  return {
      {.pattern = "doctor",
       .summary = "Check this machine for settings that make a cluster slow or unsafe",
       .details = "Checks clocks, the network to each node (loss, MTU, latency), C-states, drive "
                  "caches, interrupt distribution, memory, firewall ports and the speed of "
                  "OpenSSL, and prints a remedy for each finding. It changes nothing. The exit "
                  "code is 4 if it finds a problem.",
       .run = Doctor},
      {.pattern = "cg conf",
       .summary = "Reserve cores and memory of this machine for the daemons: storpool.slice",
       .parameters = {{.word = "dedicated",
                       .kind = Kind::kFlag,
                       .help =
                           "The machine runs no guests: give the daemons all cores and memory."},
                      {.word = "cores",
                       .value = "N",
                       .kind = Kind::kNumber,
                       .help =
                           "Physical cores; default: three, or half of all cores if that is fewer.",
                       .min = 1,
                       .max = 4096},
                      {.word = "memory",
                       .value = "SIZE",
                       .kind = Kind::kSize,
                       .help = "Default: 1G plus the default memory of this machine's disks."},
                      {.word = "noop",
                       .kind = Kind::kFlag,
                       .help = "Print the files instead of writing them."},
                      root},
       .details = "Writes systemd files for the machine's cgroup version (v1 or v2); needs root. "
                  "Guests in machine.slice get the remaining memory.",
       .example = "cg conf cores 4 memory 8G",
       .run = ConfigureShare},
      {.pattern = "cg print",
       .summary = "List the daemons of this machine with their cpus and cgroups",
       .parameters = {root},
       .run = PrintShare},
      {.pattern = "cg remove",
       .summary = "Remove the files that cg conf wrote",
       .parameters = {root},
       .run = RemoveShare},
  };
}

}  // namespace storpool::cli
