// Commands about metadata's own daemons: metadata status, add, join, remove.
#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/api/metadata_group.h"
#include "lib/control/security_report.h"
#include "lib/health/metadata_health.h"
#include "lib/health/what_if.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/cluster/sites.h"
#include "lib/remedy/refusal.h"

namespace storpool::api {
namespace {

MetadataStatusAnswer StatusOfOnlyDaemon(const Admin::Self& self, uint64_t term) {
  MetadataStatusAnswer answer;
  answer.set_term(term);
  MetadataStatusAnswer::Daemon& daemon = *answer.add_daemons();
  daemon.set_address(self.address);
  daemon.set_host(self.host);
  daemon.set_process(self.process);
  daemon.set_leads(true);
  daemon.set_runs(true);
  if (self.measure_space) self.measure_space(daemon);
  if (self.keys) *daemon.mutable_security() = control::ReportOf(self.keys());
  answer.set_outlook("no high availability: while this daemon is down, nothing can be changed");
  if (const auto folder = self.folder_to_share ? self.folder_to_share() : std::nullopt) {
    health::AddShareWarning(*folder, answer);
  }
  return answer;
}

}  // namespace

MetadataStatusAnswer Admin::StatusOfMetadata() const {
  MetadataStatusAnswer answer =
      self_.group != nullptr ? self_.group->Status() : StatusOfOnlyDaemon(self_, leader_.term());
  const auto oldest_ms = static_cast<uint64_t>(leader_.proposals().UncommittedFor().millis());
  answer.set_uncommitted_ms(std::max(answer.uncommitted_ms(), oldest_ms));
  for (MetadataStatusAnswer::Daemon& daemon : *answer.mutable_daemons()) {
    daemon.set_witness(metadata::IsWitness(state().records(), daemon.host()));
  }
  *answer.mutable_runner() = self_.runner;
  if (state().cluster().has_history()) *answer.mutable_history() = state().cluster().history();
  *answer.mutable_other_sides() = leader_.history_guard().others();
  health::NoteStall(answer);
  return answer;
}

void Admin::Call(const MetadataStatusRequest&, Done<MetadataStatusAnswer> done) {
  MetadataStatusAnswer answer = StatusOfMetadata();
  health::NoteUnheardSuccessors({leader_, answer, clock_.Now()}, answer);
  for (Finding& finding : *answer.mutable_findings()) {
    for (Finding::Remedy& remedy : *finding.mutable_remedies()) Render(remedy);
  }
  answer.set_generation(generation());
  done(std::move(answer));
}

void Admin::Call(const MetadataRemoveRequest& request, Done<ChangeAnswer> done) {
  if (self_.group == nullptr) {
    return done(metadata::Busy("the only metadata daemon cannot be removed"));
  }
  const MetadataStatusAnswer now = StatusOfMetadata();
  const auto& daemons = now.daemons();
  const auto stays_to_lead = [&request](const MetadataStatusAnswer::Daemon& daemon) {
    return !daemon.witness() && daemon.name() != request.daemon() &&
           daemon.address() != request.daemon();
  };
  if (std::ranges::any_of(daemons, &MetadataStatusAnswer::Daemon::witness) &&
      std::ranges::none_of(daemons, stays_to_lead)) {
    return done(
        metadata::Busy("only the witness would remain, which does not lead: add a daemon "
                       "on a host with disks first"));
  }
  auto answer = [generation = generation(), done = std::move(done)](absl::Status status) mutable {
    if (absl::IsFailedPrecondition(status)) {
      return done(metadata::Busy(std::string(status.message())));
    }
    if (!status.ok()) return done(std::move(status));
    ChangeAnswer removed;
    removed.set_generation(generation);
    done(std::move(removed));
  };
  self_.group->Remove(request, std::move(answer));
}

void Admin::Call(const MetadataAddRequest&, Done<MetadataAddAnswer> done) {
  if (self_.group == nullptr) {
    return done(remedy::Advise(
        metadata::Busy("metadata is not set up for high availability"),
        remedy::Make(
            "stop storpool_metadata and run 'metadata share FOLDER' so that other daemons can join",
            health::WhileStopped({"storpoolctl metadata share FOLDER"}),
            "metadata daemon " + self_.address),
        ": "));
  }
  absl::StatusOr<std::string> ticket = self_.group->MakeTicket();
  if (!ticket.ok()) return done(ticket.status());
  MetadataAddAnswer answer;
  answer.set_ticket(*std::move(ticket));
  done(std::move(answer));
}

void Admin::Call(const MetadataJoinRequest& request, Done<MetadataJoinAnswer> done) {
  absl::StatusOr<std::string> sealed =
      self_.group == nullptr ? absl::StatusOr<std::string>(metadata::Busy("no daemon can join it"))
                             : self_.group->TakeTicket(request.ticket_id());
  if (!sealed.ok()) return done(sealed.status());
  MetadataJoinAnswer answer;
  answer.set_sealed(*std::move(sealed));
  done(std::move(answer));
}

}  // namespace storpool::api
