#include "lib/server/listeners/own_report.h"

#include <sys/resource.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <cerrno>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "lib/base/secret_text.h"
#include "lib/server/process/program.h"

namespace storpool::server {
namespace {

constexpr size_t kSettingsBytesMax = size_t{32} << 10;

}  // namespace

std::string DescribeProcess() {
  utsname system = {};
  uname(&system);
  struct sysinfo machine = {};
  sysinfo(&machine);
  rusage usage = {};
  getrusage(RUSAGE_SELF, &usage);
  return absl::StrCat(
      "program: ", program_invocation_short_name, "\nversion: ", std::string(kVersion),
      "\npid: ", getpid(), "\ncpu seconds: ", usage.ru_utime.tv_sec + usage.ru_stime.tv_sec,
      "\npeak memory KiB: ", usage.ru_maxrss, "\nhostname: ", system.nodename,
      "\nkernel: ", system.release, " ", system.machine,
      "\nhost memory KiB: ", uint64_t{machine.totalram} * machine.mem_unit >> 10,
      "\nhost uptime seconds: ", machine.uptime,
      "\nclock: ", absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", absl::Now(), absl::UTCTimeZone()),
      "\n");
}

DaemonReport OwnReport(const env::LogSink& log) {
  DaemonReport report;
  report.set_process(DescribeProcess());
  report.set_settings(WithoutSecrets(SettingsAtStart()).substr(0, kSettingsBytesMax));
  report.set_log(WithoutSecrets(log.Tail()));
  return report;
}

}  // namespace storpool::server
