#include "lib/node/chain_table.h"

#include <algorithm>
#include <utility>

#include "lib/model/cluster_level.h"
#include "lib/node/notice_batcher.h"

namespace storpool::node {

const wire::Common* CommonOf(const wire::Message& message) {
  return std::visit(
      [](const auto& m) -> const wire::Common* {
        if constexpr (requires { m.common; }) {
          return &m.common;
        } else {
          return nullptr;
        }
      },
      message);
}

ChainTable::ChainTable(Services& services, const directory::Directory& directory,
                       const PeerLinks& links)
    : services_(services),
      directory_(directory),
      links_(links),
      timer_(services.reactor, [this] { OnTimer(); }),
      queue_timer_(services.reactor, [this] { DeliverQueued(); }) {}

template <class F>
ChainHost* ChainTable::Find(ChainId chain, F&& is_right) const {
  const auto it = by_chain_.find(chain);
  if (it == by_chain_.end()) return nullptr;
  ChainHost* found = nullptr;
  for (ChainHost* host : it->second) {
    if (is_right(*host) && (found == nullptr || host->epoch() > found->epoch())) found = host;
  }
  return found == nullptr ? it->second.front() : found;
}

ChainHost* ChainTable::ReplicaOn(DiskId disk, ChainId chain) const {
  const auto is_on_disk = [disk](const ChainHost& host) { return host.disk().id() == disk; };
  ChainHost* host = Find(chain, is_on_disk);
  return host != nullptr && is_on_disk(*host) ? host : nullptr;
}

void ChainTable::Add(ChainHost& host) {
  all_.push_back(&host);
  by_chain_[host.chain()].push_back(&host);
}

template <class F>
void ChainTable::RemoveIf(F&& goes) {
  std::erase_if(all_, [&](const ChainHost* host) {
    if (!goes(*host)) return false;
    auto& here = by_chain_.at(host->chain());
    here.erase(std::find(here.begin(), here.end(), host));
    if (here.empty()) by_chain_.erase(host->chain());
    return true;
  });
}

void ChainTable::Remove(const DiskHost& disk) {
  std::erase(disks_, &disk);
  RemoveIf([&](const ChainHost& host) { return &host.disk() == &disk; });
}

void ChainTable::Remove(const DiskHost& disk, TableId table) {
  RemoveIf([&](const ChainHost& host) {
    return &host.disk() == &disk && host.chain().table() == table;
  });
}

DiskHost* ChainTable::DiskHere(DiskId disk) const {
  for (DiskHost* d : disks_) {
    if (d->id() == disk) return d;
  }
  return nullptr;
}

ChainHost* ChainTable::HeadOf(ChainId chain) const {
  return Find(chain, [](const ChainHost& host) { return host.is_head(); });
}

ChainHost* ChainTable::TailOf(ChainId chain) const {
  return Find(chain, [](const ChainHost& host) { return host.is_tail(); });
}

void ChainTable::Introduce(ChainHost& host) const {
  for (const DiskHost* d : disks_) {
    if (d->id() == host.disk().id()) continue;
    host.Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
      r.OnMemberConnected(d->here(), now, out);
    });
  }
  for (const auto& [node, link] : links_.all()) {
    if (!link->ready()) continue;
    for (const wire::DiskHere& disk : link->peer().disks) {
      if (links_.Find(disk.disk) != link) continue;  // another node has it by now
      host.Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
        r.OnMemberConnected(disk, now, out);
      });
    }
  }
}

void ChainTable::Deliver(wire::Message&& message) {
  const wire::Common* common = CommonOf(message);
  DiskHost* disk = DiskHere(common->to);
  ChainHost* host = disk == nullptr ? nullptr : disk->Find(common->chain);
  if (host == nullptr) return;
  if (const auto* ask = std::get_if<wire::SummaryAsk>(&message)) {
    return disk->scrubber().comparer().OnAsk(*ask);
  }
  if (const auto* answer = std::get_if<wire::SummaryAnswer>(&message)) {
    return disk->scrubber().comparer().OnAnswer(*answer);
  }
  if (const auto* notice = std::get_if<wire::VoteNotice>(&message)) {
    return disk->scrubber().Resolve(common->chain, notice->chunk);
  }
  if (const auto* ask = std::get_if<wire::VoteAsk>(&message)) {
    return disk->scrubber().voter().OnAsk(*ask);
  }
  if (auto* answer = std::get_if<wire::VoteAnswer>(&message)) {
    return disk->scrubber().voter().OnAnswer(std::move(*answer));
  }
  const auto* repair = std::get_if<wire::RepairRead>(&message);
  if (repair == nullptr) {
    host->Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
      r.OnMessage(std::move(message), now, out);
    });
    return;
  }
  const model::Line* line = directory_.FindLine(repair->chunk.lineage);
  // A member in the middle of its chains has never needed it. The question comes again.
  if (line == nullptr) return host->WantLine(repair->chunk.lineage);
  host->Step([&](chain::Replica& r, Instant now, chain::Effects& out) {
    r.OnRepairRead(*repair, *line, now, out);
  });
}

void ChainTable::Send(DiskId to, wire::Message&& message) {
  if (DiskHere(to) != nullptr) {
    queued_.push_back(std::move(message));
    queue_timer_.StartIn(Duration());
  } else if (link::Connection* link = links_.Find(to)) {
    const bool batches = services_.cluster_level >= model::kRecoveryLevel &&
                         link->Takes(wire::FrameType::kNoticeBatch);
    if (!batches || !links_.BatcherOf(to).Add(message)) link->Send(message);
  }
}

bool ChainTable::Takes(DiskId disk, wire::FrameType type) const {
  const link::Connection* link = links_.Find(disk);
  return link != nullptr && link->Takes(type);
}

void ChainTable::DeliverQueued() {
  delivering_.swap(queued_);
  for (wire::Message& message : delivering_) Deliver(std::move(message));
  delivering_.clear();
}

uint64_t ChainTable::ScanBytesOut() const {
  uint64_t bytes = 0;
  for (const ChainHost* host : all_) bytes += host->replica().scan_bytes_out();
  return bytes;
}

void ChainTable::OnDeadline(Instant at) {
  if (at == Instant::Max()) return;
  if (!timer_.active() || at < timer_.at()) timer_.StartAt(at);
}

void ChainTable::OnTimer() {
  const Instant now = services_.reactor.Now();
  for (size_t i = 0; i < all_.size(); ++i) {
    if (all_[i]->deadline() <= now) all_[i]->OnTimer();
  }
  Instant earliest = Instant::Max();
  for (const ChainHost* host : all_) earliest = std::min(earliest, host->deadline());
  OnDeadline(earliest);
}

}  // namespace storpool::node
