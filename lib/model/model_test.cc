#include <gtest/gtest.h>

#include <string>

#include "absl/strings/escaping.h"
#include "lib/model/chain_config.h"
#include "lib/model/ip_network.h"
#include "lib/model/line.h"
#include "lib/model/line_view.h"
#include "lib/model/names.h"
#include "lib/model/scsi_name.h"

namespace storpool::model {
namespace {

Member Serving(uint16_t disk) { return {DiskId(disk), StoreId(disk), Role::kServing, Version()}; }

ChainConfig ThreeMembers() {
  ChainConfig config;
  config.chain = ChainId(TableId(1), 5);
  config.epoch = Epoch(2);
  config.members = {Serving(1), Serving(2), Serving(3)};
  return config;
}

TEST(ChainConfigTest, KnowsHeadTailAndSuccessors) {
  ChainConfig config = ThreeMembers();
  config.members[2].role = Role::kSyncing;
  ASSERT_TRUE(config.Validate().ok());
  EXPECT_EQ(config.head().disk, DiskId(1));
  EXPECT_EQ(config.tail().disk, DiskId(2));
  EXPECT_EQ(config.Successor(DiskId(1))->disk, DiskId(2));
  EXPECT_EQ(config.Successor(DiskId(2)), nullptr);
  EXPECT_EQ(config.Successor(DiskId(3)), nullptr);
}

TEST(ChainConfigTest, RefusesWhatNoChainMayBe) {
  ChainConfig twice = ThreeMembers();
  twice.members[1].disk = DiskId(1);
  EXPECT_FALSE(twice.Validate().ok());
  ChainConfig nobody = ThreeMembers();
  for (Member& m : nobody.members) m.role = Role::kAway;
  EXPECT_FALSE(nobody.Validate().ok());
  ChainConfig disorder = ThreeMembers();
  disorder.members[0].role = Role::kSyncing;
  EXPECT_FALSE(disorder.Validate().ok());
  ChainConfig epoch = ThreeMembers();
  epoch.epoch = Epoch(kEpochMax + 1);
  EXPECT_FALSE(epoch.Validate().ok());
}

TEST(LineTest, TakesOverWhatHasChangedSince) {
  Line line;
  line.lineage = LineageId(7);
  line.version = LineVersion(40);
  for (uint32_t i = 1; i <= 40; ++i) {
    line.layers.push_back({LayerId(2 * i), 100, 100, i < 40, LineVersion(i)});
  }
  line.MakeView();
  Line newer = line;
  newer.version = LineVersion(41);
  newer.layers.erase(newer.layers.begin() + 3);
  newer.layers[3].changed = LineVersion(41);
  newer.removed = {{LayerId(8), LayerId(10), 100, LineVersion(41)}};
  newer.MakeView();
  const Line delta = newer.Since(LineVersion(40));
  EXPECT_TRUE(delta.Validate().ok()) << delta.Validate();
  EXPECT_EQ(delta.layers.size(), 1u);
  EXPECT_TRUE(line.CanTake(delta));
  Line taken = line;
  taken.Take(delta);
  EXPECT_EQ(taken, newer);
  EXPECT_EQ(taken.view->version(), LineVersion(41));
  EXPECT_FALSE(line.CanTake(Line(newer).Since(LineVersion(41))));

  const Line last = newer.Newest(5);
  EXPECT_EQ(last.since, LineVersion(36));
  EXPECT_EQ(last.layers.size(), 5u);
  EXPECT_TRUE(newer.Newest(1000).whole());
  EXPECT_EQ(newer.Since(LineVersion()), newer);
}

TEST(LineTest, WhatIsRemovedIsNotThereAndGoesToANewerLayer) {
  Line line;
  line.lineage = LineageId(7);
  line.version = LineVersion(3);
  line.layers = {{LayerId(4), 10, 10, false, {}}};
  line.removed = {{LayerId(2), LayerId(3), 10, {}}, {LayerId(3), LayerId(4), 10, {}}};
  EXPECT_TRUE(line.Validate().ok());
  line.removed[1].into = LayerId(5);
  EXPECT_FALSE(line.Validate().ok());
  line.removed[1].into = LayerId(2);
  EXPECT_FALSE(line.Validate().ok());
  line.removed[1] = {LayerId(4), LayerId(), 0, {}};
  EXPECT_FALSE(line.Validate().ok());
}

TEST(LineTest, LayersGrowAndCutsFit) {
  Line line;
  line.lineage = LineageId(7);
  line.version = LineVersion(1);
  EXPECT_FALSE(line.Validate().ok());  // no layer
  line.layers = {{LayerId(1), 1 << 20, 1 << 20, true, {}},
                 {LayerId(2), 1 << 20, 1 << 19, false, {}}};
  EXPECT_TRUE(line.Validate().ok());
  line.layers[1].cut_bytes = 2 << 20;
  EXPECT_FALSE(line.Validate().ok());
  line.layers[1] = {LayerId(1), 1 << 20, 1 << 20, false, {}};
  EXPECT_FALSE(line.Validate().ok());
}

TEST(NamesTest, FollowStorPoolsRules) {
  EXPECT_TRUE(ValidateVolumeName("vm-1.disk:0_a").ok());
  EXPECT_TRUE(ValidateVolumeName("#hidden").ok());
  EXPECT_TRUE(ValidateVolumeName(std::string(199, 'a')).ok());
  EXPECT_FALSE(ValidateVolumeName(std::string(200, 'a')).ok());
  EXPECT_FALSE(ValidateVolumeName("#" + std::string(199, 'a')).ok());
  for (const char* bad : {"", "#", "a b", "a/b", "list", "status", "vol@1", "~a.b.c"}) {
    EXPECT_FALSE(ValidateVolumeName(bad).ok()) << bad;
  }
  EXPECT_TRUE(ValidateGroupName("hdd_2-b").ok());
  EXPECT_FALSE(ValidateGroupName("hdd.2").ok());
  EXPECT_FALSE(ValidateGroupName(std::string(128, 'a')).ok());
  EXPECT_FALSE(ValidateTemplateName("list").ok());
  EXPECT_TRUE(ValidateClusterName("d.n").ok());
  for (const char* bad : {"", "d", "d.", ".n", "D.n", "d.n.x"}) {
    EXPECT_FALSE(ValidateClusterName(bad).ok()) << bad;
  }
}

TEST(NamesTest, SizesAreWholeSectors) {
  EXPECT_TRUE(ValidateVolumeSize(512).ok());
  EXPECT_TRUE(ValidateVolumeSize(kVolumeBytesMax).ok());
  for (uint64_t bad : {uint64_t{0}, uint64_t{511}, uint64_t{513}, kVolumeBytesMax + 512}) {
    EXPECT_FALSE(ValidateVolumeSize(bad).ok()) << bad;
  }
  EXPECT_EQ(ValidateVolumeSize(5243657).message(),
            "size 5243657 is not a positive multiple of 512 bytes; the next valid size is 5243904");
}

TEST(ScsiName, NeverChanges) {
  EXPECT_EQ(absl::BytesToHexString(ScsiNameOf("\x12\x34\x56\x78\x9a\xbc", 0x102)),
            "65e53501234567890000000000000102");
}

TEST(IpNetwork, HasOneSpellingAndTheAddressesOfItsPrefix) {
  for (const char* wrong : {"10.0.0.1", "10.0.0.01/8", "10.0.0.256/8", "10.0.0/8", "10.0.0.1/33",
                            " 10.0.0.1/8", "10.0.0.1/+8"}) {
    EXPECT_FALSE(IpNetwork::Parse(wrong).has_value()) << wrong;
  }
  const IpNetwork network = IpNetwork::Parse("10.0.1.9/23").value_or(IpNetwork());
  EXPECT_TRUE(network.Has("10.0.0.255"));
  EXPECT_FALSE(network.Has("10.0.2.0"));
  EXPECT_FALSE(network.Has("host"));
  EXPECT_TRUE((IpNetwork{"0.0.0.0", 0}.Has("255.1.1.1")));
  EXPECT_FALSE((IpNetwork{"0.0.0.0", 0}.Has("fd00::1")));
}

TEST(IpNetwork, SpellsIpv6AsRfc5952Does) {
  for (const auto& [typed, stored] : {std::pair{"FD00:0000:0:0:0:0:0:0009", "fd00::9"},
                                      {"1:0:0:2:0:0:0:3", "1:0:0:2::3"},
                                      {"1:0:0:2:3:0:0:4", "1::2:3:0:0:4"},
                                      {"1::2:3:4:5:6:7", "1:0:2:3:4:5:6:7"},
                                      {"fd00:0::", "fd00::"},
                                      {"::", "::"}}) {
    EXPECT_EQ(CanonicalIp(typed), stored);
  }
  for (const char* wrong :
       {":", ":::", "1::2::3", ":1::", "1::2:", "1:2:3:4:5:6:7", "1:2:3:4:5:6:7:8:9",
        "1:2:3:4::5:6:7:8", "12345::", "0x1::", "+1::", "g::", " ::1", "[::1]", "fe80::1%eth0"}) {
    EXPECT_EQ(CanonicalIp(wrong), std::nullopt) << wrong;
  }
  EXPECT_EQ(JoinIpPort("fd00::9", 3260), "[fd00::9]:3260");
}

TEST(IpNetwork, AnIpv6NetworkHasTheAddressesOfItsPrefix) {
  EXPECT_FALSE(IpNetwork::Parse("fd00::/129").has_value());
  const IpNetwork network = IpNetwork::Parse("FD00:0:0:3::9/63").value_or(IpNetwork());
  EXPECT_EQ(network.ToString(), "fd00:0:0:3::9/63");
  EXPECT_TRUE(network.Has("fd00:0:0:2:ffff::"));
  EXPECT_FALSE(network.Has("fd00:0:0:4::"));
  EXPECT_FALSE((IpNetwork{"::", 0}.Has("10.0.0.1")));
  EXPECT_TRUE((IpNetwork{"fd00::", 64}.IsWholeNetwork()));
  EXPECT_TRUE((IpNetwork{"10.0.0.255", 24}.IsWholeNetwork()));
  EXPECT_FALSE((IpNetwork{"fd00::ff", 120}.IsWholeNetwork())) << "IPv6 has no broadcast";
}

}  // namespace
}  // namespace storpool::model
