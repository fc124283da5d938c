// What each effect of a replica does (lib/chain/effects.h).
#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/reasons.h"
#include "lib/control/convert.h"
#include "lib/node/chain_host.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"

namespace storpool::node {
namespace {

// Appends a record to the store; returns its position.
struct Appender {
  chunkstore::ChunkStore& store;
  ChainId chain;

  uint64_t operator()(chain::AppendEntry&& r) const {
    return r.heals ? store.AppendHeal(chain, std::move(r.entry))
                   : store.AppendEntry(chain, std::move(r.entry));
  }
  uint64_t operator()(chain::AppendAdopt&& r) const {
    return store.AppendAdopt(chain, r.epoch, control::ToMessage(r.config).SerializeAsString());
  }
  uint64_t operator()(chain::AppendVoid&& r) const {
    return store.AppendVoid(chain, r.above, r.below);
  }
  uint64_t operator()(chain::AppendBase&& r) const { return store.AppendBase(chain, r.base); }
  uint64_t operator()(chain::AppendChunkBase&& r) const {
    return store.AppendChunkBase(chain, r.chunk, r.base);
  }
  uint64_t operator()(chain::AppendCompleteUpTo&& r) const {
    return store.AppendCompleteUpTo(chain, r.complete_up_to);
  }
  uint64_t operator()(chain::AppendMinGeneration&& r) const {
    return store.AppendMinGeneration(chain, r.raise.volume, r.raise.client, r.raise.generation);
  }
  uint64_t operator()(chain::AppendWindow&& r) const {
    return store.AppendWindow(chain, r.session, r.window);
  }
  uint64_t operator()(chain::AppendEndSession&& r) const {
    return store.AppendEndSession(chain, r.session);
  }
  uint64_t operator()(chain::AppendDiscardChain&&) const { return store.AppendDiscardChain(chain); }
  uint64_t operator()(chain::AppendAcceptLoss&&) const { return store.AppendAcceptLoss(chain); }
};

}  // namespace

void ChainHost::Do(chain::Persist&& e) {
  SP_CHECK(!retired_);  // 5.12: its table is being split
  const bool discard = std::holds_alternative<chain::AppendDiscardChain>(e.record);
  bool is_of_client = false;
  if (const auto* append = std::get_if<chain::AppendEntry>(&e.record)) {
    TrackOrigin(*append);
    if (!append->heals) UseRoom(append->entry.payload.size());
    // A member in the middle needs no line, but whoever reads its disk without the others does.
    const LineageId lineage = append->entry.place.lineage;
    if (append->entry.kind != EntryKind::kEmpty &&
        std::exchange(last_lineage_, lineage) != lineage &&
        !disk_.store().lines().contains(lineage)) {
      context_.events.OnLineWanted(lineage);
    }
    is_of_client = append->entry.number != 0;
    if (is_of_client) CountWrite(append->entry);
  }
  if (discard && originals_.OnResync(Version())) SaveOriginals();
  const uint64_t position = std::visit(Appender{disk_.store(), chain_}, std::move(e.record));
  if (is_of_client) disk_.TimeWrite(position, services_.reactor.Now());
  if (!awaits_) disk_.AwaitsDurable(this);
  awaits_ = true;
  records_.Push(position);
  if (discard) disk_.OnDiscarded(chain_, position);
}

// Every mirror writes it.
void ChainHost::CountWrite(const Entry& entry) {
  const Instant now = services_.reactor.Now();
  ++disk_.counters().writes;
  disk_.counters().written_bytes += uint64_t{entry.place.blocks.count} * kBlockBytes;
  services_.throttle.OnClient(now);
  if (is_tail()) commits_.Start(entry.version.raw(), now);
}

void ChainHost::Do(chain::SetCommitted&& e) {
  commits_.StopUpTo(e.committed.raw(), services_.reactor.Now(), disk_.counters().commits);
  disk_.store().SetCommitted(chain_, e.committed);
}
void ChainHost::Do(chain::StoreRead&& e) { disk_.Read(*this, std::move(e)); }
void ChainHost::Do(chain::StoreScan&& e) { disk_.Scan(*this, e); }
void ChainHost::Do(chain::StorePendingAbove&& e) { disk_.ReadPending(*this, e); }

void ChainHost::Do(chain::StoreExtent&& e) {
  const BlockRange extent = disk_.store().Extent(e.chunk, e.blocks);
  Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
    r.OnStoreExtent(e.id, extent, now, out);
  });
}

void ChainHost::Do(chain::StoreLastLayer&& e) {
  disk_.store().FindLastLayer(chain_, e.lineage, [this, id = e.id](LayerId layer) {
    Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
      r.OnStoreLastLayer(id, layer, now, out);
    });
  });
}

void ChainHost::Do(chain::StoreNewBlocks&& e) {
  disk_.store().CountNewBlocks(e.place, [this, id = e.id](uint32_t blocks) {
    Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
      r.OnStoreNewBlocks(id, blocks, now, out);
    });
  });
}

void ChainHost::Do(chain::StoreListChunks&& e) {
  std::vector<ChunkSize> chunks = disk_.store().ChunksAbove(chain_, e.above);
  Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
    r.OnStoreChunks(e.id, std::move(chunks), now, out);
  });
}

// Only a denied credit fails a client's write. An epoch must not wait for its first one: its own
// trims are committed only when it has opened.
bool ChainHost::WaitsForTrims(const chain::Reserve& ask) {
  if (ask.purpose != chain::RoomFor::kCredit || !replica_.config().named.opened) return false;
  if (disk_.store().usage().trims_under_way == 0) return false;
  return disk_.trim_wait().Add([this, ask] {
    Step([&](chain::Replica&, Instant, chain::Effects& out) { out.Add(chain::Reserve(ask)); });
  });
}

void ChainHost::Do(chain::Reserve&& e) {
  const bool is_for_entry = e.purpose == chain::RoomFor::kSyncEntry;
  if (!is_for_entry) e.bytes = std::min(e.bytes, disk_.PieceBytesMax());
  const bool granted = disk_.store().Reserve(e.bytes) || (is_for_entry && disk_.Overbook(e.bytes));
  if (!granted && WaitsForTrims(e)) return;
  chain::RoomAnswer answer{e, granted};
  if (granted) {
    room_bytes_ += e.bytes;
  } else {
    answer.loan_bytes = disk_.LoanBytes();
    answer.held_by_resyncs = is_for_entry && e.bytes <= disk_.FreeBytesAfterResyncs(*this);
  }
  Step([&](chain::Replica& r, Instant now, chain::Effects& out) { r.OnRoom(answer, now, out); });
}

void ChainHost::Do(chain::ReturnRoom&& e) {
  const uint64_t reserved = disk_.store().usage().reserved_bytes;
  const uint64_t bytes = std::min({e.bytes, room_bytes_, reserved});
  room_bytes_ -= bytes;
  disk_.store().Unreserve(bytes);
}

// The store takes an entry's bytes from what is reserved on the disk. One that the chain has no
// room for (on loan, or fetched in a level-out) must not take what others were promised (4.11).
void ChainHost::UseRoom(uint64_t size_bytes) {
  if (room_bytes_ < size_bytes) {
    disk_.store().Overdraw(size_bytes - room_bytes_);
    room_bytes_ = size_bytes;
  }
  room_bytes_ -= size_bytes;
}

void ChainHost::Do(chain::Send&& e) { context_.chains.Send(e.to, std::move(e.message)); }

void ChainHost::Do(chain::AnswerWrite&& e) {
  // 5.2.4: whoever has a connection of the client answers; a tail without one tells the head.
  if (context_.clients.AnswerWrite(e.client, e.relay.answer)) return;
  if (e.head == disk_.id()) return;
  context_.chains.Send(e.head, std::move(e.relay));
}

void ChainHost::Do(chain::AnswerRead&& e) {
  if (e.answer.result == wire::Result::kOk) {
    SP_CHECK(!retired_);  // R24
    services_.throttle.OnClient(services_.reactor.Now());
    ++disk_.counters().reads;
    if (!e.states_only) disk_.counters().read_bytes += uint64_t{e.answer.blocks} * kBlockBytes;
  }
  context_.clients.Send(e.client, e.answer);
}

void ChainHost::Do(chain::HintConfig&& e) {
  context_.clients.Send(e.client, wire::ConfigHint{std::move(e.config)});
}

void ChainHost::Do(chain::NameAgainst&& e) {
  context_.events.OnNamedAgainst(e.tail, e.chain, e.epoch);
}

void ChainHost::Do(chain::NeedLine&& e) {
  context_.events.OnLineNeeded(*this, e.lineage, e.version);
}

void ChainHost::Do(chain::OpenReady&& e) {
  ToMetadata message;
  storpool::OpenReady& ready = *message.mutable_open_ready();
  ready.set_chain(chain_.raw());
  ready.set_epoch(e.epoch.value());
  ready.set_opened_at(e.opened_at.raw());
  context_.reports.Send(message);
}

void ChainHost::Do(chain::LevelFailed&& e) {
  ToMetadata message;
  storpool::LevelFailed& failed = *message.mutable_level_failed();
  failed.set_chain(chain_.raw());
  failed.set_epoch(e.epoch.value());
  failed.add_without_disks(e.disk.value());
  failed.set_reason(e.reason);
  failed.mutable_cause()->set_reason(e.steps_down ? reasons::kStepsDown : "");
  services_.Log(env::LogLevel::kDebug,
                absl::StrCat("chain ", ToString(chain_), " epoch ", e.epoch.value(),
                             " cannot open with disk ", e.disk.value(), ": ", e.reason));
  context_.reports.Send(message);
}

void ChainHost::Do(chain::EpochEnds&& e) {
  ToMetadata message;
  storpool::LevelFailed& ended = *message.mutable_level_failed();
  ended.set_chain(chain_.raw());
  ended.set_epoch(e.epoch.value());
  ended.set_reason("its sequence is near its end");
  context_.reports.Send(message);
}

void ChainHost::Do(chain::Promotable&& e) {
  ToMetadata message;
  storpool::Promotable& promotable = *message.mutable_promotable();
  const model::ChainConfig& config = replica_.config().named;
  const model::Member* target = config.Find(e.target);
  if (target == nullptr) return;
  promotable.set_chain(chain_.raw());
  promotable.set_epoch(config.epoch.value());
  promotable.set_disk(e.target.value());
  promotable.set_store(target->store.value());
  promotable.set_incarnation(e.session.target.value());
  promotable.set_complete_up_to(e.complete_up_to.raw());
  context_.reports.Send(message);
}

void ChainHost::Do(chain::Raised&& e) {
  context_.reports.Raised(e.id, disk_.id(), chain_, e.epoch);
}

void ChainHost::Do(chain::Alarm&& e) {
  std::vector<NamedObject> objects = {{kinds::kChain, ToString(chain_)}};
  if (e.disk) objects.emplace_back(kinds::kDisk, e.disk->value());
  if (const auto& lost = e.lost) {
    disk_.scrubber().OnLostBlock({chain_, lost->chunk, lost->layer, lost->block, lost->version});
  }
  context_.reports.Alarm(
      absl::StrCat("disk ", disk_.id().value(), " of node ", services_.self.value(), ", ", e.text),
      objects);
}

}  // namespace storpool::node
