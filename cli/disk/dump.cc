// dump: the batches and records of a disk, by the names of docs/internals/disk-format.md.
#include <array>
#include <iterator>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "cli/disk/session.h"
#include "lib/offline/batches.h"

namespace storpool::cli {
namespace {

using chunkstore::Record;
using chunkstore::RecordKind;
using json::Json;

constexpr std::array kKindNames = {"entry",       "adopt",          "void",           "base",
                                   "chunk-base",  "complete-up-to", "min-generation", "window",
                                   "end-session", "discard-chain",  "drop-lineage",   "note",
                                   "committed",   "recovered",      "moved",          "page",
                                   "pending-at",  "segment-use",    "line",           "table",
                                   "run",         "segments",       "chunks",         "backlog",
                                   "announced",   "handed-over",    "padding",        "uncertain",
                                   "split",       "cells"};
static_assert(kKindNames.size() == static_cast<size_t>(RecordKind::kCells));
constexpr std::array kStreamNames = {"log", "survivors", "old-survivors", "index"};

std::string ChainText(uint64_t raw) {
  return ToString(ChainId::FromRaw(static_cast<uint32_t>(raw)));
}
std::string VersionText(uint64_t raw) { return ToString(Version::FromRaw(raw)); }

Json FieldsOfEntry(const chunkstore::EntryRecord& e, bool has_data) {
  return {{"chain", ChainText(e.chain)},
          {"version", VersionText(e.version)},
          {"lineage", e.lineage},
          {"layer", e.layer},
          {"chunk", e.chunk},
          {"first", e.first_block},
          {"blocks", e.block_count},
          {"data", has_data},
          {"client", e.client}};
}

Json FieldsOfSession(const chunkstore::SessionRecord& s) {
  return {{"chain", ChainText(s.chain)},
          {"volume", s.volume},
          {"client", s.client},
          {"generation", s.generation}};
}

Json FieldsOf(const Record& r) {
  switch (r.kind) {
    case RecordKind::kEntry:
    case RecordKind::kPendingAt:
      return FieldsOfEntry(r.entry, !r.checksums.empty());
    case RecordKind::kAdopt:
      return {{"chain", ChainText(r.adopt.chain)}, {"epoch", r.adopt.epoch}};
    case RecordKind::kVoid:
    case RecordKind::kBase:
    case RecordKind::kCompleteUpTo:
    case RecordKind::kCommitted:
      return {{"chain", ChainText(r.version.chain)}, {"version", VersionText(r.version.version)}};
    case RecordKind::kChunkBase:
      return {{"chain", ChainText(r.chunk_base.chain)},
              {"version", VersionText(r.chunk_base.version)},
              {"lineage", r.chunk_base.lineage},
              {"chunk", r.chunk_base.chunk}};
    case RecordKind::kMinGeneration:
    case RecordKind::kWindow:
    case RecordKind::kEndSession:
      return FieldsOfSession(r.session);
    case RecordKind::kDiscardChain:
      return {{"chain", ChainText(r.id.id)}};
    case RecordKind::kDropLineage:
      return {{"lineage", r.id.id}};
    case RecordKind::kNote:
      return {{"key", std::string(r.key)}, {"bytes", r.text.size()}};
    case RecordKind::kMoved:
      return {{"lineage", r.moved.lineage},
              {"layer", r.moved.layer},
              {"chunk", r.moved.chunk},
              {"blocks", r.moved.block_count}};
    case RecordKind::kPage:
      return {{"lineage", r.page.lineage}, {"layer", r.page.layer}, {"chunk", r.page.chunk}};
    case RecordKind::kLine:
      return {{"lineage", r.line.lineage},
              {"volume", r.line.volume},
              {"version", r.line.version},
              {"layers", r.line.layer_count},
              {"removed", r.line.removed_count}};
    case RecordKind::kTable:
      return {{"number", r.table.number}, {"pages", r.table.pages}};
    case RecordKind::kRun:
      return {{"tables", r.run.count}};
    case RecordKind::kSegments:
    case RecordKind::kChunks:
    case RecordKind::kBacklog:
    case RecordKind::kCells:
      return {{"rows", r.list.count}};
    case RecordKind::kAnnounced:
      return {{"segments", r.announced.count}};
    case RecordKind::kHandedOver:
      return {{"lineage", r.handed_over.lineage}, {"version", r.handed_over.line_version}};
    case RecordKind::kSplit:
      return {{"table", r.split.table}, {"chains", r.split.chains}};
    case RecordKind::kUncertain:
      return {{"lineage", r.uncertain.lineage},
              {"chunk", r.uncertain.chunk},
              {"first", r.uncertain.first_block},
              {"blocks", r.uncertain.block_count},
              {"version", VersionText(r.uncertain.version)}};
    case RecordKind::kRecovered:
    case RecordKind::kSegmentUse:
    case RecordKind::kPadding:
      break;
  }
  return Json::object();
}

// Texts of the disk stay quoted, whatever they hold.
std::string LineOf(const std::string& name, const Json& fields) {
  std::string line = name;
  for (const auto& [key, value] : fields.items()) {
    const bool is_ours = value.is_string() && key != "key";
    absl::StrAppend(&line, " ", key, "=",
                    is_ours ? value.get<std::string>() : json::JsonText(value));
  }
  return line + "\n";
}

void PrintBatch(DiskSession& session, uint32_t segment, const offline::FoundBatch& batch) {
  const chunkstore::BatchHeader& header = batch.header;
  Json data = {{"segment", segment},
               {"offset", batch.offset_bytes},
               {"stream", kStreamNames.at(header.stream % kStreamNames.size())},
               {"number", header.number},
               {"opening", header.incarnation}};
  const bool is_cell = header.magic == chunkstore::BatchHeader::kCellMagic;
  std::string text = LineOf(is_cell ? "cell" : "batch", data);
  if (is_cell) data["cell"] = true;
  Json& records = data["records"] = Json::array();
  uint64_t payload_at = batch.payload_offset_bytes;
  chunkstore::RecordReader reader(batch.descriptor, header);
  for (Record record; reader.Next(&record);) {
    Json fields = FieldsOf(record);
    if (record.payload_blocks > 0) fields["payload"] = payload_at;
    for (const chunkstore::CellPlace& cell : record.cells) {
      fields["cells"].push_back(cell.location * chunkstore::kLocationUnitBytes);
    }
    payload_at += uint64_t{record.payload_blocks} * kBlockBytes;
    const char* kind = kKindNames.at(static_cast<size_t>(record.kind) - 1);
    text += "  " + LineOf(kind, fields);
    fields["kind"] = kind;
    records.push_back(std::move(fields));
  }
  if (!reader.status().ok()) {
    data["error"] = std::string(reader.status().message());
    absl::StrAppend(&text, "  ", reader.status().message(), "\n");
  }
  session.Print(data, text);
}

}  // namespace

DiskExit DumpDisk(DiskSession& session, const std::vector<std::string>& words) {
  const absl::StatusOr<offline::OfflineDisk*> disk = session.Open(words[0]);
  if (!disk.ok()) return session.Complain(disk.status());
  uint32_t first = 0, end = (*disk)->superblock().segments;
  if (words.size() > 1) {
    if (!absl::SimpleAtoi(words[1], &first) || first >= end) {
      return session.Complain(absl::InvalidArgumentError(absl::StrCat("the segments of ", words[0],
                                                                      " are 0 to ", end - 1)),
                              kMisused);
    }
    end = first + 1;
  }
  DiskExit code = kAllWell;
  for (uint32_t segment = first; segment < end; ++segment) {
    const absl::Status read = offline::VisitBatches(
        **disk, segment,
        [&](const offline::FoundBatch& batch) { PrintBatch(session, segment, batch); });
    if (!read.ok()) code = session.Complain(read);
  }
  return code;
}

}  // namespace storpool::cli
