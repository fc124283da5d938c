#include "lib/model/seals.h"

#include "absl/strings/str_cat.h"
#include "lib/base/host_keys.h"

namespace storpool::model {

Digest SealOfGrant(const ClusterKey& key, uint64_t serial, const Grant& grant) {
  const Session& session = grant.key.session;
  return Seal(key.key, "a grant",
              absl::StrCat(serial, " ", session.client.value(), " ", session.volume.value(), " ",
                           session.generation.value(), " ", grant.key.lineage.value(), " ",
                           grant.key.layer.value(), grant.writes ? " rw " : " ro ",
                           grant.table.value(), " ", grant.first_chains));
}

Digest SealOfLine(const ClusterKey& key, std::string_view line) {
  return Seal(key.key, "a line", line);
}

}  // namespace storpool::model
