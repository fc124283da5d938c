#include "cli/commands/topics.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "cli/words/help.h"

namespace storpool::cli {
namespace {

std::vector<Topic> MonitoringTopics() {
  return {
      {{"health", "troubleshooting"},
       "Start with status. If the cluster is not healthy, explain gives causes and remedies.",
       {"status", "explain", "volume status", "alarm list", "doctor"}},
      {{"free space", "df", "du", "usage", "thin provisioning"},
       "Volumes are thin provisioned: they use space only where they have been written.",
       {"capacity", "template status", "disk list", "volume usedSpace", "snapshot space"}},
      {{"fstrim", "trim"},
       "Run fstrim in the guest to release the space of deleted files. Blocks that a snapshot "
       "holds are freed when the snapshot is deleted.",
       {"volume usedSpace", "snapshot space"}},
      {{"latency", "throughput", "iostat"},
       "Compare the disks first, then check background work and the host's settings.",
       {"disk list performance", "top", "governor status", "doctor", "bench"}},
      {{"monitoring", "metrics", "prometheus"},
       "storpool_metadata --metrics=HOST:PORT serves the dashboard and Prometheus metrics. Both "
       "need a token; the role read is enough.",
       {"dashboard", "token NAME create", "status monitor"}},
  };
}

std::vector<Topic> DataTopics() {
  return {
      {{"drain", "decommission", "evacuate"},
       "A soft eject drains a disk without reducing redundancy. Removing a host drains "
       "all its disks, hands over its metadata role, and forgets it.",
       {"host NAME remove", "disk ID softEject [WHAT]", "relocator status", "disk ID remove",
        "disk ID forget", "service node ID forget"}},
      {{"rebalance", "balance", "backfill"},
       "The relocator rebalances data automatically when the disks of a placement group change.",
       {"relocator status", "relocator disks", "relocator on", "relocator off",
        "mgmtConfig backgroundLimit RATE"}},
      {{"failure domain", "racks", "fault set"},
       "A host's rack is the fault set (failure domain) of its nodes, and overrides storpool_node "
       "--fault_set. Mirrors are placed in different fault sets.",
       {"host NAME rack RACK", "host list", "volume NAME describe"}},
      {{"sites", "witness", "two hosts", "zone", "stretched cluster"},
       "A cluster outlives the loss of a site if it has three sites, or two and a witness: a small "
       "host in a third location, joined with 'cluster join TOKEN witness'. Two hosts with a "
       "witness outlive the loss of any one. Never start a witness from an image or a VM "
       "snapshot: the cluster could serve old data. Remove it, and join a new one. See "
       "docs/operations/sites.md.",
       {"cluster join TOKEN", "host NAME site SITE", "site list"}},
      {{"rollback", "roll back"},
       "To roll a volume back, detach it and revert it to a snapshot. If metadata itself went back "
       "to an older state, run explain.",
       {"volume NAME revert SNAPSHOT", "volume NAME list snapshots", "detach", "explain"}},
      {{"clone"},
       "To clone, create a volume with parent SNAPSHOT or baseOn VOLUME.",
       {"volume NAME create", "volume NAME rebase [SNAPSHOT]"}},
      {{"s3", "offsite"},
       "storpool_bridge backs volumes up to a directory or an S3 bucket. A second cluster can "
       "follow the same location and take over. See docs/operations/backup.md.",
       {"location NAME add", "volume NAME backup LOCATION", "schedule NAME set",
        "backup restore LOCATION BACKUP NEW", "site failOver LOCATION VOLUME..."}},
      {{"qos", "throttle", "iops"},
       "The parameters iops and bw set the QoS limits of a volume or template.",
       {"volume NAME update", "template NAME update"}},
      {{"ceph", "osd", "pool", "rbd"},
       "A disk corresponds to a Ceph OSD, a template to a pool, and a volume to an RBD image. A "
       "placement group is a set of disks; the counterpart of a Ceph PG is a chain.",
       {"disk list", "template list", "volume list", "placementGroup list"}},
  };
}

std::vector<Topic> ClusterTopics() {
  return {
      {{"install", "setup", "bootstrap"},
       "Run cluster create on the first host, and the command that it prints on each other one.",
       {"cluster create", "cluster join TOKEN", "cluster token", "cluster run"}},
      {{"high availability", "ha", "quorum", "failover"},
       "Run metadata on three machines to survive the loss of one. Without a quorum, I/O "
       "continues, but nothing can be changed and chains cannot fail over.",
       {"metadata status", "cluster join TOKEN", "metadata share FOLDER", "metadata add",
        "metadata join TICKET", "metadata remove DAEMON"}},
      {{"disaster recovery", "recovery"},
       "Run explain first: it names the recovery command that applies. The procedures are in "
       "docs/operations/disaster-recovery.md.",
       {"explain", "recover", "cluster continue", "metadata restore FILE FOLDER",
        "metadata adoptAll"}},
      {{"authentication", "auth", "security", "tls"},
       "A locked cluster requires TLS and either a token or the cluster file.",
       {"access status", "access lock", "token NAME create", "access authority"}},
      {{"projects", "tenant", "quota", "budget", "multi tenancy"},
       "A project owns volumes, snapshots, hosts and tokens, and has quotas. Its tokens see "
       "nothing "
       "else. See docs/operations/projects.md.",
       {"project NAME create", "token NAME create", "project NAME add KIND OBJECT",
        "project list"}},
      {{"restricted", "untrusted", "compromised"},
       "A restricted host has no cluster secret, and reaches only the volumes that are attached to "
       "it. See docs/operations/restricted-hosts.md.",
       {"cluster token", "host NAME rekey", "host NAME revoke"}},
      {{"encryption", "luks"},
       "Disks are encrypted when they are formatted with a key. Connections are encrypted by one "
       "setting.",
       {"disk key generate FILE", "disk init PATH", "access encrypt [SETTING]"}},
      {{"requirements", "firewall", "ports"},
       "Run doctor on each machine to check its settings and that it can reach the nodes' ports.",
       {"doctor", "service list"}},
      {{"redundancy", "survive", "fault tolerance"},
       "status says what loss the cluster survives; whatIf answers for any other.",
       {"status", "whatIf", "template NAME acceptRisk LOSS"}},
      {{"reboot", "shut down"},
       "Put a node into maintenance before you stop it. One command stops the "
       "whole cluster.",
       {"cluster shutdown", "maintenance set node ID", "maintenance check node ID",
        "maintenance complete node ID"}},
      {{"upgrade", "feature level"},
       "Upgrade one machine at a time, then raise the feature level.",
       {"metadata level", "maintenance check node ID", "metadata level raise"}},
  };
}

}  // namespace

std::vector<Topic> AllTopics() {
  std::vector<Topic> all;
  for (const std::vector<Topic>& some : {MonitoringTopics(), DataTopics(), ClusterTopics()}) {
    all.insert(all.end(), some.begin(), some.end());
  }
  return all;
}

std::optional<Topic> FindTopic(const std::vector<Word>& words) {
  std::string text;
  for (const Word& word : words) text += absl::AsciiStrToLower(word.text) + " ";
  std::ranges::replace(text, '-', ' ');
  for (const Topic& topic : AllTopics()) {
    for (const std::string_view term : topic.terms) {
      if (text.starts_with(std::string(term) + " ")) return topic;
    }
  }
  return std::nullopt;
}

std::string TopicHelp(const Topic& topic, const std::vector<Command>& commands) {
  std::vector<const Command*> related;
  for (const std::string_view pattern : topic.patterns) {
    const auto command = std::ranges::find(commands, pattern, &Command::pattern);
    if (command != commands.end()) related.push_back(&*command);
  }
  return Indented(std::string(topic.introduction), 0) + "\n" + SummaryLines(related);
}

std::string SiteHelp(const std::vector<Command>& commands) {
  const Topic own = FindTopic(SplitWords({"sites"})).value_or(Topic());
  const Topic second = {
      {},
      "These commands concern something else: a second, separate cluster that follows the backups "
      "of this one. See docs/operations/second-site.md.",
      {"site failOver LOCATION VOLUME...", "site failOverAll LOCATION",
       "site sendBack LOCATION VOLUME...", "site failBack LOCATION VOLUME..."}};
  return TopicHelp(own, commands) + "\n" + TopicHelp(second, commands);
}

std::string TopicIndex() {
  std::vector<std::string> names;
  for (const Topic& topic : AllTopics()) names.emplace_back(topic.terms.front());
  std::ranges::sort(names);
  return "\n  Topics: storpoolctl help TOPIC\n" + Indented(absl::StrJoin(names, ", "), 6);
}

}  // namespace storpool::cli
