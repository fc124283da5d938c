// The metadata copy on the disks of a FakeNode.
#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "lib/metadata/leader/testing/fake_cluster.h"

namespace storpool::metadata {

void FakeNode::TakeCopy(const FromMetadata& message) {
  if (message.has_ark()) {
    std::string& note = message.ark().of_changes() ? ark_changes : ark_base;
    note = note.substr(0, message.ark().offset_bytes()) + message.ark().data();
  }
  if (message.has_copy() && keeps_copy) FollowCopyOrder(message.copy());
}

void FakeNode::FollowCopyOrder(const MetadataCopyOrder& order) {
  if (order.replaces_notes()) ark_base = ark_changes = "";
  if (!HasDisk(order.disk())) return;
  Copy& copy = copies[order.disk()];
  ToMetadata message;
  MetadataCopyAnswer& answer = *message.mutable_copy();
  answer.set_id(order.id());
  const bool is_next = order.stream() != copy.stored.stream();
  std::string& bytes = is_next ? copy.next_bytes : copy.bytes;
  if (order.begins()) bytes.clear();
  if (order.discards()) {
    copy = Copy();
  } else if (order.read_bytes() != 0) {
    answer.set_data(bytes.substr(order.offset_bytes(), order.read_bytes()));
  } else if (order.stream() != 0 && is_next && is_full) {
    answer.set_error("the disk is full");
    answer.set_is_full(true);
  } else if (order.stream() != 0) {
    EXPECT_EQ(order.offset_bytes(), bytes.size());
    bytes += order.data();
    copy_bytes_written += order.data().size();
    if (order.has_head() && is_next) {
      copy.bytes = std::exchange(copy.next_bytes, "");
      copy.stored.clear_damaged();
      copy.stored.set_stream(order.stream());
    }
    if (order.has_head()) *copy.stored.mutable_head() = order.head();
  }
  copy.stored.set_disk(order.disk());
  copy.stored.set_end_bytes(copy.bytes.size());
  *answer.mutable_stored() = copy.stored;
  Say(message);
}

void FakeNode::ReportChainsAndCopy() {
  ToMetadata message;
  LinesHere& here = *message.mutable_lines_here();
  here.set_more(true);
  here.mutable_copy()->set_data(ark_base);
  Say(message);
  here.mutable_copy()->set_of_changes(true);
  here.mutable_copy()->set_data(ark_changes);
  for (const auto& [raw, held] : chains) {
    NamedConfig& config = *here.add_configs();
    *config.mutable_last_opened() = *config.mutable_named() = held.opened;
  }
  Say(message);
}

}  // namespace storpool::metadata
