// storpool_pod: runs a host of the cluster in a pod of the Helm chart.
#include <cstdlib>
#include <string>

#include "absl/flags/flag.h"
#include "absl/strings/numbers.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/env/posix/file_log.h"
#include "lib/host/network.h"
#include "lib/host/setup.h"
#include "lib/kubernetes/pod.h"
#include "lib/remedy/remedy.h"
#include "lib/server/process/program.h"

ABSL_FLAG(
    std::string, role, "",
    "storage or client: set that host up, and run its daemons; probe: say whether that pod is "
    "ready; wait: end once this node's client has heard from metadata");
ABSL_FLAG(std::string, directory, "", "the host's files, as for 'storpoolctl cluster create'");
ABSL_FLAG(std::string, node, "", "name of this Kubernetes node");
ABSL_FLAG(std::string, kubernetes_namespace, "",
          "namespace of this pod, for the commands of remedies");
ABSL_FLAG(std::string, node_ip, "", "address of this Kubernetes node");
ABSL_FLAG(std::string, settings, "", "KEY=VALUE lines for the daemons, as in storpool.conf");
ABSL_FLAG(int, port, storpool::host::kHostPort, "first port of the storage hosts");
ABSL_FLAG(bool, metrics, false, "serve the metrics of the node or the client at --node_ip");
ABSL_FLAG(std::string, status_folder, "/run/pod",
          "directory of the pod for its readiness, and for its termination message");
ABSL_FLAG(std::string, join_token_file, "",
          "client: file with the token of 'storpoolctl cluster token restricted'");
ABSL_FLAG(std::string, sites, "",
          "client: directory in which the file NODE names that node's site");
ABSL_FLAG(bool, has_storage_pods, false,
          "client: the chart runs the cluster too, so this host is named NODE-client");
ABSL_FLAG(std::string, nodes, "",
          "storage: a line for each storage node, NAME drives=PATH,... or NAME witness, optionally "
          "with site=, rack= and address=");
ABSL_FLAG(std::string, cluster_name, "local.one", "storage: LOCATION.CLUSTER");
ABSL_FLAG(bool, encrypt_traffic, true, "storage: keep 'storpoolctl access encrypt' on, or off");
ABSL_FLAG(std::string, pod, "", "storage: name of this pod");
ABSL_FLAG(std::string, service_account, "/var/run/secrets/kubernetes.io/serviceaccount",
          "storage: directory with the pod's credentials for the Kubernetes API");

namespace storpool::kubernetes {
namespace {

constexpr char kProgram[] = "storpool_pod";
constexpr char kUsage[] =
    "Runs a storage host or a client in a pod. The Helm chart starts it.\n"
    "  storpool_pod --role=storage|client --directory=DIR --node=NAME --node_ip=IP ...\n"
    "  storpool_pod --role=wait";

absl::StatusOr<std::string> ApiOfEnvironment() {
  const char* host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* port = std::getenv("KUBERNETES_SERVICE_PORT");
  int number = 0;
  if (host == nullptr || port == nullptr || !absl::SimpleAtoi(port, &number)) {
    return absl::FailedPreconditionError(
        "KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set; run this in a pod");
  }
  return "https://" + host::Endpoint(host, number);
}

absl::StatusOr<int> Run(const std::string& role_name) {
  if (role_name != "storage" && role_name != "client") {
    return absl::InvalidArgumentError("give --role=storage, client or wait");
  }
  PodOptions options = {.node = absl::GetFlag(FLAGS_node),
                        .node_ip = absl::GetFlag(FLAGS_node_ip),
                        .pod = absl::GetFlag(FLAGS_pod),
                        .settings = absl::GetFlag(FLAGS_settings),
                        .port = absl::GetFlag(FLAGS_port),
                        .metrics = absl::GetFlag(FLAGS_metrics),
                        .join_token_file = absl::GetFlag(FLAGS_join_token_file),
                        .sites = absl::GetFlag(FLAGS_sites),
                        .has_storage_pods = absl::GetFlag(FLAGS_has_storage_pods),
                        .nodes = absl::GetFlag(FLAGS_nodes),
                        .cluster_name = absl::GetFlag(FLAGS_cluster_name),
                        .api = "",
                        .service_account = absl::GetFlag(FLAGS_service_account),
                        .encrypts_traffic = absl::GetFlag(FLAGS_encrypt_traffic)};
  const std::string directory = absl::GetFlag(FLAGS_directory);
  SP_RETURN_IF_ERROR(server::CheckGiven(directory, kProgram, "--directory=DIR"));
  SP_RETURN_IF_ERROR(server::CheckGiven(options.node, kProgram, "--node=NAME"));
  SP_RETURN_IF_ERROR(server::CheckGiven(options.node_ip, kProgram, "--node_ip=IP"));
  SP_ASSIGN_OR_RETURN(const host::HostLayout layout, host::HostLayout::Of(directory));
  Runner& runner = remedy::RunnerOfProcess();
  runner.set_kind(role_name == "storage" ? Runner::STORAGE_POD : Runner::CLIENT_POD);
  runner.set_kubernetes_namespace(absl::GetFlag(FLAGS_kubernetes_namespace));
  runner.set_kubernetes_node(options.node);
  const auto log = env::FileLog::ToStderr(env::LogLevel::kInfo);
  std::unique_ptr<Role> role;
  if (role_name == "storage") {
    SP_ASSIGN_OR_RETURN(options.api, ApiOfEnvironment());
    SP_ASSIGN_OR_RETURN(role, MakeStorageRole(options, layout, *log));
  } else {
    role = MakeClientRole(options, layout, *log);
  }
  return RunPod(*role, layout, absl::GetFlag(FLAGS_status_folder), *log);
}

}  // namespace
}  // namespace storpool::kubernetes

int main(int argc, char** argv) {
  namespace kubernetes = storpool::kubernetes;
  using storpool::server::StartFailed;
  storpool::server::ParseFlags(kubernetes::kProgram, kubernetes::kUsage, argc, argv);
  const std::string role = absl::GetFlag(FLAGS_role);
  if (role == "wait") {
    kubernetes::AwaitClient();
    return 0;
  }
  const absl::StatusOr<int> code = kubernetes::Run(role);
  return code.ok() ? *code : StartFailed(kubernetes::kProgram, code.status());
}
