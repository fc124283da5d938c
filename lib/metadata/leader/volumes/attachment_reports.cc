#include "lib/metadata/leader/volumes/attachment_reports.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "lib/metadata/state/state.h"
#include "lib/model/cluster_level.h"

namespace storpool::metadata {
namespace {

// It was attached after the backup. Its session begins anew, like all others: under a fence. A
// client of an older program does not say with which rights it has a volume: then it may write.
void AttachAgain(const Context& context, uint32_t client, const AttachmentReady& ready) {
  const Volume* volume = context.state.FindVolume(ready.volume());
  if (volume == nullptr || !context.state.cluster().restoring()) return;
  if (volume->has_trash()) {  // It was undeleted after the backup, too.
    Command command;
    command.mutable_undelete_volume()->mutable_undelete()->set_name("~" + volume->global_id());
    command.mutable_undelete_volume()->set_reported(true);
    context.propose(std::move(command), [](const absl::StatusOr<CommandResult>&) {});
  } else if (volume->deleted()) {
    return;
  }
  Command command;
  Attach& attach = *command.mutable_attach();
  attach.set_volume(absl::StrCat("~", volume->global_id()));
  attach.set_snapshot(volume->snapshot());
  attach.set_client(client);
  attach.set_rights(ready.rights());
  if (context.state.cluster_level() >= model::kWriteLocksLevel) {
    attach.set_reported(true);
    attach.set_write_lock(ready.write_lock());
  }
  const std::string name = volume->name();
  context.propose(
      std::move(command), [&context, client, name](const absl::StatusOr<CommandResult>& result) {
        if (result.ok()) return;
        context.AddAlarm("metadata",
                         absl::StrCat("client ", client, " had ", name, " attached, and lost it: ",
                                      std::string(result.status().message())));
      });
}

}  // namespace

void OnAttachmentReady(const Context& context, const PeerState& peer,
                       const AttachmentReady& message) {
  if (peer.kind != PeerKind::kClient) return;
  const auto found = context.state.attachments().find({message.volume(), peer.id});
  if (found == context.state.attachments().end()) {
    if (peer.is_restricted()) return;  // It keeps what the metadata copy on the disks lists.
    if (message.attached() && !message.for_iscsi()) AttachAgain(context, peer.id, message);
    return;
  }
  const Attachment& a = found->second.attachment();
  if (a.generation() != message.generation()) return;
  context.live.SetLocalPaths(message.volume(), peer.id,
                             {message.block_device(), message.vhost_socket()});
  const bool same = a.device() == message.device() && message.attached() && !a.detaching();
  if (same || context.state.IsDetachFenced(message.volume(), peer.id)) return;
  Command command;
  AttachmentChanged& change = *command.mutable_attachment_changed();
  change.set_volume(message.volume());
  change.set_client(peer.id);
  change.set_generation(message.generation());
  change.set_attached(message.attached());
  change.set_device(message.device());
  change.set_error(message.error());
  context.propose(std::move(command), [](absl::StatusOr<CommandResult>) {});
}

}  // namespace storpool::metadata
