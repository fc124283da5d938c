#include "lib/node/chain_host.h"

#include <utility>
#include <variant>

#include "absl/strings/str_cat.h"
#include "lib/model/cluster_level.h"
#include "lib/node/chain_table.h"
#include "lib/node/disk_host.h"

namespace storpool::node {
namespace {

std::string OriginalsNote(ChainId chain) { return absl::StrCat("originals/", chain.raw()); }

}  // namespace

ChainHost::ChainHost(Services& services, const ChainContext& context, DiskHost& disk,
                     const ChainRecord& record, std::optional<model::NamedConfig> config)
    : services_(services),
      context_(context),
      disk_(disk),
      chain_(record.chain),
      replica_(record, std::move(config), disk.own(), services.started, context.leases,
               services.pool),
      originals_(disk.store().Note(OriginalsNote(chain_)).value_or("")) {}

// Below the feature level an older release may still open the disk, and resync without a record.
void ChainHost::TrackOrigin(const chain::AppendEntry& append) {
  const Version version = append.entry.version;
  if (append.heals) return OnRepair(version);
  const bool has_changed = append.is_original ? services_.cluster_level >= model::kRecoveryLevel &&
                                                    originals_.OnWrite(version)
                                              : originals_.OnResync(version);
  if (has_changed) SaveOriginals();
}

void ChainHost::OnRepair(Version version) {
  if (originals_.OnRepair(version)) SaveOriginals();
}

void ChainHost::SaveOriginals() {
  disk_.store().AppendNote(OriginalsNote(chain_), originals_.Encode());
}

bool ChainHost::is_head() const {
  const model::ChainConfig& named = replica_.config().named;
  return !named.members.empty() && named.head().disk == disk_.id();
}

bool ChainHost::is_tail() const {
  const model::ChainConfig& named = replica_.config().named;
  return !named.members.empty() && named.tail().disk == disk_.id();
}

void ChainHost::Run() {
  running_ = true;
  for (size_t i = 0; i < effects_.size(); ++i) {
    // Doing it may add to the list, which moves.
    std::visit([this]<class E>(E& effect) { Do(E(std::move(effect))); }, effects_[i]);
  }
  effects_.Clear();
  running_ = false;
  NoticeConfig();
  NoticeDeadline();
}

void ChainHost::NoticeConfig() {
  const model::ChainConfig& named = replica_.config().named;
  if (named.epoch == seen_epoch_ && named.opened == seen_opened_) return;
  if (std::exchange(seen_epoch_, named.epoch) != named.epoch) commits_.Clear();
  seen_opened_ = named.opened;
  context_.events.OnConfig(chain_, named.epoch);
}

void ChainHost::NoticeDeadline() {
  const Instant at = replica_.next_timer();
  if (at == deadline_) return;
  deadline_ = at;
  context_.chains.OnDeadline(at);
}

void ChainHost::Retire() {
  Step([](chain::Replica& r, Instant now, chain::Effects& out) { r.OnSplit(now, out); });
  Do(chain::ReturnRoom{room_bytes_});
  retired_ = true;
}

void ChainHost::InheritOriginals(ChainId parent) {
  const std::optional<std::string> note = disk_.store().Note(OriginalsNote(parent));
  if (!note) return;
  originals_ = OriginalVersions(*note);
  SaveOriginals();
}

void ChainHost::OnTimer() {
  deadline_ = Instant::Max();
  Step([](chain::Replica& r, Instant now, chain::Effects& out) { r.OnTimer(now, out); });
}

void ChainHost::OnDurable(uint64_t position) {
  const size_t count = records_.PopUpTo(position);
  if (count == 0) return;
  durable_record_ += count;
  Step([this](chain::Replica& r, Instant now, chain::Effects& out) {
    r.OnDurable(durable_record_, now, out);
  });
}

}  // namespace storpool::node
