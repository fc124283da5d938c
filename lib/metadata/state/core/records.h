// All that metadata knows, as plain data: its records, and the indexes by which they are found.
//
// Invariants: the indexes are functions of the records, and follow each Put and Erase by
// themselves; only records.cc changes them. The store has the records and the versions of sections,
// in the keys of keys.h: what is changed here goes into `batch`, too. A volume changes its lineage
// only while it has no session, and is frozen only while nobody has it attached.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "absl/status/status.h"
#include "lib/env/key_value.h"
#include "lib/metadata/state/attachments/attachment_changes.h"
#include "lib/metadata/state/core/change_history.h"
#include "lib/metadata/state/core/collection.h"
#include "storpool/v1/cluster.pb.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::metadata {

inline constexpr size_t kUuidBytes = 16;  // of the cluster

class Tentative;

struct Records {
  using Pair = std::pair<uint64_t, uint64_t>;

  Records();
  // Reads everything, once. kDataLoss if a record cannot be read.
  absl::Status Load(const env::KeyValueStore& store);

  env::KeyValueBatch batch;   // of the command being applied, and what could not be written
  uint64_t log_index = 0;     // of the command being applied
  uint32_t table_chains = 0;  // of the command being applied
  std::string project;        // of the command being applied
  Tentative* tentative = nullptr;  // while that command may be undone

  Collections collections{batch};  // Indexes rely on the order of those below.

  ClusterRecord cluster;             // without a uuid: there is none yet
  Collection<uint64_t, Host> hosts;  // in order of creation
  Collection<uint64_t, Node> nodes;
  Collection<uint64_t, DiskRecord> disks;
  Collection<uint64_t, ClientRecord> clients;
  Collection<uint64_t, PlacementGroup> groups;
  Collection<uint64_t, Template> templates;
  Collection<uint64_t, Table> tables;
  Collection<uint64_t, ChainRecord> chains;  // by raw id
  Collection<uint64_t, Volume> volumes;      // and snapshots
  Collection<uint64_t, Line> lines;          // by lineage, without layers
  Collection<Pair, LayerRecord> layers;      // by lineage, layer
  Collection<Pair, RemovedRecord> removed;   // layers that are gone, by lineage, layer
  // Whole lines that nodes have reported and that are not among `lines`; `dropped` records a
  // deletion. In restore mode from level 4 on, also newer versions of known lines.
  Collection<uint64_t, Line> lost_lines;
  Collection<Pair, ForgottenRecord> forgotten;     // by lineage, layer (0 for a volume)
  Collection<uint64_t, Table> found_tables;        // in restore mode: unknown tables,
  Collection<uint64_t, ChainRecord> found_chains;  // and their chains
  Collection<uint64_t, OperationRecord> operations;
  Collection<uint64_t, FillRecord> fills;  // by lineage
  Collection<uint64_t, FillRecord> merges;  // by lineage
  Collection<uint64_t, BucketRecord> buckets;
  Collection<Pair, AttachmentRecord> attachments;  // by volume, client
  Collection<uint64_t, FenceRecord> fences;
  Collection<uint64_t, DropRecord> drops;               // by lineage
  Collection<Pair, FormerRecord> formers;               // by disk, chain
  Collection<uint64_t, RequestRecord> requests;         // by version
  Collection<uint64_t, TokenRecord> tokens;             // by version
  Collection<uint64_t, IscsiSettings> iscsi;            // one, 0
  Collection<uint64_t, ScsiReservations> reservations;  // by volume
  Collection<uint64_t, Project> projects;
  Collection<uint64_t, Revocation> revocations;  // by client
  Collection<uint64_t, CopyBytes> staged;        // in restore mode: the parts of TakeCopy,
  Collection<uint64_t, Command> to_repeat;       // and the operator's commands, in order
  std::map<std::string, uint64_t> sections;      // versions; those of lines have their line's

  // Of volumes and snapshots that have one, those in deletion not; and of those being made.
  std::map<std::string, uint64_t, std::less<>> names;
  std::set<std::pair<int64_t, uint64_t>> expiring;  // when snapshots go, seconds since 1970, which
  std::set<Pair> trash;                             // TrashEntry.deleted_version, volume
  std::set<Pair> attachments_by_client;             // client, volume
  // Attachments (volume, client) of sessions that may still write a layer that is not the newest.
  std::set<Pair> behind;
  std::set<Pair> second_writers;  // attachments (volume, client) that await AdmitWriter
  std::set<Pair> targets_served;  // attachments for iSCSI (volume, client) that are not ending
  std::map<uint32_t, uint64_t> lines_on;                             // by table: how many, if any
  std::map<uint64_t, uint64_t> operations_of;                        // by lineage
  std::set<std::tuple<uint64_t, uint32_t, uint64_t>> clones;         // parent's layer, lineage
  std::set<std::tuple<uint64_t, uint32_t, uint32_t>> layer_changes;  // lineage, changed, layer

  std::map<std::pair<std::string, std::string>, uint64_t> done;  // requests, by project and id

  struct ProjectUse {
    ProjectAmounts all;  // with what is being made
    ProjectAmounts deleted;
    ProjectAmounts of_backups;  // IsOfBackups, and not deleted
  };
  // From feature level 6 without the snapshots that only wait for disks: no tenant can end that.
  ProjectUse UseOf(const std::string& name) const;
  std::map<std::string, ProjectUse> project_uses;
  std::set<uint64_t> removed_snapshots;                // those of `removed`
  std::map<std::string, ProjectAmounts> removed_uses;  // their part of project_uses
  std::map<std::string, uint64_t, std::less<>> project_names;
  std::set<Pair> restricted_clients;  // client, host

  // What projects make metadata store (access/metadata_use.h).
  struct MetadataUse {
    struct Bytes {
      int64_t all = 0;
      int64_t of_sessions = 0;   // of `all`: attachments and reservations
      int64_t of_schedules = 0;  // of `all`: snapshots that backup schedules took
    };
    struct Requests {
      int64_t bytes = 0;
      std::set<uint64_t> versions;
    };
    Bytes total;
    std::map<std::string, Bytes> by_project;
    std::map<uint64_t, Bytes> by_volume;  // in other records than the volume's own
    int64_t request_bytes = 0;
    std::map<std::string, Requests> requests;  // by project
  };
  MetadataUse metadata_use;

  // No later version of the state has withdrawn access (access/withdrawals.h).
  uint64_t withdrawn_version = 0;

  AttachmentChanges attachment_changes;  // of the clients' sections
  ChangeHistory history;
};

void PutCluster(Records& r, const ClusterRecord& cluster);
// Watchers must list everything again.
void ResetHistory(Records& r);

}  // namespace storpool::metadata
