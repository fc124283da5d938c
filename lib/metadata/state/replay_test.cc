// Logs are replayed by later releases. testdata/COMMIT.log is the log of a cluster that the
// programs of that release ran (for each entry its length, 4 bytes, and the command), COMMIT.backup
// the backup that they made behind its last entry: the same log must give the same state, byte for
// byte.
#include <gtest/gtest.h>

#include <cstring>
#include <fstream>
#include <iterator>
#include <set>
#include <string>

#include "lib/env/memory/memory_key_value.h"
#include "lib/metadata/state/restore/backup.h"
#include "lib/metadata/state/state.h"

namespace storpool::metadata {
namespace {

std::string Content(const std::string& name) {
  std::ifstream file("lib/metadata/state/testdata/" + name, std::ios::binary);
  EXPECT_TRUE(file.good()) << name;
  return {std::istreambuf_iterator<char>(file), std::istreambuf_iterator<char>()};
}

// Into an empty store; returns the kinds of its commands.
std::set<int> Replay(const std::string& log, env::KeyValueStore& store) {
  State state(store);
  EXPECT_TRUE(state.Load().ok());
  std::set<int> kinds;
  for (size_t at = 0; at < log.size();) {
    uint32_t size_bytes = 0;
    std::memcpy(&size_bytes, log.data() + at, sizeof size_bytes);
    Command command;
    EXPECT_TRUE(command.ParseFromString(log.substr(at + sizeof size_bytes, size_bytes)));
    kinds.insert(command.what_case());
    state.Apply(state.applied() + 1, command);
    at += sizeof size_bytes + size_bytes;
  }
  return kinds;
}

std::string BackupOf(const env::KeyValueStore& store) {
  std::string backup;
  EXPECT_TRUE(Backup(store, [&backup](std::string_view piece) { backup += piece; }).ok());
  return backup;
}

TEST(ReplayTest, TheLogOfTheFirstReleaseGivesTheStateThatItGaveThere) {
  env::MemoryKeyValueStore store;
  const std::set<int> kinds = Replay(Content("87384fa.log"), store);
  EXPECT_EQ(kinds.size(), 34u);  // all but RenewSession, DeleteExpired and LinesFound
  EXPECT_TRUE(BackupOf(store) == Content("87384fa.backup"))
      << "some command is applied differently now";
}

// Of four writes it takes one.
class StoreWithoutRoom : public env::MemoryKeyValueStore {
 public:
  absl::Status Write(const env::KeyValueBatch& batch, bool sync) override {
    if (++writes_ % 4 != 0) return absl::ResourceExhaustedError("no room");
    return MemoryKeyValueStore::Write(batch, sync);
  }

 private:
  int writes_ = 0;
};

TEST(ReplayTest, AStoreThatCouldNotBeWrittenForAWhileHasNoHole) {
  std::string log = Content("87384fa.log");
  StoreWithoutRoom store;
  Replay(log, store);
  State state(store);
  ASSERT_TRUE(state.Load().ok());
  // The rest is what a daemon does when it starts again: the log from there on.
  for (uint64_t index = 1; !log.empty(); ++index) {
    uint32_t size_bytes = 0;
    std::memcpy(&size_bytes, log.data(), sizeof size_bytes);
    Command command;
    ASSERT_TRUE(command.ParseFromString(log.substr(sizeof size_bytes, size_bytes)));
    if (index > state.applied()) state.Apply(index, command);
    log.erase(0, sizeof size_bytes + size_bytes);
  }
  while (!state.Sync().ok()) continue;
  EXPECT_TRUE(BackupOf(store) == Content("87384fa.backup"));
}

}  // namespace
}  // namespace storpool::metadata
