// A cluster of hosts in sites, with metadata daemons and one volume, for questions about losses.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "google/protobuf/text_format.h"
#include "lib/api/testing/setup_fixture.h"

namespace storpool::api {

class LossesFixture : public SetupTest {
 protected:
  // Hosts a, b, c ... with two disks each, in the sites that the letters name; "-" is none. The
  // first three run metadata. Volume "v" has the default template.
  void LayOut(const std::string& sites) {
    for (size_t i = 0; i < sites.size(); ++i) {
      const std::string name(1, static_cast<char>('a' + i));
      Join(name, 2, true, sites[i] == '-' ? "" : std::string(1, sites[i]));
      if (i >= 3) continue;
      MetadataStatusAnswer::EtcdMember& member = quorum_.Add(name);
      member.set_name(name);
      member.set_answers(true);
      MetadataStatusAnswer::Daemon& daemon = *quorum_.status.mutable_daemons()->rbegin();
      daemon.set_name(name);
      daemon.set_runs(true);
      daemon.set_leads(i == 0);
    }
    Administer(&quorum_);
    ASSERT_TRUE(cluster.CreateVolume("v", "default", uint64_t{1} << 40).ok());
  }
  // Host "h" has only client 70, with "v".
  void AddHypervisor() {
    cluster.AddClient(70, "h");
    Settle();
    ASSERT_TRUE(cluster.Do(Parsed<metadata::Command>("attach {volume: 'v' client: 70}")).ok());
    cluster.Run(Duration::Seconds(1));
  }
  template <class Request>
  static Request Parsed(const std::string& text) {
    Request request;
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request)) << text;
    return request;
  }
  template <class Request>
  absl::Status Change(const std::string& text) {
    const absl::Status status = Call<ChangeAnswer>(Parsed<Request>(text)).status();
    Settle();
    return status;
  }
  absl::Status Clone(const std::string& text) {
    return Call<VolumeCreateAnswer>(Parsed<VolumeCreateRequest>(text)).status();
  }
  absl::StatusOr<WhatIfAnswer> WhatIf(const std::string& text) {
    return Call<WhatIfAnswer>(Parsed<WhatIfRequest>(text));
  }
  StatusAnswer Status() { return Call<StatusAnswer>(StatusRequest()).value(); }
  std::string Risk() {
    const StatusAnswer status = Status();
    const auto found = std::ranges::find(status.findings(), "data-at-risk", &Finding::kind);
    return found == status.findings().end() ? "" : found->text();
  }
  // Both disks of the node cannot read the first block of the lineage.
  void ReportDamage(uint32_t node, uint64_t lineage, uint32_t layer = 0) {
    ToMetadata message;
    for (const uint32_t disk : {100 * node + 1, 100 * node + 2}) {
      DiskRoom& room = *message.mutable_heartbeat()->add_disks();
      room = *cluster.leader().live().room(disk);
      LostBlock& block = *room.mutable_scrub()->add_lost();
      block.set_lineage(lineage);
      block.set_layer(layer);
    }
    cluster.node(node).Say(message);
  }

  Quorum quorum_;
};

}  // namespace storpool::api
