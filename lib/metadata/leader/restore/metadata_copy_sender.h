// Below feature level 6, sends nodes the metadata copy (design 6.13): a base, and at most once a
// second all changes since. A new base replaces both when the changes have grown large.
//
// Invariant: base and changes together are the state after one command. Nothing is sent during a
// restore.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "lib/metadata/leader/core/context.h"

namespace storpool::metadata {

class MetadataCopySender {
 public:
  explicit MetadataCopySender(const Context& context) : context_(context) {}

  // Before what the command has changed is written.
  void OnApplied();
  void OnNodeHere(const PeerState& peer);
  // When all that was applied is written.
  void Tick(Instant now);

 private:
  bool MakeBase();
  void Send(const PeerState& peer, bool of_changes, const std::string& bytes) const;

  const Context& context_;
  std::string base_;  // empty: there is none
  uint64_t base_version_ = 0;
  std::map<std::string, std::optional<std::string>> changes_;
  bool has_news_ = false;
  bool is_too_large_ = false;
  std::set<uint32_t> lacking_;  // nodes that have not got the base
  Instant send_at_;
};

}  // namespace storpool::metadata
