// Finds and destroys the checkpoint and the index tables of a store on a memory disk.
#pragma once

#include <cstdint>
#include <vector>

#include "lib/base/check.h"
#include "lib/chunkstore/format/superblock.h"
#include "lib/chunkstore/format/table.h"
#include "lib/env/memory/memory_device.h"

namespace storpool::chunkstore {

// For small stores, whose contents lie in one segment.
class IndexDamager {
 public:
  explicit IndexDamager(env::MemoryDisk& disk) : disk_(disk) {}

  Superblock Super() const {
    std::vector<uint8_t> bytes(kSuperblockBytes);
    disk_.Read(0, bytes);
    Superblock super;
    SP_CHECK(DecodeSuperblock(bytes, &super).ok());
    return super;
  }
  uint64_t CheckpointAt(int copy) const {
    const Superblock super = Super();
    const ContentsPlace place = copy == 0 ? ContentsOf(super.root) : super.extension.copy;
    SP_CHECK(place.batches > 0);
    return SegmentOffset(super, place.first_segment) + FirstOffsetOf(super, place);
  }
  std::vector<TableRow> Tables() const {
    std::vector<TableRow> tables;
    VisitBatch(CheckpointAt(0), [&](const Record& record) {
      if (record.kind != RecordKind::kRun) return;
      tables.insert(tables.end(), record.tables.begin(), record.tables.end());
    });
    return tables;
  }

  void Erase(uint64_t at, size_t size_bytes) { disk_.Write(at, std::vector<uint8_t>(size_bytes)); }
  void EraseCheckpoint(int copy) { Erase(CheckpointAt(copy), 512); }
  void EraseTable(const TableRow& table) {
    Erase(table.location * kLocationUnitBytes, BytesOfTable(table));
  }
  void EraseTables() {
    for (const TableRow& table : Tables()) EraseTable(table);
  }
  // Erases the descriptor of each batch that has such a record, and returns how many there were.
  template <class Predicate>
  int EraseBatchesWith(Predicate matches) {
    int erased = 0;
    const Superblock super = Super();
    for (uint64_t at = kAreaBytes; at < SegmentOffset(super, super.segments);
         at += super.sector_bytes) {
      bool found = false;
      VisitBatch(at, [&](const Record& record) { found = found || matches(record); });
      if (!found) continue;
      Erase(at, 512);
      ++erased;
    }
    return erased;
  }
  // As garbage collection does in time.
  int EraseTrims() {
    return EraseBatchesWith([](const Record& r) {
      return r.kind == RecordKind::kEntry && r.payload_blocks == 0 && r.entry.block_count > 0;
    });
  }

 private:
  template <class Visitor>
  void VisitBatch(uint64_t at, Visitor visit) const {
    uint8_t start[sizeof(BatchHeader)];
    disk_.Read(at, start);
    BatchHeader header;
    if (!LooksLikeBatch(start, &header)) return;
    std::vector<uint8_t> bytes(header.descriptor_bytes);
    disk_.Read(at, bytes);
    RecordReader reader(bytes, header);
    for (Record record; reader.Next(&record);) visit(record);
  }

  env::MemoryDisk& disk_;
};

}  // namespace storpool::chunkstore
