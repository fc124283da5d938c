#include "lib/metadata/leader/restore/copy_reader.h"

#include <utility>

#include "lib/base/check.h"
#include "lib/env/memory/memory_key_value.h"
#include "lib/metadata/state/lines.h"
#include "lib/metadata/state/metadata_copy.h"

namespace storpool::metadata {
namespace {

std::vector<Line> LinesOfCopy(const Records& copy, const Records& own) {
  std::vector<Line> lines;
  for (const auto& [lineage, line] : copy.lines.all()) {
    lines.push_back(line.dropped() ? DeletedLine(lineage) : WholeLine(copy, lineage, 0));
  }
  for (const auto& [lineage, line] : copy.lost_lines.all()) lines.push_back(line);
  for (const auto& [lineage, line] : own.lines.all()) {
    if (IsDeleted(copy, lineage)) lines.push_back(DeletedLine(lineage));
  }
  return lines;
}

ForgottenRecord WithAttachments(const Records& copy, const Volume& volume) {
  ForgottenRecord record;
  *record.mutable_volume() = volume;
  auto it = copy.attachments.all().lower_bound({volume.id(), 0});
  for (; it != copy.attachments.all().end() && it->first.first == volume.id(); ++it) {
    const Attachment& a = it->second.attachment();
    if (a.for_iscsi() || a.detaching() || it->second.waits()) continue;
    Attachment& kept = *record.add_attachments();
    kept.set_client(a.client());
    kept.set_rights(a.rights());
    kept.set_write_lock(a.write_lock());
  }
  return record;
}

std::vector<RecordsFound> RecordsOfCopy(const Records& copy, const Records& own) {
  std::vector<RecordsFound> found;
  for (const auto& [id, node] : copy.nodes.all()) {
    if (!own.nodes.contains(id)) *found.emplace_back().add_nodes() = node;
  }
  for (const auto& [id, record] : copy.disks.all()) {
    if (!own.disks.contains(id)) *found.emplace_back().add_disks() = record.disk();
  }
  for (const auto& [id, table] : copy.tables.all()) {
    if (!own.tables.contains(id)) *found.emplace_back().add_tables() = table;
  }
  for (const auto& [key, record] : copy.forgotten.all()) {
    *found.emplace_back().add_volumes() = record;
  }
  for (const auto& [id, volume] : copy.volumes.all()) {
    ForgottenRecord record = WithAttachments(copy, volume);
    if (own.volumes.contains(id) && record.attachments().empty()) continue;
    *found.emplace_back().add_volumes() = std::move(record);
  }
  return found;
}

}  // namespace

absl::StatusOr<CopyContents> ReadMetadataCopy(const Ark& copy, const Records& own) {
  env::MemoryKeyValueStore store;
  Records records;
  SP_RETURN_IF_ERROR(LoadMetadataCopy(copy, store, records));
  SecurityOfCopy security{records.cluster.locked(), records.cluster.security(), {}};
  for (const auto& [key, token] : records.tokens.all()) security.tokens.push_back(token);
  return CopyContents{LinesOfCopy(records, own), RecordsOfCopy(records, own), std::move(security)};
}

}  // namespace storpool::metadata
