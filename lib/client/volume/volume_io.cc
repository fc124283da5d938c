// The requests of a volume: taken apart, sent, answered.
#include <algorithm>
#include <cstring>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/base/crc32c.h"
#include "lib/client/volume/read_result.h"
#include "lib/client/volume/volume.h"

namespace storpool::client {
namespace {

// A read whose answer has another shape is asked for again so often: another member may answer.
constexpr uint32_t kBadAnswersMax = 3;

// Asks for memory that is read next. A caller's data lies in no cache, and the three strides of a
// CRC-32C over a block defeat the processor's own look-ahead: a MiB takes 60 us so, 150 without.
void FetchAhead(const uint8_t* data, size_t size_bytes) {
  constexpr size_t kCacheLineBytes = 64;
  for (size_t at = 0; at < size_bytes; at += kCacheLineBytes) __builtin_prefetch(data + at);
}

// CRC-32C of each block, or piece of a block at an unaligned edge, that the payload covers.
Checksums ChecksumsOf(const Part& part, const Buffer& payload, BufferPool& pool) {
  Checksums checksums(part.blocks().count, pool);
  size_t at = 0;
  size_t piece = kBlockBytes - part.first_sector % kSectorsPerBlock * kSectorBytes;
  for (uint32_t& checksum : checksums.span()) {
    const size_t size = std::min(piece, payload.size() - at);
    const size_t next = at + size;
    FetchAhead(payload.data() + next, std::min<size_t>(kBlockBytes, payload.size() - next));
    checksum = Crc32c(payload.data() + at, size);
    at = next;
    piece = kBlockBytes;
  }
  return checksums;
}

bool StatesOnly(const Request& request) {
  return request.kind == RequestKind::kStates || request.kind == RequestKind::kSeek ||
         (request.kind == RequestKind::kBase && request.level == 0);
}

wire::WriteOp OpOf(const Request& write, bool merges) {
  if (write.kind == RequestKind::kHole) return wire::WriteOp::kHole;
  if (write.kind != RequestKind::kFill) return wire::WriteOp::kWrite;
  if (merges) return write.payload.empty() ? wire::WriteOp::kInheritHole : wire::WriteOp::kInherit;
  return write.payload.empty() ? wire::WriteOp::kFillHole : wire::WriteOp::kFill;
}

// The usual answer, which is the caller's bytes as they are: handed over, or copied in one piece.
bool TakeWhole(const Request& read, const wire::ReadAnswer& answer) {
  const size_t size_bytes = answer.payload.size();
  if (read.kind != RequestKind::kRead || read.call->io->op != block::BlockOp::kRead ||
      size_bytes != read.part.size_bytes() || size_bytes != size_t{answer.blocks} * kBlockBytes) {
    return false;
  }
  block::BlockIo& io = *read.call->io;
  if (io.target_owner != nullptr && size_bytes == io.size_bytes) {
    *io.target_owner = answer.payload;
    io.target = answer.payload.span();
  } else {
    std::memcpy(io.target.data() + read.part.at_bytes, answer.payload.data(), size_bytes);
  }
  return true;
}

}  // namespace

absl::Status Volume::Check(const block::BlockIo& io) const {
  if (!ended_.ok()) return ended_;
  if (io.op == block::BlockOp::kFlush) return absl::OkStatus();
  const uint64_t size = info().size_bytes;
  if (io.size_bytes == 0 || io.size_bytes % kSectorBytes != 0 ||
      io.offset_bytes % kSectorBytes != 0) {
    return absl::InvalidArgumentError(
        absl::StrCat("a request to volume ", name(), " is not a multiple of 512 bytes"));
  }
  if (io.offset_bytes > size || io.size_bytes > size - io.offset_bytes) {
    return absl::OutOfRangeError(absl::StrCat("a request goes beyond the end of volume ", name(),
                                              ", which has ", size, " bytes"));
  }
  const bool changes = io.op != block::BlockOp::kRead && io.op != block::BlockOp::kBlockStatus;
  if (changes && identity_.read_only) {
    return absl::PermissionDeniedError(
        absl::StrCat("volume ", name(), " is attached for reading only"));
  }
  SP_CHECK(io.op != block::BlockOp::kWrite || io.payload.size() == io.size_bytes);
  SP_CHECK(io.op != block::BlockOp::kRead || io.target.size() == io.size_bytes);
  SP_CHECK(io.op != block::BlockOp::kBlockStatus || io.extents_max > 0);
  return io.op == block::BlockOp::kCompareAndWrite ? CheckCompare(io) : absl::OkStatus();
}

void Volume::Start(block::BlockIo* io) {
  Call* call = context_.calls.Take();
  call->io = io;
  call->began = context_.reactor.Now();
  pause_state_ == PauseState::kNone ? Admit(call) : paused_calls_.PushBack(call);
}

void Volume::Admit(Call* call) {
  const block::BlockIo* io = call->io;
  const absl::Status status = Check(*io);
  // A completed write is durable already: a flush has nothing left to do (design 9.2).
  if (!status.ok() || io->op == block::BlockOp::kFlush) return CompleteSoon(call, status);
  if (io->op == block::BlockOp::kCompareAndWrite) {  // A lock waits for no turn behind data.
    return AddParts(call, RequestKind::kCompare, io->size_bytes);
  }
  if (context_.turns.Ask(*this, call)) OnTurn(call);
}

void Volume::OnTurn(Call* call) {
  call->out = true;
  const block::BlockIo* io = call->io;
  switch (io->op) {
    case block::BlockOp::kRead:
      return AddParts(call, RequestKind::kRead, io->size_bytes);
    case block::BlockOp::kWrite:
      return AddParts(call, RequestKind::kWrite, io->size_bytes);
    case block::BlockOp::kTrim:
    case block::BlockOp::kWriteZeroes:
      return AddParts(call, RequestKind::kHole, io->size_bytes);
    case block::BlockOp::kBlockStatus:
      return StartStatus(call);
    case block::BlockOp::kFlush:
    case block::BlockOp::kCompareAndWrite:
      return;
  }
}

void Volume::AddParts(Call* call, RequestKind kind, uint64_t size_bytes) {
  const block::BlockIo& io = *call->io;
  Splitter splitter(io.offset_bytes, size_bytes,
                    kind == RequestKind::kHole ? kBlocksPerChunk : kRequestBlocksMax);
  while (!splitter.done()) {
    Request* request = context_.requests.Take();
    request->volume = this;
    request->call = call;
    request->kind = kind;
    request->part = splitter.Next();
    request->chain = &SessionOf(0, request->part.chunk);
    if (has_parents() && request->is_write()) {
      request->reserved = request->EdgeBlocks();
      NoteHere(request->part.chunk, false);
    }
    if (kind == RequestKind::kWrite || kind == RequestKind::kCompare) {
      request->payload = io.payload.Slice(request->part.at_bytes, request->part.size_bytes());
      request->checksums = ChecksumsOf(request->part, request->payload, context_.pool);
    }
    ++call->parts_left;
    request->chain->Add(request);
    if (has_parents() && !request->is_write() && NothingHere(request->part.chunk)) {
      AskParents(ParentsOf(request));
    }
  }
}

void Volume::Transmit(Request& request) {
  const Part& part = request.part;
  SP_CHECK(pause_state_ != PauseState::kPaused);  // 9.14: the session may be fenced by now
  if (context_.grants != nullptr && !ShowGrant(request.level, *request.sent_to)) return;
  if (const uint64_t claim = claims_ ? request.chain->ClaimFor(request) : 0; claim != 0) {
    if (context_.grants != nullptr && !ShowGrant(0, *request.sent_to)) return;
    request.sent_to->Send(
        wire::WriteClaim{request.chain->chain(), request.epoch, identity_.session, claim});
  }
  if (request.is_write()) {
    SP_CHECK(request.order >= request.chain->answered_below());  // 5.8
    SP_CHECK(request.oldest_layer <= write_layer_);              // I9
    if (request.oldest_layer == LayerId()) request.oldest_layer = write_layer_;
    wire::WriteRequest m;
    m.chain = request.chain->chain();
    m.epoch = request.epoch;
    m.session = identity_.session;
    m.number = request.order;
    m.answered_below = request.chain->answered_below();
    m.attempt = request.tries;
    m.line_version = own().version;
    m.op = OpOf(request, identity_.merge.has_value());
    m.lineage = identity_.lineage;
    m.chunk = part.chunk;
    m.layer = write_layer_;
    m.first_sector = part.first_sector;
    m.sectors = part.sectors;
    m.checksums = request.checksums;
    m.payload = request.payload;
    if (request.kind == RequestKind::kCompare) return SendCompare(request, std::move(m));
    return request.sent_to->Send(m);
  }
  Request& read = request.parents != nullptr ? *request.parents->own : request;
  read.first_sent = std::min(read.first_sent, chain_changes_);
  // One that is asked again where it is out keeps its id: a slow answer to the first copy counts.
  if (request.read_id == 0) request.read_id = context_.read_ids.Take(&request);
  if (request.mirror == nullptr) return request.sent_to->Send(ReadRequestOf(request));
  request.sent_to->Send(
      wire::DirectRead{ReadRequestOf(request), request.mirror->disk, request.chain->known()});
}

bool Volume::ShowGrant(size_t level, NodeConnection& to) const {
  const Ancestor& line = lines_.lines[level];
  return context_.grants->Show(
      {identity_.session, line.lineage, level == 0 ? identity_.snapshot : line.layer}, to);
}

wire::ReadRequest Volume::ReadRequestOf(const Request& read) const {
  SP_CHECK(read.level < lines_.lines.size());
  const Ancestor& line = lines_.lines[read.level];
  wire::ReadRequest m;
  m.chain = read.chain->chain();
  m.epoch = read.epoch;
  m.session = identity_.session;
  m.number = read.read_id;
  m.line_version = line.version;
  m.lineage = line.lineage;
  m.chunk = read.part.chunk;
  // What the volume holds now is for the tail to say: the newest layer may not be known here yet.
  const bool newest = read.level == 0 && identity_.snapshot == LayerId() && !identity_.merge;
  m.layer = newest ? LayerId() : line.layer;
  m.blocks = read.part.blocks();
  m.states_only = StatesOnly(read) || read.seeding == Request::Seeding::kNow;
  m.seek = read.kind == RequestKind::kSeek;
  return m;
}

void Volume::Forget(Request& request) {
  if (request.mirror != nullptr) context_.mirrors.Release(request);
  if (request.read_id != 0) context_.read_ids.Release(request.read_id);
  request.read_id = 0;
}

void Volume::OnWriteAnswer(const wire::WriteAnswer& answer) {
  if (!ended_.ok() || answer.session != identity_.session) return;
  ChainSession* chain = FindSession(answer.chain);
  Request* request = chain == nullptr ? nullptr : chain->FindWrite(answer.number);
  if (request == nullptr) return;  // answered before, by another member
  std::optional<absl::Status> status = absl::OkStatus();
  if (answer.result == wire::Result::kOk) {
    chain->OnServed(*request);
    chain->OnCommitted(answer.committed);
  } else {
    // A refusal counts for the try that is out only, and not if it is about an earlier one; one
    // that is not out is about to be sent anyway.
    if (request->sent_to == nullptr || answer.attempt != request->tries) return;
    if (answer.result == wire::Result::kNeedsBase && has_parents() && request->reserved > 0) {
      return FillBaseOf(request);
    }
    status = TakeRefusal(request, answer.result);
    if (!status.has_value()) return;
  }
  // A write that failed may have changed blocks (4.11), and an older node does not report its W.
  if (!status->ok() || answer.committed == Version()) ResetSeeds();
  EndPart(request, *status);
}

void Volume::OnReadAnswer(Request* request, const wire::ReadAnswer& answer) {
  if (answer.chain != request->chain->chain()) return;
  if (request->mirror != nullptr && !TakeDirectAnswer(request, answer)) return;
  if (answer.result == wire::Result::kOk) {
    request->chain->OnServed(*request);
    request->chain->OnCommitted(answer.committed);
    if (request->mirror == nullptr) TakeSeed(*request);
    if (request->seeding == Request::Seeding::kNow) return ChooseMirrorAgain(request);
  }
  if (request->kind == RequestKind::kSeek) return OnSeekAnswer(request, answer);
  if (request->level > 0) return OnParentAnswer(request, answer);
  const std::optional<absl::Status> status = answer.result == wire::Result::kOk
                                                 ? TakeRead(request, answer)
                                                 : TakeRefusal(request, answer.result);
  if (!status.has_value()) return;
  ParentRead* parents = request->parents;
  if (!status->ok() || parents == nullptr || !parents->missing.Any()) {
    return EndPart(request, *status);
  }
  request->chain->End(request);
  parents->own_answered = true;
  UseParents(*parents);
}

// Where the blocks of a read, or of a fill's base, go.
ReadSink Volume::SinkOf(const Request& request) const {
  const Part& part = request.part;
  if (request.fill != nullptr) {
    BaseFill& fill = *request.fill;
    return {part, {fill.payload.data(), fill.payload.size()}, fill.data.words(), 0};
  }
  Call& call = *request.call;
  if (request.kind == RequestKind::kStates) {
    const uint64_t first = call.io->offset_bytes / kBlockBytes;
    return {
        part, {}, call.data_bits, (call.io->offset_bytes + part.at_bytes) / kBlockBytes - first};
  }
  if (!call.found.empty()) return {part, call.found.span(), {}, 0};
  return {part, call.io->target.subspan(part.at_bytes, part.size_bytes()), {}, 0};
}

std::optional<absl::Status> Volume::TakeRead(Request* request, const wire::ReadAnswer& answer) {
  const Part& part = request->part;
  absl::Status status = CheckShape(answer, part.blocks().count, StatesOnly(*request));
  if (!status.ok()) return BadAnswer(request, status);
  BlockBits absent;
  // Of a fill's base, what is here already is no part.
  ReadSink sink = request->fill != nullptr ? ReadSink(part, {}, {}, 0) : SinkOf(*request);
  if (!TakeWhole(*request, answer)) TakeOwn(answer, has_parents(), sink, absent);
  if (request->fill != nullptr) {
    request->fill->absent = absent;
    request->fill->data = BlockBits();
    request->fill->newer_payload = Buffer();
  }
  if (!has_parents()) return status;
  const bool all_absent = absent.NextRun(0).count == answer.blocks;
  NoteHere(part.chunk, all_absent);
  if (absent.Any()) ParentsOf(request);
  if (request->parents != nullptr) request->parents->missing = absent;
  return status;
}

std::optional<absl::Status> Volume::BadAnswer(Request* request, const absl::Status& bad) {
  const absl::Status failed =
      Failed(*request, bad.code(), std::string_view(bad.message().data(), bad.message().size()));
  context_.log.Log(env::LogLevel::kWarning, "client",
                   std::string_view(failed.message().data(), failed.message().size()));
  if (++request->bad_answers > kBadAnswersMax) {
    return Failed(*request, absl::StatusCode::kInternal,
                  "the node's response does not match the request");
  }
  request->chain->reads().Repeat(request);
  return std::nullopt;
}

// A member that is behind learns the line from us (9.3; metadata may be dead): its last changes,
// which are all that it can lack for long. What does not fit a frame is left to metadata.
void Volume::SendHint(const Request& request) {
  const LineageId lineage = lines_.lines[request.level].lineage;
  if (context_.grants != nullptr) return context_.grants->Teach(lineage, *request.sent_to);
  const model::Line* line = context_.directory.FindLine(lineage);
  if (line == nullptr) return;
  const wire::LineHint hint{line->Newest(kHintLayersMax)};
  if (hint.line.layers.size() > kHintLayersMax || hint.line.removed.size() > kHintLayersMax) return;
  request.sent_to->Send(hint);
}

std::optional<absl::Status> Volume::TakeRefusal(Request* request, wire::Result result) {
  Lane& lane = request->chain->LaneOf(*request);
  switch (result) {
    case wire::Result::kOk:
      return absl::OkStatus();
    case wire::Result::kStaleLine:
      // If we are behind, metadata tells us; if the member was, it knows now.
      events_.OnLineNeeded(lines_.lines[request->level].lineage);
      if (request->taught != lines_.lines[request->level].version) {
        request->taught = lines_.lines[request->level].version;
        SendHint(*request);
        lane.Repeat(request);
      } else {
        lane.Refused(request);
      }
      return std::nullopt;
    case wire::Result::kGone:
      // The new line, of an ancestor or of ours, starts the read again (9.4).
      events_.OnLineNeeded(lines_.lines[request->level].lineage);
      if (request->level > 0) events_.OnLineNeeded(own().lineage);
      lane.Refused(request);
      return std::nullopt;
    case wire::Result::kWrongEpoch:
    case wire::Result::kNotServing:
      lane.Refused(request);
      return std::nullopt;
    case wire::Result::kFenced:
      End(absl::AbortedError(absl::StrCat(
          "volume ", name(), " was taken from this client: another attachment has replaced it")));
      return std::nullopt;
    case wire::Result::kNoSpace:
      // The last copy that was sent is refused, and no earlier one can land any more: in a lower
      // epoch nothing is committed now, or this head would know it; in this one the head had all
      // earlier copies before this, or takes nothing from their connection (5.8).
      return Failed(*request, absl::StatusCode::kResourceExhausted,
                    "a disk of its chain is full: delete or trim something, or add disks");
    case wire::Result::kDiffers:  // As final as that.
      return absl::FailedPreconditionError("");
    case wire::Result::kBeyondEnd:
      return Failed(*request, absl::StatusCode::kOutOfRange, "it is beyond the volume's end");
    case wire::Result::kMediaError:
      return Failed(*request, absl::StatusCode::kDataLoss, "every mirror's copy is damaged");
    case wire::Result::kWritesLost:
      return Failed(
          *request, absl::StatusCode::kDataLoss,
          "the chain has lost writes that it had acknowledged; see 'storpoolctl explain'");
    case wire::Result::kNeedsBase:
      if (has_parents() && request->is_write()) break;
      SendHint(*request);  // its parent was cut: the member does not know yet
      lane.Refused(request);
      return std::nullopt;
    case wire::Result::kRefusedNumber:
      break;
  }
  return Failed(*request, absl::StatusCode::kInternal,
                result == wire::Result::kNeedsBase
                    ? "the chain asks for the parent's blocks again after they were filled"
                    : "the chain refused the request's number");
}

absl::Status Volume::Failed(const Request& request, absl::StatusCode code,
                            std::string_view why) const {
  const uint64_t offset = uint64_t{request.part.chunk.value()} * kChunkBytes +
                          uint64_t{request.part.first_sector} * kSectorBytes;
  return absl::Status(
      code, absl::StrCat(request.is_write() ? "write to" : "read of", " volume ", name(),
                         " at byte ", offset, ", chain ", ToString(request.chain->chain()), ": ",
                         absl::string_view(why.data(), why.size())));
}

// Takes the request out of wherever it is, with all that is under way for it; a request in a
// foreign parent stands for the read that it belongs to.
void Volume::EndPart(Request* request, const absl::Status& status) {
  if (request->level > 0) request = request->parents->own;
  if (request->parents == nullptr || !request->parents->own_answered) {
    request->chain->End(request);
  }
  FinishPart(request, status);
}

void Volume::FinishPart(Request* request, const absl::Status& status) {
  if (request->parents != nullptr) EndParents(request);
  Call* call = request->call;
  BaseFill* fill = request->fill;
  const bool base = request->kind == RequestKind::kBase;
  const bool write = request->is_write();
  for (BaseFill* waited_for : request->bases) {
    if (waited_for != nullptr) waited_for->write = nullptr;
  }
  context_.requests.Return(request);
  if (fill != nullptr) {
    base ? OnBaseRead(fill, status) : OnFillPart(fill, status);
  } else {
    if (call->status.ok()) call->status = status;
    if (--call->parts_left == 0) {
      call->io->op == block::BlockOp::kCompareAndWrite ? GoOnComparing(call) : Finish(call);
    }
  }
  if (write && (hold_id_ != 0 || undrained_id_ != 0)) CheckDrained();
}

void Volume::Finish(Call* call) {
  block::BlockIo* io = call->io;
  if (io->op == block::BlockOp::kBlockStatus && call->status.ok()) {
    if (StartSeeks(call)) return;
    FillExtents(*call);
  }
  Count(*call);
  const absl::Status status = std::move(call->status);
  if (call->out) context_.turns.Done(*this, *call);
  context_.calls.Return(call);
  CheckPaused();
  io->OnDone(status);
}

// A comparison that differs has not failed.
void Volume::Count(const Call& call) {
  const block::BlockIo& io = *call.io;
  const Duration took = context_.reactor.Now() - call.began;
  if (took > context_.longest.took) {
    context_.longest = {took, session().volume, io.op != block::BlockOp::kRead};
  }
  if (io.op == block::BlockOp::kFlush || io.op == block::BlockOp::kBlockStatus) return;
  if (!call.status.ok()) {
    traffic_.errors += !absl::IsFailedPrecondition(call.status);
    return;
  }
  const bool is_hole = io.op == block::BlockOp::kTrim || io.op == block::BlockOp::kWriteZeroes;
  traffic_.Add(io.op == block::BlockOp::kRead, is_hole ? 0 : io.size_bytes, took);
}

}  // namespace storpool::client
