#include "lib/metadata/state/chains/recovery.h"

#include <algorithm>
#include <utility>

#include "lib/base/limits.h"
#include "lib/metadata/state/chains/chains.h"
#include "lib/metadata/state/core/versions.h"
#include "lib/metadata/state/volumes/lines.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::metadata {

const ChainConfig& LastOpened(const ChainRecord& record) {
  const NamedConfig& config = record.config();
  return config.named().opened() ? config.named() : config.last_opened();
}

// An attachment stays on record until its fence is durable, or is part of every unopened name.
std::set<uint32_t> TablesWithWriters(const Records& r) {
  std::set<uint32_t> tables;
  for (const auto& [key, record] : r.attachments.all()) {
    if (record.attachment().rights() != READ_WRITE) continue;
    tables.insert(r.lines.Find(r.volumes.Find(key.first)->lineage())->table());
  }
  for (const auto* fills : {&r.fills, &r.merges}) {
    for (const auto& [lineage, fill] : fills->all()) tables.insert(r.lines.Find(lineage)->table());
  }
  return tables;
}

void NoteWriter(Records& r, uint64_t lineage) {
  for (const uint32_t chain : ChainsOfTable(r, r.lines.Find(lineage)->table())) {
    if (!IsUnwritten(*r.chains.Find(chain))) continue;
    ChainRecord record = *r.chains.Find(chain);
    record.clear_unwritten_since();
    r.chains.Put(chain, std::move(record));
  }
}

void NoteDepartures(const NameChain& name, int64_t now_seconds, ChainRecord& record) {
  for (const ChainMember& member : name.members()) {
    const ChainMember* was = FindMember(LastOpened(record), member.disk());
    const bool leaves =
        member.role() != CHAIN_ROLE_SERVING && was != nullptr && was->role() == CHAIN_ROLE_SERVING;
    const auto is_noted = [&](const auto& departure) { return departure.disk() == member.disk(); };
    if (!leaves || std::ranges::any_of(record.departures(), is_noted)) continue;
    ChainRecord::Departure& departure = *record.add_departures();
    departure.set_disk(member.disk());
    departure.set_seconds(now_seconds);
  }
}

void NoteOpening(const Records& r, bool has_writers, ChainRecord& record) {
  const ChainConfig& opened = record.config().named();
  auto& departures = *record.mutable_departures();
  const auto is_over = [&](const ChainRecord::Departure& departure) {
    const ChainMember* member = FindMember(opened, departure.disk());
    return member == nullptr || member->role() == CHAIN_ROLE_SERVING;
  };
  departures.erase(std::remove_if(departures.begin(), departures.end(), is_over), departures.end());
  // The proof helps only members that do not serve, and withdrawing it costs a write per chain.
  const bool is_useful = opened.members().rbegin()->role() != CHAIN_ROLE_SERVING;
  const bool holds = !has_writers && !r.cluster.restoring();
  record.set_unwritten_since(is_useful && holds ? VersionNow(r) : 0);
}

void SetKeptStore(Records& r, uint32_t disk, uint32_t chain, uint64_t kept_store, Outcome& out) {
  FormerRecord former;
  former.set_disk(disk);
  former.set_chain(chain);
  former.set_kept_store(kept_store);
  r.formers.Put({disk, chain}, former);
  out.events.chains.insert(chain);
}

bool IsKeptAside(const Records& r, uint32_t disk, uint32_t chain) {
  const FormerRecord* former = r.formers.Find({disk, chain});
  if (former == nullptr || former->kept_store() == 0 || !r.chains.contains(chain)) return false;
  const DiskRecord* record = r.disks.Find(disk);
  return record == nullptr || record->disk().store() == former->kept_store();
}

void NoteSkippedEpochs(Records& r) {
  for (const auto& [chain, known] : r.chains.all()) {
    ChainRecord record = known;
    record.set_first_skipped_epoch(LastOpened(record).epoch() + 1);
    r.chains.Put(chain, std::move(record));
  }
}

std::vector<ChainShare> SharesOn(const Records& r, const Volume& volume,
                                 const std::set<uint32_t>& chains) {
  std::vector<ChainShare> shares;
  for (const uint64_t lineage : LineagesRead(r, volume)) {
    const Table& table = *r.tables.Find(r.lines.Find(lineage)->table());
    const uint32_t first = FirstChainOf(lineage, table.chains());
    const uint64_t stripe_bytes = uint64_t{table.chains()} * kChunkBytes;
    const uint64_t rest_bytes = volume.size_bytes() % stripe_bytes;
    auto chain = chains.lower_bound(table.id() << 16);
    for (; chain != chains.end() && *chain >> 16 == table.id(); ++chain) {
      const uint64_t offset_bytes = uint64_t{(*chain - first) % table.chains()} * kChunkBytes;
      const uint64_t size_bytes = volume.size_bytes() / stripe_bytes * kChunkBytes +
                                  std::clamp(rest_bytes, offset_bytes, offset_bytes + kChunkBytes) -
                                  offset_bytes;
      if (size_bytes > 0) shares.push_back({*chain, lineage, size_bytes});
    }
  }
  return shares;
}

std::set<uint32_t> ChainsWithLostRanges(const Records& r) {
  std::set<uint32_t> chains;
  for (const auto& [chain, record] : r.chains.all()) {
    const ChainConfig& config = record.config().named();
    if (config.recovery().lost_below() != 0) chains.insert(config.chain());
  }
  return chains;
}

bool HasLostRanges(const Records& r, const Volume& volume, const std::set<uint32_t>& chains) {
  return std::ranges::any_of(SharesOn(r, volume, chains), [&](const ChainShare& share) {
    return share.lineage < r.chains.Find(share.chain)->config().named().recovery().lost_below();
  });
}

}  // namespace storpool::metadata
