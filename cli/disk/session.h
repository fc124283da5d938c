// What the commands of storpool_disk share: the disks that were named, and how it speaks.
//
// Always holds: devices are opened for reading only; progress goes to standard error.
#pragma once

#include <string>
#include <vector>

#include "lib/embed/disks/offline_disks.h"
#include "lib/json/json.h"
#include "lib/offline/offline_disk.h"

namespace storpool::cli {

enum DiskExit : int { kAllWell = 0, kFailed = 1, kMisused = 2, kDamageFound = 3 };

class DiskSession : public embed::OfflineDisks {
 public:
  // `key`: the sources of keys for encrypted disks.
  DiskSession(bool prints_json, std::string key);

  bool prints_json() const { return prints_json_; }
  // Those that open and recover; of the others it complains.
  std::vector<offline::OfflineDisk*> RecoverAll(const std::vector<std::string>& paths);
  // On a terminal one line that changes, else a line every ten seconds.
  offline::Progress ProgressOf(const std::string& what);
  // One line of JSON, or the text.
  void Print(const json::Json& data, const std::string& text);
  DiskExit Complain(const absl::Status& why, DiskExit code = kFailed);

 private:
  void ClearProgress();

  const bool prints_json_;
  bool shows_progress_ = false;
};

// The commands; `words` are those behind their names, as many as they need.
DiskExit ShowDisks(DiskSession& session, const std::vector<std::string>& words);
DiskExit VerifyDisks(DiskSession& session, const std::vector<std::string>& words);
DiskExit DumpDisk(DiskSession& session, const std::vector<std::string>& words);
DiskExit ShowSavedBlocks(DiskSession& session, const std::vector<std::string>& words);
DiskExit ListVolumes(DiskSession& session, const std::vector<std::string>& words);
DiskExit ExportVolume(DiskSession& session, const std::vector<std::string>& words);
DiskExit SalvageDisk(DiskSession& session, const std::vector<std::string>& words);
DiskExit SummarizeDisks(DiskSession& session, const std::vector<std::string>& words);
DiskExit RebuildMetadata(DiskSession& session, const std::vector<std::string>& words);
DiskExit IdentifyDisk(DiskSession& session, const std::vector<std::string>& words);

}  // namespace storpool::cli
