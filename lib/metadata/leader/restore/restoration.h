// After a restore from a backup (R22): what nodes know better than it.
//
// Invariant: the restored cluster decides nothing before all nodes have said which lines they have,
// and clients had time to say what they have attached.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "lib/base/types.h"
#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/leader/restore/copy_fetcher.h"
#include "lib/metadata/leader/restore/restored_security.h"
#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class Restoration {
 public:
  explicit Restoration(const Context& context) : context_(context), state_(context.state) {}

  // When the leader starts, and whenever restore mode begins.
  void Start(Instant now);
  void OnLinesHere(const PeerState& peer, const LinesHere& message);
  void Continue() { fetcher_.Continue(/*may_replace=*/!security_.is_busy()); }
  void Tick(Instant now);
  // An error for what must not enter the log while a copy is taken.
  absl::Status Check(const Command& command) const;
  CopyFetcher& fetcher() { return fetcher_; }
  // Whether it has ended since this was asked last.
  bool TakeEnd();
  RestoredSecurity& security() { return security_; }
  const RestoredSecurity& security() const { return security_; }

 private:
  struct CopyNotes {
    std::string base, changes;
  };

  void OnCopyPiece(uint32_t node, const ArkPiece& piece);
  void TakeCopy(const PeerState& peer);
  void Merge(const PeerState& peer, const Records& copy, uint64_t version, CopyScope scope);
  void AddLine(const PeerState& peer, const Line& line);
  // Reports are batched into commands that either kind of log accepts.
  void Add(const Command& part);
  void Flush();

  const Context& context_;
  const State& state_;
  RestoredSecurity security_{context_};
  CopyFetcher fetcher_{context_, std::bind_front(&Restoration::Merge, this)};
  bool restoring_ = false;          // when TakeEnd was asked last
  std::set<uint32_t> have_spoken_;  // nodes whose lines are all known
  Instant hear_clients_until_;
  std::map<uint32_t, CopyNotes> copies_;  // by node, while they arrive
  uint64_t copy_version_ = 0;             // of the newest that was merged,
  uint64_t access_version_ = 0;           // and with those of the scope ACCESS
  Command batch_;
  size_t batch_bytes_ = 0;
};

}  // namespace storpool::metadata
