// storpool_bridge: runs backups, restores and schedules, and reads repositories without a cluster.
#include <cstdlib>
#include <iostream>
#include <string>

#include "absl/flags/flag.h"
#include "absl/strings/str_cat.h"
#include "lib/backup/posix/offline.h"
#include "lib/base/check.h"
#include "lib/embed/bridge/bridge_server.h"
#include "lib/embed/option_checks.h"
#include "lib/env/posix/file_log.h"
#include "lib/server/config/address_book.h"
#include "lib/server/listeners/encryption.h"
#include "lib/server/process/program.h"
#include "lib/server/process/settings_check.h"

ABSL_FLAG(std::string, locations, "/etc/storpool/locations",
          "directory with a file NAME.conf for each location: its URL, credentials and key file");
ABSL_FLAG(std::string, cluster, "", "cluster file, created by 'storpoolctl metadata init'");
ABSL_FLAG(std::string, metadata, std::string(storpool::server::kMetadataAddress),
          "address of the metadata daemon, HOST:PORT[,HOST:PORT...]: tried in turn");
ABSL_FLAG(std::string, host, "", "name of this host in the cluster; default: its hostname");
ABSL_FLAG(std::string, state_folder, "",
          "directory that keeps the addresses learned from metadata; default: /var/lib/storpool if "
          "writable, else ~/.local/state/storpool");
ABSL_FLAG(std::string, encryption, "auto", storpool::server::kEncryptionHelp);
ABSL_FLAG(std::string, authority, "", storpool::server::kAuthorityHelp);
ABSL_FLAG(std::string, log_level, "info", "debug, info, warning or error");

namespace {

using storpool::server::StartFailed;
constexpr char kProgram[] = "storpool_bridge";
constexpr char kUsage[] =
    "Runs the backups, restores and schedules of a cluster, and follows another site.\n"
    "  storpool_bridge --cluster=FILE --metadata=HOST:PORT [--locations=DIRECTORY]\n";

absl::StatusOr<storpool::embed::ClientServerOptions> Options() {
  SP_RETURN_IF_ERROR(
      storpool::server::CheckGiven(absl::GetFlag(FLAGS_cluster), kProgram, "--cluster=FILE"));
  const auto cluster = storpool::embed::LoadClusterFile(absl::GetFlag(FLAGS_cluster));
  if (!cluster.ok()) return cluster.status();
  storpool::embed::ClientServerOptions options;
  options.cluster = *cluster;
  options.metadata = storpool::server::SplitAddresses(absl::GetFlag(FLAGS_metadata));
  if (options.metadata.empty()) return absl::InvalidArgumentError("--metadata names no address");
  options.host = absl::GetFlag(FLAGS_host);
  options.state_folder = storpool::server::StateFolder(absl::GetFlag(FLAGS_state_folder));
  options.encryption = absl::GetFlag(FLAGS_encryption);
  options.authority = absl::GetFlag(FLAGS_authority);
  return options;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc > 1 && argv[1][0] != '-') {
    return storpool::backup::RunOffline({argv + 1, argv + argc}, std::cout, std::cerr);
  }
  storpool::server::Ending ending;
  const bool only_checks = storpool::server::TakeCheckFlag(argc, argv);
  storpool::server::ParseFlags(
      kProgram,
      absl::StrCat(kUsage, storpool::backup::kOfflineUsage, storpool::server::kCheckUsage), argc,
      argv);
  const auto level = storpool::server::ParseLogLevel(absl::GetFlag(FLAGS_log_level));
  if (!level.ok()) return StartFailed(kProgram, level.status());
  const auto log = storpool::env::FileLog::ToStderr(*level);
  auto options = Options();
  if (!options.ok()) return StartFailed(kProgram, options.status());
  options->log = log.get();
  if (only_checks) {
    return storpool::server::EndCheck(kProgram, storpool::embed::CheckOptions(*options));
  }
  options->on_stop = storpool::server::Ending::Stop;
  options->on_refused = [&](std::string_view reason) {
    ending.Fail(absl::StrCat(kProgram, ": metadata refuses this bridge: ", std::string(reason)));
  };
  const auto bridge =
      storpool::backup::BridgeServer::Start(*options, absl::GetFlag(FLAGS_locations));
  if (!bridge.ok()) return StartFailed(kProgram, bridge.status());
  const int code = ending.Wait();
  // Jobs resume after an exit at any point, so a server that does not answer need not delay it.
  if (!(*bridge)->Stop(storpool::Duration::Seconds(3))) std::_Exit(code);
  return code;
}
