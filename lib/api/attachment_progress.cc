#include "lib/api/attachment_progress.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "lib/base/limits.h"
#include "lib/health/chain_health.h"
#include "lib/metadata/state/chains/placing.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::api {
namespace {

// Which chains do not refuse its former session yet; empty if none is asked to.
std::string WhyFenced(const Attachment& a, const metadata::Leader& leader) {
  const metadata::FenceRecord* fence = metadata::FenceOf(leader.state(), a);
  if (fence == nullptr) return "";
  const Table& table = *leader.state().FindTable(fence->table());
  const std::string down =
      health::WhatIsDown("of " + metadata::NameOfTable(leader.state(), table),
                         health::HealthOfTable(table, leader.state(), leader.live()));
  return absl::StrCat(leader.fences().Waiting(leader.state(), *fence).size(), " of ",
                      table.chains(), " chains have not fenced its previous session",
                      down.empty() ? "" : "; ", down);
}

}  // namespace

bool IsVain(const metadata::AttachmentRecord& record, const metadata::State& state,
            const metadata::LiveView& live, Instant now) {
  const Attachment& a = record.attachment();
  if (!record.detach_error().empty()) return true;
  const metadata::PeerFacts client = live.client(a.client());
  if (client.up || state.IsDetachFenced(a.volume(), a.client())) return false;
  return now - client.down_since >= Duration::Millis(kClientReturnMs);
}

bool IsUnderWay(const metadata::AttachmentRecord& record, bool force, Rights next,
                const metadata::State& state) {
  const metadata::FenceRecord* fence = metadata::FenceOf(state, record.attachment());
  if (fence == nullptr || record.next_rights() != next) return false;
  return fence->purpose() == metadata::FenceRecord::FORCE_DETACH ||
         (fence->purpose() == metadata::FenceRecord::DETACH && !force);
}

metadata::CommandResult ResultSoFar(const metadata::State& state) {
  metadata::CommandResult result;
  result.set_generation(state.cluster().generation());
  return result;
}

absl::Status WhyStillThere(const metadata::AttachmentRecord& record,
                           const metadata::Leader& leader) {
  const Attachment& a = record.attachment();
  const std::string what = metadata::Called(*leader.state().FindVolume(a.volume()));
  if (!record.detach_error().empty()) return metadata::Busy(record.detach_error());
  if (const std::string why = WhyFenced(a, leader); !why.empty()) {
    return metadata::BusyForNow(absl::StrCat("client ", a.client(), " may still use ", what, ": ",
                                             why, "; the detach continues in the background"));
  }
  if (!leader.live().client(a.client()).up) {
    return metadata::Busy(absl::StrCat("client ", a.client(), " is down and will release ", what,
                                       " when it returns; 'detach ", what, " client ", a.client(),
                                       " force yes' does not wait for it"));
  }
  return metadata::BusyForNow(
      absl::StrCat("client ", a.client(), " has not released ", what,
                   " yet; the detach continues in the background; see attach list"));
}

absl::Status WhyNotThere(const metadata::AttachmentRecord& record, const metadata::Leader& leader) {
  const Attachment& a = record.attachment();
  const std::string why = WhyFenced(a, leader);
  const bool up = leader.live().client(a.client()).up;
  return metadata::BusyForNow(
      absl::StrCat(metadata::Called(*leader.state().FindVolume(a.volume())),
                   " is not ready yet on client ", a.client(), why.empty() ? "" : ": ", why,
                   up ? "; the attach continues in the background; see attach list"
                      : "; the attach completes when that client starts; see service list"));
}

}  // namespace storpool::api
