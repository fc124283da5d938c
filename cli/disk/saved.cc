// storpool_disk saved: the blocks that a disk replaced because its mirrors differed (design 4.16).
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "cli/disk/session.h"
#include "lib/chunkstore/saved_blocks.h"
#include "lib/env/posix/durable_file.h"
#include "storpool/v1/control.pb.h"

namespace storpool::cli {

DiskExit ShowSavedBlocks(DiskSession& session, const std::vector<std::string>& words) {
  const std::vector<offline::OfflineDisk*> disks = session.RecoverAll({words[0]});
  if (disks.empty()) return kFailed;
  json::Json blocks = json::Json::array();
  std::string text;
  for (uint64_t i = 0; i < chunkstore::kSavedBlocksMax; ++i) {
    const std::optional<std::string> note = disks[0]->store().Note(chunkstore::SavedBlockNote(i));
    SavedBlock saved;
    if (!note || !saved.ParseFromString(*note)) continue;
    blocks.push_back({{"volume", saved.volume()},
                      {"layer", saved.layer()},
                      {"offset", saved.offset_bytes()},
                      {"replaced", saved.seconds()}});
    absl::StrAppend(&text, "volume ", saved.volume(), ", layer ", saved.layer(), ", offset ",
                    saved.offset_bytes(), ", replaced ",
                    absl::FormatTime(absl::FromUnixSeconds(saved.seconds())));
    if (words.size() > 1) {
      const std::string path = absl::StrCat(words[1], "/block-", saved.number());
      const absl::Status written = env::WriteFileDurably(path, saved.data());
      if (!written.ok()) return session.Complain(written);
      blocks.back()["file"] = path;
      absl::StrAppend(&text, ": ", path);
    }
    text += "\n";
  }
  session.Print(blocks, text.empty() ? "the disk has no saved blocks\n" : text);
  return kAllWell;
}

}  // namespace storpool::cli
