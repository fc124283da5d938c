// A cluster with the automatic policy, which hosts join as `cluster join` makes them.
#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <set>
#include <string>
#include <vector>

#include "lib/api/metadata_group.h"
#include "lib/api/testing/api_fixture.h"
#include "lib/metadata/state/core/find_by_name.h"

namespace storpool::api {

struct Quorum final : MetadataGroup {
  MetadataStatusAnswer Status() const override { return status; }
  void Remove(const MetadataRemoveRequest&, absl::AnyInvocable<void(absl::Status)>) override {}
  absl::StatusOr<std::string> MakeTicket() override { return ""; }
  absl::StatusOr<std::string> TakeTicket(const std::string&) override { return ""; }

  MetadataStatusAnswer::EtcdMember& Add(const std::string& host) {
    status.set_etcd_is_own(true);
    MetadataStatusAnswer::Daemon& daemon = *status.add_daemons();
    daemon.set_host(host);
    daemon.set_address(host + ":7480");
    MetadataStatusAnswer::EtcdMember& member = *status.add_etcd();
    member.set_address(host + ":7488");
    return member;
  }
  MetadataStatusAnswer status;
};

class SetupTest : public ApiTest {
 protected:
  virtual uint32_t level() const { return model::kClusterLevelMax; }
  void SetUp() override {
    cluster.StartLeader();
    cluster.Init();
    metadata::Command command;
    command.mutable_raise_cluster_level()->set_to(level());
    ASSERT_TRUE(cluster.Do(command).ok());
    command.mutable_advance_policy();
    ASSERT_TRUE(cluster.Do(command).ok());
    Administer();
  }
  void Administer(MetadataGroup* group = nullptr) {
    admin = std::make_unique<Admin>(cluster.leader(), cluster.reactor.clock(),
                                    Admin::Self{"", "", group});
  }
  absl::StatusOr<HostEnrollAnswer> Enroll(const std::string& name,
                                          const std::vector<uint32_t>& disks,
                                          const std::string& address = "",
                                          const std::string& site = "") {
    HostEnrollRequest request;
    request.set_name(name);
    request.set_address((address.empty() ? name : address) + ":7480");
    request.set_site(site);
    request.mutable_disks()->Add(disks.begin(), disks.end());
    return Call<HostEnrollAnswer>(request);
  }
  void Join(const std::string& name, size_t disks, bool syncs = true,
            const std::string& site = "") {
    const Host::Enrollment given =
        Enroll(name, std::vector<uint32_t>(disks), "", site).value().enrollment();
    cluster.AddNode(given.id(), {given.disks().begin(), given.disks().end()}, name).promotes =
        syncs;
    cluster.Run(Duration::Seconds(1));
    PlacementGroupUpdateRequest group;
    group.set_name("default");
    *group.mutable_add_disks() = given.disks();
    ASSERT_TRUE(Call<ChangeAnswer>(group).ok());
    Settle();
  }
  void Settle() {
    cluster.Run(Duration::Seconds(4));
    for (int i = 0;
         i < 60 && Call<RelocatorStatusAnswer>(RelocatorStatusRequest())->chains_to_move() != 0;
         ++i) {
      cluster.Run(Duration::Seconds(1));
    }
    cluster.Run(Duration::Seconds(1));
  }
  const Template& Default() {
    return *metadata::FindTemplate(cluster.state().records(), "default");
  }
  std::set<size_t> HostsPerChain() {
    std::set<size_t> counts;
    for (const auto& [id, chain] : cluster.state().chains()) {
      std::set<uint32_t> hosts;
      for (const uint32_t disk : chain.desired()) hosts.insert(disk / 100);
      counts.insert(hosts.size());
    }
    return counts;
  }
  std::string Warnings() {
    return testing::PrintToString(Call<StatusAnswer>(StatusRequest())->warnings());
  }
  bool IsInvited(const std::string& host) {
    StandbyStatusRequest request;
    request.set_host(host);
    return Call<StandbyStatusAnswer>(request)->invited();
  }
};

}  // namespace storpool::api
