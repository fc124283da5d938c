// info, verify, identify: each disk by itself.
#include <algorithm>
#include <array>
#include <fstream>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "cli/disk/session.h"
#include "cli/output/table.h"
#include "lib/base/size.h"
#include "lib/chunkstore/copy_layout.h"
#include "lib/offline/verify.h"

namespace storpool::cli {
namespace {

std::string ClusterOf(const chunkstore::Superblock& super) {
  return absl::BytesToHexString(
      absl::string_view(reinterpret_cast<const char*>(super.cluster), sizeof super.cluster));
}

DiskExit ShowOne(DiskSession& session, offline::OfflineDisk& disk) {
  json::Json data = json::Json::object();
  std::vector<std::pair<std::string, Cell>> rows;
  const auto add = [&](const char* key, const json::Json& value, bool is_size = false) {
    data[key] = value;
    rows.emplace_back(key, is_size
                               ? SizeCell(value.get<uint64_t>())
                               : Cell(value.is_string() ? value.get<std::string>() : value.dump()));
  };
  const chunkstore::Superblock& super = disk.superblock();
  add("path", disk.name());
  add("disk", super.disk);
  add("cluster", ClusterOf(super));
  add("store", absl::StrCat(absl::Hex(super.store, absl::kZeroPad16)));
  add("format", super.format_version);
  add("openings", super.incarnation);
  add("size", super.size_bytes, true);
  add("segments", super.segments);
  if (super.has_journal()) add("journal", super.journal.path());
  if (const auto& keys = session.unlocked()) {
    chunkstore::KeyHeader header = keys->area.header();
    add("cipher", "AES-256-XTS");
    add("recoveryKey",
        header.slot(chunkstore::KeySlot::kRecovery) != chunkstore::KeyHeader::SealedKey());
  }
  const absl::Status recovered = disk.Recover();
  if (recovered.ok()) {
    const chunkstore::StoreUsage usage = disk.store().usage();
    add("usable", usage.usable_bytes, true);
    add("stored", chunkstore::StoredVolumeBytes(disk.store()), true);
    add("chunks", usage.chunks);
    add("chains", disk.chains().size());
    add("damaged", disk.store().damaged());
  } else {
    add("error", std::string(recovered.message()));
  }
  session.Print(data, Table::Properties(std::move(rows)).Text(0));
  return recovered.ok() ? kAllWell : kFailed;
}

DiskExit VerifyOne(DiskSession& session, offline::OfflineDisk& disk) {
  uint64_t found = 0;
  const auto tell = [&](const offline::Damage& damage) {
    ++found;
    json::Json data = {{"path", disk.name()}, {"damage", damage.kind}, {"text", damage.text}};
    if (damage.offset_bytes) data["offset"] = *damage.offset_bytes;
    const std::string where =
        damage.offset_bytes ? absl::StrCat(" at byte ", *damage.offset_bytes) : "";
    session.Print(data,
                  absl::StrCat(disk.name(), ": ", damage.kind, where, ": ", damage.text, "\n"));
  };
  const absl::StatusOr<uint64_t> verified =
      offline::Verify(disk, tell, session.ProgressOf(disk.name()));
  if (!verified.ok()) {
    return session.Complain(
        absl::UnknownError(
            absl::StrCat(disk.name(), " was not read to its end: ", verified.status().message())),
        found > 0 ? kDamageFound : kFailed);
  }
  session.Print(
      {{"path", disk.name()}, {"verified", *verified}, {"found", found}},
      absl::StrCat(disk.name(), ": ", FormatSize(*verified), " verified, ",
                   found == 0 ? "no damage" : absl::StrCat(found, " errors found"), "\n"));
  return found == 0 ? kAllWell : kDamageFound;
}

DiskExit ForEach(DiskSession& session, const std::vector<std::string>& paths,
                 DiskExit (*work)(DiskSession&, offline::OfflineDisk&)) {
  DiskExit worst = kAllWell;
  for (const std::string& path : paths) {
    DiskSession alone(session.prints_json(), session.key());  // So that memory is that of one disk.
    const absl::StatusOr<offline::OfflineDisk*> disk = alone.Open(path);
    const DiskExit failure = absl::IsDataLoss(disk.status()) ? kDamageFound : kFailed;
    if (&path != &paths.front() && work == ShowOne && !session.prints_json())
      session.Print({}, "\n");
    worst =
        std::max(worst, disk.ok() ? work(alone, **disk) : alone.Complain(disk.status(), failure));
  }
  return worst;
}

}  // namespace

DiskExit ShowDisks(DiskSession& session, const std::vector<std::string>& words) {
  return ForEach(session, words, ShowOne);
}

DiskExit VerifyDisks(DiskSession& session, const std::vector<std::string>& words) {
  return ForEach(session, words, VerifyOne);
}

// Without a lock, since udev asks also while a node has it; and silent, since it asks of every
// drive.
DiskExit IdentifyDisk(DiskSession& session, const std::vector<std::string>& words) {
  alignas(uint64_t) std::array<uint8_t, chunkstore::kSuperblockBytes> block = {};
  std::ifstream(words[0], std::ios::binary)
      .read(reinterpret_cast<char*>(block.data()), block.size());
  chunkstore::Superblock super;
  // A key header begins with a superblock that names the disk.
  if (!chunkstore::DecodeSuperblock(block, &super).ok() && !chunkstore::DecodeKeyHeader(block).ok())
    return kFailed;
  session.Print({{"disk", super.disk}, {"cluster", ClusterOf(super)}},
                absl::StrCat("STORPOOL_DISK=", super.disk,
                             "\nSTORPOOL_DISK_CLUSTER=", ClusterOf(super), "\n"));
  return kAllWell;
}

}  // namespace storpool::cli
