// Commands about the cluster as a whole: its status and its level.
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/admin.h"
#include "lib/api/chain_health.h"
#include "lib/api/disk_health.h"
#include "lib/base/limits.h"
#include "lib/base/size.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/placing.h"
#include "lib/model/cluster_level.h"

namespace storpool::api {
namespace {

// A head asks for room in pieces of this size at most: with less, some writes are refused (4.11).
bool IsFull(const DiskRoom& room) {
  return room.usable_bytes() > 0 && room.free_bytes() < kCreditPieceBytesMax;
}

// A node without disks, or a client without attachments, that is down is missed by nobody.
void AddNodeReasons(const metadata::State& state, StatusAnswer& answer) {
  std::set<uint64_t> used;
  for (const auto& [id, record] : state.disks()) used.insert(record.disk().node());
  for (const auto& [id, node] : state.nodes()) {
    if (!node.up() && !used.contains(id)) continue;
    answer.set_nodes(answer.nodes() + 1);
    if (node.up()) {
      answer.set_nodes_up(answer.nodes_up() + 1);
    } else {
      answer.add_reasons(absl::StrCat("node ", id, " is down: start it, or look at its log"));
    }
  }
}

void AddClientReasons(const metadata::State& state, const metadata::LiveView& live,
                      StatusAnswer& answer) {
  std::set<uint64_t> used;
  for (const auto& [key, attachment] : state.attachments()) used.insert(key.second);
  for (const auto& [id, client] : state.clients()) {
    const bool up = live.client(client.id()).up;
    if (!up && !used.contains(id)) continue;
    answer.set_clients(answer.clients() + 1);
    if (up) {
      answer.set_clients_up(answer.clients_up() + 1);
    } else {
      answer.add_reasons(absl::StrCat("client ", id, " is down: start it, or look at its log"));
    }
  }
}

// How full a disk may be before somebody should do something, and when it is late for that.
constexpr uint32_t kWarningPercent = 85;
constexpr uint32_t kFullPercent = 90;

void AddFullness(uint64_t disk, const DiskRoom& room, StatusAnswer& answer) {
  const uint32_t percent = IsFull(room) ? 100 : UsedPercent(room);
  if (percent < kWarningPercent) return;
  const std::string text = absl::StrCat("disk ", disk, " is ",
                                        percent == 100 ? "full" : absl::StrCat(percent, " % full"),
                                        ": delete or trim something, or add disks");
  if (percent < kFullPercent) {
    answer.add_warnings(text);
  } else {
    answer.add_reasons(text);
  }
}

void AddNewRoom(const Disk& disk, const DiskRoom& room, StatusAnswer& answer) {
  if (room.grown_bytes() == 0) return;
  answer.add_warnings(absl::StrCat("the device of disk ", disk.id(), " was enlarged by ",
                                   FormatSize(room.grown_bytes()), ": restart node ", disk.node(),
                                   " to use the new room ('systemctl restart storpool_node')"));
}

// The first of a disk's lost blocks stands for all. A mirror that is away may still have it.
void AddScrubFindings(uint64_t disk, const DiskScrub& scrub, StatusAnswer& answer) {
  if (scrub.damaged_pages() > 0) {
    answer.add_reasons(absl::StrCat("the index of disk ", disk, " is damaged, and it will fail: ",
                                    "copy off what only it has, then replace it"));
  }
  if (scrub.more_lost()) {
    answer.add_reasons(absl::StrCat("disk ", disk, " has more damaged blocks than 'disk ", disk,
                                    " scrub' lists: scrub it again when those are mended"));
  }
  if (!scrub.differences().empty()) {
    const MirrorDifference& difference = scrub.differences(0);
    answer.add_reasons(absl::StrCat(
        "disks ", disk, " and ", difference.other_disk(), " differ in the 256 KiB at offset ",
        difference.first().offset_bytes(), " of volume ", difference.first().volume(),
        " or its snapshots: replace the one that differs from all others, and scrub again"));
  }
  if (scrub.lost().empty()) return;
  const LostBlock& first = scrub.lost(0);
  answer.add_reasons(absl::StrCat(
      "4 KiB at offset ", first.offset_bytes(), " of ", first.snapshot() ? "snapshot " : "volume ",
      first.volume(), " are damaged on disk ", disk,
      ", and no mirror has brought them: if none is away or syncing, write them anew",
      first.snapshot() ? " in its volume, and delete it" : "",
      scrub.lost_size() > 1 ? absl::StrCat("; 'disk ", disk, " scrub' shows more") : ""));
}

void AddSignsOfAge(uint64_t disk, const DriveHealth& health, StatusAnswer& answer) {
  const std::string concerns = absl::StrJoin(health.concerns(), ", ");
  if (health.is_failing()) {
    answer.add_reasons(absl::StrCat("the drive of disk ", disk, " says that it is failing",
                                    concerns.empty() ? "" : absl::StrCat(" (", concerns, ")"),
                                    ": replace it now ('disk ", disk, " replace PATH')"));
  } else if (!concerns.empty()) {
    answer.add_warnings(absl::StrCat("look after the drive of disk ", disk, ": ", concerns));
  }
}

void AddDiskReasons(const metadata::State& state, const metadata::LiveView& live,
                    StatusAnswer& answer) {
  for (const auto& [id, record] : state.disks()) {
    answer.set_disks(answer.disks() + 1);
    const Disk& disk = record.disk();
    if (disk.state() == Disk::UP) {
      answer.set_disks_up(answer.disks_up() + 1);
      const DiskRoom* room = live.room(static_cast<uint32_t>(id));
      if (room != nullptr) AddFullness(id, *room, answer);
      if (room != nullptr) AddNewRoom(disk, *room, answer);
      if (room != nullptr) AddScrubFindings(id, WithNames(room->scrub(), state), answer);
      if (room != nullptr) AddSignsOfAge(id, room->health(), answer);
    } else if (live.opened_percent(disk) && !record.ejected_by_operator()) {
      answer.add_reasons(absl::StrCat("disk ", id, " is ", ReasonOf(record, state, live)));
    } else if (const Node* node = state.FindNode(disk.node()); node == nullptr || node->up()) {
      const std::string way = record.ejected_by_operator()
                                  ? absl::StrCat("take it back: 'disk ", id, " return'")
                                  : absl::StrCat("restart node ", disk.node(), ", which tests it");
      answer.add_reasons(absl::StrCat("disk ", id, " is out: ", ReasonOf(record, state, live), "; ",
                                      way, "; or forget it: 'disk ", id, " forget'"));
    }
  }
}

using Tables = std::vector<std::pair<std::string, TableHealth>>;  // and what they are of

Tables HealthOfTables(const metadata::State& state, const metadata::LiveView& live) {
  Tables tables;
  for (const auto& [id, table] : state.tables()) {
    tables.emplace_back("of " + metadata::NameOfTable(state, table),
                        HealthOfTable(table, state, live));
  }
  return tables;
}

// Without some of its own daemons metadata goes on, and so does the cluster.
void AddMetadata(const MetadataStatusAnswer& metadata, StatusAnswer& answer) {
  if (metadata.stands_still()) answer.add_reasons(metadata.outlook());
  for (const std::string& warning : metadata.warnings()) answer.add_warnings(warning);
}

// What stands still, or would be lost with one disk more: before all else.
void AddDangers(const Tables& tables, StatusAnswer& answer) {
  for (const auto& [which, health] : tables) {
    if (health.down > 0) answer.add_reasons(WhatIsDown(which, health));
    if (health.last_copies > 0) {
      answer.add_reasons(absl::StrCat(health.last_copies, " chains ", which,
                                      " have only one copy: they lack disks ",
                                      absl::StrJoin(health.missing_disks, ", ")));
    }
  }
}

void AddChainReasons(const Tables& tables, StatusAnswer& answer) {
  for (const auto& [which, health] : tables) {
    answer.set_chains(answer.chains() + health.chains);
    answer.set_chains_open(answer.chains_open() + health.open);
    answer.set_chains_degraded(answer.chains_degraded() + health.degraded);
    answer.set_chains_syncing(answer.chains_syncing() + health.syncing);
    answer.set_chains_down(answer.chains_down() + health.down);
    if (health.chains - health.open > health.down) {
      answer.add_reasons(absl::StrCat(health.chains - health.open - health.down, " chains ", which,
                                      " are changing members"));
    }
    if (health.syncing > 0) {
      answer.add_reasons(absl::StrCat(health.syncing, " chains ", which, " are syncing"));
    } else if (health.lack_one > 0) {
      answer.add_reasons(absl::StrCat(health.lack_one, " chains ", which, " lack a mirror: disks ",
                                      absl::StrJoin(health.missing_disks, ", ")));
    }
  }
}

void AddBadLinks(const metadata::BadLinks& links, StatusAnswer& answer) {
  constexpr const char* kRemedy = " do not hear each other: look at the network between them";
  for (const auto& [one, other] : links.nodes()) {
    answer.add_warnings(absl::StrCat("nodes ", one, " and ", other, kRemedy));
  }
  for (const auto& [client, nodes] : links.clients()) {
    answer.add_warnings(
        absl::StrCat("client ", client, " and node ", absl::StrJoin(nodes, ", "), kRemedy));
  }
}

void CountVolumes(const metadata::State& state, StatusAnswer& answer) {
  for (const auto& [id, volume] : state.volumes()) {
    if (volume.deleted()) continue;
    if (volume.snapshot()) {
      answer.set_snapshots(answer.snapshots() + 1);
    } else {
      answer.set_volumes(answer.volumes() + 1);
    }
  }
}

}  // namespace

void Admin::Call(const StatusRequest&, Done<StatusAnswer> done) {
  StatusAnswer answer;
  answer.set_cluster_name(state().cluster().name());
  answer.set_cluster(state().cluster().uuid());
  answer.set_generation(generation());
  CountVolumes(state(), answer);
  for (const RaisedAlarm& alarm : live().alarms()) *answer.add_alarms() = alarm;
  const Tables tables = HealthOfTables(state(), live());
  AddDangers(tables, answer);
  AddMetadata(StatusOfMetadata(), answer);
  AddNodeReasons(state(), answer);
  AddDiskReasons(state(), live(), answer);
  AddChainReasons(tables, answer);
  AddClientReasons(state(), live(), answer);
  AddBadLinks(live().bad_links(), answer);
  AddIscsiWarnings(answer);
  if (self_.door_warnings) {
    for (const std::string& warning : self_.door_warnings()) answer.add_warnings(warning);
  }
  if (state().cluster().restoring()) {
    answer.add_reasons(
        absl::StrCat("restored from a backup: waits for node ",
                     absl::StrJoin(state().cluster().restore_waits_for(), ", "),
                     " to register; 'service node ID forget' is for one that never will"));
  }
  answer.set_healthy(answer.reasons().empty());
  answer.set_summary(absl::StrCat(
      "cluster ", answer.cluster_name(), answer.healthy() ? " healthy: " : " not healthy: ",
      answer.nodes_up(), "/", answer.nodes(), " nodes, ", answer.disks_up(), "/", answer.disks(),
      " disks, ", answer.clients_up(), "/", answer.clients(), " clients up, ", answer.volumes(),
      answer.volumes() == 1 ? " volume" : " volumes",
      answer.healthy() ? "" : absl::StrCat("; ", answer.reasons(0))));
  done(std::move(answer));
}

void Admin::Call(const AlarmClearRequest&, Done<ChangeAnswer> done) {
  leader_.ClearAlarms();
  ChangeAnswer answer;
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const ClusterLevelRequest&, Done<ClusterLevelAnswer> done) {
  ClusterLevelAnswer answer;
  answer.set_level(state().cluster_level());
  answer.set_level_max(model::kClusterLevelMax);
  for (std::string& name : state().WhoLacksLevel(model::kClusterLevelMax)) {
    answer.add_held_back_by(std::move(name));
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const ClusterLevelRaiseRequest&, Done<ChangeAnswer> done) {
  metadata::Command command;
  command.mutable_raise_cluster_level()->set_to(model::kClusterLevelMax);
  Change(std::move(command), std::move(done));
}

}  // namespace storpool::api
