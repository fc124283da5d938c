// Turns the seed and the features of a run into the options of its cluster.
#include "lib/model/cluster_level.h"
#include "lib/sim/one_run.h"

namespace storpool::sim {

ClusterOptions OptionsOf(const RunOptions& options, SharedVolume& shared) {
  using enum Feature;
  const Features on = options.features;
  ClusterOptions cluster;
  cluster.seed = options.seed;
  Random random(options.seed ^ 0x51ed270b);
  cluster.load.requests_under_way = static_cast<int>(4 + random.Below(12));
  cluster.load.pause_max = Duration::Millis(static_cast<int64_t>(20 + random.Below(60)));
  if (on.Has(kBursts)) cluster.load.pause_factor = 5;
  cluster.volatile_cache = !random.OneIn(1, 8);
  cluster.nodes = random.OneIn(1, 5) ? 2 : 3;
  cluster.replication = static_cast<uint32_t>(cluster.nodes);
  if (on.Has(kWitness)) {
    cluster.layout = Layout::kTwoHosts;
    cluster.nodes = 2;
    cluster.replication = 2;
  } else if (on.Has(kSites)) {
    cluster.layout = random.OneIn(1, 3) ? Layout::kThreeSites : Layout::kTwoSites;
    cluster.nodes = random.OneIn(1, 3) ? 3 : 4;
    cluster.replication = 3;
  }
  if (on.Has(kTwoCopies)) cluster.replication = 2;
  if (on.Has(kOneCopy)) cluster.replication = 1;
  if (on.Has(kTwoDisks)) cluster.disks_per_node = 2;
  if (!on.Has(kOldLevel)) cluster.level = model::kClusterLevelMax;
  if (on.HasAny({kMetadataQuorum, kWitness, kSites})) cluster.metadata_daemons = 3;
  if (on.Has(kNodeReactors)) cluster.node_reactors = 3;
  if (on.Has(kClientReactors)) cluster.client_reactors = options.seed % 29 % 3 == 2 ? 3 : 2;
  if (on.Has(kJournals)) cluster.journal_bytes = uint64_t{26} << 20;  // the smallest
  if (on.HasAny({kSplits, kMoves})) cluster.chains = Growth::kFirstChains;
  cluster.tiers = on.Has(kTiers);
  cluster.snapshots = on.Has(kSnapshots);
  cluster.group = on.Has(kGroups);
  cluster.apart = on.Has(kGroupsAcrossClients);
  cluster.clones = on.Has(kClones);
  cluster.guests = on.Has(kPausedMachines);
  cluster.scrubs = on.Has(kScrubs);
  cluster.small_indexes = on.Has(kSmallIndexes);
  cluster.cleaning = on.Has(kCleaning);
  cluster.hard_disks = on.Has(kHardDisks);
  cluster.defragments_eagerly = on.Has(kDefragmentation);
  cluster.cells = cluster.load.large_writes = on.Has(kCells);
  cluster.encrypted = on.Has(kEncryption);
  cluster.disks_grow = on.Has(kGrownDisks);
  cluster.keyrings = on.HasAny({kRotation, kRestrictedHosts});
  cluster.disks_fill_up = cluster.load.may_lack_room = on.Has(kFullDisks);
  cluster.load.may_lose_reads = on.HasAny({kFailingDisks, kHungDisks, kBitRot});
  cluster.direct_reads = cluster.load.direct_reads = on.Has(kDirectReads);
  cluster.write_locks = on.Has(kWriteLocks);
  if (on.Has(kSecondWriters)) cluster.more_clients = shared.Users();
  cluster.clients_have_own_hosts = on.Has(kRestrictedHosts);
  if (on.Has(kRestrictedHosts)) {
    cluster.more_clients.emplace_back([](const std::string&) { return nullptr; });
  }
  cluster.pods = on.Has(kPods);
  cluster.dashboards = on.Has(kDashboard);
  cluster.verbose = options.verbose;
  cluster.seams = options.seams;
  return cluster;
}

}  // namespace storpool::sim
