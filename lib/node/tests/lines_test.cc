// What a node does with the lines of layers that metadata orders it to keep (design 4.7, 4.8).
#include <optional>
#include <string>

#include "gtest/gtest.h"
#include "lib/control/convert.h"
#include "lib/node/testing/node_fixture.h"

namespace storpool::node {
namespace {

constexpr uint64_t kSize = uint64_t{1} << 30;

void AddLayer(model::Line& line) {
  line.layers.push_back({LayerId(line.version.value()), kSize, kSize, false, line.version});
}

// The oldest layer goes into the next one.
void MergeOldest(model::Line& line) {
  line.removed.push_back(
      {line.layers[0].id, line.layers[1].id, line.layers[1].cut_bytes, line.version});
  line.layers.erase(line.layers.begin());
  line.layers[0].changed = line.version;
}

class LinesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    for (uint16_t id : {1, 2}) cluster.AddNode(id);
    cluster.RunFor(Duration::Millis(100));
    ASSERT_TRUE(cluster.NameAndOpen({1, 2}));
    client = std::make_unique<TestClient>(cluster, 1);
    for (uint16_t id : {1, 2}) client->Connect(id);
  }
  bool Applied(uint32_t version) {
    return cluster.RunUntil(Duration::Seconds(2), [&] {
      return cluster.Kept(1).applied() == version && cluster.Kept(2).applied() == version;
    });
  }
  bool Reads(uint32_t block, std::span<const uint8_t> want) {
    const wire::ReadAnswer answer = client->Read(2, {block, 1});
    return answer.result == wire::Result::kOk && std::ranges::equal(answer.payload.span(), want);
  }
  TestCluster cluster;
  std::unique_ptr<TestClient> client;
};

TEST_F(LinesTest, AreKeptOnEveryDiskAndHandedOver) {
  EXPECT_EQ(client->Write(1, 0, Bytes(1)), wire::Result::kOk);
  EXPECT_EQ(client->Write(1, 1, Bytes(2)), wire::Result::kOk);
  cluster.ChangeLine(AddLayer);
  ASSERT_TRUE(Applied(2));
  EXPECT_EQ(cluster.Kept(1).durable(), 2u);
  EXPECT_EQ(client->Write(1, 1, Bytes(3)), wire::Result::kOk);
  cluster.ChangeLine(MergeOldest);
  ASSERT_TRUE(Applied(3));
  EXPECT_EQ(cluster.Kept(2).chunks_left(), 0u);
  EXPECT_TRUE(Reads(0, Bytes(1)));
  EXPECT_TRUE(Reads(1, Bytes(3)));
  // A snapshot that is gone is "gone", never zeroes.
  wire::ReadRequest r;
  r.chain = cluster.chain();
  r.epoch = cluster.opened().epoch;
  r.session = {VolumeId(9), ClientId(1), Generation(1)};
  r.number = 1000;
  r.line_version = LineVersion(3);
  r.lineage = cluster.line().lineage;
  r.layer = LayerId(1);
  r.blocks = {0, 1};
  client->Send(2, r);
  ASSERT_TRUE(cluster.RunUntil(Duration::Seconds(1), [&] { return client->reads.contains(1000); }));
  EXPECT_EQ(client->reads[1000].result, wire::Result::kGone);
}

TEST_F(LinesTest, AreThereAfterARestartWithoutMetadata) {
  EXPECT_EQ(client->Write(1, 0, Bytes(1)), wire::Result::kOk);
  cluster.ChangeLine(AddLayer);
  cluster.ChangeLine(MergeOldest);
  ASSERT_TRUE(Applied(3));
  client->Disconnect(2);
  cluster.node(2).Crash();
  cluster.received.clear();
  ASSERT_TRUE(cluster.node(2).Start().ok());
  ASSERT_TRUE(cluster.NameAndOpen({1}));
  ASSERT_TRUE(cluster.NameAndOpen({1}, {2}));
  // Nobody has told it the line since: what it kept is what it serves by.
  ASSERT_TRUE(
      cluster.RunUntil(Duration::Seconds(5), [&] { return cluster.promotable.has_value(); }));
  ASSERT_TRUE(cluster.NameAndOpen({1, 2}));
  TestClient other(cluster, 2);
  other.Connect(2);
  const wire::ReadAnswer answer = other.Read(2, {0, 1});
  EXPECT_EQ(answer.result, wire::Result::kOk);
  EXPECT_TRUE(std::ranges::equal(answer.payload.span(), Bytes(1)));
  // Ordered again, it says again how far it is.
  cluster.ChangeLine(AddLayer);
  ASSERT_TRUE(Applied(4));
}

// The order to drop a lineage may be all that a node hears of its end.
class DroppedLineageTest : public LinesTest {
 protected:
  void Drop() {
    FromMetadata order;
    order.mutable_drop()->add_lineages(cluster.line().lineage.value());
    cluster.Broadcast(order);
    cluster.RunFor(Duration::Millis(100));
  }
  // Of a new client, which teaches the node the line as it was before the drop.
  wire::Result ReadAt(uint16_t node) {
    TestClient late(cluster, 2);
    late.Connect(node);
    return late.Read(node, {0, 1}).result;
  }
};

TEST_F(DroppedLineageTest, IsGoneAndNeverEmpty) {
  ASSERT_EQ(client->Write(1, 0, Bytes(1)), wire::Result::kOk);
  Drop();
  EXPECT_EQ(client->Read(2, {0, 1}).result, wire::Result::kGone);
  EXPECT_EQ(client->Write(1, 0, Bytes(2)), wire::Result::kGone);
}

TEST_F(DroppedLineageTest, IsGoneAfterARestart) {
  ASSERT_EQ(client->Write(1, 0, Bytes(1)), wire::Result::kOk);
  Drop();
  client->Disconnect(2);
  cluster.node(2).Crash();
  ASSERT_TRUE(cluster.node(2).Start().ok());
  cluster.RunFor(Duration::Millis(100));
  ASSERT_TRUE(cluster.NameAndOpen({1, 2}));
  EXPECT_EQ(ReadAt(2), wire::Result::kGone);
}

TEST_F(DroppedLineageTest, IsNotRevivedByANewerLine) {
  ASSERT_EQ(client->Write(1, 0, Bytes(1)), wire::Result::kOk);
  Drop();
  cluster.ChangeLine(AddLayer);  // as by metadata that was restored from before the deletion
  cluster.RunFor(Duration::Millis(100));
  EXPECT_EQ(ReadAt(2), wire::Result::kGone);
}

// What was ordered and is done is not looked after any more: not with each heartbeat, and after a
// registration metadata orders again what it waits for.
TEST_F(LinesTest, WhatIsDoneIsNotSaidAgain) {
  EXPECT_EQ(client->Write(1, 0, Bytes(1)), wire::Result::kOk);
  cluster.ChangeLine(AddLayer);
  cluster.ChangeLine(MergeOldest);
  ASSERT_TRUE(Applied(3));
  cluster.received.clear();
  cluster.node(1).link->Break();
  cluster.RunFor(Duration::Millis(700));
  bool registered = false;
  for (const ToMetadata& m : cluster.received) {
    registered = registered || m.has_register_();
    EXPECT_FALSE(m.has_lines_kept());
  }
  EXPECT_TRUE(registered);
  // Ordered again, it says again how far it is.
  cluster.ChangeLine(AddLayer);
  EXPECT_TRUE(Applied(4));
}

// Metadata sends what has changed since a version that this node has not: it asks for the whole.
TEST_F(LinesTest, AGapIsAskedFor) {
  FromMetadata lost;
  model::Line line = cluster.line();
  line.version = LineVersion(7);
  AddLayer(line);
  *lost.mutable_lines()->add_lines() = control::ToMessage(line.Since(LineVersion(6)));
  cluster.received.clear();
  cluster.Broadcast(lost);
  EXPECT_TRUE(cluster.RunUntil(Duration::Seconds(1), [&] {
    for (const ToMetadata& m : cluster.received) {
      if (!m.has_subscribe()) continue;
      for (const SectionVersion& s : m.subscribe().sections()) {
        if (s.section() == "line/5" && s.version() == 0) return true;
      }
    }
    return false;
  }));
  EXPECT_EQ(cluster.Kept(1).durable(), 1u);  // what the client taught it
}

TEST_F(LinesTest, TailsCountWhatLayersHold) {
  EXPECT_EQ(client->Write(1, 0, Bytes(1, 8)), wire::Result::kOk);
  cluster.ChangeLine(AddLayer);
  ASSERT_TRUE(Applied(2));
  EXPECT_EQ(client->Write(1, 2, Bytes(2, 3)), wire::Result::kOk);
  cluster.RunFor(Duration::Millis(100));
  FromMetadata order;
  order.mutable_space()->set_id(17);
  order.mutable_space()->add_lineages(5);
  cluster.received.clear();
  cluster.Broadcast(order);
  cluster.RunFor(Duration::Millis(50));
  std::map<uint32_t, std::pair<uint64_t, uint64_t>> layers;
  int answers = 0;
  for (const ToMetadata& m : cluster.received) {
    if (!m.has_space()) continue;
    EXPECT_EQ(m.space().id(), 17u);
    answers += !m.space().more();
    for (const LayerSpace& l : m.space().layers()) {
      layers[l.layer()].first += l.stored_bytes();
      layers[l.layer()].second += l.freed_bytes();
    }
  }
  EXPECT_EQ(answers, 2);  // one from each node; only the tail counts
  EXPECT_EQ(layers[1], std::pair(uint64_t{8 * kBlockBytes}, uint64_t{3 * kBlockBytes}));
  EXPECT_EQ(layers[2], std::pair(uint64_t{3 * kBlockBytes}, uint64_t{3 * kBlockBytes}));
}

// A tail hears of a line from who reads. Until then it cannot say whose the blocks are, and must
// not say that there are none.
TEST(SpaceTest, ALineThatIsMissingIsAskedForFirst) {
  TestCluster cluster;
  for (uint16_t id : {1, 2}) cluster.AddNode(id);
  cluster.RunFor(Duration::Millis(100));
  ASSERT_TRUE(cluster.NameAndOpen({1, 2}));
  TestClient client(cluster, 1);
  client.Connect(1);  // only the head
  ASSERT_EQ(client.Write(1, 0, Bytes(1, 8)), wire::Result::kOk);
  FromMetadata order;
  const auto ask = [&](uint64_t id, uint32_t version) {
    order.mutable_space()->set_id(id);
    order.mutable_space()->clear_versions();
    for (int i = 0; i < order.space().lineages_size(); ++i) {
      order.mutable_space()->add_versions(version);
    }
    cluster.received.clear();
    cluster.Broadcast(order);
    cluster.RunFor(Duration::Millis(50));
  };
  // Of both nodes; nothing before the last of them has answered.
  const auto stored = [&]() -> std::optional<uint64_t> {
    uint64_t bytes = 0;
    int answers = 0;
    for (const ToMetadata& m : cluster.received) {
      answers += m.has_space();
      for (const LayerSpace& l : m.space().layers()) bytes += l.stored_bytes();
    }
    return answers < 2 ? std::nullopt : std::optional(bytes);
  };
  const auto tell = [&](const model::Line& line) {
    FromMetadata news;
    Section& section = *news.mutable_sections()->add_sections();
    section.set_name("line/" + std::to_string(line.lineage.value()));
    section.set_version(line.version.value());
    *section.mutable_line() = control::ToMessage(line);
    cluster.Broadcast(news);
    cluster.RunFor(Duration::Millis(50));
  };
  order.mutable_space()->add_lineages(5);
  order.mutable_space()->add_lineages(99);  // deleted meanwhile
  ask(1, 1);
  EXPECT_EQ(stored(), std::nullopt);
  model::Line gone = cluster.line();
  gone.lineage = LineageId(99);
  gone.layers.clear();
  gone.dropped = true;
  tell(gone);
  EXPECT_EQ(stored(), std::nullopt);
  tell(cluster.line());
  EXPECT_EQ(stored(), 8 * kBlockBytes);
  // An older line than metadata's does not do either: it lacks the newest layer.
  ask(2, 2);
  EXPECT_EQ(stored(), std::nullopt);
  // One order that is never answered does not keep the next from it.
  cluster.RunFor(Duration::Seconds(11));
  ask(3, 1);
  EXPECT_EQ(stored(), 8 * kBlockBytes);
}

TEST_F(LinesTest, HeartbeatsCountWhatClientsReadAndWrote) {
  for (uint32_t i = 0; i < 5; ++i)
    EXPECT_EQ(client->Write(1, 4 * i, Bytes(i, 2)), wire::Result::kOk);
  for (uint32_t i = 0; i < 3; ++i) client->Read(2, {0, 4});
  cluster.received.clear();
  cluster.RunFor(Duration::Millis(700));
  std::map<uint32_t, DiskRoom> rooms;
  for (const ToMetadata& m : cluster.received) {
    for (const DiskRoom& room : m.heartbeat().disks()) rooms[room.disk()] = room;
  }
  EXPECT_EQ(rooms[2].reads(), 3u);
  EXPECT_EQ(rooms[2].read_bytes(), 3u * 4 * kBlockBytes);
  EXPECT_EQ(rooms[1].reads(), 0u);
  for (uint32_t mirror : {1, 2}) {
    EXPECT_EQ(rooms[mirror].writes(), 5u);
    EXPECT_EQ(rooms[mirror].written_bytes(), 5u * 2 * kBlockBytes);
  }
}

}  // namespace
}  // namespace storpool::node
