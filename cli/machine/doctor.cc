#include "cli/machine/doctor.h"

#include <algorithm>
#include <cstdlib>
#include <map>
#include <numeric>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "lib/base/size.h"

namespace storpool::cli {
namespace {

using Advices = std::vector<Advice>;

constexpr int64_t kClockSecondsMax = 2;  // daemons say whole seconds
// A small write wakes four threads in a row, and takes some 100 us without that.
constexpr uint64_t kWakeMicrosMax = 20;
constexpr uint32_t kFarMicros = 500;
constexpr uint32_t kFarTimes = 4;
// The limits of docs/operations/sites.md.
constexpr uint32_t kRoundTripMsMax = 5;
constexpr uint32_t kWitnessRoundTripMsMax = 50;
constexpr uint64_t kPacketsMin = 100'000;  // fewer say nothing
constexpr uint64_t kErrorParts = 1000;
constexpr uint64_t kLopsidedPercent = 80;
constexpr uint64_t kAvailableParts = 20;
constexpr uint64_t kSwappedBytesMax = 256u << 20;

void ExamineClocks(const Machine& machine, const Surroundings& around, Advices& out) {
  if (!around.clock_is_kept) {
    out.push_back({"clocks",
                   "the clock of this machine is not synchronised: log times will not match, and "
                   "certificates may be rejected",
                   "timedatectl set-ntp true, or install chrony"});
  }
  const std::string source =
      machine.Text("sys/devices/system/clocksource/clocksource0/current_clocksource");
  if (source == "hpet" || source == "acpi_pm" || source == "jiffies") {
    out.push_back({"clocks",
                   "the clock source is " + source + ": every clock read needs a system call",
                   "check in dmesg why tsc was disabled; newer firmware may fix it"});
  }
  for (const Surroundings::Daemon& daemon : around.daemons) {
    const int64_t ahead = daemon.clock_ahead_seconds;
    if (std::abs(ahead) <= kClockSecondsMax) continue;
    out.push_back({"clocks",
                   absl::StrCat("the clock of ", daemon.name, " is ",
                                FormatSeconds(static_cast<uint64_t>(std::abs(ahead))),
                                ahead > 0 ? " ahead of" : " behind", " metadata's"),
                   "timedatectl set-ntp true, on both machines"});
  }
}

void ExaminePath(const Surroundings::Daemon& daemon, const PathProbe& path, uint32_t nearest_us,
                 Advices& out) {
  const std::string who = absl::StrCat(daemon.name, " (", daemon.address, ")");
  if (!path.error.empty()) {
    return out.push_back({"ports", absl::StrCat(who, " cannot be reached from here: ", path.error),
                          "open that TCP port in the firewalls, and make the daemon listen on an "
                          "address that all machines can reach"});
  }
  if (path.lost > 0) {
    out.push_back({"network",
                   absl::StrCat(path.lost, " of ", path.tries, " connections to ", who,
                                " have lost a packet"),
                   "check the cables and the switch's error counters"});
  }
  if (path.mtu_there != 0) {
    out.push_back(
        {"network",
         absl::StrCat("the MTU is ", path.mtu, " here, and ", path.mtu_there, " at ", who),
         "set the same MTU on all machines: ip link set INTERFACE mtu N"});
  }
  if (path.drops_large) {
    out.push_back({"network",
                   absl::StrCat("packets of ", path.mtu, " bytes to ", who,
                                " are dropped while small ones arrive: large writes will hang"),
                   "raise the MTU of the switch, or lower that of all machines"});
  }
  if (daemon.is_here) return;
  const uint32_t limit_ms = daemon.is_witness_link ? kWitnessRoundTripMsMax : kRoundTripMsMax;
  if (path.round_trip_us > limit_ms * 1000) {
    out.push_back({"network",
                   absl::StrFormat("a round trip to %s takes %.1f ms, above the limit of %d ms: %s",
                                   who, path.round_trip_us / 1000.0, limit_ms,
                                   daemon.is_witness_link ? "metadata elections may fail"
                                                          : "every write waits for it"),
                   daemon.is_witness_link
                       ? "check the route and its load, or use a nearer witness"
                       : "check the route and its load; for a distant site, use backups instead"});
  } else if (!daemon.is_in_other_site && !daemon.is_witness_link &&
             path.round_trip_us > kFarMicros && path.round_trip_us / kFarTimes > nearest_us) {
    out.push_back({"network",
                   absl::StrCat("a round trip to ", who, " takes ", path.round_trip_us,
                                " us, to the nearest other ", nearest_us, " us"),
                   "check its link speed (ethtool INTERFACE) and its route"});
  }
}

void ExamineNetwork(const Machine& machine, const Surroundings& around, Advices& out) {
  uint32_t nearest_us = UINT32_MAX;
  for (const Surroundings::Daemon& daemon : around.daemons) {
    if (daemon.path && daemon.path->error.empty() && !daemon.is_here)
      nearest_us = std::min(nearest_us, daemon.path->round_trip_us);
  }
  for (const Surroundings::Daemon& daemon : around.daemons) {
    if (daemon.path) ExaminePath(daemon, *daemon.path, nearest_us, out);
  }
  for (const std::string& link : around.bad_links) {
    out.push_back({"network", link + " cannot reach each other, in one or both directions",
                   "run doctor on both machines"});
  }
  for (const std::string& interface : machine.Entries("sys/class/net", "")) {
    const auto both_ways = [&](const char* what) {
      return machine.Number(interface + "/statistics/rx_" + what) +
             machine.Number(interface + "/statistics/tx_" + what);
    };
    const uint64_t packets = both_ways("packets"), errors = both_ways("errors");
    if (packets < kPacketsMin || errors < packets / kErrorParts) continue;
    const std::string name = std::filesystem::path(interface).filename();
    out.push_back({"network",
                   absl::StrCat(name, " has had ", errors, " errors in ", packets, " packets"),
                   "check its cable and transceiver: ethtool -S " + name});
  }
}

void ExamineSleep(const Machine& machine, Advices& out) {
  std::map<uint64_t, std::string> deep;  // by the time to wake
  std::set<std::string> governors;
  for (const std::string& cpu : machine.Entries("sys/devices/system/cpu", "cpu")) {
    for (const std::string& state : machine.Entries(cpu + "/cpuidle", "state")) {
      const uint64_t wake_us = machine.Number(state + "/latency");
      if (wake_us > kWakeMicrosMax && machine.Number(state + "/disable") == 0)
        deep[wake_us] = machine.Text(state + "/name");
    }
    const std::string governor = machine.Text(cpu + "/cpufreq/scaling_governor");
    if (!governor.empty() && governor != "performance") governors.insert(governor);
  }
  if (!deep.empty()) {
    out.push_back({"C-states",
                   absl::StrCat("processors sleep in ", deep.rbegin()->second, ", and take ",
                                deep.rbegin()->first, " us to wake, at each hop of a request"),
                   absl::StrCat("cpupower idle-set -D ", kWakeMicrosMax + 1)});
  }
  if (!governors.empty()) {
    out.push_back(
        {"C-states",
         "processors slow down when idle, under the governor " + absl::StrJoin(governors, ", "),
         "cpupower frequency-set -g performance"});
  }
}

void ExamineCache(const Machine& machine, const Surroundings::Drive& drive, Advices& out) {
  const std::string whole =
      machine.Number(drive.folder + "/partition") != 0 ? drive.folder + "/.." : drive.folder;
  const std::string believed = machine.Text(whole + "/queue/write_cache");
  const std::string disk = absl::StrCat("disk ", drive.disk);
  if (believed == "write back") {
    return out.push_back(
        {"drive caches",
         "the drive of " + disk +
             " has a volatile cache: that is safe, but each write waits for a flush",
         "use a drive with power-loss protection; if this drive has it, or is a hard disk, try "
         "hdparm -W0"});
  }
  for (const std::string& scsi : machine.Entries(whole + "/device/scsi_disk", "")) {
    if (believed != "write through" ||
        !absl::StartsWith(machine.Text(scsi + "/cache_type"), "write back"))
      continue;
    out.push_back({"drive caches",
                   "the drive of " + disk +
                       " has a volatile cache that Linux was told not to flush: a power cut LOSES "
                       "acknowledged writes",
                   absl::StrCat("echo 'write back' > /", whole, "/queue/write_cache")});
  }
}

// By cpu: those of devices that have a line for each queue, as network cards and NVMe drives do.
std::vector<uint64_t> InterruptsOf(const Machine& machine) {
  const std::vector<std::string> lines = absl::StrSplit(machine.Text("proc/interrupts"), '\n');
  const std::vector<std::string> cpus = absl::StrSplit(lines.front(), ' ', absl::SkipEmpty());
  std::vector<uint64_t> sums(cpus.size());
  for (const std::string& line : lines) {
    const std::vector<std::string> words = absl::StrSplit(line, ' ', absl::SkipEmpty());
    if (words.size() <= cpus.size() || !absl::StrContains(line, "MSI")) continue;
    for (size_t cpu = 0; cpu < cpus.size(); ++cpu) {
      uint64_t count = 0;
      if (absl::SimpleAtoi(words[cpu + 1], &count)) sums[cpu] += count;
    }
  }
  return sums;
}

void ExamineInterrupts(const Machine& machine, Advices& out) {
  const std::vector<uint64_t> sums = InterruptsOf(machine);
  const uint64_t all = std::accumulate(sums.begin(), sums.end(), uint64_t{0});
  if (sums.size() <= 2 || all < kPacketsMin) return;
  const uint64_t percent = *std::ranges::max_element(sums) * 100 / all;
  if (percent < kLopsidedPercent) return;
  out.push_back({"interrupts",
                 absl::StrCat("one of ", sums.size(), " processors takes ", percent,
                              " % of the interrupts of devices"),
                 "install irqbalance, and give the network card more queues: ethtool -L INTERFACE "
                 "combined N"});
}

void ExamineMemory(const Machine& machine, const Surroundings& around, Advices& out) {
  const uint64_t total = machine.MemoryBytes("MemTotal"),
                 available = machine.MemoryBytes("MemAvailable");
  if (total != 0 && around.memory_needed_bytes > total) {
    out.push_back(
        {"memory",
         absl::StrCat("the daemons and disks here may use ", FormatSize(around.memory_needed_bytes),
                      ", but the machine has ", FormatSize(total)),
         "add memory, or lower --disk_memory of the node"});
  }
  if (available < total / kAvailableParts) {
    out.push_back(
        {"memory",
         absl::StrCat("only ", FormatSize(available), " of ", FormatSize(total), " are available"),
         "reserve memory for the daemons: storpoolctl cg conf"});
  }
  const uint64_t swapped = machine.MemoryBytes("SwapTotal") - machine.MemoryBytes("SwapFree");
  if (swapped > kSwappedBytesMax &&
      machine.Text("sys/fs/cgroup/storpool.slice/memory.swap.max") != "0") {
    out.push_back(
        {"memory",
         absl::StrCat(FormatSize(swapped), " are swapped out, and daemons may be among them"),
         "storpoolctl cg conf (with cgroup v2), or swapoff -a"});
  }
}

void ExaminePorts(const Machine& machine, const Surroundings& around, Advices& out) {
  const std::pair<std::string, std::string> ends =
      absl::StrSplit(machine.Text("proc/sys/net/ipv4/ip_local_port_range"), '\t');
  // Written as cpus are.
  const Cpus reserved = ParseCpus(machine.Text("proc/sys/net/ipv4/ip_local_reserved_ports"));
  uint32_t first = 0, last = 0;
  if (!absl::SimpleAtoi(ends.first, &first) || !absl::SimpleAtoi(ends.second, &last)) return;
  for (const Surroundings::Daemon& daemon : around.daemons) {
    uint32_t port = 0;
    if (!daemon.is_here || !daemon.has_fixed_port ||
        !absl::SimpleAtoi(daemon.address.substr(daemon.address.rfind(':') + 1), &port))
      continue;
    if (port < first || port > last || reserved.contains(port)) continue;
    out.push_back({"ports",
                   absl::StrCat("Linux may give port ", port, " of ", daemon.name,
                                " to an outgoing connection while the daemon is down"),
                   absl::StrCat("use a port below ", first,
                                ", or add it to the sysctl net.ipv4.ip_local_reserved_ports")});
  }
}

// OpenSSL's AES-GCM uses VAES from version 3.1 on, and only together with AVX-512.
void ExamineCipher(const Machine& machine, const Surroundings& around, Advices& out) {
  if (!around.encrypts || around.openssl_version >= std::pair(3u, 1u)) return;
  const std::set<std::string> flags =
      absl::StrSplit(machine.Text("proc/cpuinfo"), absl::ByAnyChar(" \n"));
  for (const char* needed : {"vaes", "vpclmulqdq", "avx512f", "avx512vl", "avx512bw", "avx512dq"}) {
    if (!flags.contains(needed)) return;
  }
  out.push_back(
      {"encryption",
       absl::StrCat("OpenSSL ", around.openssl_version.first, ".", around.openssl_version.second,
                    " does not use this processor's VAES instructions: encryption on "
                    "the wire takes several times the CPU"),
       "upgrade to a system with a newer OpenSSL, such as Debian 13"});
}

}  // namespace

std::vector<Advice> Examine(const Machine& machine, const Surroundings& around) {
  Advices out;
  ExamineClocks(machine, around, out);
  ExamineNetwork(machine, around, out);
  ExamineSleep(machine, out);
  for (const Surroundings::Drive& drive : around.drives) ExamineCache(machine, drive, out);
  ExamineInterrupts(machine, out);
  ExamineMemory(machine, around, out);
  ExaminePorts(machine, around, out);
  ExamineCipher(machine, around, out);
  return out;
}

}  // namespace storpool::cli
