#include "lib/chain/testing/world.h"

#include <algorithm>
#include <utility>

#include "lib/base/check.h"
#include "lib/base/limits.h"

namespace storpool::chain {

// One reactor for each disk: its key is the disk's number.
class World::Leases : public LeaseView {
 public:
  explicit Leases(Node& node) : node_(node) {}
  Instant CoveredUntil(DiskId member) const override {
    return node_.holder->CoveredUntil(member.value());
  }
  Epoch NamedAgainst(ChainId chain) const override { return node_.holder->NamedAgainst(chain); }
  Instant PromisedUntil(DiskId tail) const override {
    return node_.granter->PromisedUntil(tail.value());
  }
  Duration LongestLease() const override { return Duration::Millis(kLeaseMs); }

 private:
  Node& node_;
};

World::World(int disks) : pool_(std::make_unique<BufferPool>()) {
  for (int i = 1; i <= disks; ++i) {
    const DiskId disk(static_cast<uint16_t>(i));
    disks_.push_back(disk);
    nodes_.emplace(disk, *pool_);
    Start(disk);
  }
  line.lineage = LineageId(7);
  line.volume = VolumeId(5);
  line.version = LineVersion(1);
  line.layers.push_back({LayerId(1), kChunkBytes, kChunkBytes, false, {}});
  line.MakeView();
  lines.push_back(line);
  newest.named.chain = newest.last_opened.chain = kChain;
}

World::~World() = default;

void World::ChangeLine() {
  line.version = LineVersion(line.version.value() + 1);
  line.MakeView();
  lines.push_back(line);
  for (DiskId disk : disks_) {
    if (!alive(disk)) continue;
    Run(disk, [this](Replica& r, Instant now, Effects& out) { r.OnLineKnown(line, now, out); });
  }
}

void World::RemoveLayer(LayerId layer, bool merge) {
  const auto at = std::find_if(line.layers.begin(), line.layers.end(),
                               [layer](const model::Layer& l) { return l.id == layer; });
  SP_CHECK(at != line.layers.end() && (!merge || at + 1 != line.layers.end()));
  model::RemovedLayer removed{layer, LayerId(), 0, LineVersion(line.version.value() + 1)};
  if (merge) {
    model::Layer& child = *(at + 1);
    removed.into = child.id;
    removed.cut_bytes = child.cut_bytes;
    child.cut_bytes = std::min(child.cut_bytes, at->cut_bytes);
  }
  line.layers.erase(at);
  line.removed.push_back(removed);
  std::sort(line.removed.begin(), line.removed.end(),
            [](const auto& a, const auto& b) { return a.layer < b.layer; });
  ChangeLine();
}

void World::Start(DiskId disk, bool damaged) {
  Node& node = nodes_.at(disk);
  node.incarnation = Incarnation(node.incarnation.value() + 1);
  node.holder = std::make_unique<PromiseHolder>(Duration::Millis(kLeaseMs));
  node.granter = std::make_unique<PromiseGranter>();
  node.leases = std::make_unique<Leases>(node);
  ChainRecord record = node.store.Load();
  record.damaged = damaged;
  node.replica =
      std::make_unique<Replica>(record, node.store.content().config,
                                OwnDisk{disk, StoreId(100u + disk.value()), node.incarnation},
                                node.now, *node.leases, *pool_);
  for (DiskId other : disks_) {
    if (other != disk && alive(other)) Connect(disk, other);
  }
}

void World::Crash(DiskId disk) {
  Node& node = nodes_.at(disk);
  node.replica.reset();
  node.tasks.clear();
  node.missed.clear();
  node.stands_still = false;
  node.store.Crash();
  for (DiskId other : disks_) {
    if (other != disk) Cut(disk, other);
  }
}

void World::Connect(DiskId a, DiskId b) {
  if (!alive(a) || !alive(b) || connected(a, b)) return;
  for (const auto& [from, to] : {Pair(a, b), Pair(b, a)}) {
    up_.insert({from, to});
    links_[{from, to}].clear();
  }
  for (const auto& [me, peer] : {Pair(a, b), Pair(b, a)}) {
    const wire::DiskHere here{peer, StoreId(100u + peer.value()), nodes_.at(peer).incarnation};
    Tell(me,
         [here](Replica& r, Instant now, Effects& out) { r.OnMemberConnected(here, now, out); });
  }
}

void World::Cut(DiskId a, DiskId b) {
  if (!connected(a, b)) return;
  for (const auto& [from, to] : {Pair(a, b), Pair(b, a)}) {
    up_.erase({from, to});
    links_[{from, to}].clear();
  }
  for (const auto& [me, peer] : {Pair(a, b), Pair(b, a)}) {
    const DiskId lost = peer;
    Tell(me, [lost](Replica& r, Instant now, Effects& out) { r.OnMemberLost(lost, now, out); });
  }
}

size_t World::waiting(DiskId from, DiskId to) const {
  const auto it = links_.find({from, to});
  return it == links_.end() ? 0 : it->second.size();
}

void World::Push(DiskId from, DiskId to, wire::Message message) {
  if (connected(from, to)) links_[{from, to}].push_back(std::move(message));
}

void World::Deliver(DiskId from, DiskId to) {
  auto& link = links_[{from, to}];
  if (link.empty() || !runs(to)) return;
  wire::Message message = std::move(link.front());
  link.pop_front();
  Node& node = nodes_.at(to);
  if (auto* ask = std::get_if<wire::PromiseRequest>(&message)) {
    Push(to, from, node.granter->OnRequest(from.value(), *ask, node.now));
  } else if (auto* answer = std::get_if<wire::PromiseAnswer>(&message)) {
    node.holder->OnAnswer(from.value(), *answer);
    Run(to, [&](Replica& r, Instant now, Effects& out) { r.OnPromise(now, out); });
  } else if (auto* repair = std::get_if<wire::RepairRead>(&message)) {
    Run(to,
        [&](Replica& r, Instant now, Effects& out) { r.OnRepairRead(*repair, line, now, out); });
  } else {
    Run(to,
        [&](Replica& r, Instant now, Effects& out) { r.OnMessage(std::move(message), now, out); });
  }
}

void World::MakeDurable(DiskId disk, size_t records) {
  if (!runs(disk) || store(disk).not_durable() == 0) return;
  const uint64_t number = store(disk).MakeDurable(records);
  Run(disk, [&](Replica& r, Instant now, Effects& out) { r.OnDurable(number, now, out); });
}

bool World::StoreTask(DiskId disk) {
  Node& node = nodes_.at(disk);
  if (!runs(disk) || node.tasks.empty()) return false;
  const auto task = std::move(node.tasks.front());
  node.tasks.pop_front();
  Effects out;
  task(node.now, out);
  Execute(disk, out);
  return true;
}

void World::AskPromises() {
  for (DiskId disk : disks_) {
    if (!runs(disk) || !leases) continue;
    PromiseHolder& holder = *nodes_.at(disk).holder;
    const Instant now = nodes_.at(disk).now;
    for (DiskId peer : disks_) {
      if (peer == disk || !connected(disk, peer) || holder.NextAsk(peer.value()) > now) continue;
      Push(disk, peer, holder.Ask(peer.value(), now));
    }
  }
}

void World::Advance(Duration by) {
  for (auto& [disk, node] : nodes_) {
    if (!node.stands_still) node.now = node.now + by;
  }
  AskPromises();
  for (DiskId disk : disks_) {
    if (!runs(disk) || nodes_.at(disk).replica->next_timer() > nodes_.at(disk).now) continue;
    Run(disk, [&](Replica& r, Instant now, Effects& out) { r.OnTimer(now, out); });
  }
}

void World::Settle(int64_t ms) {
  for (int64_t passed = -1; passed < ms; passed += 20) {
    if (passed >= 0) Advance(Duration::Millis(20));
    for (bool busy = true; busy;) {
      busy = false;
      for (DiskId disk : disks_) {
        while (StoreTask(disk)) busy = true;
        if (runs(disk) && store(disk).not_durable() > 0) {
          MakeDurable(disk, SIZE_MAX);
          busy = true;
        }
        for (DiskId to : disks_) {
          for (; runs(to) && waiting(disk, to) > 0; busy = true) Deliver(disk, to);
        }
      }
    }
  }
}

model::ChainConfig World::MakeConfig(const std::vector<DiskId>& serving,
                                     const std::vector<DiskId>& syncing) const {
  model::ChainConfig config;
  config.chain = kChain;
  config.epoch = Epoch(newest.named.epoch.value() + 1);
  for (DiskId d : serving) {
    config.members.push_back({d, StoreId(100u + d.value()), model::Role::kServing, {}});
  }
  for (DiskId d : syncing) {
    config.members.push_back({d, StoreId(100u + d.value()), model::Role::kSyncing, {}});
  }
  return config;
}

void World::Name(const model::ChainConfig& config) {
  if (newest.named.opened) newest.last_opened = newest.named;
  newest.named = config;
  newest.raises = raises;
  ready.reset();
  promotable.clear();
}

void World::TellName(DiskId disk) {
  if (!alive(disk) || newest.named.epoch == Epoch()) return;
  Run(disk, [&](Replica& r, Instant now, Effects& out) { r.OnName(newest, now, out); });
}

void World::Discard(DiskId disk) {
  Run(disk, [&](Replica& r, Instant now, Effects& out) { r.OnDiscard(newest.named, now, out); });
}

bool World::Open() {
  if (newest.named.opened || !ready || ready->epoch != newest.named.epoch) return false;
  newest.named.opened = true;
  newest.named.opened_at = ready->opened_at;
  newest.last_opened = newest.named;
  trace.push_back("opened " + std::to_string(ready->epoch.value()) + " at " +
                  ToString(ready->opened_at));
  if (watcher != nullptr) watcher->OnOpened(newest.named);
  return true;
}

void World::TellOpened(DiskId disk) {
  if (!alive(disk) || !newest.named.opened) return;
  Run(disk, [&](Replica& r, Instant now, Effects& out) { r.OnOpened(newest.named, now, out); });
}

void World::Raise(uint64_t id, const model::Raise& raise) {
  raises.push_back(raise);
  for (DiskId disk : disks_) RepeatRaise(disk, id, raise);
}

void World::Horizon(Version horizon) {
  for (DiskId disk : disks_) {
    if (!alive(disk)) continue;
    Run(disk, [&](Replica& r, Instant now, Effects& out) {
      r.OnHorizon(newest.named.epoch, horizon, now, out);
    });
  }
}

void World::EndSession(const Session& session) {
  for (DiskId disk : disks_) {
    Run(disk, [&](Replica& r, Instant now, Effects& out) { r.OnEndSession(session, now, out); });
  }
}

void World::RepeatRaise(DiskId disk, uint64_t id, const model::Raise& raise) {
  Run(disk, [&](Replica& r, Instant now, Effects& out) { r.OnRaise(id, {raise}, now, out); });
}

void World::Write(DiskId at, wire::WriteRequest request) {
  if (!alive(at)) return;
  Run(at, [&](Replica& r, Instant now, Effects& out) {
    r.OnWrite(std::move(request), /*client=*/1, line, now, out);
  });
}

void World::Read(DiskId at, const wire::ReadRequest& request, const model::Line* known) {
  if (!alive(at)) return;
  Run(at, [&](Replica& r, Instant now, Effects& out) {
    r.OnRead(request, /*client=*/1, known == nullptr ? line : *known, now, out);
  });
}

void World::StandStill(DiskId disk, bool still) {
  Node& node = nodes_.at(disk);
  node.stands_still = still;
  if (still) return;
  for (const ReplicaStep& step : std::exchange(node.missed, {})) Run(disk, step);
}

void World::Tell(DiskId disk, ReplicaStep step) {
  if (nodes_.at(disk).stands_still) return nodes_.at(disk).missed.push_back(std::move(step));
  Run(disk, step);
}

void World::Run(DiskId disk, const ReplicaStep& step) {
  if (!runs(disk)) return;
  Effects out;
  step(*nodes_.at(disk).replica, nodes_.at(disk).now, out);
  Execute(disk, out);
}

void World::Execute(DiskId disk, Effects& effects) {
  for (size_t i = 0; i < effects.size(); ++i) {
    Effect effect = std::move(effects[i]);
    if (tamper && !tamper(disk, effect)) continue;
    const std::string line_of_trace = Describe(disk, effect);
    if (!line_of_trace.empty()) trace.push_back(line_of_trace);
    if (watcher != nullptr) watcher->OnEffect(disk, effect);
    ExecuteOne(disk, effect);
  }
}

void World::ExecuteOne(DiskId disk, Effect& effect) {
  Node& node = nodes_.at(disk);
  Replica* r = node.replica.get();
  const auto later = [&node](auto task) { node.tasks.push_back(std::move(task)); };
  if (auto* persist = std::get_if<Persist>(&effect)) {
    node.store.Append(persist->number, persist->record);
  } else if (auto* w = std::get_if<SetCommitted>(&effect)) {
    node.store.SetCommitted(w->committed);
  } else if (auto* read = std::get_if<StoreRead>(&effect)) {
    auto results = std::make_shared<std::vector<BlockResult>>();
    auto result = std::make_shared<StoreReadResult>(node.store.Read(*read, *results));
    later([r, result, results](Instant now, Effects& out) {
      r->OnStoreRead(std::move(*result), now, out);
    });
  } else if (auto* ask = std::get_if<StoreExtent>(&effect)) {
    later([r, id = ask->id, extent = node.store.Extent(ask->chunk, ask->blocks)](
              Instant now, Effects& out) { r->OnStoreExtent(id, extent, now, out); });
  } else if (auto* last = std::get_if<StoreLastLayer>(&effect)) {
    later([r, id = last->id, layer = node.store.LastLayer(last->lineage)](
              Instant now, Effects& out) { r->OnStoreLastLayer(id, layer, now, out); });
  } else if (auto* count = std::get_if<StoreNewBlocks>(&effect)) {
    later([r, id = count->id, blocks = node.store.NewBlocks(count->place)](
              Instant now, Effects& out) { r->OnStoreNewBlocks(id, blocks, now, out); });
  } else if (auto* scan = std::get_if<StoreScan>(&effect)) {
    auto result = std::make_shared<StoreScanResult>(node.store.Scan(*scan));
    later([r, result](Instant now, Effects& out) { r->OnStoreScan(std::move(*result), now, out); });
  } else if (auto* list = std::get_if<StoreListChunks>(&effect)) {
    later([r, id = list->id, chunks = node.store.ChunksAbove(list->above)](
              Instant now, Effects& out) { r->OnStoreChunks(id, chunks, now, out); });
  } else if (auto* above = std::get_if<StorePendingAbove>(&effect)) {
    later([r, id = above->id, entries = node.store.PendingAbove(above->above)](Instant now,
                                                                               Effects& out) {
      r->OnStorePending({id, true, entries}, now, out);
    });
  } else if (auto* reserve = std::get_if<Reserve>(&effect)) {
    later([this, r, ask = *reserve](Instant now, Effects& out) {
      r->OnRoom({ask, !room_denied, loan_bytes, room_held_by_resyncs}, now, out);
    });
  } else if (auto* need = std::get_if<NeedLine>(&effect)) {
    later([this, r, ask = *need](Instant now, Effects& out) {
      if (ask.version <= line.version) r->OnLineKnown(line, now, out);
    });
  } else if (auto* send = std::get_if<Send>(&effect)) {
    Push(disk, send->to, std::move(send->message));
  } else if (auto* answer = std::get_if<AnswerWrite>(&effect)) {
    if (answer->client != 0 || answer->head == disk) {
      write_answers.push_back(answer->relay.answer);
    } else {
      Push(disk, answer->head, answer->relay);
    }
  } else if (auto* read_answer = std::get_if<AnswerRead>(&effect)) {
    read_answers.push_back(std::move(read_answer->answer));
  } else if (auto* name = std::get_if<NameAgainst>(&effect)) {
    node.granter->NameAgainst(name->tail.value(), name->chain, name->epoch);
  } else if (auto* open = std::get_if<OpenReady>(&effect)) {
    if (open->epoch == newest.named.epoch) ready = *open;
  } else if (auto* failed = std::get_if<LevelFailed>(&effect)) {
    level_failures.push_back(failed->reason);
  } else if (auto* can = std::get_if<Promotable>(&effect)) {
    if (can->target == disk) promotable[disk] = {node.incarnation, *can};
  } else if (auto* done = std::get_if<Raised>(&effect)) {
    raised.insert({done->id, disk});
  } else if (auto* alarm = std::get_if<Alarm>(&effect)) {
    alarms.push_back(alarm->text);
  }
}

std::string DiskName(DiskId disk) {
  return std::string(1, static_cast<char>('a' + disk.value() - 1));
}

}  // namespace storpool::chain
