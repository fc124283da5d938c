#include "lib/metadata/state/restore/backup.h"

#include <algorithm>
#include <cstring>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/digest.h"
#include "lib/base/types.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/metadata/state/core/records.h"
#include "lib/metadata/state/restore/jumps.h"
#include "lib/model/cluster_level.h"
#include "storpool/v1/metadata.pb.h"

namespace storpool::metadata {
namespace {

constexpr std::string_view kMagic = "SPMETA";  // then the level of the cluster, two digits
constexpr size_t kLevelDigits = 2;
static_assert(model::kClusterLevelMax < 100);
constexpr uint32_t kEnd = 0xffffffff;
constexpr size_t kPieceBytes = 1 << 20;
constexpr uint32_t kKeyBytesMax = 1 << 10;
constexpr uint32_t kValueBytesMax = 64 << 20;

void AppendU32(std::string& to, uint32_t value) {
  for (int i = 0; i < 4; ++i) to += static_cast<char>(value >> (8 * i));
}

class Reader {
 public:
  explicit Reader(std::string_view bytes) : bytes_(bytes) {}
  bool U32(uint32_t& value) {
    if (bytes_.size() < 4) return false;
    value = 0;
    for (int i = 0; i < 4; ++i) value |= uint32_t{static_cast<uint8_t>(bytes_[i])} << (8 * i);
    bytes_.remove_prefix(4);
    return true;
  }
  bool Bytes(size_t size, std::string_view& out) {
    if (bytes_.size() < size) return false;
    out = bytes_.substr(0, size);
    bytes_.remove_prefix(size);
    return true;
  }
  bool empty() const { return bytes_.empty(); }

 private:
  std::string_view bytes_;
};

// A record read, changed and put back; false if it cannot be read.
template <class Record>
bool JumpAs(std::string& value) {
  Record record;
  if (!record.ParseFromString(value)) return false;
  Jump(record);
  value = record.SerializeAsString();
  return true;
}

bool HasPrefix(std::string_view key, std::string_view prefix) {
  return key.substr(0, prefix.size()) == prefix;
}

bool JumpRecord(std::string_view key, std::string& value) {
  if (HasPrefix(key, "chain/")) return JumpAs<ChainRecord>(value);
  if (HasPrefix(key, "volume/")) return JumpAs<Volume>(value);
  if (HasPrefix(key, "line/")) return JumpAs<Line>(value);
  if (HasPrefix(key, "fill/") || HasPrefix(key, "merge/")) return JumpAs<FillRecord>(value);
  if (HasPrefix(key, "client/")) return JumpAs<ClientRecord>(value);
  if (HasPrefix(key, "attachment/")) return JumpAs<AttachmentRecord>(value);
  return true;
}

absl::Status CutOff() {
  return absl::DataLossError("the backup is damaged: a record is truncated");
}

// Gives each record of the backup's body.
absl::Status ForEach(std::string_view body,
                     const std::function<absl::Status(std::string_view, std::string_view)>& fn) {
  Reader reader(body);
  while (true) {
    uint32_t key_bytes = 0, value_bytes = 0;
    std::string_view key, value;
    if (!reader.U32(key_bytes)) return CutOff();
    if (key_bytes == kEnd) break;
    if (key_bytes > kKeyBytesMax || !reader.Bytes(key_bytes, key)) return CutOff();
    if (!reader.U32(value_bytes) || value_bytes > kValueBytesMax) return CutOff();
    if (!reader.Bytes(value_bytes, value)) return CutOff();
    SP_RETURN_IF_ERROR(fn(key, value));
  }
  return reader.empty() ? absl::OkStatus() : CutOff();
}

absl::Status Parse(std::string_view body, env::KeyValueBatch& batch, ClusterRecord& cluster) {
  ClusterRecord found;
  std::vector<uint32_t> nodes;
  uint64_t applied = 0;
  const auto take = [&](std::string_view key, std::string_view stored) -> absl::Status {
    std::string value(stored);
    if (key == kAppliedKey) {  // the log begins anew
      return DecodeKey(value, applied) ? absl::OkStatus() : CutOff();
    }
    if (key == kDigestKey) return absl::OkStatus();
    if (HasPrefix(key, "operation/")) return absl::OkStatus();  // how it ended nodes know
    if (!JumpRecord(key, value)) return CutOff();
    if (key == kClusterKey) return found.ParseFromString(value) ? absl::OkStatus() : CutOff();
    Node node;
    if (HasPrefix(key, "node/") && node.ParseFromString(value)) nodes.push_back(node.id());
    batch.Put(std::string(key), std::move(value));
    return absl::OkStatus();
  };
  SP_RETURN_IF_ERROR(ForEach(body, take));
  if (found.uuid().size() != kUuidBytes) return CutOff();
  const bool takes_copy = found.level() >= model::kWholeCopyLevel;
  // Of a restore that did not end: the disks may still have a state that is newer than its backup.
  if (takes_copy && found.restoring() && found.restored_version() == 0) {
    found.set_restored_version(found.version_base() - kIdJump);
  }
  if (takes_copy) found.clear_rollback();  // The restore holds expiry, and the copy has its own.
  Jump(found);
  found.set_version_base(found.version_base() + applied);
  found.set_restoring(!nodes.empty() || takes_copy);
  found.set_history_due(true);
  found.clear_other_sides();  // Those that still run are met again.
  found.clear_restore_waits_for();
  for (uint32_t id : nodes) found.add_restore_waits_for(id);
  cluster = found;
  return absl::OkStatus();
}

// The records of a backup that is whole and of a level that this program knows.
absl::StatusOr<std::string_view> BodyOf(std::string_view backup) {
  const size_t frame = kMagic.size() + kLevelDigits + kUuidBytes + sizeof(Digest);
  uint32_t level = 0;
  if (!HasPrefix(backup, kMagic) ||
      !absl::SimpleAtoi(std::string(backup.substr(kMagic.size(), kLevelDigits)), &level) ||
      level < model::kClusterLevelMin) {
    return absl::InvalidArgumentError(
        "this is not a metadata backup (created by 'metadata backup')");
  }
  if (level > model::kClusterLevelMax) {
    return absl::FailedPreconditionError(
        absl::StrCat("the backup is of a cluster at feature level ", level,
                     ", this program knows levels up "
                     "to ",
                     model::kClusterLevelMax, "; restore it with a newer release"));
  }
  if (backup.size() < frame) return absl::DataLossError("the backup is truncated");
  const std::string_view content = backup.substr(0, backup.size() - sizeof(Digest));
  Sha256 hash;
  hash.Add(content);
  if (AsText(hash.Finish()) != backup.substr(content.size())) {
    return absl::DataLossError("the backup is damaged: checksum mismatch; use another backup");
  }
  return content.substr(frame - sizeof(Digest));
}

}  // namespace

absl::Status Backup(const env::KeyValueStore& store,
                    const std::function<void(std::string_view piece)>& on_piece) {
  ClusterRecord cluster;
  const auto record = store.Get(kClusterKey);
  if (!record.ok() || !cluster.ParseFromString(*record)) {
    return absl::FailedPreconditionError("there is no cluster here to back up");
  }
  Sha256 hash;
  const uint32_t level = std::max(cluster.level(), model::kClusterLevelMin);
  std::string piece = absl::StrCat(std::string(kMagic), absl::Dec(level, absl::kZeroPad2));
  piece += cluster.uuid();
  const auto flush = [&](size_t above) {
    if (piece.size() <= above) return;
    hash.Add(piece);
    on_piece(piece);
    piece.clear();
  };
  SP_RETURN_IF_ERROR(store.Scan("", [&](std::string_view key, std::string_view value) {
    AppendU32(piece, static_cast<uint32_t>(key.size()));
    piece += key;
    AppendU32(piece, static_cast<uint32_t>(value.size()));
    piece += value;
    flush(kPieceBytes);
    return true;
  }));
  AppendU32(piece, kEnd);
  flush(0);
  on_piece(AsText(hash.Finish()));
  return absl::OkStatus();
}

absl::Status Restore(std::string_view backup, env::KeyValueStore& store, ContinueFrom from) {
  const absl::StatusOr<std::string_view> body = BodyOf(backup);
  if (!body.ok()) return body.status();
  if (store.Get(kClusterKey).ok()) {
    return absl::AlreadyExistsError(
        "there is a cluster in this directory already; restore into an empty one");
  }
  env::KeyValueBatch batch;
  ClusterRecord cluster;
  SP_RETURN_IF_ERROR(Parse(*body, batch, cluster));
  cluster.set_restores_backup_only(from == ContinueFrom::kBackup && cluster.restoring());
  batch.Put(kClusterKey, cluster.SerializeAsString());
  return store.Write(batch, true);
}

bool WasShared(std::string_view backup) {
  bool was = false;
  const auto look = [&was](std::string_view key, std::string_view value) {
    ClusterRecord cluster;
    if (key == kClusterKey && cluster.ParseFromString(std::string(value))) {
      was = was || cluster.has_automatic();
    }
    was = was || key == kDigestKey;
    return absl::OkStatus();
  };
  const absl::StatusOr<std::string_view> body = BodyOf(backup);
  return body.ok() && ForEach(*body, look).ok() && was;
}

absl::Status Install(std::string_view backup, std::string_view uuid, env::KeyValueStore& store) {
  const absl::StatusOr<std::string_view> body = BodyOf(backup);
  if (!body.ok()) return body.status();
  if (backup.substr(kMagic.size() + kLevelDigits, kUuidBytes) != uuid) {
    return absl::InvalidArgumentError("the metadata there belongs to another cluster");
  }
  env::KeyValueBatch batch;
  SP_RETURN_IF_ERROR(store.Scan("", [&batch](std::string_view key, std::string_view) {
    batch.Delete(std::string(key));
    return true;
  }));
  SP_RETURN_IF_ERROR(ForEach(*body, [&batch](std::string_view key, std::string_view value) {
    batch.Put(std::string(key), std::string(value));
    return absl::OkStatus();
  }));
  return store.Write(batch, true);
}

}  // namespace storpool::metadata
