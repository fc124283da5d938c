// What a simulated metadata daemon asks of the one that leads: nothing but its state.
#pragma once

#include <cstdint>
#include <memory>
#include <utility>

#include "lib/api/commands.h"
#include "lib/api/unanswered.h"
#include "lib/sim/metadata.h"

namespace storpool::sim {

class AtLeader final : public api::Commands {
 public:
  explicit AtLeader(SimMetadata& metadata) : metadata_(metadata) {}
  void Run(const google::protobuf::Message&, std::shared_ptr<google::protobuf::Message>,
           metadata::Caller, Ended ended) override {
    ended(api::NoLeader());
  }
  void Backup(api::Done<BackupPieces> done) override {
    if (!metadata_.running()) return done(api::NoLeader());
    metadata_.admin().Backup(std::move(done));
  }
  uint64_t generation() const override { return 0; }
  bool runs_here() const override { return false; }

 private:
  SimMetadata& metadata_;
};

}  // namespace storpool::sim
