#include "lib/node/metadata_copy_writer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "lib/model/metadata_copy.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"

namespace storpool::node {
namespace {

constexpr size_t kMetadataCopyDisks = 2;
constexpr uint64_t kMetadataCopyParts = 64;  // it takes at most one of so many of a disk

}  // namespace

void MetadataCopyWriter::OnPiece(const ArkPiece& piece) {
  if (piece.offset_bytes() == 0) partial_.clear();
  if (piece.offset_bytes() != partial_.size() ||
      partial_.size() + piece.data().size() > model::kMetadataCopyBytesMax) {
    return;
  }
  partial_ += piece.data();
  if (piece.more()) return;
  Keep(piece.of_changes() ? model::kMetadataCopyChangesNote : model::kMetadataCopyBaseNote,
       std::exchange(partial_, {}));
}

// By id: disks open in any order, and the same ones are to have base and changes.
void MetadataCopyWriter::Keep(const std::string& note, const std::string& bytes) {
  std::vector<DiskHost*> disks = chains_.disks();
  std::erase_if(disks, [&](DiskHost* disk) {
    return disk->failed() || bytes.size() > disk->store().usage().usable_bytes / kMetadataCopyParts;
  });
  std::ranges::sort(disks, {}, &DiskHost::id);
  disks.resize(std::min(disks.size(), kMetadataCopyDisks));
  for (DiskHost* disk : disks) {
    if (disk->store().Note(note) != bytes) disk->store().AppendNote(note, bytes);
  }
}

}  // namespace storpool::node
