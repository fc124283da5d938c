// What callers of the JSON API ask of iSCSI.
#include <string>
#include <string_view>
#include <utility>

#include "lib/base/limits.h"
#include "lib/json/fields.h"
#include "lib/json/iscsi.h"

namespace storpool::json {
namespace {

std::string NeededText(Fields& fields, std::string_view name) {
  const auto text = fields.Text(name);
  if (!text) fields.Wrong(name, "is missing");
  return text.value_or("");
}

void ReadNetwork(Fields& fields, std::string_view of, IscsiCommand::Network& network) {
  network.set_of(NeededText(fields, of));
  network.set_net(NeededText(fields, "net"));
}

void ReadPortal(Fields& fields, IscsiCommand::Portal& portal) {
  portal.set_ip(NeededText(fields, "ip"));
  portal.set_port(static_cast<uint32_t>(fields.Number("port", 1, UINT16_MAX).value_or(0)));
}

void ReadNewPortal(Fields& fields, IscsiCommand& command) {
  IscsiCommand::Portal& portal = *command.mutable_create_portal();
  ReadPortal(fields, portal);
  portal.set_portal_group(NeededText(fields, "portalGroup"));
  portal.set_controller(
      static_cast<uint32_t>(fields.Number("controller", 1, kClientIdMax).value_or(0)));
}

void ReadInitiator(Fields& fields, IscsiCommand& command) {
  IscsiCommand::Account& account = *command.mutable_create_initiator();
  account.set_initiator(NeededText(fields, "name"));
  account.mutable_chap()->set_username(fields.Text("username").value_or(""));
  account.mutable_chap()->set_secret(fields.Text("secret").value_or(""));
}

void ReadExport(Fields& fields, IscsiCommand::Export& to) {
  to.set_initiator(NeededText(fields, "initiator"));
  to.set_portal_group(NeededText(fields, "portalGroup"));
  to.set_volume(NeededText(fields, "volumeName"));
}

constexpr std::pair<const char*, void (*)(Fields&, IscsiCommand&)> kIscsiCommands[] = {
    {"setBaseName", [](auto& f, auto& c) { c.set_set_base_name(NeededText(f, "name")); }},
    {"createPortalGroup",
     [](auto& f, auto& c) { c.set_create_portal_group(NeededText(f, "name")); }},
    {"deletePortalGroup",
     [](auto& f, auto& c) { c.set_delete_portal_group(NeededText(f, "name")); }},
    {"createTarget", [](auto& f, auto& c) { c.set_create_target(NeededText(f, "volumeName")); }},
    {"deleteTarget", [](auto& f, auto& c) { c.set_delete_target(NeededText(f, "volumeName")); }},
    {"deleteInitiator", [](auto& f, auto& c) { c.set_delete_initiator(NeededText(f, "name")); }},
    {"portalGroupAddNetwork",
     [](auto& f, auto& c) { ReadNetwork(f, "portalGroup", *c.mutable_add_group_network()); }},
    {"initiatorAddNetwork",
     [](auto& f, auto& c) { ReadNetwork(f, "initiator", *c.mutable_add_initiator_network()); }},
    {"createPortal", ReadNewPortal},
    {"deletePortal", [](auto& f, auto& c) { ReadPortal(f, *c.mutable_delete_portal()); }},
    {"createInitiator", ReadInitiator},
    {"export", [](auto& f, auto& c) { ReadExport(f, *c.mutable_create_export()); }},
    {"exportDelete", [](auto& f, auto& c) { ReadExport(f, *c.mutable_delete_export()); }},
};

absl::Status ReadIscsiCommand(const Json& element, IscsiCommand& command) {
  Fields fields(element, "an iSCSI command");
  for (const auto& [name, fill] : kIscsiCommands) {
    const Json* const given = fields.Raw(name);
    if (given == nullptr || given->is_null()) continue;
    if (command.what_case() != IscsiCommand::WHAT_NOT_SET)
      fields.Wrong(name, "needs an element of its own");
    Fields its(*given, name);
    fill(its, command);
    fields.Add(its.Finish());
  }
  return fields.Finish();
}

}  // namespace

absl::StatusOr<IscsiChangeRequest> ReadIscsiChange(const Json& body) {
  Fields fields(body, "iSCSIConfig");
  IscsiChangeRequest request;
  if (!fields.has("commands")) fields.Wrong("commands", "is missing");
  fields.Objects("commands", [&](const Json& element) {
    fields.Add(ReadIscsiCommand(element, *request.add_commands()));
  });
  return Finished(fields, std::move(request));
}

absl::StatusOr<std::vector<uint32_t>> ReadControllersQuery(const Json& body) {
  Fields fields(body, "a question to iSCSI controllers");
  fields.Ignore("msecsTimeout");  // Nobody is waited for: they report by themselves.
  return Finished(fields, fields.Ids("controllerIds", 0, kClientIdMax));
}

}  // namespace storpool::json
