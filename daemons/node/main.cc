// storpool_node: gives the disks of this machine to the cluster.
#include <string>

#include "absl/flags/flag.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/size.h"
#include "lib/embed/node_server.h"
#include "lib/embed/option_checks.h"
#include "lib/env/posix/file_log.h"
#include "lib/server/config/address_book.h"
#include "lib/server/config/flag_settings.h"
#include "lib/server/listeners/encryption.h"
#include "lib/server/listeners/metrics_listener.h"
#include "lib/server/process/polling_setting.h"
#include "lib/server/process/program.h"
#include "lib/server/process/reactor_count.h"
#include "lib/server/process/settings_check.h"

ABSL_FLAG(std::string, id, "", "id of this node, 0..63");
ABSL_FLAG(std::string, name, "", "display name of this node");
ABSL_FLAG(std::string, fault_set, "",
          "this node's fault set (failure domain): a name shared by nodes that may fail together, "
          "such as a rack");
ABSL_FLAG(std::string, host, "", "name of this host in the cluster; default: its hostname");
ABSL_FLAG(std::string, state_folder, "",
          "directory that keeps the addresses learned from metadata; default: /var/lib/storpool if "
          "writable, else ~/.local/state/storpool");
ABSL_FLAG(std::string, cluster, "", "cluster file, created by 'storpoolctl metadata init'");
ABSL_FLAG(std::string, metadata, std::string(storpool::server::kMetadataAddress),
          "address of the metadata daemon, HOST:PORT[,HOST:PORT...]: tried in turn");
ABSL_FLAG(std::string, listen, "127.0.0.1:0",
          "address that clients and other nodes connect to, IPv4:PORT or [IPv6]:PORT; it is "
          "advertised to them, so it cannot be 0.0.0.0; port 0: any");
ABSL_FLAG(std::string, disks, "",
          "files or block devices formatted by 'storpoolctl disk init', PATH[,PATH...], or byte "
          "ranges of a large drive, PATH@OFFSET+SIZE. PATH may also be nvme:ADDRESS (after "
          "'storpool_disk bind') or an NVMe character device such as /dev/ng0n1");
ABSL_FLAG(std::string, io, "auto",
          "I/O engine for files and block devices: libaio, io_uring, or auto, which uses io_uring "
          "for an SSD if a short trial shows that it costs less CPU");
ABSL_FLAG(std::string, reactors, "auto",
          "threads that serve the disks, 1..16; auto: one for every two drives, up to 8 and to "
          "half of the allowed cores. More than one needs feature level 4");
ABSL_FLAG(std::string, disk_folder, "",
          "directory to watch: each file or block device in it is used as a disk while it is "
          "present; udev maintains /dev/storpool-disks for this purpose");
ABSL_FLAG(std::string, disk_key, "",
          "key of encrypted disks: a file, credential:NAME for a systemd credential, or "
          "command:PROGRAM for what a program prints; several, separated by commas, are tried in "
          "turn. A change of the setting needs no restart");
ABSL_FLAG(uint16_t, health_seconds, 600,
          "seconds between smartctl health checks of each drive; 0: disabled");
ABSL_FLAG(std::string, disk_memory, "auto",
          "memory for the index of each disk, such as 512M or 2G, at least 64M; a disk takes 24 "
          "MiB more for each TiB of its size. auto: the disks share an eighth of the machine's "
          "memory, adjusted to the cgroup's limit and reservation");
ABSL_FLAG(uint16_t, scrub_days, 14,
          "days between the starts of a disk's scrubs; 0: scrub only on 'storpoolctl disk ID scrub "
          "start'");
ABSL_FLAG(std::string, poll, "auto", storpool::server::kPollHelp);
ABSL_FLAG(bool, never_paused, false,
          "declare that this virtual machine is never paused (no live migration, no memory "
          "snapshots). Enables read leases, which lower the latency of small reads; if the machine "
          "is paused anyway, reads may briefly return stale data");
ABSL_FLAG(std::string, encryption, "auto", storpool::server::kEncryptionHelp);
ABSL_FLAG(std::string, authority, "", storpool::server::kAuthorityHelp);
ABSL_FLAG(std::string, metrics, "", storpool::server::kMetricsHelp);
ABSL_FLAG(std::string, log_level, "info", "debug, info, warning or error");

namespace {

using storpool::server::StartFailed;
constexpr char kProgram[] = "storpool_node";
constexpr char kUsage[] =
    "Serves the disks of this machine to the cluster.\n"
    "  storpool_node --id=1 --cluster=FILE --metadata=HOST:PORT --listen=HOST:PORT\n"
    "    --disks=PATH[,PATH...]";

absl::StatusOr<storpool::embed::NodeServerOptions> Options() {
  storpool::embed::NodeServerOptions options;
  const auto id = storpool::server::TakeId(absl::GetFlag(FLAGS_id), 0, storpool::kNodeIdMax);
  if (!id.ok()) return id.status();
  options.id = storpool::NodeId(*id);
  options.name = absl::GetFlag(FLAGS_name);
  options.host = absl::GetFlag(FLAGS_host);
  options.state_folder = storpool::server::StateFolder(absl::GetFlag(FLAGS_state_folder));
  options.fault_set = absl::GetFlag(FLAGS_fault_set);
  SP_RETURN_IF_ERROR(
      storpool::server::CheckGiven(absl::GetFlag(FLAGS_cluster), kProgram, "--cluster=FILE"));
  auto cluster = storpool::embed::LoadClusterFile(absl::GetFlag(FLAGS_cluster));
  if (!cluster.ok()) return cluster.status();
  options.cluster = *cluster;
  options.metadata = storpool::server::SplitAddresses(absl::GetFlag(FLAGS_metadata));
  if (options.metadata.empty()) {
    return absl::InvalidArgumentError("--metadata names no address");
  }
  options.listen = absl::GetFlag(FLAGS_listen);
  options.disks = storpool::server::SplitPaths(absl::GetFlag(FLAGS_disks));
  options.disk_folder = absl::GetFlag(FLAGS_disk_folder);
  options.disk_key = absl::GetFlag(FLAGS_disk_key);
  if (const auto read = storpool::server::FollowSetting(kProgram, "disk_key", options.disk_key)) {
    options.current_disk_key = [read] {
      storpool::server::ForbidCoreDumps();  // It is asked only for an encrypted disk.
      return read();
    };
  }
  options.health_every = storpool::Duration::Seconds(absl::GetFlag(FLAGS_health_seconds));
  options.adapts_disk_memory = absl::GetFlag(FLAGS_disk_memory) == "auto";
  if (!options.adapts_disk_memory) {
    const auto disk_memory = storpool::ParseSize(absl::GetFlag(FLAGS_disk_memory));
    if (!disk_memory.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat("--disk_memory: ", disk_memory.status().message()));
    }
    options.disk_memory_bytes = *disk_memory;
  }
  options.scrub_every =
      storpool::Duration::Seconds(int64_t{absl::GetFlag(FLAGS_scrub_days)} * 24 * 3600);
  options.io = absl::GetFlag(FLAGS_io);
  const auto reactors = storpool::server::ParseReactors(absl::GetFlag(FLAGS_reactors));
  if (!reactors.ok()) return reactors.status();
  options.reactors = *reactors;
  options.poll = absl::GetFlag(FLAGS_poll);
  options.never_paused = absl::GetFlag(FLAGS_never_paused);
  options.encryption = absl::GetFlag(FLAGS_encryption);
  options.authority = absl::GetFlag(FLAGS_authority);
  return options;
}

}  // namespace

int main(int argc, char** argv) {
  storpool::server::Ending ending;
  const bool only_checks = storpool::server::TakeCheckFlag(argc, argv);
  storpool::server::ParseFlags(kProgram, absl::StrCat(kUsage, storpool::server::kCheckUsage), argc,
                               argv);
  const auto level = storpool::server::ParseLogLevel(absl::GetFlag(FLAGS_log_level));
  if (!level.ok()) return StartFailed(kProgram, level.status());
  const auto log = storpool::env::FileLog::ToStderr(*level);
  auto options = Options();
  if (!options.ok()) return StartFailed(kProgram, options.status());
  if (!options->disk_key.empty()) storpool::server::ForbidCoreDumps();
  options->log = log.get();
  if (only_checks) {
    return storpool::server::EndCheck(
        kProgram, storpool::embed::CheckOptions(*options),
        {{"listen", options->listen},
         {"metrics", storpool::server::MetricsAddress(absl::GetFlag(FLAGS_metrics))}});
  }
  options->on_stop = storpool::server::Ending::Stop;
  options->on_refused = [&](std::string_view reason) {
    ending.Fail(absl::StrCat(kProgram, ": metadata refuses node ", options->id.value(), ": ",
                             std::string(reason)));
  };
  const auto node = storpool::embed::NodeServer::Start(*options);
  if (!node.ok()) return StartFailed(kProgram, node.status());
  const auto metrics = storpool::server::ServeMetrics(**node, absl::GetFlag(FLAGS_metrics), *log);
  if (!metrics.ok()) return StartFailed(kProgram, metrics.status());
  log->Log(storpool::env::LogLevel::kInfo, kProgram,
           absl::StrCat("node ", options->id.value(), " listens at ", (*node)->address()));
  return ending.Wait();
}
