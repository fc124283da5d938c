// Direct reads (design 5.13): when a volume may send one, and when its answer counts.
#include <algorithm>

#include "lib/client/volume/times.h"
#include "lib/client/volume/volume.h"

namespace storpool::client {
namespace {

// A compare also reads, and its call is no kRead.
bool AsksForDirect(const Request& read) {
  if (read.kind != RequestKind::kRead) return false;
  const Call* call = read.level == 0 ? read.call : read.parents->own->call;
  return call->io->op == block::BlockOp::kRead && call->io->direct;
}

}  // namespace

// The turn may have begun long before the message arrived, so its time would not show a lapse.
void Volume::SetSoleWriterUntil(Instant until) {
  const bool has_lapsed = sole_writer_until_ <= context_.reactor.clock().Now();
  if (has_lapsed && until > sole_writer_until_) ResetSeeds();
  sole_writer_until_ = until;
}

void Volume::ResetSeeds() { seeds_above_ = context_.read_ids.last(); }

bool Volume::MayReadDirectly(const Request& read) const {
  const bool is_sealed = read.level > 0 || identity_.snapshot != LayerId();
  return is_sealed || context_.reactor.Now() < sole_writer_until_;
}

bool Volume::SendDirect(Request& read) {
  if (!AsksForDirect(read) || !MayReadDirectly(read)) return false;
  ChainSession& chain = *read.chain;
  const model::ChainConfig* config = chain.reads().Config();
  if (config == nullptr || config->inherited) return false;
  if (config->epoch != chain.seed().epoch || chain.seed().read_id <= seeds_above_) {
    if (read.seeding == Request::Seeding::kNo && context_.mirrors.HasNearerThanTail(*config)) {
      read.seeding = Request::Seeding::kNow;
    }
    return false;
  }
  if (read.level == 0 && chain.OverlapsStartedWrite(read)) return false;
  if (read.seeding == Request::Seeding::kNow) read.seeding = Request::Seeding::kOver;
  const Mirrors::Choice choice = context_.mirrors.Choose(*config, read);
  if (choice.probe != nullptr &&
      (context_.grants == nullptr || ShowGrant(read.level, *choice.probe->connection))) {
    wire::DirectRead probe{ReadRequestOf(read), choice.probe->disk, chain.known()};
    probe.read.epoch = config->epoch;
    probe.read.number = Mirrors::kProbeId;
    choice.probe->connection->Send(probe);
  }
  if (choice.mirror == nullptr) return false;
  chain.reads().AddDirect(&read, *choice.mirror->connection, config->epoch);
  return true;
}

// The right is checked again: this turn began after the read did, which the turn that sent it may
// not have.
bool Volume::TakeDirectAnswer(Request* read, const wire::ReadAnswer& answer) {
  context_.mirrors.OnAnswer(*read, answer.result);
  if (answer.result == wire::Result::kOk && answer.number > seeds_above_ &&
      read->chain->seed().read_id > seeds_above_ && MayReadDirectly(*read)) {
    ++direct_reads_;
    return true;
  }
  if (answer.result == wire::Result::kStaleLine) {
    events_.OnLineNeeded(lines_.lines[read->level].lineage);
  }
  read->chain->reads().Repeat(read);
  return false;
}

void Volume::TakeSeed(const Request& read) {
  ChainSession& chain = *read.chain;
  if (read.read_id < chain.seed().read_id) return;
  const auto floor = seed_floors_.find(chain.chain());
  if (floor == seed_floors_.end() || read.epoch >= floor->second) {
    chain.set_seed({read.read_id, read.epoch});
  }
}

void Volume::OnLateRead(Request* read) {
  if (context_.reactor.Now() - read->sent_at > kPatience) return read->chain->reads().Repeat(read);
  if (context_.mirrors.TakeRepeat()) ChooseMirrorAgain(read);
}

void Volume::ChooseMirrorAgain(Request* read) {
  Lane& lane = read->chain->reads();
  lane.TakeOut(read);
  read->seeding = Request::Seeding::kOver;
  if (!SendDirect(*read)) lane.PutBack(read);
}

}  // namespace storpool::client
