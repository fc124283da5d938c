#include "lib/metadata/leader/volumes/sole_writers.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "lib/base/limits.h"
#include "lib/metadata/leader/live/sections.h"
#include "lib/metadata/state/attachments/attachments.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {

// A deposed leader does not know the newest writers, and could renew a lease for ever. So the log
// has to confirm this one after the heartbeat was sent.
void SoleWriters::OnHeartbeat(const PeerState& peer, const Heartbeat& heartbeat) {
  const State& state = context_.state;
  if (!heartbeat.has_writer_lease_from_ns() || heartbeat.sections().empty()) return;
  if (state.cluster_level() < model::kDirectReadsLevel || state.cluster().restoring()) return;
  if (heartbeat.sections(0).version() != state.SectionVersion(AttachmentsSectionName(peer.id))) {
    return;
  }
  log_.WhenConfirmed([to = std::weak_ptr(context_.peers.StateOf(peer.link)),
                      from_ns = heartbeat.writer_lease_from_ns()] {
    const std::shared_ptr<PeerState> client = to.lock();
    if (client == nullptr || client->link == nullptr) return;
    FromMetadata message;
    message.mutable_writer_lease()->set_from_ns(from_ns);
    client->link->Send(message);
  });
}

bool SoleWriters::MayBegin(uint64_t volume, uint32_t client, const SecondWriter& writer) const {
  constexpr Duration kLeaseWithDrift = Duration::Millis(kWriterLeaseMs * 21 / 20);
  if (context_.Now() - writer.since >= kLeaseWithDrift) return true;
  const State& state = context_.state;
  return std::ranges::all_of(WritingClients(state.records(), volume), [&](uint32_t other) {
    const uint64_t listed =
        std::min(writer.version, state.SectionVersion(AttachmentsSectionName(other)));
    return other == client || context_.live.client(other).map_version >= listed;
  });
}

void SoleWriters::Decide() {
  const Records& records = context_.state.records();
  std::erase_if(second_writers_,
                [&](const auto& one) { return !records.second_writers.contains(one.first); });
  for (const Records::Pair& key : records.second_writers) {
    const Attachment& a = records.attachments.Find(key)->attachment();
    SecondWriter& writer = second_writers_[key];
    if (writer.first_generation != a.first_generation()) {
      // Not the time of the turn, which may be earlier than a heartbeat that it has answered.
      writer = {a.first_generation(), context_.reactor.clock().Now(), context_.state.version()};
    }
    if (writer.is_proposed || !MayBegin(a.volume(), a.client(), writer)) continue;
    writer.is_proposed = true;
    Command command;
    AdmitWriter& admit = *command.mutable_admit_writer();
    admit.set_volume(a.volume());
    admit.set_client(a.client());
    admit.set_first_generation(a.first_generation());
    context_.propose(std::move(command), [this, key](const absl::StatusOr<CommandResult>&) {
      const auto known = second_writers_.find(key);
      if (known != second_writers_.end()) known->second.is_proposed = false;
    });
  }
}

}  // namespace storpool::metadata
