#include "lib/metadata/state/restore/metadata_copy.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/str_cat.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/base/limits.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/chains/splits.h"
#include "lib/metadata/state/core/keys.h"
#include "lib/metadata/state/core/records.h"
#include "lib/metadata/state/restore/copy_stream.h"
#include "lib/model/metadata_copy.h"

namespace storpool::metadata {
namespace {

// Not among them: chains, which disks know themselves; the settings of iSCSI, which have secrets;
// buckets, which may be large; what is of one log only.
constexpr std::string_view kMetadataCopyPrefixes[] = {
    kClusterKey, kSectionPrefix, "node/",       "disk/",    "client/",     "group/",
    "template/", "table/",       "volume/",     "line/",    "layer/",      "removed/",
    "lost/",     "fill/",        "attachment/", "fence/",   "drop/",       "former/",
    "token/",    "forgotten/",   "host/",       "project/", "revocation/", "merge/"};

std::optional<Ark> NewestMetadataCopy(const DiskSummaries& disks) {
  std::optional<Ark> newest;
  for (const DiskSummaries::One& disk : disks.disks()) {
    std::optional<Ark> copy = ParseMetadataCopy(disk.ark_base(), disk.ark_changes());
    if (copy && (!newest || newest->version() < copy->version())) newest = std::move(copy);
  }
  return newest;
}

// What the disks have adopted of one chain.
struct Adopted {
  ChainConfig opened;  // the newest
  ChainConfig named;   // likewise, opened or not
};

// The disks may have split a table after the metadata copy was written.
void TakeSplits(const DiskSummaries& disks, Records& r) {
  for (const DiskSummaries::One& disk : disks.disks()) {
    for (const NamedConfig& config : disk.configs()) {
      const Table* table = r.tables.Find(config.named().chain() >> 16);
      const TableSplit& split = config.named().split();
      if (table != nullptr && split.chains() > table->chains()) EnlargeTable(r, table->id(), split);
    }
  }
}

std::map<uint32_t, Adopted> AdoptedOf(const DiskSummaries& disks, const Records& r) {
  std::map<uint32_t, Adopted> chains;
  for (const DiskSummaries::One& disk : disks.disks()) {
    for (const NamedConfig& stored : disk.configs()) {
      const Table* table = r.tables.Find(stored.named().chain() >> 16);
      if (table == nullptr) continue;
      for (const NamedConfig& config : InheritedConfigs(stored, SplitOf(*table))) {
        Adopted& chain = chains[config.named().chain()];
        const ChainConfig& opened = config.named().opened() ? config.named() : config.last_opened();
        if (opened.epoch() > chain.opened.epoch()) chain.opened = opened;
        if (config.named().epoch() > chain.named.epoch()) chain.named = config.named();
      }
    }
  }
  return chains;
}

// Nothing is written in an epoch before its members have kept that it has opened. So the newest
// such has all that was acknowledged, whatever was named since.
ChainRecord RecordOfChain(const Adopted& adopted, uint32_t replication) {
  ChainRecord record;
  const ChainConfig& config = adopted.opened.epoch() != 0 ? adopted.opened : adopted.named;
  *record.mutable_config()->mutable_named() = config;
  record.set_epoch_floor(adopted.named.epoch());
  for (const ChainMember& member : config.members()) {
    if (record.desired_size() < static_cast<int>(replication)) record.add_desired(member.disk());
  }
  return record;
}

// Of a chain that none of the given disks has. As served by one that is missing it stays down,
// where a new one would answer with zeroes. With all disks given it has never held anything.
Adopted StandIn(uint32_t chain, const Records& r, const std::vector<uint32_t>& missing) {
  const Disk& disk =
      r.disks.Find(missing.empty() ? r.disks.all().begin()->first : missing.front())->disk();
  Adopted adopted;
  adopted.named.set_chain(chain);
  adopted.named.set_epoch(1);
  const TableSplit split = SplitOf(*r.tables.Find(chain >> 16));
  if (split.chains() != 0) *adopted.named.mutable_split() = split;
  adopted.named.set_opened(!missing.empty());
  ChainMember& member = *adopted.named.add_members();
  member.set_disk(disk.id());
  member.set_store(disk.store());
  member.set_role(CHAIN_ROLE_SERVING);
  return adopted;
}

void AddChains(const DiskSummaries& disks, uint64_t version, Records& r, Rebuilt& rebuilt) {
  TakeSplits(disks, r);
  const std::map<uint32_t, Adopted> adopted = AdoptedOf(disks, r);
  for (const auto& [id, table] : r.tables.all()) {
    for (const uint32_t chain : ChainsOfTable(r, table.id())) {
      const auto found = adopted.find(chain);
      const bool is_known = found != adopted.end();
      ChainRecord record = RecordOfChain(
          is_known ? found->second : StandIn(chain, r, rebuilt.missing_disks), table.replication());
      record.set_changed(version);
      // A disk that has joined it again since must not be told to drop it.
      for (const ChainMember& member : record.config().named().members()) {
        r.formers.Erase({member.disk(), chain});
      }
      r.chains.Put(chain, std::move(record));
      ++rebuilt.chains;
      rebuilt.chains_without_disk += !is_known && !rebuilt.missing_disks.empty();
    }
  }
}

// Their targets are not known any more.
void EraseIscsiAttachments(Records& r) {
  std::set<Records::Pair> attachments;
  std::vector<uint64_t> fences;
  for (const auto& [key, record] : r.attachments.all()) {
    if (record.attachment().for_iscsi()) attachments.insert(key);
  }
  for (const auto& [id, fence] : r.fences.all()) {
    if (attachments.contains({fence.raise().volume(), fence.raise().client()}))
      fences.push_back(id);
  }
  for (const Records::Pair& key : attachments) r.attachments.Erase(key);
  for (const uint64_t id : fences) r.fences.Erase(id);
}

const DiskSummaries::One* DiskWithNewestStream(const DiskSummaries& disks) {
  const DiskSummaries::One* newest = nullptr;
  for (const DiskSummaries::One& disk : disks.disks()) {
    if (disk.copy_bytes().empty()) continue;
    if (newest == nullptr || model::IsBetterCopy(disk.copy(), newest->copy())) newest = &disk;
  }
  return newest;
}

// Returns what is missing.
absl::StatusOr<std::vector<std::string>> LoadStream(const DiskSummaries::One& disk,
                                                    std::string_view secret_key,
                                                    const std::vector<ClusterKey>& secrets,
                                                    env::KeyValueStore& store, Records& r) {
  CopyDecoder decoder;
  SP_RETURN_IF_ERROR(decoder.Add(disk.copy_bytes()));
  SP_ASSIGN_OR_RETURN(CopiedState copied, decoder.Finish(secrets, secret_key));
  SP_RETURN_IF_ERROR(CheckCopiedState(copied, disk.cluster()));
  SP_RETURN_IF_ERROR(LoadCopiedState(copied, store, r));
  if (disk.copy().scope() != MetadataCopyExtent::WHOLE) {
    copied.missing.emplace_back("key-value buckets of users");
  }
  return copied.missing;
}

void Describe(const Records& r, const std::set<Records::Pair>& given, Rebuilt& rebuilt) {
  rebuilt.cluster_name = r.cluster.name();
  rebuilt.rotated_to = r.cluster.security().order().rotation().number();
  for (const auto& [id, record] : r.disks.all()) {
    if (!given.contains({id, record.disk().store()}))
      rebuilt.missing_disks.push_back(static_cast<uint32_t>(id));
  }
  for (const auto& [id, volume] : r.volumes.all()) {
    (volume.snapshot() ? rebuilt.snapshots : rebuilt.volumes) += !volume.deleted();
  }
}

void CountChains(const Records& r, Rebuilt& rebuilt) {
  const auto is_given = [&](const ChainMember& member) {
    return r.disks.contains(member.disk()) &&
           !std::ranges::binary_search(rebuilt.missing_disks, member.disk());
  };
  rebuilt.chains = r.chains.size();
  for (const auto& [raw, chain] : r.chains.all()) {
    rebuilt.chains_without_disk += std::ranges::none_of(chain.config().named().members(), is_given);
  }
}

}  // namespace

std::optional<Ark> ParseMetadataCopy(const std::string& base, const std::string& changes) {
  Ark copy, later;
  if (base.empty() || !copy.ParseFromString(base)) return std::nullopt;
  if (later.ParseFromString(changes) && later.base_version() == copy.version()) {
    copy.MergeFrom(later);
  }
  return copy;
}

absl::Status LoadMetadataCopy(const Ark& ark, env::KeyValueStore& store, Records& r) {
  env::KeyValueBatch batch;
  for (const Ark::Record& record : ark.records()) {
    if (!IsInMetadataCopy(record.key())) continue;
    record.has_value() ? batch.Put(record.key(), record.value()) : batch.Delete(record.key());
  }
  SP_RETURN_IF_ERROR(store.Write(batch, /*sync=*/false));
  SP_RETURN_IF_ERROR(r.Load(store));
  const auto is_sound = [](const auto& table) {
    return table.second.chains() <= kChainsPerTableMax;
  };
  if (r.disks.all().empty() || !std::ranges::all_of(r.tables.all(), is_sound)) {
    return absl::DataLossError("the metadata copy on the disks is damaged");
  }
  return absl::OkStatus();
}

bool IsInMetadataCopy(std::string_view key) {
  return std::ranges::any_of(kMetadataCopyPrefixes,
                             [key](std::string_view prefix) { return key.starts_with(prefix); });
}

void AddToMetadataCopy(std::string_view key, std::optional<std::string_view> value, Ark& ark) {
  if (!IsInMetadataCopy(key)) return;
  Ark::Record& record = *ark.add_records();
  record.set_key(std::string(key));
  if (!value) return;
  record.set_value(std::string(*value));
  if (key != kClusterKey) return;
  ClusterRecord cluster;
  SP_CHECK(cluster.ParseFromString(record.value()));  // the state has just made or loaded it
  cluster.clear_secret();
  record.set_value(cluster.SerializeAsString());
}

absl::StatusOr<Rebuilt> Rebuild(const DiskSummaries& disks, std::string_view uuid,
                                std::string_view secret_key, env::KeyValueStore& store,
                                const std::vector<ClusterKey>& secrets) {
  std::set<Records::Pair> given;  // disk, store
  for (const DiskSummaries::One& disk : disks.disks()) {
    if (disk.cluster() != uuid) {
      return absl::InvalidArgumentError(
          absl::StrCat("disk ", disk.disk(), " belongs to another cluster than the cluster file"));
    }
    given.insert({disk.disk(), disk.store()});
  }
  const std::optional<Ark> ark = NewestMetadataCopy(disks);
  const DiskSummaries::One* newest = DiskWithNewestStream(disks);
  if (ark && newest != nullptr && newest->copy().version() < ark->version()) newest = nullptr;
  Records r;
  Rebuilt rebuilt;
  uint64_t version = 0;
  if (newest != nullptr) {
    SP_ASSIGN_OR_RETURN(rebuilt.missing, LoadStream(*newest, secret_key, secrets, store, r));
    version = newest->copy().version();
  } else if (ark) {
    SP_RETURN_IF_ERROR(LoadMetadataCopy(*ark, store, r));
    r.cluster.set_secret(std::string(secret_key));
    version = ark->version();
  } else {
    return absl::NotFoundError(
        "none of these disks has a whole metadata copy: each node keeps one on two of its disks; "
        "without a copy, 'storpool_disk export' recovers the data");
  }
  Describe(r, given, rebuilt);
  if (newest != nullptr) {
    CountChains(r, rebuilt);
  } else {
    AddChains(disks, version, r, rebuilt);
    EraseIscsiAttachments(r);
  }
  const auto is_later = [version](const auto& disk) { return disk.newest_version() > version; };
  if (std::ranges::any_of(disks.disks(), is_later)) {
    rebuilt.missing.emplace_back("latest changes, whose copy did not fit or is damaged");
  }
  ClusterRecord cluster = r.cluster;
  cluster.set_version_base(version);
  PutCluster(r, cluster);
  SP_RETURN_IF_ERROR(store.Write(r.batch, /*sync=*/false));
  return rebuilt;
}

}  // namespace storpool::metadata
