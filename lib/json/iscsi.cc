#include "lib/json/iscsi.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"

namespace storpool::json {
namespace {

Json PortalGroupJson(const IscsiPortalGroup& group) {
  Json networks = Json::array(), portals = Json::array();
  for (const IscsiAddress& one : group.addresses()) {
    Json json = one.home() == 0 ? Json{{"address", one.ip()}, {"prefix", one.prefix_bits()}}
                                : Json{{"controller", one.home()}, {"ip", one.ip()}};
    json["port"] = absl::StrCat(one.port());
    json["currentControllerId"] = one.controller();
    (one.home() == 0 ? networks : portals).push_back(std::move(json));
  }
  return {{"name", group.name()}, {"networks", networks}, {"portals", portals}};
}

bool IsAskedFor(const IscsiListAnswer::Controller& one, const std::vector<uint32_t>& ids) {
  return ids.empty() || std::ranges::count(ids, one.id()) > 0;
}

Json ControllerJson(const IscsiListAnswer::Controller& one) {
  return {{"status", one.up() ? "ok" : "down"}, {"controllerId", one.id()}};
}

}  // namespace

Json IscsiConfig(const IscsiSettings& settings) {
  std::map<std::string, Json> initiators, groups, targets;
  for (const IscsiPortalGroup& one : settings.portal_groups())
    groups[absl::StrCat(one.id())] = PortalGroupJson(one);
  for (const IscsiInitiator& one : settings.initiators()) {
    initiators[absl::StrCat(one.id())] = {{"name", one.name()},
                                          {"username", one.chap().username()},
                                          {"secret", one.chap().secret()},
                                          {"nets", ArrayOf(one.nets())},
                                          {"exports", Json::array()}};
  }
  for (const IscsiTarget& one : settings.targets()) {
    targets[absl::StrCat(one.volume())] = {{"name", one.name()},
                                           {"volume", one.volume_name()},
                                           {"currentControllerId", one.controller()},
                                           {"homeControllerId", one.home()},
                                           {"naa", absl::BytesToHexString(one.scsi_name())}};
    for (const IscsiTarget::Export& to : one.exports()) {
      initiators[absl::StrCat(to.initiator())]["exports"].push_back(
          {{"portalGroup", groups[absl::StrCat(to.portal_group())]["name"]},
           {"target", one.name()}});
    }
  }
  return {{"iscsi",
           {{"baseName", settings.base_name()},
            {"initiators", ObjectOf(std::move(initiators))},
            {"portalGroups", ObjectOf(std::move(groups))},
            {"targets", ObjectOf(std::move(targets))}}}};
}

Json IscsiSessions(const IscsiListAnswer& answer, const std::vector<uint32_t>& controllers) {
  Json all = Json::array();
  for (const IscsiListAnswer::Controller& controller : answer.controllers()) {
    if (!IsAskedFor(controller, controllers)) continue;
    if (!controller.up()) all.push_back(ControllerJson(controller));
    for (const IscsiReport::Session& one : controller.report().sessions()) {
      Json json = ControllerJson(controller);
      json.update({{"connectionId", one.connection()},
                   {"ISID", absl::StrFormat("%012x", one.isid())},
                   {"timeCreated", one.since_seconds()},
                   {"target", one.target()},
                   {"initiator", one.initiator()},
                   {"initiatorIP", one.from()},
                   {"portal", one.portal()}});
      all.push_back(std::move(json));
    }
  }
  return {{"sessions", std::move(all)}};
}

Json IscsiInterfaces(const IscsiListAnswer& answer, const std::vector<uint32_t>& controllers) {
  Json all = Json::array();
  for (const IscsiListAnswer::Controller& controller : answer.controllers()) {
    if (!IsAskedFor(controller, controllers)) continue;
    Json interfaces = Json::array();
    for (const IscsiReport::Address& one : controller.report().addresses()) {
      interfaces.push_back({{"port", interfaces.size()},
                            {"state", one.listens() ? "up" : "down"},
                            {"interfaceName", one.interface()},
                            {"resolveInterfaceName", one.interface()},
                            {"MAC", one.mac()},
                            {"ip", one.ip()},
                            {"trouble", one.trouble()}});
    }
    all.push_back(ControllerJson(controller));
    all.back()["interfaces"] = std::move(interfaces);
  }
  return {{"controllers", std::move(all)}};
}

}  // namespace storpool::json
