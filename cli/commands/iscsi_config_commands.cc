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
  const Parameter port{
      .word = "port",
      .value = "N",
      .kind = Kind::kNumber,
      .help = "TCP port of all the group's addresses in this network; default: 3260.",
      .min = 1,
      .max = UINT16_MAX};
  return {
      {.pattern = "iscsi config setBaseName NAME",
       .summary = "Set the IQN prefix of new targets",
       .example = "iscsi config setBaseName iqn.2026-01.com.example",
       .run = ByName<&IscsiCommand::mutable_set_base_name>},
      {.pattern = "iscsi config portalGroup NAME create",
       .summary = "Create a portal group",
       .run = ByName<&IscsiCommand::mutable_create_portal_group>},
      {.pattern = "iscsi config portalGroup NAME delete",
       .summary = "Delete a portal group that has no portals and no exports",
       .run = ByName<&IscsiCommand::mutable_delete_portal_group>},
      {.pattern = "iscsi config portalGroup NAME addNet NET",
       .summary = "Add a network to a portal group, given as an unused floating address",
       .details = "IPv6, such as fd00:1::100/64, needs feature level 4.",
       .example = "iscsi config portalGroup san addNet 10.0.1.100/24",
       .run = ByNetwork<&IscsiCommand::mutable_add_group_network>},
      {.pattern = "iscsi config portalGroup NAME deleteNet NET",
       .summary = "Remove a network that has no portals from a portal group",
       .run = ByNetwork<&IscsiCommand::mutable_delete_group_network>},
      {.pattern = "iscsi config portal create",
       .summary = "Create a portal, through which a client serves a portal group",
       .parameters = {NeededWord("portalGroup", "NAME", "The portal's group."),
                      NeededWord("address", "IP",
                                 "An unused address in one of the group's networks; it moves to "
                                 "another controller on failover."),
                      ControllerParameter(), port},
       .example = "iscsi config portal create portalGroup san address 10.0.1.101 controller 1",
       .run = ByPortal<&IscsiCommand::mutable_create_portal>},
      {.pattern = "iscsi config portal delete",
       .summary = "Delete a portal; targets that need it move to other controllers",
       .parameters = {NeededWord("address", "IP", "The portal's address.")},
       .run = ByPortal<&IscsiCommand::mutable_delete_portal>},
  };
}

std::vector<Command> IscsiInitiatorCommands() {
  const std::vector<Parameter> chap = {
      {.word = "username",
       .value = "USER",
       .kind = Kind::kPhrase,
       .help = "CHAP user; without one, the initiator's name is trusted."},
      {.word = "secret",
       .value = "SECRET",
       .kind = Kind::kPhrase,
       .help = "CHAP secret; 12 to 16 characters suit all initiators. Use -f to keep it out of the "
               "process list."},
      {.word = "targetUsername",
       .value = "USER",
       .kind = Kind::kPhrase,
       .help = "The target's user for mutual CHAP."},
      {.word = "targetSecret",
       .value = "SECRET",
       .kind = Kind::kPhrase,
       .help = "The target's secret for mutual CHAP; must differ from every initiator's secret."}};
  return {
      {.pattern = "iscsi config initiator NAME create",
       .summary = "Allow the initiator with this IQN to log in",
       .parameters = chap,
       .run = ByAccount<&IscsiCommand::mutable_create_initiator>},
      {.pattern = "iscsi config initiator NAME setCHAP",
       .summary = "Replace an initiator's CHAP credentials for future logins",
       .parameters = chap,
       .wants_parameter = true,
       .run = ByAccount<&IscsiCommand::mutable_set_chap>},
      {.pattern = "iscsi config initiator NAME delete",
       .summary = "Delete an initiator that has no exports",
       .run = ByName<&IscsiCommand::mutable_delete_initiator>},
      {.pattern = "iscsi config initiator NAME addNet NET",
       .summary =
           "Allow an initiator to connect from this network; with none listed, all are allowed",
       .details = "IPv6, such as fd00:1::/64, needs feature level 4.",
       .example = "iscsi config initiator iqn.2026-01.com.example:esx1 addNet 10.0.1.0/24",
       .run = ByNetwork<&IscsiCommand::mutable_add_initiator_network>},
      {.pattern = "iscsi config initiator NAME deleteNet NET",
       .summary = "Remove a network from an initiator's allowed networks",
       .run = ByNetwork<&IscsiCommand::mutable_delete_initiator_network>},
  };
}

std::vector<Command> IscsiTargetCommands() {
  const std::vector<Parameter> to = {
      NeededWord("initiator", "IQN", "The initiator."),
      NeededWord("portalGroup", "NAME", "The portal group that it connects through."),
      NeededWord("volume", "NAME", "A volume that is a target.")};
  return {
      {.pattern = "iscsi config target create NAME",
       .summary = "Create a target for a volume; its IQN never changes",
       .run = ByName<&IscsiCommand::mutable_create_target>},
      {.pattern = "iscsi config target delete NAME",
       .summary = "Delete a volume's target and reservations; the data is kept",
       .run = ByName<&IscsiCommand::mutable_delete_target>},
      {.pattern = "iscsi config target move NAME",
       .summary = "Move a volume's target to another controller",
       .parameters = {ControllerParameter()},
       .details = "Initiators pause and log in again. A controller that has just returned takes "
                  "over the target after 30 s.",
       .run = MoveTarget},
      {.pattern = "iscsi config export",
       .summary = "Export a volume to an initiator",
       .parameters = to,
       .run = ByExport<&IscsiCommand::mutable_create_export>},
      {.pattern = "iscsi config unexport",
       .summary = "Remove an export; the initiator's sessions end immediately",
       .parameters = to,
       .run = ByExport<&IscsiCommand::mutable_delete_export>},
  };
}

}  // namespace storpool::cli
