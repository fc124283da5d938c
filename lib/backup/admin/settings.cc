// BackupLocationChange and BackupScheduleChange.
#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "lib/backup/admin/calls.h"
#include "lib/backup/admin/steps.h"
#include "lib/backup/state/jobs.h"
#include "lib/backup/state/schedules.h"
#include "lib/base/assign_or_return.h"
#include "lib/base/check.h"
#include "lib/metadata/state/errors.h"
#include "lib/model/names.h"

namespace storpool::backup {
namespace {

using LocationChange = BackupLocationChangeRequest;

absl::Status CheckNameIsFree(const State& state, const std::string& name) {
  SP_RETURN_IF_ERROR(ValidateName("location", name));
  if (!FindLocation(state, name).ok()) return absl::OkStatus();
  return metadata::ObjectExists(absl::StrCat("location ", name, " exists"));
}

absl::StatusOr<BackupLocation> NewLocation(const State& state, const LocationChange& request) {
  SP_RETURN_IF_ERROR(CheckNameIsFree(state, request.name()));
  if (state.locations.contains(request.name())) {
    return metadata::ObjectExists(absl::StrCat("location ", NameOfLocation(state, request.name()),
                                               " was renamed, but still "
                                               "uses the file ",
                                               request.name(), ".conf; choose another name"));
  }
  const std::string wanted = request.id().empty() ? request.name() : request.id();
  std::string id;
  std::ranges::copy_if(absl::AsciiStrToLower(wanted), std::back_inserter(id), absl::ascii_isalnum);
  if (id.empty() || (!request.id().empty() && id != request.id())) {
    return metadata::InvalidParam("the id of a location consists of lower-case letters and digits");
  }
  BackupLocation location;
  location.set_key(request.name());
  location.set_name(request.name());
  location.set_id(id);
  location.set_adopts_numbers(true);
  return location;
}

absl::Status RemoveLocation(State& state, const BackupLocation& location) {
  for (const auto& [name, schedule] : state.schedules) {
    if (schedule.location() != location.key()) continue;
    return metadata::Busy(absl::StrCat("schedule ", name, " uses location ", location.name(),
                                       "; change or delete the schedule first"));
  }
  for (const auto& [id, job] : state.jobs) {
    const bool is_users = !IsAutomatic(job) && job.request().kind() != JobKind::REFRESH;
    if (job.location_key() != location.key() || !IsActive(job) || !is_users) continue;
    return metadata::Busy(absl::StrCat("job ", id, " uses location ", location.name(),
                                       "; wait for it, or run 'backup job ", id, " cancel'"));
  }
  std::erase_if(state.jobs,
                [&](const auto& job) { return job.second.location_key() == location.key(); });
  state.locations.erase(location.key());
  return absl::OkStatus();
}

absl::Status ChangeLocation(const LocationChange& request, State& state) {
  SP_ASSIGN_OR_RETURN(BackupLocation location, request.what() == LocationChange::ADD
                                                   ? NewLocation(state, request)
                                                   : FindLocation(state, request.name()));
  if (request.what() == LocationChange::REMOVE) return RemoveLocation(state, location);
  if (request.what() == LocationChange::RESUME && location.paused()) {
    location.clear_paused();
    location.clear_restored();
    location.set_adopts_numbers(true);
  }
  if (request.has_rename() && request.rename() != location.name()) {
    SP_RETURN_IF_ERROR(CheckNameIsFree(state, request.rename()));
    location.set_name(request.rename());
  }
  if (request.has_bandwidth_bytes()) location.set_bandwidth_bytes(request.bandwidth_bytes());
  if (request.has_follow()) location.set_follow(request.follow());
  if (request.has_template_name()) location.set_template_name(request.template_name());
  state.locations[location.key()] = location;
  return absl::OkStatus();
}

absl::Status ChangeSchedule(const BackupScheduleChangeRequest& request, State& state) {
  BackupSchedule schedule = request.schedule();
  const auto known = state.schedules.find(schedule.name());
  if (request.remove() || request.resume()) {
    if (known == state.schedules.end()) {
      return metadata::ObjectDoesNotExist(absl::StrCat(
          "schedule '", schedule.name(), "' does not exist; 'schedule list' shows all"));
    }
    known->second.clear_paused();
    if (request.remove()) state.schedules.erase(known);
    return absl::OkStatus();
  }
  SP_RETURN_IF_ERROR(ValidateSchedule(schedule));
  for (const Tag& tag : schedule.tags()) {
    SP_RETURN_IF_ERROR(model::ValidateTag(tag.name(), tag.value(), /*slashes=*/true));
  }
  if (!schedule.location().empty()) {
    SP_ASSIGN_OR_RETURN(const BackupLocation location, FindLocation(state, schedule.location()));
    schedule.set_location(location.key());
  }
  schedule.clear_paused();
  // What is overdue stays so, unless the backups go elsewhere now.
  if (known != state.schedules.end() && known->second.location() == schedule.location()) {
    schedule.set_created_seconds(known->second.created_seconds());
  }
  state.schedules[schedule.name()] = schedule;
  return absl::OkStatus();
}

// A misspelt template would leave volumes without backups, unnoticed.
void ChangeIfTemplatesExist(const StepsTo<BackupChangeAnswer>& steps,
                            const std::vector<std::string>& templates,
                            const std::function<absl::Status(State&)>& change) {
  steps.Ask(TemplateListRequest(), [=](const TemplateListAnswer& all) {
    for (const std::string& name : templates) {
      const auto has_name = [&](const TemplateInfo& one) { return one.template_().name() == name; };
      if (std::ranges::any_of(all.templates(), has_name)) continue;
      return steps.fail(metadata::ObjectDoesNotExist(
          {kinds::kTemplate, name},
          absl::StrCat("template '", name, "' does not exist; 'template list' shows all")));
    }
    steps.ChangeState(change, [steps](const State&) { steps.answer({}); });
  });
}

}  // namespace

void Call(api::Commands& commands, const BackupLocationChangeRequest& request,
          api::Done<BackupChangeAnswer> done) {
  std::vector<std::string> templates;
  if (!request.template_name().empty()) templates.push_back(request.template_name());
  ChangeIfTemplatesExist(Begin(commands, std::move(done)), templates,
                         [request](State& state) { return ChangeLocation(request, state); });
}

void Call(api::Commands& commands, const BackupScheduleChangeRequest& request,
          api::Done<BackupChangeAnswer> done) {
  const auto& templates = request.schedule().templates();
  ChangeIfTemplatesExist(Begin(commands, std::move(done)), {templates.begin(), templates.end()},
                         [request](State& state) { return ChangeSchedule(request, state); });
}

}  // namespace storpool::backup
