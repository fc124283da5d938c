// iscsi ... list: the settings of iSCSI, and what its controllers do.
#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cli/commands/commands.h"
#include "cli/words/values.h"
#include "lib/json/iscsi.h"
#include "lib/model/ip_network.h"

namespace storpool::cli {
namespace {

template <Output (*show)(const IscsiListAnswer&)>
absl::StatusOr<Output> ListIscsi(Session& session, const Arguments&) {
  const absl::StatusOr<IscsiListAnswer> answer = session.admin.Call(IscsiListRequest());
  if (!answer.ok()) return answer.status();
  Output output = show(*answer);
  output.generation = answer->generation();
  return output;
}

json::Json PartOfConfig(const IscsiListAnswer& answer, const char* part) {
  return json::IscsiConfig(answer.settings())["iscsi"][part];
}

std::string ControllerText(uint32_t id) { return id == 0 ? "-" : absl::StrCat(id); }

template <class Item>
std::string NameById(const google::protobuf::RepeatedPtrField<Item>& all, uint32_t id) {
  const auto it = std::ranges::find(all, id, &Item::id);
  return it == all.end() ? "" : it->name();
}

Output ShowBaseName(const IscsiListAnswer& answer) {
  const std::string& name = answer.settings().base_name();
  return {.data = {{"baseName", name}}, .text = name + "\n"};
}

Output ShowPortalGroups(const IscsiListAnswer& answer) {
  Table table({{"portalGroup"}, {"floating address"}, {"port"}, {"now at"}});
  for (const IscsiPortalGroup& group : answer.settings().portal_groups()) {
    if (group.addresses().empty()) table.AddRow({group.name(), "-", "-", "-"});
    for (const IscsiAddress& one : group.addresses()) {
      if (one.home() != 0) continue;
      table.AddRow({group.name(), absl::StrCat(one.ip(), "/", one.prefix_bits()),
                    absl::StrCat(one.port()), ControllerText(one.controller())});
    }
  }
  return {.data = PartOfConfig(answer, "portalGroups"), .table = table};
}

Output ShowPortals(const IscsiListAnswer& answer) {
  Table table({{"portalGroup"}, {"address"}, {"controller"}, {"now at"}, {"moves"}});
  for (const IscsiPortalGroup& group : answer.settings().portal_groups()) {
    for (const IscsiAddress& one : group.addresses()) {
      if (one.home() == 0) continue;
      table.AddRow({group.name(), model::JoinIpPort(one.ip(), one.port()),
                    ControllerText(one.home()), ControllerText(one.controller()),
                    one.moves() ? "yes" : "no"});
    }
  }
  return {.data = PartOfConfig(answer, "portalGroups"), .table = table};
}

Output ShowInitiators(const IscsiListAnswer& answer) {
  Table table({{"initiator"}, {"CHAP user"}, {"mutual"}, {"networks"}});
  for (const IscsiInitiator& one : answer.settings().initiators()) {
    const IscsiChap& chap = one.chap();
    table.AddRow({one.name(), chap.username().empty() ? "-" : chap.username(),
                  chap.target_username().empty() ? "no" : "yes",
                  one.nets().empty() ? "any" : absl::StrJoin(one.nets(), " ")});
  }
  return {.data = PartOfConfig(answer, "initiators"), .table = table};
}

Output ShowTargets(const IscsiListAnswer& answer) {
  Table table({{"volume"}, {"target"}, {"controller"}, {"now at"}, {"naa"}});
  for (const IscsiTarget& one : answer.settings().targets()) {
    table.AddRow({one.volume_name(), one.name(), ControllerText(one.home()),
                  ControllerText(one.controller()), absl::BytesToHexString(one.scsi_name())});
  }
  return {.data = PartOfConfig(answer, "targets"), .table = table};
}

Output ShowExports(const IscsiListAnswer& answer) {
  const IscsiSettings& settings = answer.settings();
  Table table({{"volume"}, {"initiator"}, {"portalGroup"}});
  json::Json all = json::Json::array();
  for (const IscsiTarget& target : settings.targets()) {
    for (const IscsiTarget::Export& one : target.exports()) {
      const std::string initiator = NameById(settings.initiators(), one.initiator());
      const std::string group = NameById(settings.portal_groups(), one.portal_group());
      table.AddRow({target.volume_name(), initiator, group});
      all.push_back(
          {{"volumeName", target.volume_name()}, {"initiator", initiator}, {"portalGroup", group}});
    }
  }
  return {.data = all, .table = table};
}

Output ShowIscsiSessions(const IscsiListAnswer& answer) {
  Table table({{"controller"}, {"target"}, {"initiator"}, {"from"}, {"portal"}, {"since (UTC)"}});
  for (const auto& controller : answer.controllers()) {
    for (const IscsiReport::Session& one : controller.report().sessions()) {
      table.AddRow({ControllerText(controller.id()), one.target(), one.initiator(), one.from(),
                    one.portal(),
                    Cell(FormatMoment(one.since_seconds()), absl::StrCat(one.since_seconds()))});
    }
  }
  return {.data = json::IscsiSessions(answer, {}), .table = table};
}

Output ShowInterfaces(const IscsiListAnswer& answer) {
  Table table({{"controller"}, {"address"}, {"interface"}, {"MAC"}, {"state"}});
  for (const auto& controller : answer.controllers()) {
    const std::string id = ControllerText(controller.id());
    if (!controller.up()) table.AddRow({id, "-", "-", "-", "down"});
    for (const IscsiReport::Address& one : controller.report().addresses()) {
      table.AddRow(
          {id, one.ip(), one.interface(), one.mac(), one.listens() ? "up" : one.trouble()});
    }
  }
  return {.data = json::IscsiInterfaces(answer, {}), .table = table};
}

}  // namespace

std::vector<Command> IscsiListCommands() {
  return {
      {.pattern = "iscsi basename",
       .summary = "Show the IQN prefix of new targets",
       .run = ListIscsi<ShowBaseName>},
      {.pattern = "iscsi portalGroup list",
       .summary = "List the portal groups, and the addresses that initiators are given",
       .run = ListIscsi<ShowPortalGroups>},
      {.pattern = "iscsi portal list",
       .summary = "List the portals and their current controllers",
       .run = ListIscsi<ShowPortals>},
      {.pattern = "iscsi initiator list",
       .summary = "List the initiators that may log in",
       .run = ListIscsi<ShowInitiators>},
      {.pattern = "iscsi target list",
       .summary = "List the targets, their controllers, and the ids that hosts see",
       .run = ListIscsi<ShowTargets>},
      {.pattern = "iscsi export list",
       .summary = "List which volumes are exported to which initiators",
       .run = ListIscsi<ShowExports>},
      {.pattern = "iscsi sessions list",
       .summary = "List the initiators that are logged in",
       .run = ListIscsi<ShowIscsiSessions>},
      {.pattern = "iscsi interfaces list",
       .summary = "List where controllers listen, or why they cannot",
       .run = ListIscsi<ShowInterfaces>},
  };
}

}  // namespace storpool::cli
