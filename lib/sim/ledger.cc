#include "lib/sim/ledger.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace storpool::sim {
namespace {

uint64_t Mix(uint64_t hash, uint64_t value) {
  hash = (hash ^ value) * 0x9e3779b97f4a7c15ull;
  return hash ^ hash >> 32;
}

uint64_t IdentityOf(const Entry& e) {
  uint64_t hash = Mix(static_cast<uint64_t>(e.kind), e.place.lineage.value());
  hash = Mix(hash, e.place.chunk.value());
  hash = Mix(hash, e.place.layer.value());
  const BlockRange blocks = e.kind == EntryKind::kEmpty ? BlockRange() : e.place.blocks;
  hash = Mix(hash, uint64_t{blocks.first} << 32 | blocks.count);
  hash = Mix(hash, e.number);
  for (const uint32_t checksum : e.checksums.span()) hash = Mix(hash, checksum);
  return hash;
}

uint64_t IdentityOf(const wire::WriteRequest& r) {
  uint64_t hash = Mix(static_cast<uint64_t>(r.op), r.lineage.value());
  hash = Mix(hash, r.chunk.value());
  hash = Mix(hash, uint64_t{r.first_sector} << 32 | r.sectors);
  for (const uint32_t checksum : r.checksums.span()) hash = Mix(hash, checksum);
  return hash;
}

std::string Name(DiskId disk, ChainId chain) {
  return absl::StrCat("disk ", disk.value(), " chain ", ToString(chain));
}

}  // namespace

void Ledger::Violated(const std::string& text) {
  if (verdict_.ok()) verdict_ = absl::DataLossError(text);
}

Ledger::Member& Ledger::MemberOf(DiskId disk, ChainId chain) {
  Member*& member = found_[{disk, chain}];
  if (member == nullptr) member = &members_[{disk, chain}];
  return *member;
}

bool Ledger::IsCommittedElsewhere(DiskId disk, ChainId chain, Version version) const {
  for (const auto& [key, member] : members_) {
    if (key.first == disk || key.second != chain) continue;
    const auto later = std::find_if(member.held.find(version), member.held.end(),
                                    [&](const auto& e) { return e.second.committed >= version; });
    if (later != member.held.end() && IsDurable(key.first, later->second)) return true;
  }
  return false;
}

bool Ledger::IsPendingElsewhere(DiskId disk, ChainId chain, Version version) const {
  const auto holds = [&](const auto& one) {
    return one.first.first != disk && one.first.second == chain &&
           one.second.held.contains(version);
  };
  const auto known = chains_.find(chain);
  if (known == chains_.end()) return false;
  const auto highest = known->second.acknowledged.find(version.epoch());
  return highest != known->second.acknowledged.end() && version <= highest->second &&
         std::ranges::any_of(members_, holds) && !IsCommittedElsewhere(disk, chain, version);
}

bool Ledger::NeverServesAlone(DiskId disk) const {
  for (const auto& [id, chain] : chains_) {
    const Epoch opened = chain.openings.empty() ? Epoch() : chain.openings.rbegin()->first;
    for (auto it = chain.names.lower_bound(opened); it != chain.names.end(); ++it) {
      if (it->second.serving == std::vector{disk}) return false;
    }
  }
  return true;
}

bool Ledger::IsDurable(DiskId disk, const Held& held) const {
  if (held.position == 0) return true;
  const auto it = durable_.find(disk);
  return it != durable_.end() && held.position <= it->second;
}

// ---- A store ------------------------------------------------------------------------------------

// A crash may take back a discard that was not yet durable.
void Ledger::UndoLostDiscards(DiskId disk, const std::map<ChainId, ChainRecord>& chains) {
  for (auto& [chain, discard] : std::exchange(before_discards_[disk], {})) {
    const auto record = chains.find(chain);
    if (discard.first <= durable_[disk] || record == chains.end()) continue;
    Member& member = MemberOf(disk, chain);
    const bool has_old_entries = member.held.empty() && !record->second.pending.empty();
    if (record->second.committed > member.store_committed || has_old_entries) {
      member = std::move(discard.second);
    }
  }
}

void Ledger::Recovered(DiskId disk, bool damaged, const std::map<ChainId, ChainRecord>& chains) {
  UndoLostDiscards(disk, chains);
  for (const auto& [chain, record] : chains) {
    if (!rolled_back_.contains(disk) || members_.contains({disk, chain})) continue;
    // Checked before the image was taken. If the chain has been idle since, the copy is current.
    Member& member = MemberOf(disk, chain);
    member.store_committed = member.compared = record.committed;
  }
  for (auto& [key, member] : members_) {
    if (key.first != disk) continue;
    const std::string name = Name(disk, key.second);
    const auto record = chains.find(key.second);
    const Version committed = record == chains.end() ? Version() : record->second.committed;
    std::map<Version, const Entry*> pending;
    if (record != chains.end()) {
      for (const Entry& entry : record->second.pending) pending[entry.version] = &entry;
    }
    if (committed > member.store_committed) {
      Violated(absl::StrCat("5.3d: ", name, " recovered W ", ToString(committed),
                            ", but was told only ", ToString(member.store_committed)));
    }
    for (auto it = member.held.begin(); it != member.held.end();) {
      const auto& [version, held] = *it;
      const bool found = version <= committed || pending.contains(version);
      if (!found && !damaged && IsDurable(disk, held)) {
        const bool known = chains_[key.second].committed_up_to >= version;
        Violated(absl::StrCat(known ? "I1: " : "5.3a: ", name, " lost version ", ToString(version),
                              ", which it had reported durable"));
      }
      if (!found) {
        member.gone.insert_or_assign(version, 0);
        it = member.held.erase(it);
      } else {
        it->second.position = 0;
        ++it;
      }
    }
    for (const auto& [version, entry] : pending) {
      const auto gone = member.gone.find(version);
      const bool void_durable =
          gone != member.gone.end() && (gone->second == 0 || gone->second <= durable_[disk]);
      if (void_durable) {
        Violated(absl::StrCat("I5: ", name, " has version ", ToString(version),
                              " again, which was voided or gone when it last recovered"));
      }
      // What recovery hands out has no checksums: whoever appended it knows what it is.
      member.held.try_emplace(
          version, Held{0, 0, entry->place.lineage, entry->place.layer, entry->kind, committed});
      member.gone.erase(version);
    }
    for (auto& [version, position] : member.gone) {
      if (position <= durable_[disk]) position = 0;
    }
    std::erase_if(member.gone, [](const auto& gone) { return gone.second != 0; });
    member.store_committed = committed;
    if (damaged) member.compared_in = Epoch(kEpochMax);
  }
  durable_[disk] = 0;
}

void Ledger::Appended(DiskId disk, ChainId chain, const Entry& entry, uint64_t position) {
  if (entry.arrival != Arrival::kPending) return;
  Member& member = MemberOf(disk, chain);
  member.held[entry.version] = {IdentityOf(entry), position,   entry.place.lineage,
                                entry.place.layer, entry.kind, member.store_committed};
  member.gone.erase(entry.version);
  if (entry.version.is_inherited()) inherited_bytes_ += entry.payload.size();
  if (entry.number != 0) {
    Version& version = chains_[chain].requests[{entry.session, entry.number}];
    version = std::max(version, entry.version);
  }
}

void Ledger::Adopted(ChainId id, const model::NamedConfig& config) {
  Chain::Name& name = chains_[id].names[config.named.epoch];
  name.serving.clear();
  for (const model::Member& m : config.named.members) {
    if (m.role == model::Role::kServing) name.serving.push_back(m.disk);
  }
  if (config.last_opened.epoch == Epoch()) return;
  if (!config.named.opened) name.last_opened = config.last_opened.epoch;
  // Also this epoch's own opening, once it is recorded: a member may acknowledge what the opening
  // committed, and be gone before the next look.
  Opened(config.last_opened);
}

void Ledger::Voided(DiskId disk, ChainId chain, Version above, Epoch below, uint64_t position) {
  Member& member = MemberOf(disk, chain);
  for (auto it = member.held.upper_bound(std::max(above, member.store_committed));
       it != member.held.end() && it->first < Version(below, 0);) {
    ++voided_;
    member.gone.insert_or_assign(it->first, position);
    it = member.held.erase(it);
  }
}

void Ledger::Committed(DiskId disk, ChainId chain, Version committed) {
  Version& known = MemberOf(disk, chain).store_committed;
  known = std::max(known, committed);
}

void Ledger::Discarded(DiskId disk, ChainId chain, uint64_t position) {
  auto& [discarded_at, before] = before_discards_[disk][chain];
  if (discarded_at <= durable_[disk]) before = MemberOf(disk, chain);  // Else it is a repetition.
  discarded_at = position;
  discards_.emplace_back(disk, chain);
  MemberOf(disk, chain) = Member();
  MemberOf(disk, chain).compared_in = Epoch(kEpochMax);
}

void Ledger::DiscardedAll(DiskId disk) {
  for (const auto& [id, chain] : chains_) Discarded(disk, id, /*position=*/0);
}

void Ledger::DroppedWithoutRecord(DiskId disk, LineageId lineage) {
  Violated(absl::StrCat("4.7: disk ", disk.value(), " frees lineage ", lineage.value(),
                        " without recording that it is gone"));
}

void Ledger::Durable(DiskId disk, uint64_t position) {
  uint64_t& durable = durable_[disk];
  durable = std::max(durable, position);
}

void Ledger::Replaced(DiskId disk) {
  std::erase_if(members_, [disk](const auto& member) { return member.first.first == disk; });
  found_.clear();
  durable_.erase(disk);
  splits_of_.erase(disk);
  before_discards_.erase(disk);
}

// ---- The wire -----------------------------------------------------------------------------------

void Ledger::Asked(const wire::WriteRequest& request) {
  const uint64_t identity = IdentityOf(request);
  const auto [it, is_new] =
      asked_.emplace(std::tuple(request.chain, request.session, request.number), identity);
  if (it->second == identity) return;
  Violated(absl::StrCat("5.8: session of client ", request.session.client.value(), " generation ",
                        request.session.generation.value(), " uses number ", request.number,
                        " on chain ", ToString(request.chain), " for two requests"));
}

void Ledger::Answered(const wire::WriteAnswer& answer) {
  if (answer.result != wire::Result::kOk) return;
  Chain& chain = chains_[answer.chain];
  const std::optional<Version> version = VersionOf(answer);
  if (!version) {
    return Violated(absl::StrCat("I1: chain ", ToString(answer.chain), " acknowledges number ",
                                 answer.number, ", which no store was ever given"));
  }
  Version& highest = chain.acknowledged[version->epoch()];
  highest = std::max(highest, *version);
  if (chain.openings.empty()) {
    return Violated(absl::StrCat("5.2.5: chain ", ToString(answer.chain), " acknowledges number ",
                                 answer.number, ", and no epoch of it has opened"));
  }
  // Now, since the next opening may be without a member that lacks it; and again after the next
  // look, which may show that more members serve.
  CheckAcknowledged(answer.chain, chain, *version);
  to_check_[answer.chain].push_back(*version);
}

void Ledger::Alarmed(const std::string& text) {
  for (const DiskId disk : rolled_back_) {
    const std::string name = absl::StrCat("disk ", disk.value());
    if (text.find(name + " has ") != std::string::npos) return;
    if (text.starts_with(name + " (") && text.find(") has lost durable") != std::string::npos)
      return;
  }
  Violated(absl::StrCat("alarm: ", text));
}

// ---- Between turns ------------------------------------------------------------------------------

void Ledger::LookAt(DiskId disk, const chain::ReplicaState& replica) {
  if (replica.store_failed || replica.damaged) return;
  Member& member = MemberOf(disk, replica.chain);
  if (replica.role == chain::Role::kServing && member.store_committed > replica.committed) {
    Violated(absl::StrCat("5.3d: ", Name(disk, replica.chain), ": W of the store is ",
                          ToString(member.store_committed), " and leads the member's own, ",
                          ToString(replica.committed)));
  }
  if (!replica.opened()) return;
  // Most replicas are as the last look left them.
  if (member.compared_in == replica.epoch && replica.committed <= member.compared) return;
  Opened(replica.named());
  const Chain& chain = chains_[replica.chain];
  if (!ServedSince(chain, disk, member.compared_in, replica.epoch)) {
    member.compared = replica.opened_at;
  }
  member.compared_in = replica.epoch;
  Compare(disk, replica.chain, replica.committed);
}

bool Ledger::ServedSince(const Chain& chain, DiskId disk, Epoch since, Epoch until) {
  while (until > since) {
    const auto name = chain.names.find(until);
    if (name == chain.names.end()) return false;
    const std::vector<DiskId>& serving = name->second.serving;
    if (std::find(serving.begin(), serving.end(), disk) == serving.end()) return false;
    until = name->second.last_opened;
  }
  return until == since;
}

std::optional<Epoch> Ledger::VoidedBy(const Chain& chain, Version version) {
  for (auto it = chain.openings.upper_bound(version.epoch()); it != chain.openings.end(); ++it) {
    if (version > it->second) return it->first;
  }
  return std::nullopt;
}

void Ledger::Extend(Chain& chain, ChainId id, const Member& member, Version up_to) {
  for (auto it = member.held.upper_bound(chain.committed_up_to);
       it != member.held.end() && it->first <= up_to; ++it) {
    if (const auto epoch = VoidedBy(chain, it->first)) {
      Violated(absl::StrCat("I5: chain ", ToString(id), " commits version ", ToString(it->first),
                            ", which the opening of epoch ", epoch->value(), " voided"));
    }
    chain.commits.insert(*it);
    LayerId& newest = chain.newest_layer[it->second.lineage];
    if (it->second.layer < newest && !it->first.is_inherited()) {
      Violated(absl::StrCat("I9: chain ", ToString(id), " version ", ToString(it->first),
                            " was ordered in layer ", it->second.layer.value(), " after layer ",
                            newest.value()));
    }
    if (it->second.kind != EntryKind::kEmpty) newest = std::max(newest, it->second.layer);
  }
  chain.committed_up_to = std::max(chain.committed_up_to, up_to);
}

// I3 and I5: what the chain committed is one sequence, and every serving member has it.
void Ledger::Compare(DiskId disk, ChainId id, Version up_to) {
  Member& member = MemberOf(disk, id);
  if (up_to <= member.compared) return;
  Chain& chain = chains_[id];
  // Promoted a moment ago: one that has served before says first what was committed until then.
  if (member.compared > chain.committed_up_to) return;
  Extend(chain, id, member, up_to);
  auto mine = member.held.upper_bound(member.compared);
  auto commit = chain.commits.upper_bound(member.compared);
  const auto in_range = [up_to](auto it, const auto& all) {
    return it != all.end() && it->first <= up_to;
  };
  while (in_range(mine, member.held) || in_range(commit, chain.commits)) {
    const bool has_mine = in_range(mine, member.held);
    const bool has_commit = in_range(commit, chain.commits);
    if (!has_mine || (has_commit && commit->first < mine->first)) {
      return Violated(absl::StrCat("I6, I3: ", Name(disk, id), " took W ", ToString(up_to),
                                   " without version ", ToString(commit->first)));
    }
    if (!has_commit || mine->first < commit->first) {
      return Violated(absl::StrCat("I5, I3: ", Name(disk, id), " took W ", ToString(up_to),
                                   " with version ", ToString(mine->first),
                                   ", which the chain did not commit"));
    }
    const bool known = mine->second.identity != 0 && commit->second.identity != 0;
    const bool was_emptied =
        mine->second.lineage == commit->second.lineage && dropped_.contains(mine->second.lineage) &&
        (mine->second.kind == EntryKind::kEmpty || commit->second.kind == EntryKind::kEmpty);
    if (known && !was_emptied && mine->second.identity != commit->second.identity) {
      return Violated(absl::StrCat("I3: ", Name(disk, id), " version ", ToString(mine->first),
                                   " is not what another member has under it"));
    }
    ++mine;
    ++commit;
  }
  member.compared = up_to;
}

void Ledger::Opened(const model::ChainConfig& config) {
  Chain& chain = chains_[config.chain];
  if (!chain.openings.try_emplace(config.epoch, config.opened_at).second) return;
  Chain::Name& name = chain.names[config.epoch];
  name.serving.clear();
  for (const model::Member& m : config.members) {
    if (m.role == model::Role::kServing) name.serving.push_back(m.disk);
  }
  CheckOpenings(config.chain, chain);
}

void Ledger::CheckOpenings(ChainId id, const Chain& chain) {
  for (const auto& [opened, level] : chain.openings) {
    for (const auto& [epoch, highest] : chain.acknowledged) {
      if (epoch >= opened || highest <= level) continue;
      Violated(absl::StrCat("I1: chain ", ToString(id), " epoch ", opened.value(), " opened at ",
                            ToString(level), ", but ", ToString(highest), " was acknowledged"));
    }
  }
}

void Ledger::CheckAcknowledged(ChainId id, Chain& chain, Version version) {
  const Epoch opened = chain.openings.rbegin()->first;
  for (const DiskId disk : chain.names[opened].serving) {
    // Its last reports were still in flight when the disk was rolled back.
    if (rolled_back_.contains(disk) && !members_.contains({disk, id})) continue;
    const Member& member = MemberOf(disk, id);
    // What a promoted member got by the scan is compared at rest.
    if (!ServedSince(chain, disk, member.compared_in, opened)) continue;
    if (version <= member.compared) continue;
    const auto held = member.held.find(version);
    if (held != member.held.end() && IsDurable(disk, held->second)) continue;
    Violated(absl::StrCat("I1: chain ", ToString(id), " version ", ToString(version),
                          " was acknowledged, and disk ", disk.value(), ", which serves, ",
                          held == member.held.end() ? "does not have it" : "may lose it"));
  }
}

void Ledger::LookDone() {
  for (const auto& [id, versions] : to_check_) {
    Chain& chain = chains_[id];
    CheckOpenings(id, chain);
    for (const Version version : versions) CheckAcknowledged(id, chain, version);
  }
  to_check_.clear();
}

}  // namespace storpool::sim
