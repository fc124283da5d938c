// The life of a volume and of its session: what happens around requests. Requests themselves are in
// volume_io.cc.
#include "lib/client/volume/volume.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/placement/locate.h"

namespace storpool::client {
namespace {

bool HasLaterSession(const directory::Directory& directory, const Session& session) {
  const AttachmentsSection* all = directory.AttachmentsOf(session.client);
  return all != nullptr && std::ranges::any_of(all->attachments(), [&](const Attachment& a) {
           return VolumeId(a.volume()) == session.volume &&
                  Generation(a.generation()) > session.generation;
         });
}

}  // namespace

Volume::Volume(VolumeContext& context, VolumeIdentity identity, VolumeEvents& events)
    : context_(context),
      identity_(std::move(identity)),
      events_(events),
      hold_timer_(context.reactor, [this] { GoOn(false); }),
      pause_timer_(context.reactor, [this] { Resume(); }) {
  BeginSession();
}

void Volume::BeginSession() {
  TakeLines();
  SP_CHECK(lines_.complete());
  write_layer_ = identity_.layer != LayerId() ? identity_.layer : own().layer;
  TakeWriteLayer();
}

Volume::~Volume() { context_.reactor.Unschedule(this); }

Ancestry Volume::KnownAncestry() const {
  if (identity_.merge)
    return AncestryOfMerge(context_.directory, identity_.lineage, *identity_.merge);
  return AncestryOf(context_.directory, identity_.lineage, identity_.snapshot);
}

void Volume::TakeLines() {
  lines_ = KnownAncestry();
  if (lines_.lines.empty()) return;
  for (const Ancestor& line : lines_.lines) {
    const bool known = std::any_of(tables_.begin(), tables_.end(),
                                   [&](const TableChains& t) { return t.table == line.table; });
    if (!known) tables_.emplace_back(line.table).chains.resize(line.chains);
  }
  if (!has_parents()) {
    nothing_here_.clear();
  } else if (const size_t chunks = own().size_bytes / kChunkBytes + 1;
             nothing_here_.size() < chunks / 64 + 1) {
    nothing_here_.resize(chunks / 64 + 1);
  }
}

block::BlockDeviceInfo Volume::info() const {
  return {.size_bytes = own().size_bytes, .read_only = identity_.read_only, .compares = compares_};
}

ChainSession& Volume::SessionOf(size_t level, ChunkIndex chunk) {
  const Ancestor& line = lines_.lines[level];
  auto table = tables_.begin();
  while (table->table != line.table) ++table;
  const auto chains = static_cast<uint32_t>(table->chains.size());
  return SessionAt(*table, placement::Locate(line.lineage, chunk, chains));
}

ChainSession& Volume::SessionAt(TableChains& table, uint16_t index) {
  std::unique_ptr<ChainSession>& session = table.chains[index];
  if (session == nullptr) {
    const ChainId chain(table.table, index);
    const auto floor = identity_.floors.find(chain);
    session = std::make_unique<ChainSession>(
        chain, floor == identity_.floors.end() ? Epoch() : floor->second, context_.directory,
        context_.connections, context_.reactor, static_cast<LaneOwner&>(*this));
    session->Hold(hold_id_ != 0);
    session->set_changed(chain_changes_);
  }
  return *session;
}

// Seeks end last: their callers may start requests, which must find every table split.
void Volume::OnTables() {
  bool has_split = false;
  for (TableChains& table : tables_) {
    const auto from = static_cast<uint32_t>(table.chains.size());
    const uint32_t to = context_.directory.ChainsOf(table.table);
    if (to <= from) continue;
    has_split = true;
    table.chains.resize(to);
    for (Ancestor& line : lines_.lines) {
      if (line.table == table.table) line.chains = to;
    }
    for (uint32_t index = 0; index < from; ++index) {
      if (table.chains[index] == nullptr) continue;
      std::vector<ChainSession*> others;
      for (uint32_t child = index + from; child < to; child += from) {
        others.push_back(&SessionAt(table, static_cast<uint16_t>(child)));
      }
      table.chains[index]->Split(std::move(others), [this](const Request& r) -> ChainSession& {
        return r.kind == RequestKind::kSeek ? *r.chain : SessionOf(r.level, r.part.chunk);
      });
    }
  }
  if (has_split) CancelSeeks();
}

ChainSession* Volume::FindSession(ChainId chain) {
  for (const TableChains& table : tables_) {
    if (table.table != chain.table() || chain.index() >= table.chains.size()) continue;
    return table.chains[chain.index()].get();
  }
  return nullptr;
}

void Volume::End(const absl::Status& reason) {
  SP_CHECK(!reason.ok());
  if (!ended_.ok()) return OnPhase(env::Phase::kSubmit);  // for requests that were started since
  ended_ = reason;
  hold_timer_.Stop();
  hold_id_ = undrained_id_ = 0;
  Resume();
  CancelSeeks();
  while (Call* call = context_.turns.TakeBack(*this)) {
    call->status = reason;
    Finish(call);
  }
  EachChain([&](ChainSession& chain) {
    while (Request* request = chain.Any()) EndPart(request, reason);
  });
  // Those that wait for a line are in no lane.
  while (ParentRead* read = parent_reads_.front()) EndPart(read->own, reason);
  List<Call> now;
  std::swap(now, soon_);
  while (Call* call = now.PopFront()) Finish(call);
}

bool Volume::busy() const { return !paused_calls_.empty() || HasRequests(); }

bool Volume::HasRequests() const {
  if (!soon_.empty() || waits() || !parent_reads_.empty()) return true;
  for (const TableChains& table : tables_) {
    for (const auto& chain : table.chains) {
      if (chain != nullptr && chain->Any() != nullptr) return true;
    }
  }
  return false;
}

void Volume::OnChain(ChainId chain) {
  ++chain_changes_;
  if (has_parents()) ResetSeeds();  // R26, for an outdated "no entry"
  ChainSession* session = FindSession(chain);
  if (session == nullptr) return;
  session->set_changed(chain_changes_);
  if (has_parents()) CancelSeeks();  // R26
  session->writes().OnChain();
  session->reads().OnChain();
}

void Volume::SetMinCopies(uint32_t min_copies) {
  if (std::exchange(min_copies_, min_copies) == min_copies) return;
  EachChain([](ChainSession& chain) { chain.writes().OnChain(); });
}

bool Volume::Reads(const std::vector<LineageId>& lineages) const {
  return !lines_.complete() || std::ranges::any_of(lines_.lines, [&](const Ancestor& line) {
    return std::ranges::binary_search(lineages, line.lineage);
  });
}

void Volume::OnMap() {
  if (paused_for() != 0) return;  // Its lineage may be gone, and it needs none until it resumes.
  CancelSeeks();
  const Ancestry before = lines_;
  // Requests to parents name them by their place in `lines_`, and ending one may send the next.
  if (!parent_reads_.empty() && KnownAncestry() != before) DropAllSteps();
  TakeLines();
  if (lines_.lines.empty() && lines_.gone != LineageId()) {
    lines_.lines = before.lines;
    if (HasLaterSession(context_.directory, identity_.session)) {
      return End(absl::AbortedError(
          absl::StrCat("volume ", name(), " was moved or reverted without this client")));
    }
    return End(absl::NotFoundError(absl::StrCat("volume ", name(), " was deleted")));
  }
  TakeWriteLayer();
  if (lines_ != before) {
    ResetSeeds();
    AskForLines();
    EndFillsWithoutParents();
    RestartParentReads();
    // "No entry" may have been answered before the last copy from the former parent was made.
    if (!lines_.HasParentOf(before)) {
      EachChain([](ChainSession& chain) { chain.reads().RepeatAll(); });
    }
  }
  EachChain([](ChainSession& chain) {
    chain.writes().OnChain();
    chain.reads().OnChain();
  });
}

// Once the line shows the layer that is written as sealed, or no more, its snapshot is complete
// (S6) without this session, which goes on in the one that came after it.
void Volume::TakeWriteLayer() {
  if (identity_.merge) {
    write_layer_ = own().layer;
    return;
  }
  const model::Line* line = context_.directory.FindLine(identity_.lineage);
  for (const model::Layer& layer : line->layers) {
    if (layer.id < write_layer_ || layer.sealed) continue;
    write_layer_ = layer.id;
    return;
  }
}

// What is missing of the lines is fetched; reads that need it wait.
void Volume::AskForLines() {
  if (lines_.unknown_line != LineageId()) events_.OnLineNeeded(lines_.unknown_line);
  if (lines_.gone != LineageId()) events_.OnLineNeeded(own().lineage);
}

void Volume::OnConnectionReady(const NodeConnection& connection) {
  EachChain([&](ChainSession& chain) {
    chain.writes().OnConnectionReady(connection);
    chain.reads().OnConnectionReady(connection);
  });
}

void Volume::OnConnectionLost(const NodeConnection& connection, bool was_ready) {
  EachChain([&](ChainSession& chain) {
    chain.writes().OnConnectionLost(connection, was_ready);
    chain.reads().OnConnectionLost(connection, was_ready);
  });
}

void Volume::OnTick() {
  CheckPaused();
  if (!lines_.complete()) AskForLines();
  EachChain([](ChainSession& chain) {
    chain.writes().OnTick();
    chain.reads().OnTick();
  });
}

void Volume::CompleteSoon(Call* call, absl::Status status) {
  call->status = std::move(status);
  soon_.PushBack(call);
  context_.reactor.Schedule(env::Phase::kForward, this);
}

void Volume::OnPhase(env::Phase) {
  // What completions start anew is for the next turn.
  List<Call> now;
  std::swap(now, soon_);
  while (Call* call = now.PopFront()) Finish(call);
}

}  // namespace storpool::client
