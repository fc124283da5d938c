// storpool_client: attaches volumes on this machine, as block devices and over NBD.
#include <optional>
#include <string>
#include <vector>

#include "absl/flags/flag.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/embed/client_server.h"
#include "lib/embed/local/local_listener.h"
#include "lib/embed/option_checks.h"
#include "lib/env/posix/file_log.h"
#include "lib/server/config/address_book.h"
#include "lib/server/listeners/encryption.h"
#include "lib/server/listeners/metrics_listener.h"
#include "lib/server/process/polling_setting.h"
#include "lib/server/process/program.h"
#include "lib/server/process/reactor_count.h"
#include "lib/server/process/settings_check.h"

ABSL_FLAG(
    std::string, id, "",
    "id of this client, 1..4095; unique among running clients. A restricted host's file has it");
ABSL_FLAG(std::string, name, "", "display name of this client");
ABSL_FLAG(std::string, host, "", "name of this host in the cluster; default: its hostname");
ABSL_FLAG(std::string, state_folder, "",
          "directory that keeps the addresses learned from metadata; default: /var/lib/storpool if "
          "writable, else ~/.local/state/storpool");
ABSL_FLAG(std::string, cluster, "",
          "cluster file, created by 'storpoolctl metadata init'; or the file of a restricted host");
ABSL_FLAG(std::string, metadata, std::string(storpool::server::kMetadataAddress),
          "address of the metadata daemon, HOST:PORT[,HOST:PORT...]: tried in turn");
ABSL_FLAG(std::string, nbd, "127.0.0.1:10809",
          "address of the NBD server, as attach reports it to users; without --nbd_tls, anyone who "
          "can reach it can read and write the attached volumes; port 0: any");
ABSL_FLAG(std::string, nbd_tls, "",
          "require TLS for NBD. cluster: use the cluster's CA ('storpoolctl access certificate' "
          "issues client certificates); or a directory with server-cert.pem, server-key.pem and, "
          "to verify clients, ca-cert.pem; or a psktool key file with one NAME:HEX per line");
ABSL_FLAG(std::string, devices, "none",
          "expose volumes as block devices, /dev/storpool/NAME. auto: if the kernel has a driver "
          "that this process may use; nbd, ublk: with that driver; none: disabled");
ABSL_FLAG(std::string, vhost, "",
          "directory, such as /run/storpool/vhost, that gets a vhost-user-blk socket for each "
          "attached volume; the owner and group of a socket can use the volume; default: disabled");
ABSL_FLAG(std::string, iscsi, "",
          "HOST:PORT[,HOST:PORT...], such as 10.0.0.2:3260: also export volumes as iSCSI targets, "
          "with one path per address; default: disabled");
ABSL_FLAG(std::string, iscsi_chap, "",
          "file of CHAP accounts, one USER SECRET [TARGET_USER TARGET_SECRET] per line; without "
          "it, anyone who can reach --iscsi can read and write the attached volumes");
ABSL_FLAG(
    std::string, socket, "",
    "unix socket, such as /run/storpool/client.sock, on which storpool_csi and other programs of "
    "this user or root look up a volume's device and whether it is blank; default: disabled");
ABSL_FLAG(std::string, reactors, "auto",
          "threads that carry data, 1..16; each volume is served by one. auto: one per two allowed "
          "cores, at most 4. Only one is used below feature level 4 or with --iscsi");
ABSL_FLAG(
    bool, direct_reads, true,
    "read snapshots, and volumes that only this client writes, from the nearest copy; never "
    "over iSCSI. After a forced detach, reads can return old data until the client learns of it");
ABSL_FLAG(bool, never_paused, false,
          "declare that this virtual machine is never paused (no live migration, no memory "
          "snapshots), so that volumes without a write lock are read directly too");
ABSL_FLAG(std::string, poll, "auto", storpool::server::kPollHelp);
ABSL_FLAG(std::string, encryption, "auto", storpool::server::kEncryptionHelp);
ABSL_FLAG(std::string, authority, "", storpool::server::kAuthorityHelp);
ABSL_FLAG(std::string, metrics, "", storpool::server::kMetricsHelp);
ABSL_FLAG(std::string, log_level, "info", "debug, info, warning or error");

namespace {

using storpool::server::StartFailed;
constexpr char kProgram[] = "storpool_client";
constexpr char kUsage[] =
    "Attaches volumes on this machine and exports them over NBD, each under its name.\n"
    "  storpool_client --id=1 --cluster=FILE --metadata=HOST:PORT [--nbd=HOST:PORT]";

absl::StatusOr<storpool::embed::ClientServerOptions> Options() {
  storpool::embed::ClientServerOptions options;
  const auto cluster = storpool::embed::LoadClientFile(absl::GetFlag(FLAGS_cluster));
  const bool has_id_in_file =
      absl::GetFlag(FLAGS_id).empty() && cluster.ok() && cluster->is_restricted();
  const auto id = storpool::server::TakeId(
      has_id_in_file ? absl::StrCat(cluster->host.client) : absl::GetFlag(FLAGS_id), 1,
      storpool::kClientIdMax);
  if (!id.ok()) return id.status();
  options.id = storpool::ClientId(*id);
  options.name = absl::GetFlag(FLAGS_name);
  options.host = absl::GetFlag(FLAGS_host);
  options.state_folder = storpool::server::StateFolder(absl::GetFlag(FLAGS_state_folder));
  SP_RETURN_IF_ERROR(
      storpool::server::CheckGiven(absl::GetFlag(FLAGS_cluster), kProgram, "--cluster=FILE"));
  if (!cluster.ok()) return cluster.status();
  options.cluster = *cluster;
  options.metadata = storpool::server::SplitAddresses(absl::GetFlag(FLAGS_metadata));
  if (options.metadata.empty()) {
    return absl::InvalidArgumentError("--metadata names no address");
  }
  options.nbd = absl::GetFlag(FLAGS_nbd);
  options.nbd_tls = absl::GetFlag(FLAGS_nbd_tls);
  options.devices = absl::GetFlag(FLAGS_devices);
  options.vhost = absl::GetFlag(FLAGS_vhost);
  options.iscsi = storpool::server::SplitPaths(absl::GetFlag(FLAGS_iscsi));
  options.iscsi_chap = absl::GetFlag(FLAGS_iscsi_chap);
  const auto reactors = storpool::server::ParseReactors(absl::GetFlag(FLAGS_reactors));
  if (!reactors.ok()) return reactors.status();
  options.reactors = *reactors;
  options.direct_reads = absl::GetFlag(FLAGS_direct_reads);
  options.never_paused = absl::GetFlag(FLAGS_never_paused);
  options.poll = absl::GetFlag(FLAGS_poll);
  options.encryption = absl::GetFlag(FLAGS_encryption);
  options.authority = absl::GetFlag(FLAGS_authority);
  return options;
}

int Check(const storpool::embed::ClientServerOptions& options) {
  const std::string metrics = absl::GetFlag(FLAGS_metrics);
  absl::Status loaded = storpool::embed::CheckOptions(options);
  loaded.Update(storpool::server::CheckMetrics(metrics, options.cluster.is_restricted()));
  std::vector<storpool::server::ListenAddress> addresses = {
      {"nbd", options.nbd}, {"metrics", storpool::server::MetricsAddress(metrics)}};
  for (const std::string& address : options.iscsi) addresses.push_back({"iscsi", address});
  return storpool::server::EndCheck(kProgram, loaded, addresses);
}

// 'storpoolctl cluster join' has converted or rekeyed this host.
bool HasNewToken(const storpool::embed::ClusterFile& loaded) {
  const auto now = storpool::embed::LoadClientFile(loaded.path);
  return now.ok() && now->uuid == loaded.uuid && now->host.token != loaded.host.token;
}

// Returns the exit code; none if the program has to restart.
std::optional<int> Serve(storpool::server::Ending& ending,
                         const storpool::embed::ClientServerOptions& options, char** argv) {
  storpool::env::LogSink& log = *options.log;
  const auto client = storpool::embed::ClientServer::Start(options);
  if (!client.ok()) return StartFailed(kProgram, client.status());
  const auto metrics = storpool::server::ServeMetrics(**client, absl::GetFlag(FLAGS_metrics), log);
  if (!metrics.ok()) return StartFailed(kProgram, metrics.status());
  const auto local = storpool::embed::ServeLocally(**client, absl::GetFlag(FLAGS_socket));
  if (!local.ok()) return StartFailed(kProgram, local.status());
  log.Log(storpool::env::LogLevel::kInfo, kProgram,
          absl::StrCat("client ", options.id.value(), " exports at ", (*client)->nbd_address()));
  bool restarts = false;
  const int code = ending.Wait([&] { return restarts = HasNewToken(options.cluster); },
                               [&] { return (*client)->CheckStarted(); }, log);
  if (!restarts) return code;
  log.Log(storpool::env::LogLevel::kInfo, kProgram,
          "restarting, because this host has a new token");
  if (!options.cluster.is_restricted()) return std::nullopt;
  // Nodes refuse its former key, so what is under way cannot end, and is not waited for.
  return StartFailed(kProgram, storpool::server::RestartProgram(argv));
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
  options->log = log.get();
  if (only_checks) return Check(*options);
  options->on_stop = storpool::server::Ending::Stop;
  options->on_refused = [&](std::string_view reason) {
    ending.Fail(absl::StrCat(kProgram, ": metadata refuses client ", options->id.value(), ": ",
                             std::string(reason)));
  };
  const std::optional<int> code = Serve(ending, *options, argv);
  return code ? *code : StartFailed(kProgram, storpool::server::RestartProgram(argv));
}
