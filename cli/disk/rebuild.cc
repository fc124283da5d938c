// summary, rebuild-metadata: metadata from what disks have.

#include <unistd.h>

#include <fstream>
#include <iterator>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/disk/session.h"
#include "lib/base/check.h"
#include "lib/base/digest.h"
#include "lib/embed/metadata_store.h"
#include "lib/env/posix/durable_file.h"
#include "lib/metadata/state/restore/metadata_copy.h"
#include "lib/offline/summary.h"

namespace storpool::cli {
namespace {

// A summary is this, the SHA-256 of what follows, and a DiskSummaries.
constexpr std::string_view kSummaryMagic = "SPSUMM01";

std::string DigestOf(std::string_view bytes) {
  Sha256 hash;
  hash.Add(bytes);
  return std::string(AsText(hash.Finish()));
}

// False: it is no summary.
absl::StatusOr<bool> AddSummary(const std::string& path, metadata::DiskSummaries& all) {
  std::ifstream file(path, std::ios::binary);
  std::string magic(kSummaryMagic.size(), ' '), digest(sizeof(Digest), ' ');
  file.read(magic.data(), static_cast<std::streamsize>(magic.size()));
  if (magic != kSummaryMagic) return false;
  file.read(digest.data(), static_cast<std::streamsize>(digest.size()));
  const std::string bytes(std::istreambuf_iterator<char>(file), {});
  if (DigestOf(bytes) == digest && all.MergeFromString(bytes)) return true;
  return absl::DataLossError(path + " is damaged or truncated: copy or create it again");
}

// One that is left out unnoticed could have the only newest copy of a chain.
absl::StatusOr<metadata::DiskSummaries> Summarize(DiskSession& session,
                                                  const std::vector<std::string>& paths) {
  metadata::DiskSummaries all;
  for (const std::string& path : paths) {
    const absl::StatusOr<bool> is_summary = AddSummary(path, all);
    if (!is_summary.ok()) return is_summary.status();
    if (*is_summary) continue;
    const std::vector<offline::OfflineDisk*> disks = session.RecoverAll({path});
    if (disks.empty())
      return absl::UnknownError("nothing was created: stop the disk's node, or leave out " + path);
    offline::AddSummary(*disks.front(), all);
  }
  return all;
}

absl::Status WriteSummary(const std::string& path, const metadata::DiskSummaries& disks) {
  const std::string bytes = disks.SerializeAsString();
  return env::WriteFileDurably(
      path, absl::StrCat(std::string(kSummaryMagic), DigestOf(bytes), bytes), {.replaces = false});
}

}  // namespace

DiskExit SummarizeDisks(DiskSession& session, const std::vector<std::string>& words) {
  const std::string& path = words.front();
  if (access(path.c_str(), F_OK) == 0) {
    return session.Complain(
        absl::AlreadyExistsError(path + " exists: remove it, or name a new file"));
  }
  const auto disks = Summarize(session, {words.begin() + 1, words.end()});
  const absl::Status status = disks.ok() ? WriteSummary(path, *disks) : disks.status();
  if (!status.ok()) return session.Complain(status);
  session.Print({{"file", path}, {"disks", disks->disks_size()}},
                absl::StrCat(path, ": ", disks->disks_size(), " disks\n"));
  return kAllWell;
}

DiskExit RebuildMetadata(DiskSession& session, const std::vector<std::string>& words) {
  const std::string& folder = words.front();
  const auto disks = Summarize(session, {words.begin() + 1, words.end()});
  if (!disks.ok()) return session.Complain(disks.status());
  const absl::StatusOr<metadata::Rebuilt> rebuilt = embed::RebuildMetadata(*disks, folder);
  if (!rebuilt.ok()) return session.Complain(rebuilt.status());
  std::string text = absl::StrCat(folder, ": ", rebuilt->volumes, " volumes, ", rebuilt->snapshots,
                                  " snapshots, ", rebuilt->chains, " chains\n");
  if (!rebuilt->missing_disks.empty()) {
    absl::StrAppend(&text, "disks ", absl::StrJoin(rebuilt->missing_disks, ", "),
                    " were not given: if they still exist, remove ", folder,
                    "/store and run again with them\n");
  }
  if (rebuilt->chains_without_disk > 0) {
    absl::StrAppend(&text, rebuilt->chains_without_disk,
                    " chains are on none of these disks, and stay down\n");
  }
  for (const std::string& missing : rebuilt->missing) {
    absl::StrAppend(&text, "not recovered: the ", missing, "\n");
  }
  session.Print({{"folder", folder},
                 {"volumes", rebuilt->volumes},
                 {"snapshots", rebuilt->snapshots},
                 {"chains", rebuilt->chains},
                 {"missingDisks", rebuilt->missing_disks},
                 {"chainsWithoutDisk", rebuilt->chains_without_disk},
                 {"notRecovered", rebuilt->missing}},
                text + "start storpool_metadata on it, then all nodes\n");
  return rebuilt->missing_disks.empty() && rebuilt->missing.empty() ? kAllWell : kDamageFound;
}

}  // namespace storpool::cli
