// iscsi config ...: changes of the settings of iSCSI.
#include <string>
#include <string_view>
#include <vector>

#include "cli/commands/commands.h"
#include "lib/base/limits.h"

namespace storpool::cli {
namespace {

absl::StatusOr<Output> ChangeIscsi(Session& session, const IscsiCommand& command) {
  IscsiChangeRequest request;
  *request.add_commands() = command;
  return ChangeOutput(session.admin.Call(request));
}

// `kind` gives the part of a command that is to be filled in.
template <auto kind>
absl::StatusOr<Output> ByName(Session& session, const Arguments& arguments) {
  IscsiCommand command;
  *(command.*kind)() = arguments.Text("NAME");
  return ChangeIscsi(session, command);
}

template <auto kind>
absl::StatusOr<Output> ByNetwork(Session& session, const Arguments& arguments) {
  IscsiCommand command;
  (command.*kind)()->set_of(arguments.Text("NAME"));
  (command.*kind)()->set_net(arguments.Text("NET"));
  return ChangeIscsi(session, command);
}

template <auto kind>
absl::StatusOr<Output> ByPortal(Session& session, const Arguments& arguments) {
  IscsiCommand command;
  IscsiCommand::Portal& portal = *(command.*kind)();
  portal.set_ip(arguments.Text("address"));
  portal.set_port(arguments.Id("port"));
  portal.set_portal_group(arguments.Text("portalGroup"));
  portal.set_controller(arguments.Id("controller"));
  return ChangeIscsi(session, command);
}

template <auto kind>
absl::StatusOr<Output> ByAccount(Session& session, const Arguments& arguments) {
  IscsiCommand command;
  (command.*kind)()->set_initiator(arguments.Text("NAME"));
  IscsiChap& chap = *(command.*kind)()->mutable_chap();
  chap.set_username(arguments.Text("username"));
  chap.set_secret(arguments.Text("secret"));
  chap.set_target_username(arguments.Text("targetUsername"));
  chap.set_target_secret(arguments.Text("targetSecret"));
  return ChangeIscsi(session, command);
}

template <auto kind>
absl::StatusOr<Output> ByExport(Session& session, const Arguments& arguments) {
  IscsiCommand command;
  IscsiCommand::Export& to = *(command.*kind)();
  to.set_initiator(arguments.Text("initiator"));
  to.set_portal_group(arguments.Text("portalGroup"));
  to.set_volume(arguments.Text("volume"));
  return ChangeIscsi(session, command);
}

absl::StatusOr<Output> MoveTarget(Session& session, const Arguments& arguments) {
  IscsiCommand command;
  command.mutable_move_target()->set_volume(arguments.Text("NAME"));
  command.mutable_move_target()->set_controller(arguments.Id("controller"));
  return ChangeIscsi(session, command);
}

Parameter NeededWord(std::string_view word, std::string_view value, std::string_view help) {
  return {.word = word, .value = value, .help = help, .required = true};
}

Parameter ControllerParameter() {
  return {.word = "controller",
          .value = "ID",
          .kind = Kind::kNumber,
          .help = "The id of a client.",
          .required = true,
          .min = 1,
          .max = kClientIdMax};
}

}  // namespace

std::vector<Command> IscsiPortalCommands() {
  const Parameter port{.word = "port",
                       .value = "N",
                       .kind = Kind::kNumber,
                       .help = "Of all addresses of the group in this network; else 3260.",
                       .min = 1,
                       .max = UINT16_MAX};
  return {
      {.pattern = "iscsi config setBaseName NAME",
       .summary = "Set how the names of new targets begin",
       .example = "iscsi config setBaseName iqn.2026-01.com.example",
       .run = ByName<&IscsiCommand::mutable_set_base_name>},
      {.pattern = "iscsi config portalGroup NAME create",
       .summary = "Make a portal group",
       .run = ByName<&IscsiCommand::mutable_create_portal_group>},
      {.pattern = "iscsi config portalGroup NAME delete",
       .summary = "Delete a portal group that has no portals and no exports",
       .run = ByName<&IscsiCommand::mutable_delete_portal_group>},
      {.pattern = "iscsi config portalGroup NAME addNet NET",
       .summary = "Give a group a network, by an unused address that is to float in it",
       .example = "iscsi config portalGroup san addNet 10.0.1.100/24",
       .run = ByNetwork<&IscsiCommand::mutable_add_group_network>},
      {.pattern = "iscsi config portalGroup NAME deleteNet NET",
       .summary = "Take a network without portals from a group",
       .run = ByNetwork<&IscsiCommand::mutable_delete_group_network>},
      {.pattern = "iscsi config portal create",
       .summary = "Let a client serve a portal group",
       .parameters =
           {NeededWord("portalGroup", "NAME", "Its group."),
            NeededWord("address", "IP",
                       "An unused one in a network of the group; it moves when the client fails."),
            ControllerParameter(), port},
       .example = "iscsi config portal create portalGroup san address 10.0.1.101 controller 1",
       .run = ByPortal<&IscsiCommand::mutable_create_portal>},
      {.pattern = "iscsi config portal delete",
       .summary = "Delete a portal; what needs it moves to other controllers",
       .parameters = {NeededWord("address", "IP", "Of the portal.")},
       .run = ByPortal<&IscsiCommand::mutable_delete_portal>},
  };
}

std::vector<Command> IscsiInitiatorCommands() {
  const std::vector<Parameter> chap = {
      {.word = "username", .value = "USER", .help = "For CHAP; without one its name is believed."},
      {.word = "secret",
       .value = "SECRET",
       .help = "12 to 16 characters suit all initiators. With -f no list of processes shows it."},
      {.word = "targetUsername",
       .value = "USER",
       .help = "By which targets prove themselves to it."},
      {.word = "targetSecret", .value = "SECRET", .help = "Likewise; that of no initiator."}};
  return {
      {.pattern = "iscsi config initiator NAME create",
       .summary = "Let the initiator of this IQN log in",
       .parameters = chap,
       .run = ByAccount<&IscsiCommand::mutable_create_initiator>},
      {.pattern = "iscsi config initiator NAME setCHAP",
       .summary = "Replace its users and secrets, for later logins",
       .parameters = chap,
       .wants_parameter = true,
       .run = ByAccount<&IscsiCommand::mutable_set_chap>},
      {.pattern = "iscsi config initiator NAME delete",
       .summary = "Delete an initiator that has no exports",
       .run = ByName<&IscsiCommand::mutable_delete_initiator>},
      {.pattern = "iscsi config initiator NAME addNet NET",
       .summary = "Let it come from this network; with none it may from any",
       .example = "iscsi config initiator iqn.2026-01.com.example:esx1 addNet 10.0.1.0/24",
       .run = ByNetwork<&IscsiCommand::mutable_add_initiator_network>},
      {.pattern = "iscsi config initiator NAME deleteNet NET",
       .summary = "Take a network from it",
       .run = ByNetwork<&IscsiCommand::mutable_delete_initiator_network>},
  };
}

std::vector<Command> IscsiTargetCommands() {
  const std::vector<Parameter> to = {NeededWord("initiator", "IQN", "To whom."),
                                     NeededWord("portalGroup", "NAME", "By which portals."),
                                     NeededWord("volume", "NAME", "One that is a target.")};
  return {
      {.pattern = "iscsi config target create NAME",
       .summary = "Make a volume a target; its IQN never changes",
       .run = ByName<&IscsiCommand::mutable_create_target>},
      {.pattern = "iscsi config target delete NAME",
       .summary = "Delete a volume's target, and its reservations; its data stay",
       .run = ByName<&IscsiCommand::mutable_delete_target>},
      {.pattern = "iscsi config target move NAME",
       .summary = "Let another controller serve a volume's target",
       .parameters = {ControllerParameter()},
       .details = "Initiators pause and log in again. A controller that has just come back gets it "
                  "after 30 s.",
       .run = MoveTarget},
      {.pattern = "iscsi config export",
       .summary = "Give a volume to an initiator",
       .parameters = to,
       .run = ByExport<&IscsiCommand::mutable_create_export>},
      {.pattern = "iscsi config unexport",
       .summary = "Take it from the initiator, whose sessions end at once",
       .parameters = to,
       .run = ByExport<&IscsiCommand::mutable_delete_export>},
  };
}

}  // namespace storpool::cli
