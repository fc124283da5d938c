#include "lib/node/metadata_copy_orders.h"

#include <string>
#include <utility>

#include "lib/base/check.h"
#include "lib/chunkstore/copy_store.h"
#include "lib/model/metadata_copy.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"
#include "lib/node/reports.h"

namespace storpool::node {
namespace {

// The disk's store calls it, so the disk still exists.
struct CopyAnswerer {
  uint64_t id;
  DiskHost* disk;
  Reports* reports;

  void Send(const absl::Status& status, std::string data = {}) const {
    ToMetadata message;
    MetadataCopyAnswer& answer = *message.mutable_copy();
    answer.set_id(id);
    *answer.mutable_stored() = StoredCopyOf(*disk);
    answer.set_data(std::move(data));
    if (!status.ok()) answer.set_error(Legible(status.ToString()));
    answer.set_is_full(absl::IsResourceExhausted(status));
    reports->Send(message);
  }
};

// After an error nobody answers later.
absl::Status StartCopyOrder(const MetadataCopyOrder& order, const CopyAnswerer& answerer) {
  chunkstore::CopyStore& copy = answerer.disk->metadata_copy();
  const auto done = [answerer](const absl::Status& status) { answerer.Send(status); };
  if (order.read_bytes() != 0) {
    return copy.Read(order.stream(), order.offset_bytes(), order.read_bytes(),
                     [answerer](absl::StatusOr<std::string> data) {
                       data.ok() ? answerer.Send({}, *std::move(data))
                                 : answerer.Send(data.status());
                     });
  }
  if (order.discards()) return copy.Discard(done);
  if (order.abandons()) copy.Abandon();
  if (order.begins()) SP_RETURN_IF_ERROR(copy.Begin(order.stream()));
  if (!order.data().empty()) {
    SP_RETURN_IF_ERROR(copy.Append(order.stream(), order.offset_bytes(), order.data()));
  }
  if (order.has_head()) return copy.Commit(order.stream(), order.head().SerializeAsString(), done);
  copy.WhenWritten(done);
  return absl::OkStatus();
}

void DropCopyNotes(DiskHost& disk) {
  for (const char* note : {model::kMetadataCopyBaseNote, model::kMetadataCopyChangesNote}) {
    if (!disk.store().Note(note).value_or("").empty()) disk.store().AppendNote(note, "");
  }
}

}  // namespace

StoredMetadataCopy StoredCopyOf(DiskHost& disk) {
  StoredMetadataCopy stored;
  stored.set_disk(disk.id().value());
  const chunkstore::CopyStore& copy = disk.metadata_copy();
  const absl::StatusOr<chunkstore::CopyHead> head = copy.head();
  if (!head.ok()) return stored;
  stored.set_stream(head->stream);
  const bool is_valid = stored.mutable_head()->ParseFromString(head->bytes);
  if (!is_valid) stored.clear_head();
  stored.set_end_bytes(copy.EndOf(head->stream).value_or(0));
  stored.set_damaged(copy.damaged() || !is_valid);
  return stored;
}

void FollowCopyOrder(const MetadataCopyOrder& order, const ChainTable& chains, Reports& reports) {
  for (DiskHost* disk : chains.disks()) {
    if (disk->failed()) continue;
    if (order.replaces_notes()) DropCopyNotes(*disk);
    if (disk->id().value() != order.disk()) continue;
    const CopyAnswerer answerer{order.id(), disk, &reports};
    const absl::Status started = StartCopyOrder(order, answerer);
    if (!started.ok()) answerer.Send(started);
  }
}

}  // namespace storpool::node
