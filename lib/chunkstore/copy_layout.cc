#include "lib/chunkstore/copy_layout.h"

#include <algorithm>
#include <cstring>
#include <string_view>

namespace storpool::chunkstore {
namespace {

// Spans, head and tail follow.
struct CopyNoteHeader {
  static constexpr uint32_t kFormat = 1;

  uint32_t format = kFormat;
  uint16_t spans = 0;
  uint16_t head_bytes = 0;
  uint64_t stream = 0;
  uint64_t size_bytes = 0;
  uint64_t lineage = 0;
  uint64_t overdrawn_bytes = 0;
};
static_assert(sizeof(CopyNoteHeader) == 40 && sizeof(StoredStream::Span) == 16);

template <class T>
void PutInNote(std::string& note, const T& value) {
  note.append(reinterpret_cast<const char*>(&value), sizeof value);
}

template <class T>
bool TakeFromNote(std::string_view& note, T* value) {
  if (note.size() < sizeof *value) return false;
  std::memcpy(value, note.data(), sizeof *value);
  note.remove_prefix(sizeof *value);
  return true;
}

bool IsValidCopyNote(const CopyNoteHeader& header, size_t body_bytes) {
  return header.format == CopyNoteHeader::kFormat && header.spans <= StoredStream::kSpansMax &&
         header.head_bytes <= kCopyHeadBytesMax && header.size_bytes <= kCopyStreamBytesMax &&
         LineageId(header.lineage) >= kFirstCopyLineage &&
         body_bytes == header.spans * sizeof(StoredStream::Span) + header.head_bytes +
                           header.size_bytes % kBlockBytes;
}

}  // namespace

std::optional<Version> StoredStream::VersionOf(uint64_t block) const {
  std::optional<Version> version;
  for (const Span& span : spans) {
    if (span.first_block <= block) version = span.version;
  }
  return version;
}

Place StoredStream::PlaceOf(uint64_t first, uint64_t count) const {
  const auto block = static_cast<uint32_t>(first % kBlocksPerChunk);
  return {lineage,
          ChunkIndex(static_cast<uint32_t>(first / kBlocksPerChunk)),
          kCopyLayer,
          {block, static_cast<uint32_t>(std::min<uint64_t>(count, kBlocksPerChunk - block))}};
}

std::string StoredStream::Encode() const {
  std::string note;
  PutInNote(note, CopyNoteHeader{.spans = static_cast<uint16_t>(spans.size()),
                                 .head_bytes = static_cast<uint16_t>(head.bytes.size()),
                                 .stream = head.stream,
                                 .size_bytes = head.size_bytes,
                                 .lineage = lineage.value(),
                                 .overdrawn_bytes = overdrawn_bytes});
  for (const Span& span : spans) PutInNote(note, span);
  return note.append(head.bytes).append(tail);
}

absl::StatusOr<StoredStream> LoadStoredStream(const ChunkStore& store) {
  const std::string note = store.Note(kCopyHeadNote).value_or("");
  if (note.empty()) return absl::NotFoundError("the disk has no metadata copy");
  std::string_view rest = note;
  CopyNoteHeader header;
  if (!TakeFromNote(rest, &header) || !IsValidCopyNote(header, rest.size())) {
    return absl::DataLossError("the head of the disk's metadata copy is invalid: use another disk");
  }
  StoredStream stream;
  stream.spans.resize(header.spans);
  for (StoredStream::Span& span : stream.spans) TakeFromNote(rest, &span);
  stream.head = {header.stream, header.size_bytes, std::string(rest.substr(0, header.head_bytes))};
  stream.lineage = LineageId(header.lineage);
  stream.overdrawn_bytes = header.overdrawn_bytes;
  stream.tail = rest.substr(header.head_bytes);
  return stream;
}

std::set<LineageId> LoadCopyDamage(const ChunkStore& store) {
  const std::string note = store.Note(kCopyDamageNote).value_or("");
  std::string_view rest = note;
  std::set<LineageId> lineages;
  for (uint64_t lineage = 0; TakeFromNote(rest, &lineage);) lineages.emplace(lineage);
  return lineages;
}

std::string EncodeCopyDamage(const std::set<LineageId>& lineages) {
  std::string note;
  for (const LineageId lineage : lineages) PutInNote(note, lineage.value());
  return note;
}

uint64_t StoredVolumeBytes(const ChunkStore& store) {
  const uint64_t stored_bytes = store.usage().stored_bytes;
  return stored_bytes - std::min(stored_bytes, store.DataBlocksOf(kCopyChain) * kBlockBytes);
}

}  // namespace storpool::chunkstore
