#include "cli/commands/setup_output.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/host/activation.h"
#include "lib/host/rebuild.h"
#include "lib/remedy/remedy.h"

namespace storpool::cli {
namespace {

absl::Status AddKeysToSave(rpc::AdminClient& admin, const host::HostConfig& config,
                           Output& output) {
  if (config.disk_key.empty()) return absl::OkStatus();
  SP_ASSIGN_OR_RETURN(const SecurityStatusAnswer security, admin.Ask(SecurityStatusRequest()));
  const bool is_recoverable = !security.disks().recovery_key().empty();
  output.data["diskKey"] = config.disk_key;
  output.data["clusterRecoveryKey"] = is_recoverable;
  absl::StrAppend(
      &output.text, "Its disks are encrypted with the key ", config.disk_key, ".\n",
      is_recoverable
          ? "Save the cluster's recovery key off the hosts: it opens the disks if that key is "
            "lost.\n"
          : "Save that key off this host: without it, a reinstall loses the disks' data.\n");
  return absl::OkStatus();
}

}  // namespace

absl::Status DescribeNewHost(const host::HostLayout& layout, const host::HostConfig& config,
                             bool with_token, Output& output) {
  const auto admin = host::ConnectAsHost(layout, config);
  const auto templates = admin->Ask(TemplateListRequest());
  if (!templates.ok()) return templates.status();
  const auto metadata = admin->Ask(MetadataStatusRequest());
  if (!metadata.ok()) return metadata.status();
  const int daemons = metadata->daemons_size();
  output.data["metadataHosts"] = daemons;
  output.text = absl::StrCat(
      "Host ", config.name, config.witness ? " is the witness of cluster " : " is in cluster ",
      config.cluster.name, ".\nMetadata runs on ", daemons, daemons == 1 ? " host" : " hosts",
      daemons < 3 ? "; high availability needs three hosts with disks, or two and a witness.\n"
                  : ".\n");
  const auto& all = metadata->daemons();
  if (config.witness && daemons >= 3 &&
      std::ranges::count(all, config.address, &MetadataStatusAnswer::Daemon::address) == 0) {
    output.text += "The witness is idle: those hosts already fail independently.\n";
  }
  if (!config.disks.empty()) {
    SP_ASSIGN_OR_RETURN(const DiskListAnswer disks, admin->Ask(DiskListRequest()));
    SP_ASSIGN_OR_RETURN(const HostListAnswer hosts, admin->Ask(HostListRequest()));
    output.text += host::DescribeDefaultGroup(disks, hosts, config.id);
  }
  SP_RETURN_IF_ERROR(AddKeysToSave(*admin, config, output));
  if (!layout.user) {
    absl::StrAppend(&output.text, "To administer it:\n  export STORPOOL_CONFIG='", layout.settings,
                    "'\n");
  }
  for (const TemplateInfo& info : templates->templates()) {
    if (info.template_().name() != "default") continue;
    const uint32_t copies = info.template_().replication();
    output.data["replication"] = copies;
    if (config.witness) {
      absl::StrAppend(&output.text, "It only votes. Create and attach volumes on the other hosts; ",
                      "they get ", copies, copies == 1 ? " copy.\n" : " copies.\n");
      continue;
    }
    absl::StrAppend(&output.text, "To use a volume with ", copies,
                    copies == 1 ? " copy" : " copies",
                    " on this host:\n  storpoolctl volume NAME create size SIZE\n",
                    "  storpoolctl attach volume NAME client ", config.id, "\n");
  }
  if (!with_token) return absl::OkStatus();
  const auto token = admin->Ask(JoinTokenCreateRequest());
  // Hosts inherit encryption, but would keep their key in a file.
  const bool has_source =
      config.disk_key.starts_with("command:") || config.disk_key.starts_with("credential:");
  if (!token.ok()) return token.status();
  AddMemberJoinCommands(*token, has_source ? " diskKey " + remedy::ShellWord(config.disk_key) : "",
                        output);
  return absl::OkStatus();
}

absl::Status DescribeRebuild(rpc::AdminClient& admin, const host::HostConfig& config,
                             bool with_token, Output& output) {
  SP_ASSIGN_OR_RETURN(const std::vector<std::string> absent,
                      host::FindAbsentHosts(admin, config.name));
  output.data["awaitedHosts"] = absent;
  output.text = absl::StrCat("Host ", config.name, " is in cluster ", config.cluster.name,
                             " again, with its data.\n");
  SP_RETURN_IF_ERROR(AddKeysToSave(admin, config, output));
  if (absent.empty()) {
    output.text +=
        "All hosts with disks are back, and volumes serve in a moment. Join any witness and the "
        "hosts without disks again. 'storpoolctl explain' shows what is left.\n";
    return absl::OkStatus();
  }
  absl::StrAppend(&output.text, "Volumes wait for ", absl::StrJoin(absent, ", "), ".\n");
  if (with_token) {
    SP_ASSIGN_OR_RETURN(const JoinTokenCreateAnswer token, admin.Ask(JoinTokenCreateRequest()));
    AddJoinCommand(token, "bring a host back with all its drives",
                   config.disk_key.empty() ? " disks DISK..." : " disks DISK... recoveryKey SOURCE",
                   output);
  }
  output.text +=
      "If one is permanently lost, join the others, and then run this where the rebuild began:\n"
      "  storpoolctl cluster continue without HOST\n";
  return absl::OkStatus();
}

void DescribeRestrictedHost(const std::string& name, const embed::ClusterFile& file,
                            bool had_secret, Output& output) {
  output.data["restricted"] = true;
  output.text = absl::StrCat("Host ", name, " is a restricted host of cluster ", file.name,
                             ", with client ", file.host.client, ".\n");
  output.text += had_secret ? "Delete any other copy of the cluster file here. Once all hosts are "
                              "converted, rotate the secret: see 'storpoolctl help secret'.\n"
                            : "Attach volumes to it from a full member, or with a token.\n";
}

}  // namespace storpool::cli
