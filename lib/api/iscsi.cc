// Commands about iSCSI.
#include "lib/metadata/state/iscsi/iscsi.h"

#include <algorithm>
#include <functional>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/api/admin.h"
#include "lib/api/admin_methods.h"
#include "lib/api/roles.h"
#include "lib/health/findings.h"
#include "lib/metadata/leader/leader.h"
#include "lib/metadata/state/access/projects.h"

namespace storpool::api {
namespace {

std::set<uint64_t> VolumesIn(const IscsiChangeRequest& request, const metadata::State& state) {
  std::set<uint64_t> ids;
  for (const IscsiCommand& one : request.commands()) {
    for (const std::string& name :
         {one.create_export().volume(), one.delete_export().volume(), one.move_target().volume()}) {
      if (const absl::StatusOr<Volume> volume = state.FindVolume(name); volume.ok())
        ids.insert(volume->id());
    }
  }
  return ids;
}

bool IsChangingHands(uint64_t volume, const metadata::State& state) {
  auto it = state.attachments().lower_bound({volume, 0});
  for (; it != state.attachments().end() && it->first.first == volume; ++it) {
    const Attachment& attachment = it->second.attachment();
    if (attachment.for_iscsi() && attachment.device().empty()) return true;
  }
  return false;
}

template <class List>
void KeepOnly(List& list, const auto& is_kept) {
  list.erase(std::remove_if(list.begin(), list.end(), std::not_fn(is_kept)), list.end());
}

// Portals are shared; initiators, targets and their sessions are not.
void HideOtherProjects(const metadata::State& state, const std::string& project,
                       IscsiListAnswer& answer) {
  auto& initiators = *answer.mutable_settings()->mutable_initiators();
  auto& targets = *answer.mutable_settings()->mutable_targets();
  KeepOnly(initiators, [&](const IscsiInitiator& one) { return one.project() == project; });
  KeepOnly(targets, [&](const IscsiTarget& one) {
    return state.FindVolume(one.volume())->project() == project;
  });
  for (IscsiTarget& target : targets) {
    KeepOnly(*target.mutable_exports(), [&](const IscsiTarget::Export& one) {
      return std::ranges::count(initiators, one.initiator(), &IscsiInitiator::id) > 0;
    });
  }
  for (IscsiListAnswer::Controller& controller : *answer.mutable_controllers()) {
    KeepOnly(*controller.mutable_report()->mutable_sessions(), [&](const auto& session) {
      return std::ranges::count(initiators, session.initiator(), &IscsiInitiator::name) > 0 &&
             std::ranges::count(targets, session.target(), &IscsiTarget::name) > 0;
    });
  }
}

}  // namespace

void Admin::Call(const IscsiListRequest&, Done<IscsiListAnswer> done) {
  IscsiListAnswer answer;
  IscsiSettings& settings = *answer.mutable_settings();
  settings = leader_.controllers().Settings();
  if (const metadata::Visitor* visitor = done.caller().visitor()) {
    const absl::StatusOr<Standing> standing = StandingOf(*visitor, state(), clock_.WallSeconds());
    if (!standing.ok()) return done(standing.status());
    for (IscsiInitiator& initiator : *settings.mutable_initiators()) {
      if (standing->role < ACCESS_ROLE_OPERATE) HideSecrets(*initiator.mutable_chap());
    }
  }
  for (const uint32_t id : metadata::ControllersOf(settings)) {
    IscsiListAnswer::Controller& controller = *answer.add_controllers();
    controller.set_id(id);
    controller.set_up(leader_.controllers().IsHeard(id));
    *controller.mutable_report() = leader_.controllers().ReportOf(id);
  }
  const std::string& project = done.caller().project();
  if (!project.empty()) HideOtherProjects(state(), project, answer);
  answer.set_generation(generation());
  done(std::move(answer));
}

// Callers log in, or delete the volume, as soon as they have the answer.
void Admin::Call(const IscsiChangeRequest& request, Done<ChangeAnswer> done) {
  metadata::Command command;
  *command.mutable_change_iscsi() = request;
  auto is_in_force = [this, volumes = VolumesIn(request, state())](const metadata::State& now,
                                                                   const metadata::LiveView&) {
    return leader_.controllers().AllFollow() &&
           std::ranges::none_of(volumes, [&now](uint64_t id) { return IsChangingHands(id, now); });
  };
  const metadata::Caller caller = done.caller();
  auto wait = [this, is_in_force, caller,
               done = std::move(done)](absl::StatusOr<ChangeAnswer> answer) mutable {
    if (!answer.ok()) return done(answer.status());
    auto report = [answer = *std::move(answer),
                   done = std::move(done)](const absl::Status& waited) mutable {
      if (!waited.ok())
        answer.set_info("the change is saved but not yet applied everywhere; see status");
      done(std::move(answer));
    };
    leader_.WaitUntil(is_in_force, kAnswerTime, std::move(report), caller);
  };
  Change(std::move(command), {std::move(wait), caller});
}

health::Findings Admin::OfIscsi() const {
  health::Findings findings;
  const auto warn = [&findings](std::string subject, std::string text) {
    return findings.Add(Finding::WARNING, "iscsi", std::move(subject), std::move(text))
        .Because("a portal needs a running client and an unused address on that host's network")
        .Until("each portal's client runs and has its address")
        .Remedy("list the portals that are down and their controllers",
                {"storpoolctl iscsi portal list"});
  };
  const IscsiSettings& settings = metadata::IscsiOf(state());
  const metadata::Controllers& controllers = leader_.controllers();
  for (const uint32_t id : metadata::ControllersOf(settings)) {
    if (!controllers.IsHeard(id)) {
      warn(health::Subject("client", id),
           absl::StrCat("iSCSI controller ", id,
                        " does not answer: start its storpool_client, or delete its portals"))
          .Remedy(remedy::AtClient(id, remedy::Do::RESTART, "start its client"));
    }
    for (const IscsiReport::Address& address : controllers.ReportOf(id).addresses()) {
      if (address.trouble().empty()) continue;
      warn(health::Subject("client", id),
           absl::StrCat("iSCSI controller ", id, ": ", address.trouble()));
    }
  }
  const auto orphan = std::ranges::find_if(settings.targets(), [&](const IscsiTarget& target) {
    return !target.exports().empty() &&
           !controllers.IsHeard(metadata::ControllerOf(state(), target.volume()));
  });
  if (orphan == settings.targets().end()) return findings;
  warn(orphan->name(),
       absl::StrCat("no controller serves ", orphan->name(),
                    ": it needs a running client that has a portal in its groups and no other "
                    "attachment of the volume; see iscsi target list"));
  return findings;
}

}  // namespace storpool::api
