// The cluster map as its readers get it: sections with versions of their own (design 6.6).
//
//   "disks"            nodes and disks
//   "table/ID"         the newest named config of each chain; pages of at most kConfigsPerPage
//   "line/LINEAGE"     a line; of a deleted one: dropped, with the highest version; of an unknown
//                      one: nothing. The section's version is the line's, so a reader of a long
//                      line gets what changed since
//   "attachments/ID"   of that client, with lines and volumes; or those that changed
//
// A page that is not the last one carries the version that its reader had before, so that a reader
// that misses the rest asks for all of it again.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "lib/metadata/state/state.h"
#include "storpool/v1/control.pb.h"

namespace storpool::metadata {

inline constexpr int kConfigsPerPage = 256;
inline constexpr size_t kSubscriptionsMax = 65536;
inline constexpr size_t kNodeSubscriptionsMax = 1 << 24;  // a node follows every line it has

std::string LineSectionName(uint64_t lineage);
bool IsSection(const std::string& name);
// 0 unless it is the section of a line.
uint64_t LineageOfSection(const std::string& section);
std::string AttachmentsSectionName(uint32_t client);

// A line for a reader that has version `known` of it (0: nothing): only what changed, if that is
// worth it.
Line LineFor(const State& state, uint64_t lineage, uint32_t known);

// Whether a reader knows what to do with only those attachments that changed.
enum class TakesChanges { kNo, kYes };

// What a reader that has version `known` of this section (0: nothing) must get; nothing if that is
// the newest or no such section exists.
std::vector<Section> SectionsAbove(const State& state, const std::string& name, uint64_t known,
                                   TakesChanges takes = TakesChanges::kNo);

// What one peer follows, and what it has been sent.
class Subscriptions {
 public:
  // False if it asks for more than `max`, or if that is no section (IsSection).
  bool Add(const SectionVersion& wanted, size_t max);
  // As if all were added once more: what could not be told may be by now.
  void AskAgain();
  // Of the sections that `changed` and those that were added since: what is newer than what was
  // sent; counts it as sent. Nothing comes after a line that was dropped: that one is followed no
  // more.
  std::vector<Section> TakeNews(const State& state, const std::set<std::string>& changed);
  size_t size() const { return sent_.size(); }

  TakesChanges takes_changes = TakesChanges::kNo;
  // Not 0: it gets only the disks, this client's attachments, and their lines and tables.
  uint32_t only_for_client = 0;

 private:
  std::set<std::string> allowed_;  // by that, when it was last asked
  std::map<std::string, uint64_t> sent_;
  std::set<std::string> added_;
};

}  // namespace storpool::metadata
