#include "cli/testing/fake_health.h"

#include "cli/testing/fake_objects.h"

namespace storpool::cli {

void AddExplanations(StatusAnswer& status) {
  Capacity& capacity = *status.mutable_capacity();
  capacity.set_usable_bytes(3000 * kGiB);
  capacity.set_stored_bytes(600 * kGiB);
  capacity.set_free_bytes(2400 * kGiB);
  capacity.set_provisioned_bytes(4096 * kGiB);
  capacity.set_growth_bytes_per_day(100 * kGiB);
  capacity.set_growth_over_seconds(7200);
  capacity.set_full_in_seconds(uint64_t{24} * 86400);
  if (status.healthy()) return;
  Finding& finding = *status.add_findings();
  finding.set_severity(Finding::CRITICAL);
  finding.set_kind("node-down");
  finding.set_text("node 3 is down | out");
  finding.set_since_seconds(kFakeNowSeconds - 62);
  finding.set_cause("it was stopped");
  finding.set_ends("it is back");
  Finding::Remedy& remedy = *finding.add_remedies();
  remedy.set_text("start it");
  remedy.set_machine("node 3");
  remedy.add_commands("systemctl restart storpool_node");
  finding.add_remedies()->set_text("wait");
}

GovernorStatusAnswer WorkOfGovernor() {
  GovernorStatusAnswer answer;
  answer.set_beside_clients(true);
  answer.set_pace_bytes_per_second(kGiB / 32);
  answer.set_latency_percent(130);
  GovernorStatusAnswer::Work& work = *answer.add_work();
  work.set_kind("rebuild");
  work.set_disks(2);
  work.set_done_bytes(kGiB);
  work.set_left_bytes(10 * kGiB);
  work.set_bytes_per_second(kGiB / 16);
  work.set_left_seconds(160);
  GovernorStatusAnswer::Work& cleaning = *answer.add_work();
  cleaning.set_kind("cleaning");
  cleaning.set_disks(1);
  cleaning.set_left_bytes(kGiB);
  answer.mutable_rebuild_deadline()->set_left_seconds(600);
  answer.mutable_rebuild_deadline()->set_min_bytes_per_second(kGiB / 128);
  answer.set_defragmentation_budget_percent(10);
  for (const uint32_t id : {101, 201, 301}) {
    DiskDefragmentation& disk = *answer.add_defragmentation();
    disk.set_disk(id);
    disk.set_state(id == 201 ? DiskDefragmentation::BUDGET_SPENT : DiskDefragmentation::DISK_BUSY);
    disk.set_budget_bytes(id == 201 ? kGiB / 4 : 150 * kGiB);
    disk.set_budget_max_bytes(200 * kGiB);
  }
  return answer;
}

MaintenanceStatusAnswer FaultToleranceOf(uint32_t node) {
  MaintenanceStatusAnswer answer;
  answer.set_may_stop(node == 1);
  if (node == 1) answer.add_notes("64 chains of template t will have only one copy meanwhile");
  if (node != 1)
    answer.add_obstacles("64 chains of template t would have no copy: bring back disks 101");
  return answer;
}

WhatIfAnswer EffectsOfLoss(const WhatIfRequest& request) {
  WhatIfAnswer answer;
  answer.set_generation(7);
  answer.set_metadata_continues(true);
  answer.set_survives(request.disks_size() == 1);
  answer.set_summary(answer.survives() ? "every volume would be served" : "2 would be affected");
  if (answer.survives()) return answer;
  answer.add_causes("fewer copies remain than minCopies asks for");
  answer.add_cut_off_hosts("store2");
  answer.set_lose_data(1);
  answer.set_writes_wait(1);
  WhatIfAnswer::OfVolume& lost = *answer.add_volumes();
  lost.set_name("scratch");
  lost.set_effect(WhatIfAnswer::LOSES_DATA);
  WhatIfAnswer::OfVolume& waiting = *answer.add_volumes();
  waiting.set_name("db");
  waiting.set_effect(WhatIfAnswer::WRITES_WAIT);
  waiting.set_uncertain(true);
  return answer;
}

MaintenanceListAnswer NodesInMaintenance() {
  MaintenanceListAnswer answer;
  for (const uint32_t node : {1, 2}) {
    MaintenanceListAnswer::One& one = *answer.add_nodes();
    one.mutable_maintenance()->set_node(node);
    one.mutable_maintenance()->set_started_seconds(kFakeNowSeconds - 60);
    one.mutable_maintenance()->set_description("a new disk");
    one.set_remaining_seconds(node == 1 ? 540 : 0);
  }
  return answer;
}

HostListAnswer HostsNamed(const std::string& name) {
  HostListAnswer answer;
  for (const Host::State state : {Host::ACTIVE, Host::REMOVING, Host::REMOVED}) {
    const auto id = static_cast<uint32_t>(state) + 1;
    const std::string number = std::to_string(id);
    if (!name.empty() && name != "host" + number) continue;
    HostInfo& info = *answer.add_hosts();
    info.mutable_host()->set_name("host" + number);
    info.mutable_host()->set_state(state);
    if (state == Host::REMOVED) continue;
    info.set_status(HostInfo::UP);
    info.set_metadata(id == 1 ? HostInfo::METADATA_LEADER : HostInfo::METADATA_FOLLOWER);
    info.add_addresses("10.0.0." + number);
    info.add_racks("a");
    info.add_nodes(id);
    info.add_disks(id * 100 + 1);
    info.set_disks_up(1);
    info.set_usable_bytes(uint64_t{4} << 40);
    info.set_stored_bytes(uint64_t{1} << 40);
    if (state == Host::ACTIVE) continue;
    info.mutable_removal()->set_step(HostRemoval::DRAIN);
    info.mutable_removal()->set_chains_left(12);
    info.mutable_removal()->set_bytes_left(info.stored_bytes());
    info.mutable_removal()->add_obstacles("the relocator is off");
  }
  return answer;
}

RecoverAnswer PlannedRecovery() {
  RecoverAnswer answer;
  answer.set_chains(64);
  answer.add_source_disks(201);
  answer.add_omitted_disks(301);
  for (const auto loss : {RecoverAnswer::RANGES, RecoverAnswer::WRITES_SINCE,
                          RecoverAnswer::LAST_WRITES, RecoverAnswer::NOTHING}) {
    RecoverAnswer::AffectedVolume& volume = *answer.add_volumes();
    volume.set_name("db" + std::to_string(answer.volumes_size()));
    volume.set_loss(loss);
    if (loss == RecoverAnswer::RANGES) {
      volume.set_can_discard_move(true);
      volume.set_lost_bytes(64 << 20);
    } else if (loss != RecoverAnswer::NOTHING) {
      volume.set_at_seconds(kFakeNowSeconds - 60);
      volume.add_clients(1);
    }
  }
  return answer;
}

}  // namespace storpool::cli
