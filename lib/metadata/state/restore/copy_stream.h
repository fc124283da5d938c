// The metadata copy from feature level 6 on: a stream of the store's records, each a CopyRecord
// after its length (u32, little-endian). A later record replaces an earlier one (design 6.13).
//
// Invariants: no kind of record needs code here, except to belong to the scope ACCESS. A field
// whose name ends in "secret" is written only sealed.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "lib/base/cluster_keys.h"
#include "lib/metadata/state/core/records.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::metadata {

using CopyScope = MetadataCopyExtent::Scope;

// The product keeps its own settings in the other buckets.
bool IsBucketOfUser(const BucketRecord& bucket);
// About the size of a stream that has each record once.
uint64_t CopyBytesOf(const Records& r, CopyScope scope);

class CopyEncoder {
 public:
  // Each of `secrets` will open what is sealed.
  CopyEncoder(const Records& r, const std::vector<ClusterKey>& secrets);

  // Appends nothing for what is outside the scope. No value: the record was erased.
  void Append(CopyScope scope, const std::string& key, std::optional<std::string> value,
              std::string& stream) const;
  // Every record that can hold a secret.
  absl::Status AppendSecrets(CopyScope scope, const env::KeyValueStore& store,
                             std::string& stream) const;

 private:
  void SealSecrets(const google::protobuf::Message& prototype, CopyRecord& record) const;

  const Records& records_;
  std::vector<Digest> keys_;
};

// Without sealing, for the log.
void AppendPlainRecord(const std::string& key, const std::string& value, std::string& stream);

struct CopiedState {
  std::map<std::string, std::string> values;  // as in the store
  std::vector<std::string> missing;           // secrets that stayed sealed, for the operator
};

class CopyDecoder {
 public:
  // The stream, cut anywhere. kDataLoss if it is none.
  absl::Status Add(std::string_view bytes);
  // Once. If none of `secrets` opens them, `fallback` replaces ClusterRecord.secret, and any other
  // secret gets a value that cannot be guessed without it.
  absl::StatusOr<CopiedState> Finish(const std::vector<ClusterKey>& secrets,
                                     std::string_view fallback);

 private:
  std::string partial_;
  std::map<std::string, CopyRecord> records_;
};

// kDataLoss unless it is a state of this cluster that this program can load.
absl::Status CheckCopiedState(const CopiedState& state, std::string_view uuid);
// Into `store` and `r`, which are empty.
absl::Status LoadCopiedState(const CopiedState& state, env::KeyValueStore& store, Records& r);

}  // namespace storpool::metadata
