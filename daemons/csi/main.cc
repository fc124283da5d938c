// storpool_csi: volumes for Kubernetes, by the Container Storage Interface.
#include <cstdlib>
#include <fstream>
#include <iostream>
#include <iterator>
#include <string>

#include "absl/flags/flag.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "lib/base/check.h"
#include "lib/csi/driver.h"
#include "lib/csi/linux/linux_host.h"
#include "lib/csi/linux/probe.h"
#include "lib/csi/linux/remote_cluster.h"
#include "lib/csi/linux/thread_claims.h"
#include "lib/csi/publishing.h"
#include "lib/env/posix/file_log.h"
#include "lib/env/tls/certificate_check.h"
#include "lib/model/names.h"
#include "lib/rpc/socket_server.h"
#include "lib/server/process/program.h"

ABSL_FLAG(std::string, services, "", "CSI services to run: controller, node, or controller,node");
ABSL_FLAG(std::string, endpoint, "",
          "the socket that Kubernetes connects to, unix:///PATH.sock; default: CSI_ENDPOINT");
ABSL_FLAG(bool, probe, false,
          "check that a driver answers at --endpoint within 10 seconds, then exit; for liveness "
          "probes");
ABSL_FLAG(std::string, metadata, std::string(storpool::server::kMetadataAddress),
          "controller: address of the metadata daemon, HOST:PORT[,HOST:PORT...]: tried in turn");
ABSL_FLAG(std::string, metadata_file, "",
          "controller: file with those addresses, in place of --metadata; it may change at any "
          "time");
ABSL_FLAG(std::string, token_file, "",
          "controller: file with the token from 'storpoolctl token NAME create role operate'");
ABSL_FLAG(std::string, authority, "",
          "controller: file with the CA certificate from 'storpoolctl access authority'");
ABSL_FLAG(std::string, instance, "kubernetes",
          "controller: manage the volumes and snapshots tagged csi=INSTANCE; use a different value "
          "for each Kubernetes cluster");
ABSL_FLAG(std::string, list_unclaimed, "",
          "controller: list its volumes and snapshots whose ids are not in this file, then exit; - "
          "is standard input");
ABSL_FLAG(std::string, client_socket, "/run/storpool/client.sock",
          "node service: the socket of this machine's storpool_client");
ABSL_FLAG(std::string, file_system, "ext4",
          "node service: ext4 or xfs, for blank volumes whose storage class names no file system");
ABSL_FLAG(std::string, scratch, "/tmp",
          "node service: directory in which a new file system is built, as a sparse file of the "
          "volume's size, before it is copied to the volume");
ABSL_FLAG(std::string, log_level, "info", "debug, info, warning or error");

namespace storpool::csi {
namespace {

constexpr char kProgram[] = "storpool_csi";
constexpr char kUsage[] =
    "Provides volumes to Kubernetes through the Container Storage Interface.\n"
    "  storpool_csi --services=controller --endpoint=unix:///PATH.sock\n"
    "    --metadata=HOST:PORT --token_file=FILE --authority=FILE\n"
    "  storpool_csi --services=node --endpoint=unix:///PATH.sock";

absl::StatusOr<std::unique_ptr<Cluster>> ClusterOfFlags() {
  const std::string token_file = absl::GetFlag(FLAGS_token_file);
  const std::string instance = absl::GetFlag(FLAGS_instance);
  SP_RETURN_IF_ERROR(server::CheckGiven(token_file, kProgram, "--token_file=FILE"));
  SP_RETURN_IF_ERROR(
      server::CheckGiven(absl::GetFlag(FLAGS_authority), kProgram, "--authority=FILE"));
  SP_RETURN_IF_ERROR(server::CheckGiven(instance, kProgram, "--instance=NAME"));
  SP_RETURN_IF_ERROR(model::ValidateTag(kInstanceTag, instance, true));
  const std::string path = absl::GetFlag(FLAGS_metadata_file);
  const auto addresses = [path, fixed = absl::GetFlag(FLAGS_metadata)] {
    std::ifstream file(path);
    return server::SplitAddresses(
        path.empty() ? fixed : std::string(std::istreambuf_iterator<char>(file), {}));
  };
  if (addresses().empty()) {
    return absl::InvalidArgumentError((path.empty() ? "--metadata" : path) + " names no address");
  }
  rpc::Key key;
  key.word = rpc::ReadToken(key.token_path = token_file);
  if (key.word.empty()) {
    return absl::InvalidArgumentError(absl::StrCat("cannot read a token from ", token_file));
  }
  key.authority_path = absl::GetFlag(FLAGS_authority);
  const absl::StatusOr<std::string> authority = env::LoadAuthorities(key.authority_path);
  if (!authority.ok()) return authority.status();
  key.authority = *authority;
  key.says = absl::StrCat(kProgram, "@", instance);
  return MakeRemoteCluster(addresses, key);
}

absl::Status PrintUnclaimed(const std::string& path) {
  std::ifstream file(path == "-" ? "/dev/stdin" : path);
  if (!file) return absl::NotFoundError(absl::StrCat("cannot read ", path));
  const std::set<std::string> known(std::istream_iterator<std::string>(file), {});
  const auto cluster = ClusterOfFlags();
  if (!cluster.ok()) return cluster.status();
  const auto lines = ListUnclaimed(Inventory(**cluster, absl::GetFlag(FLAGS_instance)), known);
  if (!lines.ok()) return lines.status();
  for (const std::string& line : *lines) std::cout << line << "\n";
  return absl::OkStatus();
}

absl::StatusOr<std::string> SocketOfFlags() {
  const char* of_kubernetes = std::getenv("CSI_ENDPOINT");
  std::string endpoint = absl::GetFlag(FLAGS_endpoint);
  if (endpoint.empty() && of_kubernetes != nullptr) endpoint = of_kubernetes;
  std::string path(absl::StripPrefix(absl::StripPrefix(endpoint, "unix:"), "//"));
  if (path.starts_with('/')) return path;
  return absl::InvalidArgumentError("give --endpoint=unix:///PATH.sock, or CSI_ENDPOINT");
}

// The exit code, once it has served.
absl::StatusOr<int> Serve(server::Ending& ending, env::LogSink& log) {
  const std::string services = absl::GetFlag(FLAGS_services);
  if (services != "controller" && services != "node" && services != "controller,node") {
    return absl::InvalidArgumentError("give --services=controller, node, or controller,node");
  }
  if (!IsFileSystem(absl::GetFlag(FLAGS_file_system)))
    return absl::InvalidArgumentError("--file_system must be ext4 or xfs");
  const absl::StatusOr<std::string> socket = SocketOfFlags();
  if (!socket.ok()) return socket.status();
  const auto cluster = services == "node" ? std::unique_ptr<Cluster>() : ClusterOfFlags();
  if (!cluster.ok()) return cluster.status();
  std::unique_ptr<Inventory> inventory;
  if (*cluster != nullptr)
    inventory = std::make_unique<Inventory>(**cluster, absl::GetFlag(FLAGS_instance));
  const std::unique_ptr<Host> host =
      MakeLinuxHost(absl::GetFlag(FLAGS_client_socket), absl::GetFlag(FLAGS_scratch));
  const NodeService node(*host, log, absl::GetFlag(FLAGS_file_system));
  ThreadClaims claims;
  const Driver driver(std::string(server::kVersion), inventory.get(),
                      services == "controller" ? nullptr : &node, claims, log);
  const auto server = rpc::SocketServer::Start(*socket, [&driver](rpc::SocketCall& call) {
    return driver.Serve(call.method(), call.request(),
                        [&call](const std::string& bytes) { return call.Send(bytes); });
  });
  if (!server.ok()) return server.status();
  log.Log(env::LogLevel::kInfo, kProgram, absl::StrCat("serves ", services, " at ", *socket));
  driver.Sweep();
  return ending.Wait();
}

}  // namespace
}  // namespace storpool::csi

int main(int argc, char** argv) {
  using storpool::csi::kProgram;
  using storpool::server::StartFailed;
  storpool::server::Ending ending;
  storpool::server::ParseFlags(kProgram, storpool::csi::kUsage, argc, argv);
  if (absl::GetFlag(FLAGS_probe)) {
    const absl::StatusOr<std::string> socket = storpool::csi::SocketOfFlags();
    const absl::Status alive = socket.ok() ? storpool::csi::ProbeDriver(*socket) : socket.status();
    return alive.ok() ? 0 : StartFailed(kProgram, alive);
  }
  if (const std::string ids = absl::GetFlag(FLAGS_list_unclaimed); !ids.empty()) {
    const absl::Status listed = storpool::csi::PrintUnclaimed(ids);
    return listed.ok() ? 0 : StartFailed(kProgram, listed);
  }
  const auto level = storpool::server::ParseLogLevel(absl::GetFlag(FLAGS_log_level));
  if (!level.ok()) return StartFailed(kProgram, level.status());
  const auto log = storpool::env::FileLog::ToStderr(*level);
  const absl::StatusOr<int> code = storpool::csi::Serve(ending, *log);
  return code.ok() ? *code : StartFailed(kProgram, code.status());
}
