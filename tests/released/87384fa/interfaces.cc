// Programs that embed the library implement its interfaces and call them, as 87384fa declares them.
#include <cstdio>
#include <string>
#include <utility>
#include <vector>

#include "lib/embed/cluster_file.h"
#include "lib/embed/metadata_store.h"
#include "lib/env/entropy.h"
#include "lib/env/key_value.h"
#include "lib/env/log_sink.h"
#include "lib/env/reactor.h"
#include "lib/env/replicated_log.h"

namespace env = storpool::env;

struct Sink : env::LogSink {
  bool Enabled(env::LogLevel level) const override { return level >= env::LogLevel::kInfo; }
  void Log(env::LogLevel, std::string_view, std::string_view) override {}
};

struct Numbers : env::Entropy {
  void Fill(std::span<uint8_t> bytes) override {
    for (uint8_t& byte : bytes) byte = 7;
  }
};

struct Store : env::KeyValueStore {
  absl::StatusOr<std::string> Get(std::string_view) const override { return std::string(); }
  absl::Status Write(const env::KeyValueBatch& batch, bool) override {
    return batch.empty() ? absl::OkStatus() : absl::UnimplementedError("read only");
  }
  absl::Status Scan(std::string_view,
                    const std::function<bool(std::string_view, std::string_view)>&) const override {
    return absl::OkStatus();
  }
};

struct Log : env::ReplicatedLog {
  void Append(std::vector<std::string> commands,
              absl::AnyInvocable<void(absl::Status)> done) override {
    for (std::string& command : commands) entries.push_back({entries.size() + 1, command});
    done(absl::OkStatus());
  }
  void Subscribe(uint64_t from_index, absl::AnyInvocable<void(const LogEntry&)> on_entry) override {
    for (const LogEntry& entry : entries) {
      if (entry.index >= from_index) on_entry(entry);
    }
  }
  absl::Status Trim(uint64_t index) override {
    std::erase_if(entries, [index](const LogEntry& entry) { return entry.index <= index; });
    return absl::OkStatus();
  }
  uint64_t last_index() const override { return entries.empty() ? 0 : entries.back().index; }
  std::vector<LogEntry> entries;
};

// Never called: it has to compile.
void ReadMetadata(const std::string& folder, env::Reactor& reactor, env::Entropy& entropy) {
  const auto cluster = storpool::embed::InitMetadata(folder, "sofia.one", entropy);
  const auto file = storpool::embed::LoadClusterFile(storpool::embed::ClusterFilePath(folder));
  auto store = storpool::embed::OpenMetadataStore(folder, reactor);
  if (!cluster.ok() || !file.ok() || !store.ok() || (*store)->term() == 0) return;
  env::KeyValueStore& state = (*store)->state();
  env::ReplicatedLog& log = (*store)->log();
  log.Subscribe(1, [](const env::ReplicatedLog::LogEntry& entry) {
    std::printf("%llu %s\n", static_cast<unsigned long long>(entry.index), entry.command.c_str());
  });
  log.Append({"a"}, [](absl::Status) {});
  const absl::Status trimmed = log.Trim(log.last_index());
  const absl::Status restored = storpool::embed::RestoreMetadata("backup", folder);
  if (trimmed.ok() && restored.ok() && state.Get("a").ok()) std::puts("done");
}

int main() {
  Sink sink;
  Numbers numbers;
  Store store;
  Log log;
  std::string given;
  log.Append({"a", "b", "c"}, [&](absl::Status status) { given += status.ok() ? "!" : "?"; });
  log.Subscribe(2, [&](const env::ReplicatedLog::LogEntry& entry) { given += entry.command; });
  const bool good = given == "!bc" && log.Trim(2).ok() && log.last_index() == 3 &&
                    numbers.Next() != 0 && store.Get("a").ok() &&
                    sink.Enabled(env::LogLevel::kError);
  return good ? 0 : 1;
}
