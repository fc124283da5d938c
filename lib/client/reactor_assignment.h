// Decides which reactor of a client serves each attachment (design 9.12).
//
// Invariant: a volume keeps its reactor for the life of the process, even across a detach. Its
// kernel device and the record of its ended sessions therefore never have two owners. Attachments
// for iSCSI, which have neither device nor export, always belong to the first reactor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "storpool/v1/control.pb.h"

namespace storpool::client {

class ReactorAssignment {
 public:
  explicit ReactorAssignment(size_t reactors) : reactors_(reactors) {}

  // Below feature level 4 a node may allow one connection per client: only one reactor is used.
  void set_level(uint32_t level) { level_ = level; }
  // An earlier process has left a kernel device of this volume. If the volume is not attached at
  // first, the first reactor removes the device, and serves the volume should it return.
  void AddLeftDevice(const std::string& global_id) { left_.insert(global_id); }

  // Gives each new volume to the reactor that has the fewest attachments.
  void Apply(const Sections& sections);
  // Removes the attachments of other reactors from sections that were applied.
  void Filter(size_t reactor, Sections& sections) const;

  // By name, or "~" and the global id. 0 if no such volume is attached.
  size_t ReactorOf(std::string_view name) const;
  // The usable volumes of all reactors but the first.
  std::vector<std::string> NamesElsewhere() const;

 private:
  void ApplyAttachments(uint64_t version, const AttachmentsSection& news);
  size_t OwnerOf(const Attachment& attachment) const;

  const size_t reactors_;
  uint32_t level_ = 0;
  std::set<std::string> left_;
  std::map<uint64_t, size_t> homes_;  // by volume
  AttachmentsSection attached_;
  uint64_t version_ = 0;  // of `attached_`
  bool has_attachments_ = false;
};

}  // namespace storpool::client
