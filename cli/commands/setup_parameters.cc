#include "cli/commands/setup_parameters.h"

#include "lib/host/setup.h"

namespace storpool::cli {
namespace {

Parameter ClusterNameParameter() {
  return {.word = "name",
          .value = "LOCATION.CLUSTER",
          .help = "The cluster's name; default: local.one."};
}

Parameter WitnessParameter() {
  return {.word = "witness",
          .kind = Kind::kFlag,
          .help =
              "Instead of disks: only votes in metadata, so that two hosts or two sites can fail "
              "over. Never restore it from an image: join a new one."};
}

void AddJoinParameters(std::vector<Parameter>& parameters) {
  parameters.insert(
      parameters.end(),
      {{.word = "replace",
        .value = "HOST",
        .help = "Takes the place of this lost host, with its ids, rack, site, groups and "
                "attachments. Those "
                "of its drives that you name keep their data; its other disks are forgotten."},
       {.word = "force",
        .kind = Kind::kFlag,
        .help = "With replace: even if only those other disks have some current data, which is "
                "lost. In a rebuild: does without the host's other drives."},
       {.word = "file",
        .value = "PATH",
        .kind = Kind::kPath,
        .help = "For a restricted host that you configure yourself: only writes the file for "
                "storpool_client --cluster."}});
}

}  // namespace

Parameter HostDirectoryParameter() {
  return {.word = "directory",
          .value = "DIR",
          .kind = Kind::kPath,
          .help =
              "Keeps the host's files there instead of in /etc and /var/lib/storpool. Needs "
              "neither root nor systemd."};
}

Parameter NoRestartParameter() {
  return {.word = "noRestart",
          .kind = Kind::kFlag,
          .help = "In the foreground: leaves a failed daemon stopped, for failure drills."};
}

std::vector<Parameter> ContinueParameters() {
  return {{.word = "without",
           .value = "HOST",
           .help = "The lost hosts; default: those that do not answer. Without a terminal, this "
                   "confirms their loss.",
           .repeated = true},
          {.word = "force",
           .kind = Kind::kFlag,
           .help = "Does not ask, and gives up current data that only the lost hosts have."},
          HostDirectoryParameter()};
}

std::vector<Parameter> SetupParameters(bool creates) {
  std::vector<Parameter> parameters = {
      {.word = "disks",
       .value = "PATH",
       .kind = Kind::kPath,
       .help = "The drives or files to format and use.",
       .required = creates,
       .repeated = true},
      {.word = "rack",
       .value = "RACK",
       .help = "The host's failure domain; default: the host alone."},
      {.word = "site",
       .value = "SITE",
       .help = "The room or zone of the host, above racks; see help sites."},
      {.word = "address",
       .value = "IP",
       .help =
           creates
               ? "The host's address in the storage network; default: that of its default route."
               : "The host's address in the storage network; default: the one that reaches the "
                 "cluster."},
      {.word = "hostname",
       .value = "HOSTNAME",
       .help = "The host's name in the cluster; default: the system's."},
      {.word = "erase", .kind = Kind::kFlag, .help = "Formats disks even if they hold data."},
      {.word = "encrypt",
       .kind = Kind::kFlag,
       .help = "Encrypts the disks, with a new key in the file disk-key beside the cluster file. "
               "Hosts that join an encrypted cluster do so anyway."},
      {.word = "diskKey",
       .value = "SOURCE",
       .kind = Kind::kPath,
       .help = "Encrypts the disks with this key: a file, credential:NAME or command:PROGRAM."},
      {.word = "recoveryKey",
       .value = "SOURCE",
       .kind = Kind::kPath,
       .help =
           creates
               ? "A second key that opens these disks and all later ones; see disk key generate."
               : "Opens the disks of a reinstalled host whose key is lost. New disks get it "
                 "instead of the cluster's."},
      {.word = "size",
       .value = "SIZE",
       .kind = Kind::kSize,
       .help = "Creates the disks that do not exist as files of this size."},
      {.word = "port",
       .value = "PORT",
       .kind = Kind::kNumber,
       .help = "The first of the eleven ports that the host may use; default: 7480.",
       .min = 1,
       .max = host::kHostPortMax},
      HostDirectoryParameter(),
      NoRestartParameter(),
  };
  parameters.insert(parameters.begin() + 1, creates ? ClusterNameParameter() : WitnessParameter());
  if (!creates) AddJoinParameters(parameters);
  return parameters;
}

std::vector<Parameter> RebuildParameters() {
  std::vector<Parameter> parameters = {
      {.word = "disks",
       .value = "PATH",
       .kind = Kind::kPath,
       .help = "All the drives that this host had. They keep their data.",
       .required = true,
       .repeated = true},
      {.word = "clusterFile",
       .value = "FILE",
       .kind = Kind::kPath,
       .help = "A saved copy of the cluster file; default: the cluster gets a new secret."},
      {.word = "recoveryKey",
       .value = "SOURCE",
       .kind = Kind::kPath,
       .help = "Opens encrypted drives whose key is lost; they then get a new one."},
      {.word = "diskKey",
       .value = "SOURCE",
       .kind = Kind::kPath,
       .help = "The key of encrypted drives: a file, credential:NAME or command:PROGRAM."},
      {.word = "force",
       .kind = Kind::kFlag,
       .help = "Does without this host's other drives, and the writes that only they have."}};
  for (const Parameter& one : SetupParameters(/*creates=*/true)) {
    for (const char* word : {"address", "port", "directory", "noRestart"}) {
      if (one.word == word) parameters.push_back(one);
    }
  }
  return parameters;
}

}  // namespace storpool::cli
