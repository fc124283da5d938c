#include "lib/metadata/shared_log/history.h"

#include "lib/base/digest.h"

namespace storpool::shared_log {

env::ReplicatedLog::Position After(const env::ReplicatedLog::Position& before,
                                   std::string_view command) {
  Sha256 digest;
  digest.Add(before.digest);
  digest.Add(command);
  return {before.index + 1, std::string(AsText(digest.Finish()))};
}

}  // namespace storpool::shared_log
