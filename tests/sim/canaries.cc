#include "tests/sim/canaries.h"

#include <memory>
#include <utility>

#include "absl/strings/str_replace.h"
#include "lib/sim/store_tap.h"
#include "tests/sim/stale_batch.h"

namespace storpool::sim {
namespace {

using chunkstore::ChunkStore;

// 5.3a: the disk is told to flush nothing.
Seams NoFlush() {
  Seams seams;
  seams.on_device = [](DiskId, env::DeviceIo& io) {
    io.durable = false;
    return io.op == env::DeviceIo::Op::kFlush;
  };
  return seams;
}

// 5.2.4: the tail takes node 1's report for everything, whatever is durable there.
Seams CommitWithoutOneReport() {
  Seams seams;
  seams.on_send = [](const std::string& host, wire::Message& message) {
    if (host != "node1") return;
    const auto overstate = []<class M>(M& m) {
      if constexpr (requires { m.common.durable; } && !std::is_same_v<M, wire::Adopted>) {
        if (m.common.durable == Version()) return;
        m.common.durable = Version(m.common.epoch, UINT32_MAX);
      }
    };
    std::visit(overstate, message);
    if (const auto* batch = std::get_if<wire::NoticeBatch>(&message)) {
      for (wire::Notice& notice : batch->notices.span()) std::visit(overstate, notice);
    }
  };
  return seams;
}

// 5.5c: every member but the coordinator claims to have all there is.
Seams LevelIsTheMaximum() {
  Seams seams;
  seams.on_send = [](const std::string&, wire::Message& message) {
    auto* adopted = std::get_if<wire::Adopted>(&message);
    if (adopted == nullptr || adopted->common.durable == Version()) return;
    adopted->common.durable = Version(adopted->common.durable.epoch(), UINT32_MAX);
  };
  return seams;
}

// 5.6: a target says that it has everything up to the epoch.
Seams WrongBase() {
  Seams seams;
  seams.on_send = [](const std::string&, wire::Message& message) {
    auto* open = std::get_if<wire::SyncOpen>(&message);
    if (open == nullptr) return;
    open->base = Version(open->common.epoch, 0);
    for (auto& [chunk, base] : open->chunk_bases) base = open->base;
  };
  return seams;
}

// 5.8: metadata takes every life of the client for the same one, and its session goes on.
Seams SessionUsedAgain() {
  Seams seams;
  seams.to_metadata = [](const std::string&, ToMetadata& message) {
    if (message.has_register_() && message.register_().has_client()) {
      message.mutable_register_()->set_process(7);
    }
  };
  return seams;
}

// 9.3: the layer of a snapshot is given out as the one after it.
Seams ReadsTheNextLayer() {
  Seams seams;
  seams.on_send = [](const std::string& host, wire::Message& message) {
    auto* read = std::get_if<wire::ReadRequest>(&message);
    if (host != "client2" || read == nullptr || read->layer == LayerId()) return;
    read->layer = LayerId(read->layer.value() + 1);
  };
  return seams;
}

// 9.4: what is copied from a parent goes over what is there.
Seams FillsOverWrites() {
  Seams seams;
  seams.on_send = [](const std::string&, wire::Message& message) {
    auto* write = std::get_if<wire::WriteRequest>(&message);
    if (write != nullptr && write->op == wire::WriteOp::kFill) write->op = wire::WriteOp::kWrite;
  };
  return seams;
}

// 9.4: what was trimmed is looked for in the parent.
Seams ReadsThroughHoles() {
  Seams seams;
  seams.on_send = [](const std::string&, wire::Message& message) {
    auto* answer = std::get_if<wire::ReadAnswer>(&message);
    if (answer == nullptr) return;
    for (uint32_t block = 0; block < answer->blocks; ++block) {
      const uint64_t bit = uint64_t{1} << block % 64;
      if ((answer->data[block / 64] & bit) == 0) answer->absent[block / 64] |= bit;
    }
  };
  return seams;
}

// 9.1: whoever asks again asks a chain that is not there.
Seams RepeatsGoAstray() {
  Seams seams;
  seams.on_send = [](const std::string&, wire::Message& message) {
    auto* write = std::get_if<wire::WriteRequest>(&message);
    if (write != nullptr && write->attempt > 1) write->chain = ChainId(TableId(4000), 0);
  };
  return seams;
}

// 6.15: a layer that metadata has forgotten is taken for one that nobody needs.
Seams ForgottenSnapshotsAreMerged() {
  Seams seams;
  seams.to_metadata = [](const std::string&, ToMetadata& message) {
    // The whole copy on the disks would name the snapshots.
    if (message.has_register_()) message.mutable_register_()->clear_copies();
    if (!message.has_lines_here()) return;
    message.mutable_lines_here()->clear_copy();
    for (Line& line : *message.mutable_lines_here()->mutable_lines()) {
      for (Layer& layer : *line.mutable_layers()) layer.clear_sealed();
    }
  };
  return seams;
}

// 6.16: metadata is not told that the disks have a newer state.
Seams NodesHideTheirCopies() {
  Seams seams;
  seams.to_metadata = [](const std::string&, ToMetadata& message) {
    if (message.has_register_()) message.mutable_register_()->clear_copies();
  };
  return seams;
}

// Nothing but a comparison notices it.
void ChangeClusterName(std::string& stream) { absl::StrReplaceAll({{"sim.a", "sim.b"}}, &stream); }

Seams ARecordChangesInARestore() {
  Seams seams;
  seams.to_metadata = [](const std::string&, ToMetadata& message) {
    if (message.has_copy()) ChangeClusterName(*message.mutable_copy()->mutable_data());
  };
  return seams;
}

Seams ARecordChangesInTheCopy() {
  Seams seams;
  seams.from_metadata = [](const std::string&, FromMetadata& message) {
    if (message.has_copy()) ChangeClusterName(*message.mutable_copy()->mutable_data());
  };
  return seams;
}

template <class Store>
Seams WithStore() {
  Seams seams;
  seams.wrap_store = [](std::unique_ptr<ChunkStore> inner) -> std::unique_ptr<ChunkStore> {
    return std::make_unique<Store>(std::move(inner));
  };
  return seams;
}

// 5.5c: what a level-out voids stays in the store.
class KeepsVoided final : public StoreTap {
 public:
  using StoreTap::StoreTap;
  uint64_t AppendVoid(ChainId, Version, Epoch) override {
    return StoreTap::AppendNote("canary", "");
  }
};

// 9.3: what is written goes on into the layer that a snapshot has sealed.
class WritesTheSealedLayer final : public StoreTap {
 public:
  using StoreTap::StoreTap;
  uint64_t AppendEntry(ChainId chain, Entry entry) override {
    const uint32_t layer = entry.place.layer.value();
    if (layer > 1) entry.place.layer = LayerId(layer - 1);
    return StoreTap::AppendEntry(chain, std::move(entry));
  }
};

// 6.18: the host slot is copied with the machine, so a clone passes for a restart.
Seams ClonedHostSlot() {
  Seams seams;
  seams.to_metadata = [](const std::string&, ToMetadata& message) {
    if (message.has_register_()) message.mutable_register_()->set_host_slot(1);
  };
  return seams;
}

// 5.3d: W is written as soon as there is an entry.
class CommitsAhead final : public StoreTap {
 public:
  using StoreTap::StoreTap;
  uint64_t AppendEntry(ChainId chain, Entry entry) override {
    const Version version = entry.version;
    const bool pending = entry.arrival == Arrival::kPending;
    const uint64_t position = StoreTap::AppendEntry(chain, std::move(entry));
    if (pending) StoreTap::SetCommitted(chain, version);
    return position;
  }
};

// 4.21: the flash device's cache is never flushed.
Seams NoFlushOfJournals() {
  Seams seams;
  seams.on_device = [](DiskId disk, env::DeviceIo& io) {
    return IsJournal(disk) && NoFlush().on_device(disk, io);
  };
  return seams;
}

// 5.12: only the first child keeps the pending entries of its parent.
class SplitsWithoutPending final : public StoreTap {
 public:
  using StoreTap::StoreTap;
  void Split(TableId table, model::TableSplit to, OnSplit done) override {
    auto spoil = [to, done = std::move(done)](std::map<ChainId, ChainRecord> chains) mutable {
      for (auto& [id, chain] : chains) {
        if (id.index() >= to.chains / 2) chain.pending.clear();
      }
      done(std::move(chains));
    };
    StoreTap::Split(table, to, std::move(spoil));
  }
};

// 9.14: the source of a move goes before all of it is copied.
Seams MovesEndEarly() {
  Seams seams;
  seams.to_metadata = [](const std::string&, ToMetadata& message) {
    if (message.has_fill()) message.mutable_fill()->set_done(true);
  };
  return seams;
}

// A host says that it has the new secret of a rotation, and lacks it.
Seams SecretIsOnlyClaimed() {
  Seams seams;
  seams.to_metadata = [first = SecurityReport()](const std::string& host,
                                                 ToMetadata& message) mutable {
    if (!message.has_heartbeat()) return;
    if (host == "node1") first = message.heartbeat().security();
    *message.mutable_heartbeat()->mutable_security() = first;
  };
  return seams;
}

template <class Frame>
Seams Changing(void (*change)(Frame&)) {
  Seams seams;
  seams.on_send = [change](const std::string&, wire::Message& message) {
    if (auto* frame = std::get_if<Frame>(&message)) change(*frame);
  };
  return seams;
}

Seams ChangingAttachments(void (*change)(Attachment&)) {
  Seams seams;
  seams.from_metadata = [change](const std::string&, FromMetadata& message) {
    if (!message.has_sections()) return;
    for (Section& section : *message.mutable_sections()->mutable_sections()) {
      if (!section.has_attachments()) continue;
      for (Attachment& one : *section.mutable_attachments()->mutable_attachments()) change(one);
    }
  };
  return seams;
}

// 5.13: a client goes on trusting a lease that has run out.
Seams LeasesNeverExpire() {
  Seams seams;
  seams.from_metadata = [](const std::string&, FromMetadata& message) {
    if (!message.has_writer_lease()) return;
    message.mutable_writer_lease()->set_from_ns(Duration::Seconds(1'000'000).nanos());
  };
  return seams;
}

// 5.13: a mirror reads only what it knows to be committed.
class SkipsPending final : public StoreTap {
 public:
  using StoreTap::StoreTap;
  void Read(chunkstore::ReadOp* op) override {
    op->pending_up_to = Version();
    StoreTap::Read(op);
  }
};

// 4.7: a store frees a lineage, and keeps its line as alive.
class FreesWithoutRecord final : public StoreTap {
 public:
  using StoreTap::StoreTap;
  uint64_t AppendLine(const model::Line& line) override {
    return line.dropped ? StoreTap::AppendNote("canary", "") : StoreTap::AppendLine(line);
  }
};

// 6.19: the witness is a daemon like any other.
Seams TheWitnessLeads() {
  Seams seams;
  seams.on_claim = [](env::LeadClaim& claim) { claim = env::LeadClaim::kIfVacant; };
  return seams;
}

// 6.19: metadata does not find the sites of its nodes, so each chain stays with most of its copies.
Seams SitesAreJudgedNodeByNode() {
  Seams seams;
  seams.to_metadata = [](const std::string&, ToMetadata& message) {
    if (message.has_register_()) message.mutable_register_()->mutable_host()->append("-elsewhere");
  };
  return seams;
}

// The answer about a loss overlooks a part of it, or of its effect.
Seams LinksAreIgnored() {
  Seams seams;
  seams.before_what_if = [](WhatIfRequest& request) { request.clear_links(); };
  return seams;
}

Seams SitesAreIgnored() {
  Seams seams;
  seams.before_what_if = [](WhatIfRequest& request) { request.clear_sites(); };
  return seams;
}

Seams MinCopiesIsIgnored() {
  Seams seams;
  seams.after_what_if = [](WhatIfAnswer& answer) {
    for (WhatIfAnswer::OfVolume& one : *answer.mutable_volumes()) {
      if (one.effect() == WhatIfAnswer::WRITES_WAIT) one.clear_effect();
    }
  };
  return seams;
}

// A pod asks for its maintenance without any margin.
Seams PodsIgnoreEachOther() {
  Seams seams;
  seams.from_pod = [](google::protobuf::Message& request) {
    if (auto* ask = dynamic_cast<MaintenanceStatusRequest*>(&request)) ask->clear_margins();
    if (auto* set = dynamic_cast<MaintenanceSetRequest*>(&request)) set->clear_margins();
  };
  return seams;
}

// 6.7: nodes say nothing of the stalls of their drives.
Seams StallsOfDrivesAreHidden() {
  Seams seams;
  seams.to_metadata = [](const std::string&, ToMetadata& message) {
    if (message.has_heartbeat()) message.mutable_heartbeat()->mutable_delays()->clear_disks();
  };
  return seams;
}

// The page repeats a change without its id.
Seams PageOmitsIds() {
  Seams seams;
  seams.from_page = [](std::string& request_id) { request_id = "none"; };
  return seams;
}

}  // namespace

std::vector<Canary> Canaries() {
  using enum Feature;
  return {
      {"NoFlush", "I1|5.3a|5.5b|has forgotten epoch [0-9]+", NoFlush()},
      {"CommitWithoutOneReport", "I1", CommitWithoutOneReport()},
      {"LevelIsTheMaximum", "alarm|I1|I3|I8", LevelIsTheMaximum()},
      {"NoVoid", "I3|I5", WithStore<KeepsVoided>()},
      {"WLeads", "5.3d", WithStore<CommitsAhead>()},
      {"WrongBase", "I3|I4", WrongBase()},
      {"StaleBatchAccepted", "I.|5.3d|9.3", StaleBatchAccepted(), {kSnapshots}},
      {"SessionUsedAgain", "5.8", SessionUsedAgain()},
      {"ReadsTheNextLayer", "9.3", ReadsTheNextLayer(), {kSnapshots}},
      {"FillsOverWrites", "I4|5.8", FillsOverWrites(), {kClones}},
      {"ReadsThroughHoles", "I4", ReadsThroughHoles(), {kClones}},
      {"ForgottenSnapshotsAreMerged",
       "6.15",
       ForgottenSnapshotsAreMerged(),
       {kSnapshots, kRestores}},
      {"NodesHideTheirCopies", "6.16", NodesHideTheirCopies(), {kRestores}},
      {"ARecordChangesInARestore", "6.16", ARecordChangesInARestore(), {kRestores}},
      {"ARecordChangesInTheCopy", "6.13", ARecordChangesInTheCopy()},
      {"ClonedHostSlot", "6.18", ClonedHostSlot(), {kClonedMachine}},
      {"RepeatsGoAstray", "I8", RepeatsGoAstray()},
      {"WritesTheSealedLayer", "9.3|I9|I4", WithStore<WritesTheSealedLayer>(), {kSnapshots}},
      {"NoFlushOfJournals",
       "I1|5.3a|5.5b|the index is damaged [^:]*|has forgotten epoch [0-9]+",
       NoFlushOfJournals(),
       {kJournals}},
      {"SplitsWithoutPending",
       "alarm: disk .* but [0-9.]+ was committed",
       WithStore<SplitsWithoutPending>(),
       {kSplits}},
      {"MovesEndEarly", "I4", MovesEndEarly(), {kMoves}},
      {"MergesDropBlocks",
       "I4|9.3",
       Changing<wire::WriteRequest>([](auto& m) {
         if (m.op != wire::WriteOp::kInherit || m.sectors > kSectorsPerBlock * 8) return;
         m.op = wire::WriteOp::kInheritHole;
         m.payload = Buffer();
         m.checksums = Checksums();
       }),
       {kMerges}},
      {"FreesWithoutRecord", "4.7", WithStore<FreesWithoutRecord>(), {kMoves}},
      {"SecretIsOnlyClaimed", "rotation", SecretIsOnlyClaimed(), {kRotation}},
      {"WritesDoNotRaiseK",
       "I4",
       Changing<wire::WriteAnswer>([](auto& m) { m.committed = Version::FromRaw(1); }),
       {kDirectReads}},
      {"SkipsPending", "I4", WithStore<SkipsPending>(), {kDirectReads}},
      {"DirectReadsPassFences",
       "5.13",
       Changing<wire::DirectRead>([](auto& m) { m.read.session.generation = Generation(~0u); }),
       {kSecondWriters}},
      {"OtherWritersAreHidden",
       "5.13",
       ChangingAttachments([](Attachment& a) { a.clear_other_writers(); }),
       {kSecondWriters}},
      {"LeasesNeverExpire", "5.13", LeasesNeverExpire(), {kSecondWriters}},
      {"StallsOfDrivesAreHidden", "stalls", StallsOfDrivesAreHidden(), {kRecurringStalls}},
      {"TheWitnessLeads", "6.19", TheWitnessLeads(), {kWitness}},
      {"SitesAreJudgedNodeByNode", "6.19", SitesAreJudgedNodeByNode(), {kSites}},
      {"LinksAreIgnored", "promise", LinksAreIgnored(), {kLosses}},
      {"SitesAreIgnored", "promise", SitesAreIgnored(), {kLosses}},
      {"MinCopiesIsIgnored", "promise", MinCopiesIsIgnored(), {kLosses}},
      {"PodsIgnoreEachOther", "pods", PodsIgnoreEachOther(), {kPods}},
      {"PageOmitsIds", "dashboard", PageOmitsIds(), {kDashboard}},
  };
}

}  // namespace storpool::sim
