#include "lib/metadata/state/chains/chains.h"

#include <set>
#include <vector>

namespace storpool::metadata {

const ChainMember* FindMember(const ChainConfig& config, uint32_t disk) {
  for (const ChainMember& m : config.members()) {
    if (m.disk() == disk) return &m;
  }
  return nullptr;
}

std::vector<uint32_t> ChainsOfDisk(const Records& r, uint32_t disk) {
  std::vector<uint32_t> result;
  for (const auto& [raw, chain] : r.chains.all()) {
    for (const ChainMember& m : chain.config().named().members()) {
      if (m.disk() == disk) result.push_back(static_cast<uint32_t>(raw));
    }
  }
  return result;
}

std::vector<uint32_t> ChainsOfTable(const Records& r, uint32_t table) {
  std::vector<uint32_t> result;
  const Table* t = r.tables.Find(table);
  const uint32_t chains = t == nullptr ? 0 : t->chains();
  result.reserve(chains);
  for (uint32_t i = 0; i < chains; ++i) result.push_back(table << 16 | i);
  return result;
}

std::set<uint32_t> DisksOfTable(const Records& r, uint32_t table) {
  std::set<uint32_t> disks;  // also members that are away
  for (uint32_t raw : ChainsOfTable(r, table)) {
    const ChainRecord* chain = r.chains.Find(raw);
    for (const ChainMember& m : chain->config().named().members()) disks.insert(m.disk());
    for (const ChainMember& m : chain->config().last_opened().members()) disks.insert(m.disk());
  }
  std::erase_if(disks, [&](uint32_t disk) { return !r.disks.contains(disk); });  // forgotten
  return disks;
}

bool AllOpen(const Records& r, uint32_t table) {
  for (uint32_t raw : ChainsOfTable(r, table)) {
    if (!r.chains.Find(raw)->config().named().opened()) return false;
  }
  return true;
}

}  // namespace storpool::metadata
