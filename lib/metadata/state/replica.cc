#include "lib/metadata/state/replica.h"

#include <utility>

#include "lib/base/check.h"

namespace storpool::metadata {
namespace {

// The log between two durable states is limited both in entries and in bytes.
constexpr uint64_t kTrimEvery = 1024;
constexpr uint64_t kTrimEveryBytes = 4 << 20;

}  // namespace

Replica::Replica(env::KeyValueStore& store, env::ReplicatedLog& log, env::LogSink& sink)
    : log_(log), sink_(sink), state_(store) {}

Replica::~Replica() { *alive_ = false; }

absl::Status Replica::Start(std::function<void()> on_gap) {
  SP_RETURN_IF_ERROR(state_.Load());
  SP_RETURN_IF_ERROR(state_.Sync());  // so that what it says to have is durable
  log_.Follow(
      {state_.applied(), state_.digest()},
      [this, alive = alive_](const auto& entry) {
        if (*alive) OnEntry(entry);
      },
      [alive = alive_, on_gap = std::move(on_gap)] {
        if (*alive) on_gap();
      });
  return absl::OkStatus();
}

void Replica::OnEntry(const env::ReplicatedLog::LogEntry& entry) {
  Command command;
  SP_CHECK(command.ParseFromString(entry.command));  // the log is ours and durable
  const uint64_t generation = state_.cluster().generation();
  const Outcome outcome = state_.ApplyInMemory(entry.index, command, entry.digest);
  listener_ == nullptr ? WriteApplied() : listener_->OnApplied(command, outcome, generation);
  bytes_since_trim_ += entry.command.size();
  const bool is_due = entry.index % kTrimEvery == 0 || bytes_since_trim_ >= kTrimEveryBytes;
  if (!is_due || !state_.Sync().ok()) return;
  bytes_since_trim_ = 0;
  if (const absl::Status trimmed = log_.Trim(entry.index); !trimmed.ok()) {
    sink_.Log(env::LogLevel::kWarning, "metadata", trimmed.ToString());
  }
}

}  // namespace storpool::metadata
