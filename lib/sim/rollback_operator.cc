#include "lib/sim/rollback_operator.h"

#include "lib/metadata/state/volumes/volume_parts.h"

namespace storpool::sim {
namespace {

constexpr int kLooksBetweenCommands = 10;

}  // namespace

RollbackOperator::RollbackOperator(SimMetadata& metadata) : metadata_(metadata) {
  const metadata::State& state = metadata.leader().state();
  for (const auto& [id, volume] : state.volumes()) {
    // A transient snapshot goes by itself, as when a move ends.
    if (!volume.deleted() && !volume.transient()) volumes_[id] = volume;
  }
  for (const auto& [key, record] : state.attachments()) {
    if (!record.attachment().detaching()) attachments_.insert(key);
  }
}

bool RollbackOperator::Act() {
  if (--pause_ > 0 || !metadata_.ready()) return false;
  if (answer_ && !answer_->came && !answer_->IsLost(metadata_)) return false;
  const metadata::ClusterRecord& cluster = metadata_.leader().state().cluster();
  has_noticed_ = has_noticed_ || cluster.restoring();
  if (cluster.restoring() || !has_noticed_) return false;
  if (confirms_ && answer_->came && answer_->status.ok()) return true;
  pause_ = kLooksBetweenCommands;
  const std::optional<metadata::Command> command = NextCommand();
  if (!command) return false;
  confirms_ = command->has_confirm_rollback();
  waits_for_ =
      command->ShortDebugString() + (answer_ ? ", after " + answer_->status.ToString() : "");
  answer_ = std::make_shared<ApiAnswer>();
  answer_->life = metadata_.life();
  metadata_.leader().Propose(*command, [answer = answer_](const auto& result) {
    answer->came = true;
    answer->status = result.status();
  });
  return false;
}

std::optional<metadata::Command> RollbackOperator::NextCommand() {
  const metadata::State& state = metadata_.leader().state();
  metadata::Command command;
  if (!state.records().forgotten.all().empty()) {
    command.mutable_adopt_forgotten()->set_all(true);
    return command;
  }
  for (const auto& [id, wanted] : volumes_) {
    const absl::StatusOr<Volume> found = state.FindVolume(wanted.name());
    if (found.ok() && found->id() == id && found->lineage() == wanted.lineage()) continue;
    if (const Volume* known = state.FindVolume(id); known != nullptr && known->has_trash()) {
      command.mutable_undelete_volume()->mutable_undelete()->set_name("~" + known->global_id());
      return command;
    }
    waits_for_ = metadata::Called(wanted) + ", which has not come back";
    return std::nullopt;
  }
  has_all_ = true;
  if (auto fix = FixAttachments()) return fix;
  if (auto fix = FixVolumes()) return fix;
  command.mutable_confirm_rollback();
  return command;
}

std::optional<metadata::Command> RollbackOperator::FixAttachments() const {
  const metadata::State& state = metadata_.leader().state();
  metadata::Command command;
  for (const auto& [key, record] : state.attachments()) {
    if (attachments_.contains(key)) continue;
    command.mutable_detach()->set_volume(state.Shown(record).volume_name());
    command.mutable_detach()->set_client(record.attachment().client());
    return command;
  }
  return std::nullopt;
}

std::optional<metadata::Command> RollbackOperator::FixVolumes() const {
  metadata::Command command;
  for (const auto& [id, volume] : metadata_.leader().state().volumes()) {
    if (volume.deleted() || volume.transient()) continue;
    const std::string name = metadata::NameOf(volume);
    const auto wanted = volumes_.find(id);
    if (wanted == volumes_.end()) {
      command.mutable_delete_volume()->mutable_remove()->set_name(name);
      command.mutable_delete_volume()->mutable_remove()->set_snapshot(volume.snapshot());
      return command;
    }
    if (wanted->second.snapshot() != volume.snapshot()) {
      command.mutable_freeze_volume()->mutable_freeze()->set_name(name);
      return command;
    }
    const std::string& template_name = wanted->second.template_name();
    if (template_name.empty() || template_name == volume.template_name()) continue;
    command.mutable_update_volume()->mutable_update()->set_name(name);
    command.mutable_update_volume()->mutable_update()->set_snapshot(volume.snapshot());
    command.mutable_update_volume()->mutable_update()->set_template_name(template_name);
    return command;
  }
  return std::nullopt;
}

}  // namespace storpool::sim
