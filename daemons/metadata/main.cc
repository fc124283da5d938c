// storpool_metadata: decides who is in the cluster and where everything lies; never touches data.
#include <memory>
#include <string>

#include "absl/flags/flag.h"
#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/embed/metadata_server.h"
#include "lib/embed/option_checks.h"
#include "lib/env/address/rights.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/posix/host.h"
#include "lib/server/config/address_book.h"
#include "lib/server/listeners/metrics_listener.h"
#include "lib/server/membership/standby.h"
#include "lib/server/process/program.h"
#include "lib/server/process/settings_check.h"

ABSL_FLAG(std::string, folder, "", "metadata directory, created by 'storpoolctl metadata init'");
ABSL_FLAG(std::string, listen, std::string(storpool::server::kMetadataAddress),
          "address that nodes, clients and storpoolctl connect to; an older cluster requires no "
          "authentication until 'access lock'; port 0: any");
ABSL_FLAG(std::string, host, "", "name of this host in the cluster; default: its hostname");
ABSL_FLAG(std::string, names, "",
          "HOST[,HOST...]: extra names for this daemon's certificate, in addition to the name and "
          "addresses of this machine");
ABSL_FLAG(std::string, certificate, "",
          "PEM file, reloaded when it changes: your own certificate for --listen, instead of one "
          "from the cluster's CA");
ABSL_FLAG(std::string, key, "", "PEM file: the key of --certificate");
ABSL_FLAG(std::string, http, "",
          "address of the JSON API; port 0: any; none: no API; default: 127.0.0.1:81, or "
          "127.0.0.1:7481 for a user who cannot bind port 81");
ABSL_FLAG(std::string, http_certificate, "",
          "PEM file: TLS certificate for the JSON API; cluster: use the certificate of --listen");
ABSL_FLAG(std::string, http_key, "", "PEM file: the key of --http_certificate");
ABSL_FLAG(std::string, floating_address, "",
          "floating address ADDRESS/BITS[@INTERFACE], such as 10.0.0.9/24, the same for all "
          "metadata daemons: the leader adds it to its machine and serves the JSON API there, on "
          "the port of --http");
ABSL_FLAG(std::string, metrics, "",
          "HOST:PORT of the dashboard and of /metrics for Prometheus (both need a token); "
          "https://HOST:PORT uses TLS with the cluster's CA; default: disabled");
ABSL_FLAG(std::string, standby, "",
          "cluster file of a host set up by 'storpoolctl cluster join': if --folder has no "
          "metadata, wait until the cluster needs this daemon, then join");
ABSL_FLAG(std::string, metadata, "", "for --standby: the other daemons, HOST:PORT[,HOST:PORT...]");
ABSL_FLAG(std::string, state_folder, "",
          "where this host's node and client keep what they have learned from metadata");
ABSL_FLAG(std::string, log_level, "info", "debug, info, warning or error");

namespace {

// Of the JSON API: StorPool's port, and one that needs no privilege.
constexpr char kHttpAddress[] = "127.0.0.1:81";
constexpr char kHttpAddressUnprivileged[] = "127.0.0.1:7481";

constexpr char kProgram[] = "storpool_metadata";
constexpr char kUsage[] =
    "Manages cluster membership, volumes and data placement.\n"
    "  storpool_metadata --folder=FOLDER [--listen=HOST:PORT] [--http=HOST:PORT]";

namespace embed = storpool::embed;
namespace server = storpool::server;

std::string HttpAddressOf(const std::string& flag) {
  return flag.empty() ? kHttpAddress : flag == "none" ? "" : flag;
}

absl::StatusOr<std::unique_ptr<embed::MetadataServer>> StartServer(
    embed::MetadataServerOptions options) {
  const bool http_by_default = options.http.empty();
  options.http = HttpAddressOf(options.http);
  auto metadata = embed::MetadataServer::Start(options);
  if (absl::IsPermissionDenied(metadata.status()) && http_by_default) {
    options.http = kHttpAddressUnprivileged;
    metadata = embed::MetadataServer::Start(options);
  }
  if (!metadata.ok()) return metadata;
  options.log->Log(storpool::env::LogLevel::kInfo, kProgram,
                   absl::StrCat("listens at ", (*metadata)->address(), ", JSON API at ",
                                options.http.empty() ? "none" : (*metadata)->http_address()));
  return metadata;
}

absl::StatusOr<server::StandbyOptions> StandbyOptionsOf(
    const embed::MetadataServerOptions& options) {
  SP_ASSIGN_OR_RETURN(const auto cluster, embed::LoadClusterFile(absl::GetFlag(FLAGS_standby)));
  SP_RETURN_IF_ERROR(
      server::CheckGiven(absl::GetFlag(FLAGS_metadata), kProgram, "--metadata=HOST:PORT"));
  return server::StandbyOptions{options.folder,
                                options.listen,
                                options.host,
                                cluster,
                                server::SplitAddresses(absl::GetFlag(FLAGS_metadata)),
                                absl::GetFlag(FLAGS_state_folder),
                                options.log,
                                server::Ending::Pause};
}

// Returns when the daemon is to end.
absl::Status RunAsStandby(const embed::MetadataServerOptions& options) {
  SP_ASSIGN_OR_RETURN(const server::StandbyOptions standby, StandbyOptionsOf(options));
  return server::RunMetadataWhenNeeded(standby, [&options] { return StartServer(options); });
}

int Check(embed::MetadataServerOptions options) {
  options.http = HttpAddressOf(options.http);
  absl::Status loaded = embed::CheckOptions(options);
  if (!absl::GetFlag(FLAGS_standby).empty()) loaded.Update(StandbyOptionsOf(options).status());
  // gRPC also takes names, and the floating address is here only while this daemon leads.
  const bool is_named = !storpool::env::IsIpAddress(storpool::env::HostOf(options.listen));
  const bool floats =
      options.floating_address.starts_with(storpool::env::HostOf(options.http) + "/");
  return server::EndCheck(kProgram, loaded,
                          {{"listen", is_named ? "" : options.listen},
                           {"http", floats ? "" : options.http},
                           {"metrics", server::MetricsAddress(options.metrics)}});
}

}  // namespace

int main(int argc, char** argv) {
  using storpool::server::StartFailed;
  storpool::server::Ending ending;
  const bool only_checks = storpool::server::TakeCheckFlag(argc, argv);
  storpool::server::ParseFlags(kProgram, absl::StrCat(kUsage, storpool::server::kCheckUsage), argc,
                               argv);
  storpool::env::LimitAddressRights(!absl::GetFlag(FLAGS_floating_address).empty());
  const auto level = storpool::server::ParseLogLevel(absl::GetFlag(FLAGS_log_level));
  if (!level.ok()) return StartFailed(kProgram, level.status());
  const auto log = storpool::env::FileLog::ToStderr(*level);
  const absl::Status given =
      storpool::server::CheckGiven(absl::GetFlag(FLAGS_folder), kProgram, "--folder=FOLDER");
  if (!given.ok()) return StartFailed(kProgram, given);
  storpool::embed::MetadataServerOptions options{
      .folder = absl::GetFlag(FLAGS_folder),
      .listen = absl::GetFlag(FLAGS_listen),
      .http = absl::GetFlag(FLAGS_http),
      .http_certificate = absl::GetFlag(FLAGS_http_certificate),
      .http_key = absl::GetFlag(FLAGS_http_key),
      .log = log.get(),
      .on_failure =
          [&ending](const absl::Status& why) {
            ending.Fail(absl::StrCat(kProgram, " ends: ", std::string(why.message())));
          },
      .floating_address = absl::GetFlag(FLAGS_floating_address),
      .certificate = absl::GetFlag(FLAGS_certificate),
      .key = absl::GetFlag(FLAGS_key),
      .names = storpool::server::SplitPaths(absl::GetFlag(FLAGS_names)),
      .metrics = absl::GetFlag(FLAGS_metrics),
      .host = absl::GetFlag(FLAGS_host),
      .on_stop = storpool::server::Ending::Stop,
      .state_folder = storpool::server::StateFolder(absl::GetFlag(FLAGS_state_folder)),
  };
  if (only_checks) return Check(options);
  if (!absl::GetFlag(FLAGS_standby).empty()) {
    const absl::Status ran = RunAsStandby(options);
    return ran.ok() ? ending.exit_code() : StartFailed(kProgram, ran);
  }
  const auto metadata = StartServer(options);
  return metadata.ok() ? ending.Wait() : StartFailed(kProgram, metadata.status());
}
