// Restore mode: reads the copies that nodes have from feature level 6 on, and has the newest state
// replace the restored one (design 6.16).
//
// Invariant: it is busy as long as a node that is connected or awaited has a newer copy that has
// not proved unreadable.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "lib/metadata/leader/core/context.h"
#include "lib/metadata/state/restore/copy_stream.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

class CopyFetcher {
 public:
  // Gets a newer copy that does not replace the state.
  using Merge = std::function<void(const PeerState& from, const Records& copy, uint64_t version,
                                   CopyScope scope)>;

  CopyFetcher(const Context& context, Merge merge)
      : context_(context), state_(context.state), merge_(std::move(merge)) {}

  // Whenever restore mode begins.
  void Start();
  void OnNodeHere(const PeerState& peer);
  void OnAnswer(const PeerState& peer, const MetadataCopyAnswer& answer);
  // `may_replace`: no command that was derived from the present state is still to come.
  void Continue(bool may_replace);

  bool is_busy() const { return fetch_.has_value() || Choose().has_value(); }
  bool is_reading() const { return fetch_.has_value(); }
  // The last part is on its way into the log, and nothing may follow it.
  bool is_replacing() const { return fetch_ && fetch_->is_replacing; }
  // Nodes that have shown a copy which is readable, or not newer than the state.
  std::set<uint32_t> NodesWithCopy() const;

 private:
  struct Offer {
    uint32_t node = 0;
    StoredMetadataCopy stored;
    int failures = 0;
  };
  struct Choice {
    uint32_t disk = 0;
    MetadataCopyExtent extent;
  };
  struct Fetch {
    Choice choice;
    uint64_t read_bytes = 0;
    CopyDecoder decoder = {};
    std::optional<CopiedState> state = std::nullopt;  // what is not in the log yet
    std::string unsent = {};
    uint32_t parts = 0;
    uint64_t awaited = 0;  // an order
    Instant awaited_until = {};
    bool is_replacing = false;
  };

  std::optional<Choice> Choose() const;
  uint64_t NewestTaken() const;
  void RaiseLevel();
  void Read(Fetch& fetch);
  absl::Status Decode(const PeerState& from, Fetch& fetch);
  void ProposePart(Fetch& fetch);
  void Fail(const std::string& why);

  const Context& context_;
  const State& state_;
  const Merge merge_;
  std::map<uint32_t, Offer> offers_;  // by disk
  std::optional<Fetch> fetch_;
  uint64_t merged_version_ = 0;         // of the newest copy that `merge_` got,
  uint64_t merged_access_version_ = 0;  // and with those of scope ACCESS
  uint64_t orders_ = 0;
  bool is_proposing_ = false;
  Instant propose_at_;  // after a refusal
};

}  // namespace storpool::metadata
