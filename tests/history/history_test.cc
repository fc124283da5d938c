// Properties of metadata over random histories of every admin method. HISTORY_SEED=N runs one long
// history, and prints its calls.
#include <gtest/gtest.h>

#include <cstdlib>
#include <iostream>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "lib/api/testing/random_history/random_history.h"
#include "lib/metadata/leader/testing/store_comparison.h"
#include "lib/metadata/state/restore/backup.h"
#include "lib/metadata/state/restore/copy_stream.h"

namespace storpool::api {
namespace {

using metadata::StoreComparison;
using Lines = std::vector<std::string>;
using Names = std::set<std::string>;

const Names kMethodsThatCannotSucceed = {
    "AuditList",     // The listeners answer it, not Admin.
    "DaemonReport",  // Fake peers keep no log.
};
const Names kKindsThatNeedNotOccur = {
    "digest",        // Only a log that daemons share has one.
    "found_table/",  // Only the older path of a restore has these.
    "staged/",       // Most states fit into one command.
};

// What Restore changes, before any node has reported.
StoreComparison ComparisonAcrossJumps() {
  return StoreComparison({
      {"applied", {}, "the log begins anew"},
      {"cluster",
       {"restoring", "restore_waits_for", "restored_version", "rescans", "history_due", "rollback",
        "copies_checked"},
       "restore mode begins"},
      {"cluster",
       {"version_base", "next_volume", "next_lineage", "lost_lineages", "layers_above",
        "next_fence", "last_operation", "next_table", "next_template", "min_generation"},
       "numbers that were given out later must not be used again"},
      {"chain/", {"epoch_floor", "lives", "unwritten_since"}, "each chain is named again"},
      {"volume/", {"next_generation"}, "later sessions are fenced"},
      {"volume/", {"trash.held"}, "nothing is purged until the operator confirms"},
      {"line/", {"version", "since", "filled"}, "nodes may have later versions"},
      {"fill/", {"client", "next", "done", "layer"}, "a later revert may have freed the copies"},
      {"merge/", {"client", "next"}, "likewise"},
      {"client/", {"process"}, "all sessions begin anew"},
      {"attachment/", {"attachment.granted"}, "all sessions begin anew"},
      {"operation/", {}, "the nodes know how it ended"},
  });
}

// What may differ between the newest state and a cluster that runs again after a restore.
StoreComparison ComparisonAfterRestore() {
  return StoreComparison({
      {"applied", {}, "the log begins anew"},
      {"section/", {}, "versions only grow"},
      {"cluster", {"history"}, "a restore begins one"},
      {"cluster",
       {"version_base", "generation", "next_volume", "next_lineage", "lost_lineages",
        "layers_above", "next_fence", "last_operation", "next_table", "next_template",
        "min_generation"},
       "numbers that were given out later must not be used again"},
      {"line/", {"version", "since"}, "nodes may have later versions"},
      {"layer/", {"changed"}, "the version of its line"},
      {"removed/", {"removed.changed"}, "the version of its line"},
      {"chain/", {}, "chains open in new epochs, and their relocation goes on"},
      {"former/", {}, "likewise"},
      {"node/", {"process"}, "daemons restart"},
      {"disk/", {"disk.incarnation"}, "likewise"},
      {"cluster", {"security.left_behind"}, "likewise"},
      {"client/", {"process", "floors"}, "all sessions begin anew"},
      {"volume/", {"next_generation"}, "likewise"},
      {"attachment/", {"attachment.generation", "attachment.floors"}, "likewise"},
      {"fill/", {"generation", "client"}, "likewise"},
      {"merge/", {"generation", "client"}, "likewise"},
      {"line/", {"filled"}, "only a fill that runs again lets reads skip the parents again"},
      {"operation/", {}, "a change that has not been answered yet is given up"},
      {"cluster", {"expiry_held"}, "nothing expires until the operator confirms"},
      {"volume/", {"trash.held"}, "nothing is purged until the operator confirms"},
  });
}

std::string BackupOf(const env::KeyValueStore& store) {
  std::string backup;
  EXPECT_EQ(metadata::Backup(store, [&](std::string_view piece) { backup += piece; }),
            absl::OkStatus());
  return backup;
}

void ExpectBackupIsWhole(const env::KeyValueStore& store, StoreComparison& comparison) {
  env::MemoryKeyValueStore restored;
  ASSERT_EQ(metadata::Restore(BackupOf(store), restored), absl::OkStatus());
  EXPECT_EQ(comparison.Differences(store, restored), Lines());
}

// Through the stream that disks get.
void ExpectCopyIsWhole(const metadata::State& state) {
  const std::vector<ClusterKey> secrets = {{SecretKey("secret")}};
  const metadata::CopyEncoder encoder(state, secrets);
  std::string stream;
  const auto append = [&](std::string_view key, std::string_view value) {
    encoder.Append(MetadataCopyExtent::WHOLE, std::string(key), std::string(value), stream);
    return true;
  };
  ASSERT_EQ(state.store().Scan("", append), absl::OkStatus());
  metadata::CopyDecoder decoder;
  ASSERT_EQ(decoder.Add(stream), absl::OkStatus());
  const metadata::CopiedState copied = decoder.Finish(secrets, "").value();
  EXPECT_EQ(metadata::CheckCopiedState(copied, state.cluster().uuid()), absl::OkStatus());
  env::MemoryKeyValueStore store;
  metadata::Records records;
  ASSERT_EQ(metadata::LoadCopiedState(copied, store, records), absl::OkStatus());
  EXPECT_EQ(StoreComparison({{"applied", {}, "of one log"}}).Differences(state.store(), store),
            Lines());
}

// Applies a cluster's log to the store that it began with, and so also sees the records that exist
// only briefly.
class Replay : private env::MemoryKeyValueStore {
 public:
  explicit Replay(const std::string& backup = "") {
    if (!backup.empty()) EXPECT_EQ(metadata::Restore(backup, *this), absl::OkStatus());
    EXPECT_EQ(state_.Load(), absl::OkStatus());
  }

  // Calls `on_new_kind` after each command that is among the first to write a kind of record.
  void CatchUp(const env::MemoryLogMedium& log, const std::function<void()>& on_new_kind) {
    while (state_.applied() < log.last_index) {
      metadata::Command command;
      ASSERT_TRUE(command.ParseFromString(log.entries.at(state_.applied() + 1)));
      is_new_ = false;
      state_.Apply(state_.applied() + 1, command);
      if (is_new_ && state_.initialized()) on_new_kind();
    }
  }
  const metadata::State& state() const { return state_; }

  std::map<std::string, int> kinds;  // how often each was written

 private:
  absl::Status Write(const env::KeyValueBatch& batch, bool) override {
    for (const auto& change : batch.changes()) {
      if (++kinds[metadata::KindOfKey(change.key)] <= 2) is_new_ = true;
    }
    return MemoryKeyValueStore::Write(batch, /*sync=*/true);
  }

  metadata::State state_{*this};
  bool is_new_ = false;
};

// What no history has reached so far.
struct Unreached {
  Unreached() {
    for (const AdminMethod& method : AllAdminMethods()) {
      methods.emplace(method.name);
      if (!method.is_query()) fields.merge(FieldsBelow(*NewRequest(method.name)->GetDescriptor()));
    }
  }
  void Remove(const RandomHistory& history, const Replay& replay) {
    for (const AdminMethod& method : AllAdminMethods()) {
      if (history.SuccessesOf(method) > 0) methods.erase(std::string(method.name));
    }
    std::erase_if(fields, [&](const std::string& name) { return history.SuccessesOf(name) > 0; });
    std::erase_if(kinds, [&](const std::string& kind) { return replay.kinds.contains(kind); });
  }
  Names NeededKinds() const {
    Names needed = kinds;
    for (const std::string& kind : kKindsThatNeedNotOccur) needed.erase(kind);
    return needed;
  }

  Names methods;
  Names fields;  // of changes
  Names kinds = metadata::AllKindsOfKeys();
};

struct Comparisons {
  StoreComparison across_jumps = ComparisonAcrossJumps();
  StoreComparison after_restore = ComparisonAfterRestore();
};

void ExpectRestoreLosesNothing(HistoryCluster& cluster, const std::string& backup,
                               StoreComparison& comparison) {
  cluster.Repair();
  cluster.RestartNodes();  // As after the restore: a disk that was forgotten meanwhile is added.
  // Changes reach the disks within a second, and the leader goes on making some of its own.
  for (uint64_t version = 0; version != cluster.fake().state().version();) {
    version = cluster.fake().state().version();
    cluster.Run(Duration::Seconds(2));
  }
  const env::MemoryKeyValueStore newest = cluster.fake().store;
  cluster.RestoreFrom(backup);
  cluster.Run(Duration::Seconds(2));
  EXPECT_EQ(absl::StrJoin(comparison.Differences(newest, cluster.fake().store), "\n"), "");
}

void CheckHistory(uint64_t seed, int rounds, bool prints, Comparisons& comparisons,
                  Unreached& unreached) {
  RandomHistory history(seed);
  if (prints) {
    history.on_call = [](const google::protobuf::Message& request, const absl::Status& status) {
      std::cout << MethodOf(request).name << " { " << request.ShortDebugString() << " } "
                << status.code() << " " << status.message() << std::endl;
    };
  }
  metadata::FakeCluster& cluster = history.cluster().fake();
  auto replay = std::make_unique<Replay>();
  const auto expect_whole = [&] {
    ExpectBackupIsWhole(replay->state().store(), comparisons.across_jumps);
    ExpectCopyIsWhole(replay->state());
  };
  Random random(seed);
  std::vector<std::string> backups = {BackupOf(cluster.store)};
  for (int round = 0; round < rounds; ++round) {
    SCOPED_TRACE(absl::StrCat("seed ", seed, ", round ", round));
    history.RunRound();
    if (testing::Test::HasFailure()) return;
    replay->CatchUp(cluster.medium, expect_whole);
    EXPECT_EQ(StoreComparison().Differences(cluster.store, replay->state().store()), Lines());
    expect_whole();
    unreached.Remove(history, *replay);
    const std::string earlier = backups[random.Below(backups.size())];
    backups.push_back(BackupOf(cluster.store));
    ExpectRestoreLosesNothing(history.cluster(), earlier, comparisons.after_restore);
    replay = std::make_unique<Replay>(earlier);
  }
}

TEST(HistoryTest, ReplaysBackupsAndRestoresEqualTheState) {
  const char* chosen = std::getenv("HISTORY_SEED");
  const bool is_long = chosen != nullptr || std::getenv("STORPOOL_TEST_LONG") != nullptr;
  const int rounds = is_long ? 8 : 3;
  Comparisons comparisons;
  Unreached unreached;
  const size_t fields = unreached.fields.size();
  if (chosen != nullptr) {
    return CheckHistory(std::stoull(chosen), rounds, /*prints=*/true, comparisons, unreached);
  }
  // Any change of the product changes the histories, so the short run takes as many as it needs.
  const auto is_enough = [&] {
    return !is_long && unreached.methods == kMethodsThatCannotSucceed &&
           unreached.NeededKinds().empty() && comparisons.across_jumps.UnusedExceptions().empty() &&
           unreached.fields.size() < fields / 5;
  };
  for (uint64_t seed = 1; seed <= 15 && !is_enough(); ++seed) {
    CheckHistory(seed, rounds, /*prints=*/false, comparisons, unreached);
    if (HasFailure()) return;
  }
  EXPECT_EQ(unreached.methods, kMethodsThatCannotSucceed);
  EXPECT_EQ(unreached.NeededKinds(), Names());
  EXPECT_EQ(comparisons.across_jumps.UnusedExceptions(), Lines());
  std::cout << unreached.fields.size() << " of " << fields
            << " fields of changes never succeeded: " << absl::StrJoin(unreached.fields, " ")
            << "\n";
  EXPECT_LT(unreached.fields.size(), fields / 5);
}

TEST(HistoryTest, ASeedGivesOneHistory) {
  RandomHistory first(1), second(1);
  for (int i = 0; i < 30; ++i) {
    first.Step();
    second.Step();
  }
  EXPECT_EQ(first.cluster().fake().medium.entries, second.cluster().fake().medium.entries);
}

env::MemoryKeyValueStore StoreWith(const std::map<std::string, std::string>& values) {
  env::KeyValueBatch batch;
  for (const auto& [key, value] : values) batch.Put(key, value);
  env::MemoryKeyValueStore store;
  EXPECT_EQ(store.Write(batch, /*sync=*/true), absl::OkStatus());
  return store;
}

TEST(StoreComparisonTest, NamesKeysAndFieldsAndUnusedExceptions) {
  Volume volume;
  volume.add_tags()->set_value("a");
  const std::string before = volume.SerializeAsString();
  const auto left = StoreWith({{"volume/1", before}, {"volume/2", before}, {"new/1", ""}});
  volume.mutable_tags(0)->set_value("b");
  volume.add_tags()->set_name("n");
  volume.set_name("v");
  const auto right =
      StoreWith({{"volume/1", volume.SerializeAsString()}, {"applied", "7"}, {"new/1", ""}});
  const std::string unknown =
      "new/1: unknown kind; add it to AllRecordTypes in store_comparison.cc";
  const std::string missing = R"(volume/2: { tags { value: "a" } } != absent)";
  EXPECT_EQ(StoreComparison().Differences(left, right),
            Lines({"applied: absent != 7", unknown, R"(volume/1 name: "" != "v")",
                   R"(volume/1 tags[0].value: "a" != "b")",
                   R"(volume/1 tags[1]: absent != { name: "n" })", missing}));

  StoreComparison lenient(
      {{"applied", {}, "a"}, {"volume/", {"tag"}, "b"}, {"volume/", {"name", "tags"}, "c"}});
  EXPECT_EQ(lenient.Differences(left, right), Lines({unknown, missing}));
  EXPECT_EQ(lenient.UnusedExceptions(), Lines({"volume/ {tag}: b"}));
}

TEST(StoreComparisonTest, KnowsEveryKindThatTheStateLoads) {
  for (const std::string& kind : metadata::AllKindsOfKeys()) {
    const auto store = StoreWith({{kind, ""}});
    EXPECT_EQ(StoreComparison().Differences(store, store), Lines());
  }
}

}  // namespace
}  // namespace storpool::api
