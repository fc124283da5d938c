#include "lib/metadata/leader/core/live_checks.h"

#include <algorithm>
#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "lib/base/check.h"
#include "lib/metadata/leader/live/move_checks.h"
#include "lib/metadata/state/errors.h"
#include "lib/metadata/state/volumes/volume_parts.h"
#include "lib/remedy/refusal.h"

namespace storpool::metadata {
namespace {

absl::Status CheckDown(const LiveView& live, const ForgetService& forget) {
  const bool up =
      forget.has_client() ? live.client(forget.client()).up : live.node(forget.node()).up;
  if (!up) return absl::OkStatus();
  const remedy::Remedy stop =
      forget.has_client() ? remedy::AtClient(forget.client(), remedy::Do::STOP, "stop it first")
                          : remedy::AtNode(forget.node(), remedy::Do::STOP, "stop it first");
  return remedy::Advise(Busy(stop.machine() + " is up"), stop);
}

absl::Status CheckCanLeave(const State& state, const LiveView& live, const std::string& name,
                           const std::function<bool(const Attachment&)>& leaves) {
  const absl::StatusOr<Volume> volume = state.FindVolume(name);
  if (!volume.ok()) return volume.status();
  auto it = state.attachments().lower_bound({volume->id(), 0});
  for (; it != state.attachments().end() && it->first.first == volume->id(); ++it) {
    const auto& [key, a] = *it;
    if (a.waits() || !leaves(a.attachment())) continue;
    if (live.client(static_cast<uint32_t>(key.second)).up) continue;
    return Busy(absl::StrCat("client ", key.second, " is down, so it cannot release ",
                             Called(*volume), "; 'force yes' detaches it anyway"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckLive(const State& state, const LiveView& live, const Command& command) {
  if (command.has_forget_service()) return CheckDown(live, command.forget_service());
  if (command.has_update_volume()) {
    const VolumeUpdateRequest& update = command.update_volume().update();
    const absl::StatusOr<Volume> volume = state.FindVolume(update.name(), update.snapshot());
    return volume.ok() ? CheckMove(state, live, update, *volume) : absl::OkStatus();
  }
  if (command.what_case() == Command::kDetach) {
    const Detach& detach = command.detach();
    const auto leaves = [&](const Attachment& a) {
      return detach.all() || a.client() == detach.client();
    };
    return detach.force() ? absl::OkStatus() : CheckCanLeave(state, live, detach.volume(), leaves);
  }
  for (const ReassignRequest::One& entry : command.reassign().entries()) {
    if (entry.force()) continue;
    const auto leaves = [&](const Attachment& a) {
      const auto has = [&](const auto& list) {
        return std::find(list.begin(), list.end(), a.client()) != list.end();
      };
      const bool rw = has(entry.rw()), ro = has(entry.ro());
      if (has(entry.detach()) || (entry.detach_all() && !rw && !ro)) return true;
      // It closes the volume also to get it with other rights.
      return (rw && a.rights() != READ_WRITE) || (ro && a.rights() != READ_ONLY);
    };
    SP_RETURN_IF_ERROR(CheckCanLeave(state, live, entry.volume(), leaves));
  }
  return absl::OkStatus();
}

}  // namespace storpool::metadata
